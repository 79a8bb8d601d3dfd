//! Plain tokio programs in a simulated test: server hosts and their clients.

use std::any::{TypeId, type_name};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::future::Future;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join;
use steadfast_base::runtime::{Identity as _, NodeId};
use tokio::task::{AbortHandle, JoinHandle};

use super::test::Test;
use crate::fault::Target;
use crate::run::runtime::calls::ProgramMachines;
use crate::run::runtime::ownership::track_program;
use crate::run::runtime::tokio_support::{Interest, Thread, panic_is_seen, spawn};
use crate::run::runtime::{RestartPolicy, SimRuntime, name_main_task, run_program};
use crate::run::{BoxFuture, TestError};
use crate::sockets::{ACCEPTS, name_host};

/// The return type of a program: `()` or a `Result`.
#[diagnostic::on_unimplemented(
    message = "a program must return `()` or a `Result` whose error implements `Display`",
    note = "write an endless loop in an `async fn`, because an `async` block would return `!`"
)]
pub trait ProgramEnd: 'static {
    /// Returns the error, if any, as a string with all causes that its alternate format
    /// shows.
    fn into_error(self) -> Option<String>;
}

impl ProgramEnd for () {
    fn into_error(self) -> Option<String> {
        None
    }
}

impl<T: 'static, E: Display + 'static> ProgramEnd for Result<T, E> {
    fn into_error(self) -> Option<String> {
        self.err().map(|error| format!("{error:#}"))
    }
}

type Main = dyn Fn() -> Pin<Box<dyn Future<Output = Result<(), String>>>> + Send + Sync;

/// A program and its name.
#[derive(Clone)]
struct Program {
    name: &'static str,
    main: Arc<Main>,
    /// The type of its future, unless that is boxed and so could be any code.
    code: Option<TypeId>,
}

impl Program {
    fn new<F>(name: &'static str, main: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output: ProgramEnd> + 'static,
    {
        let main = move || -> Pin<Box<dyn Future<Output = Result<(), String>>>> {
            let running = main();
            Box::pin(async move { running.await.into_error().map_or(Ok(()), Err) })
        };
        Self {
            name,
            main: Arc::new(main),
            code: (!type_name::<F>().contains("dyn ")).then(TypeId::of::<F>),
        }
    }
}

/// The programs of a test.
#[derive(Default)]
pub(super) struct Programs {
    /// The number of nodes that run a system, and precede those of the hosts.
    cluster: Option<u32>,
    hosts: Vec<Program>,
    clients: Vec<Program>,
}

impl Programs {
    /// Places the hosts after the nodes of a system.
    pub(super) const fn follow_cluster(&mut self, nodes: u32) {
        self.cluster = Some(nodes);
    }

    /// Returns the number of nodes that precede the hosts.
    pub(super) fn nodes_before_hosts(&self) -> u32 {
        self.cluster.unwrap_or(0)
    }

    /// Returns the number of nodes up to the last host.
    pub(super) fn nodes(&self) -> u32 {
        self.nodes_before_hosts() + self.hosts.len() as u32
    }

    pub(super) const fn client_count(&self) -> usize {
        self.clients.len()
    }

    /// Returns the names of the nodes up to the last host. A node of a system is named by its ID.
    pub(super) fn host_names(&self) -> Vec<&'static str> {
        let ids = (1..=self.nodes_before_hosts()).map(|node| &*NodeId(node).to_string().leak());
        ids.chain(self.hosts.iter().map(|host| host.name)).collect()
    }

    /// Returns the nodes of the hosts, grouped by the `async fn` or block that they run.
    pub(super) fn alike_hosts(&self) -> impl Iterator<Item = Vec<NodeId>> + use<> {
        // The order of type IDs depends on the build, so the groups keep that of the hosts.
        let mut groups: Vec<(TypeId, Vec<NodeId>)> = Vec::new();
        for (node, host) in (self.nodes_before_hosts() + 1..)
            .map(NodeId)
            .zip(&self.hosts)
        {
            let Some(code) = host.code else { continue };
            match groups.iter_mut().find(|(other, _)| *other == code) {
                Some((_, nodes)) => nodes.push(node),
                None => groups.push((code, vec![node])),
            }
        }
        groups.into_iter().map(|(_, nodes)| nodes)
    }

    /// Returns the name of the assertion that each host accepts a connection. Replicas share one, because
    /// a standby may never be needed.
    pub(super) fn accept_assertions(&self) -> BTreeMap<NodeId, &'static str> {
        let nodes = (self.nodes_before_hosts() + 1..).map(NodeId);
        let assertion = |host: &Program| &*format!("{}{ACCEPTS}", host.name).leak();
        let mut assertions = BTreeMap::from_iter(nodes.zip(self.hosts.iter().map(assertion)));
        for replicas in self.alike_hosts() {
            let shared = assertions[&replicas[0]];
            assertions.extend(replicas.into_iter().map(|node| (node, shared)));
        }
        assertions
    }

    /// Returns a function that names a node after its program, if it has one, and returns a
    /// closure that starts the program.
    pub(super) fn starter(
        &self,
    ) -> impl Fn(&SimRuntime) -> Box<dyn FnOnce() + Send> + Send + Sync + use<> {
        let (cluster, hosts) = (self.cluster, self.hosts.clone());
        let nodes = self.host_names().into_iter().zip((1..).map(NodeId));
        let clients = self
            .clients
            .iter()
            .map(|client| (client.name, Target::CLIENTS));
        let machines: Vec<_> = nodes.chain(clients).collect();
        move |runtime| {
            let known = runtime.shared_state::<ProgramMachines>();
            known.0.get_or_init(|| machines.clone());
            if let Some(nodes) = cluster {
                runtime.0.shared.limit_cluster(nodes);
            }
            let index = runtime.node().0.checked_sub(cluster.unwrap_or(0) + 1);
            let host = index.and_then(|index| hosts.get(index as usize));
            let Some(Program { name, main, .. }) = host.cloned() else {
                return Box::new(|| {});
            };
            name_host(runtime, name);
            let runtime = runtime.clone();
            Box::new(move || run_program(&runtime, name.into(), main()))
        }
    }

    /// Returns a function that runs all clients once, concurrently, or `None` if there are
    /// no clients.
    pub(super) fn clients(
        &self,
    ) -> Option<impl Fn() -> BoxFuture<'static, Result<(), TestError>> + Send + Sync + use<>> {
        let clients = self.clients.clone();
        (!clients.is_empty()).then_some(move || {
            let running = clients.iter().cloned().map(run_client);
            running
                .reduce(|one, other| Box::pin(both(one, other)))
                .unwrap_or_else(|| Box::pin(async { Ok(()) }))
        })
    }
}

/// Awaits both futures concurrently until both complete or one fails.
pub(super) async fn both(
    first: BoxFuture<'static, Result<(), TestError>>,
    second: BoxFuture<'static, Result<(), TestError>>,
) -> Result<(), TestError> {
    try_join(first, second).await.map(drop)
}

/// Runs a client as a task on the workload's host.
fn run_client(client: Program) -> BoxFuture<'static, Result<(), TestError>> {
    Box::pin(async move {
        let Program { name, main, .. } = client;
        let Some(runtime) = SimRuntime::current() else {
            return Err(format!("{name} runs outside of a simulation").into());
        };
        let interest = Interest::default();
        let start = |set: &tokio::task::LocalSet, main| set.spawn_local(main);
        let main = track_program(&runtime, Some(name.into()), main());
        let handle = spawn(
            &runtime,
            Thread::Main,
            &interest,
            main,
            start,
            JoinHandle::id,
        );
        name_main_task(&runtime, name.into());
        let _guard = AbortOnDrop(handle.abort_handle());
        match handle.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(format!("{name}: {error}").into()),
            Err(error) => {
                panic_is_seen(error.id());
                match error.try_into_panic() {
                    Ok(payload) => resume_unwind(payload),
                    Err(error) => Err(format!("{name}: {error}").into()),
                }
            }
        }
    })
}

/// A guard that aborts the client task on drop.
struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Test {
    /// Adds a program that one node runs on each start. The first host is `n1`, the next
    /// `n2`, and so on. Beside a [system](Self::system), the hosts follow its nodes instead. The
    /// program is plain tokio code, built by `cargo steadfast` or with
    /// `tokio = { package = "steadfast-tokio" }`, and other programs reach it by `name`.
    ///
    /// This is the preferred way to start a tokio program. For a service built on Steadfast,
    /// prefer [`system`](Self::system). A program with threads or `std::fs` needs
    /// `steadfast-host`.
    ///
    /// ```no_run
    /// async fn server() -> std::io::Result<()> {
    ///     // let listener = tokio::net::TcpListener::bind("0.0.0.0:80").await?;
    ///     Ok(())
    /// }
    ///
    /// steadfast_sim::test("one_server")
    ///     .seeds(0..3)
    ///     .host("server", || async { server().await })
    ///     .client("client", || async {
    ///         // let stream = tokio::net::TcpStream::connect("server:80").await?;
    ///     })
    ///     .run_programs();
    /// ```
    ///
    /// # Program exit
    ///
    /// When the future completes, the program exits: its node goes down with all tasks and
    /// connections, but keeps its files. It restarts after the node's next crash. At the end
    /// of a run, programs receive a termination signal through `tokio::signal`, as they
    /// would from a service manager.
    ///
    /// A host that exits with an error fails the run: at once if the test has no faults, and
    /// otherwise if it is still down after the faults have healed. Before the run ends,
    /// crashed hosts are restarted and must run for two seconds. See
    /// [`restart_on_failure`](Self::restart_on_failure) and
    /// [`allow_failure`](Self::allow_failure).
    ///
    /// Any panic fails the run, unless the test [allows](Self::allow_site) its site.
    pub fn host<F>(
        mut self,
        name: &'static str,
        main: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: ProgramEnd> + 'static,
    {
        self.programs.hosts.push(Program::new(name, main));
        self
    }

    /// Restarts a [host](Self::host) `delay` after it exits with an error, as a service
    /// manager would, at most `limit` times between two crashes of its node. Its files are
    /// kept. A host that has used up its restarts stays down, which fails the run.
    ///
    /// By default, hosts are not restarted, and a [system](Self::system) that has given up
    /// is restarted three times, one second apart.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// # async fn server() { std::future::pending().await }
    /// steadfast_sim::test("crash_only")
    ///     .seeds(0..3)
    ///     .host("server", server)
    ///     .restart_on_failure(50, Duration::from_millis(100))
    ///     .run_programs();
    /// ```
    pub const fn restart_on_failure(mut self, limit: u32, delay: Duration) -> Self {
        self.services.restart = Some(RestartPolicy {
            limit,
            delay,
            is_default: false,
        });
        self
    }

    /// Allows a [host](Self::host) or a [system](Self::system) to stay down with an error.
    /// `name` is the name of a host, or of a node such as `n2`. Running the test panics if
    /// it is neither.
    ///
    /// # Failures of a system
    ///
    /// By default, a program that is down with an error after the faults have healed fails the
    /// run. These rules apply to a system:
    ///
    /// - If it does not start, the run fails if it has no faults, or if production would reject a
    ///   setting other than the addresses and the data directory. Otherwise the start is retried
    ///   every second.
    /// - If its supervision tree gives up, the node stops, as in production. The run fails, unless a
    ///   fault is active or has ended within the last 20 s. The node is then restarted: as often as
    ///   needed while a fault lasts, and otherwise three times.
    /// - If no other fault overlaps with it, a stop that loses work fails the run. Without any faults,
    ///   so does one that exceeds `stop_limit`.
    /// - If an actor's message or reply cannot be decoded, the run fails, even if the actor was
    ///   local. The first 64 MiB of messages are checked. It also fails if one is too large to cross
    ///   nodes, or must cross them and cannot be encoded.
    /// - If a worker returns an error before the first fault, the run fails, unless it is that of a
    ///   snapshot. It also fails if any process, such as an actor, returns an error three times on one
    ///   node, with no recent fault to explain it.
    ///
    /// The report names the [site](Self::allow_site) that accepts such an error, such as `system`.
    ///
    /// An error of a [`boot`](Self::boot) function fails the run. If the
    /// node was paused or its disk stalled during that boot, it is restarted instead.
    ///
    /// # Limits of the recovery check
    ///
    /// After [`settle`](Self::settle), the simulator restarts the crashed nodes and waits for
    /// their programs to run.
    ///
    /// - It does not wait for a system to start if the plan wipes a disk, because a store that has
    ///   lost its quorum correctly refuses to start.
    /// - It does not wait for a `boot` function if the plan has a permanent crash.
    /// - It does not wait in trace snapshots, and does not apply to a `ScenarioBuilder`.
    pub fn allow_failure(mut self, name: &'static str) -> Self {
        self.services.may_fail.push(name);
        self
    }

    /// Adds a program that acts as a client of the [hosts](Self::host). It runs once, on a
    /// host that is exempt from faults, although faults do affect its connections. An error
    /// or a panic fails the run.
    ///
    /// The test ends when all clients and the closure of [`run`](Self::run) have completed.
    /// They must complete within [`duration`](Self::duration), plus a grace period of 5 seconds.
    ///
    /// Use it for fixed steps with their own assertions. For random operations whose history is
    /// checked, prefer [`Clients`](crate::Clients).
    pub fn client<F>(
        mut self,
        name: &'static str,
        main: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: ProgramEnd> + 'static,
    {
        self.programs.clients.push(Program::new(name, main));
        self
    }

    /// Fails the test if it leaks or orphans a task, or swallows an error. This is the default, so the
    /// call only undoes [`no_task_checks`](Self::no_task_checks).
    ///
    /// - A site *leaks* if the number of its tasks or actors, or of a process's threads, descriptors or
    ///   children, keeps growing while the same work is repeated or time passes, and does not fall
    ///   afterwards. To see that, some seeds run again with their clients repeated.
    /// - A single task is an *orphan* if its owner has stopped waiting for it, or its connection has
    ///   ended, and it still waits 150 simulated seconds after the faults and the clients. So is an
    ///   actor whose spawner and address are gone.
    /// - An error is *swallowed* if a task of `steadfast-tokio` returns an `Err` that it has not logged
    ///   and no code reads, or if an actor replies with `Err` to a message without a caller. So are the
    ///   uncaught exception of a thread and the abort of a child process.
    pub const fn check_tasks(mut self) -> Self {
        self.policy.checks_tasks = true;
        self
    }

    /// Turns off all [checks of tasks](Self::check_tasks). Prefer [`allow_site`](Self::allow_site), which
    /// keeps them for the rest of the program. A panic still fails the run.
    pub const fn no_task_checks(mut self) -> Self {
        self.policy.checks_tasks = false;
        self
    }

    /// Skips the further runs that find leaks, each of which takes several times as long as a seed.
    /// Orphans and swallowed errors are still found.
    pub const fn no_census(mut self) -> Self {
        self.policy.skips_census = true;
        self
    }

    /// Accepts the findings and doubts of a site. Each report names the site to pass.
    ///
    /// `site` is the `file:line` of a `spawn`, its file, the spawned function, a host, an actor's type,
    /// or an operation of [`Clients`](crate::Clients). An `async` block has the name of the function that
    /// contains it. Leading directories and modules may be omitted. The sites of a process
    /// have the form `python3/threads`, of which either half may stand alone.
    ///
    /// Panics are accepted separately, as in `"panic at src/jobs.rs:42"`. The words are followed by the
    /// line or the file of the panic, or by the site of its task.
    ///
    /// The name of a reachability assertion lets the test pass although it never holds. These names
    /// accept a gap in the whole test:
    ///
    /// | Name | The test passes although |
    /// |---|---|
    /// | `idle faults` | Its faults have no effect, as when it shows that an idle node ignores them |
    /// | `missed failover` | The workload meets no failover, or needs every replica |
    /// | `missed fencing` | No fault takes a lock or leadership from a running holder |
    /// | `unrepeatable seed` | Its first seed does not repeat |
    /// | `refused thread`, `unix socket`, `blocking socket` | A call has failed because the simulator does not support it |
    ///
    /// ```
    /// # async fn server() { std::future::pending().await }
    /// steadfast_sim::test("no_leaks")
    ///     .seeds(0..3)
    ///     .host("server", server)
    ///     .allow_site("send_metrics")
    ///     .run_programs();
    /// ```
    pub fn allow_site(mut self, site: &'static str) -> Self {
        self.policy.allowed.push(site);
        self
    }

    /// Makes findings show the message of the error when a task returns this type of `Result`. Without
    /// it, they show only the messages of common error types, because `spawn` does not require
    /// `Display`. An error of this type is then also found inside an `Option`.
    ///
    /// ```
    /// let test = steadfast_sim::test("parses").describe_errors::<(), std::num::ParseIntError>();
    /// ```
    pub fn describe_errors<T: 'static, E: Display + 'static>(mut self) -> Self {
        self.policy.describers.push(|output| {
            let nested = || output.downcast_ref::<Option<Result<T, E>>>()?.as_ref();
            let result = output.downcast_ref::<Result<T, E>>().or_else(nested)?;
            let error = result.as_ref().err()?;
            Some(format!("{error:#}"))
        });
        self
    }

    /// Declares that a program is an operating-system process.
    pub(crate) const fn with_processes(mut self) -> Self {
        self.services.has_processes = true;
        self
    }

    /// Leaves it to a client to start and heal the faults.
    pub(crate) const fn with_controlled_faults(mut self) -> Self {
        self.services.controls_faults = true;
        self
    }
}
