//! The builder for simulated tests.

mod run;

use std::ffi::OsStr;
use std::fmt;
use std::ops::Range;
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "library")]
use steadfast::SystemBuilder;
#[cfg(feature = "library")]
use steadfast::actor::{ClusterActor, ReplyTo};
use steadfast_base::runtime::NodeId;

#[cfg(feature = "library")]
use super::actors;
use super::clients::{ClientWorkload, Clients};
use super::programs::Programs;
#[cfg(feature = "library")]
use super::recommended::Recommendation;
use super::scheduled::ScheduledFault;
use super::services::{Boot, Services};
use super::specification::Settings;
#[cfg(feature = "library")]
use super::systems::{Configure, start};
use super::ways::RunOptions;
use super::workloads::as_workload;
use crate::check::Checker;
use crate::fault::{Episode, Fault, Swarm};
use crate::plan::Plan;
use crate::run::isolation::test_name;
use crate::run::runtime::ownership::Policy;
use crate::run::runtime::{FileSystem, Processes};
use crate::run::{ScenarioBuilder, TestError, World};
use crate::search::capsule::StoredRun;
use crate::sweep::Watchdog;
use crate::trace::StableTrace;
use crate::trace::render::Domain;

/// The settings that replace each other as the code of all nodes.
const SERVICE: &str = "`system` or `boot`";

type ClientsFn = dyn FnOnce(u32) -> ClientWorkload;

/// A simulated test. Created by [`this_test`] and executed by [`Test::run`].
///
/// | To test | Start it with | Run it with |
/// |---|---|---|
/// | A service built on Steadfast | [`system`](Self::system) | [`run`](Self::run) |
/// | A cluster actor | | [`run_actor`](Self::run_actor) |
/// | A tokio program | [`host`](Self::host) | [`run_programs`](Self::run_programs) |
/// | Any other program | `process_host` of `steadfast-host` | a `Workload` of that crate |
///
/// Calls of `swarm`, `checker`, `replay` and the scheduled faults accumulate. A second `faults`,
/// `plan`, `clients`, `checkers`, `settle` or service panics, because the first would have no effect.
///
/// [Snapshots](Self::snapshot) and [traces](Self::trace) make the same checks as `run`. A method that
/// cannot honour an option, as `run` cannot honour [`shows`](Self::shows), prints a note.
///
/// # Verdicts
///
/// A test has passed, has failed, or is inconclusive. It panics unless it has passed.
///
/// - It *fails* if an assertion or a checker does, at any panic, at a lost error, an orphan or a
///   leak, at real I/O, if a planned stop loses work, and if its first seed does not repeat.
/// - It is *inconclusive* if its faults never met its workload, an operation of its clients or a
///   reachability assertion never succeeded, or a check could not run. The message says what to change.
///
/// In a test with faults, the requests to each type of cluster actor count as an operation, and so do
/// those for locks, whichever code makes them. With the recommended faults, all calls in
/// [`World::within`] together are another one. `.allow_site("failed requests")` exempts these.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast_sim::NodeId;
/// use steadfast_sim::fault::Fault;
///
/// const SECOND: Duration = Duration::from_secs(1);
///
/// steadfast_sim::test("crashed_node_restarts")
///     .seeds(0..3)
///     .inject(Fault::Crash { wipe_disk: false }, "n2", SECOND..3 * SECOND)
///     .run(|world| async move {
///         world.sleep_until(2 * SECOND).await;
///         assert!(!world.is_up(NodeId(2)));
///
///         world.sleep_until(4 * SECOND).await;
///         assert!(world.is_up(NodeId(2)));
///         Ok(())
///     });
/// ```
#[must_use = "a test runs only in a method such as `run_programs`, `run` or `trace`"]
pub struct Test {
    name: &'static str,
    /// The source location of the test.
    location: &'static Location<'static>,
    scenario: ScenarioBuilder,
    pub(super) settings: Settings,
    /// The settings so far that a second call would replace.
    given: Vec<&'static str>,
    pub(super) programs: Programs,
    pub(super) services: Services,
    pub(super) policy: Policy,
    ends_early: bool,
    clients: Option<Box<ClientsFn>>,
    options: RunOptions,
    /// The real paths and addresses that the nodes may use.
    real_io: Vec<String>,
    file_system: FileSystem,
}

/// Creates a simulated test with 3 nodes, seeds 0 to 99, the [recommended
/// faults](Test::recommended_faults) and the standard checkers. Prefer [`this_test`], unless the test needs another name than its function.
///
/// ```no_run
/// # fn in_a_test() {
/// use std::time::Duration;
/// use steadfast::runtime::NodeId;
///
/// steadfast_sim::test("all_nodes_come_up")
///     .nodes(3)
///     .seeds(0..100)
///     .no_faults()
///     .run(|world| async move {
///         world.sleep(Duration::from_secs(1)).await;
///         assert!(world.is_up(NodeId(3)), "n3 is down");
///         Ok(())
///     });
/// # }
/// ```
///
/// # Process isolation
///
/// Every seed runs in its own forked process. It
/// therefore behaves the same regardless of the seeds before it, can be killed if it hangs,
/// and does not affect other seeds if it crashes. Test harnesses run each test on a thread,
/// and a multi-threaded process cannot fork safely, so the test executable is re-executed
/// for this test alone. As a result, the code before `run` executes twice.
///
/// Two kinds of caller cannot be re-executed: code outside of a test, which has no test
/// name to select, and a test that generates random cases, with
/// [proptest](https://docs.rs/proptest) or by itself, which would generate different ones.
/// For these, each seed runs on a fresh thread of the current process, without a watchdog,
/// and code that depends on process-wide state may behave differently from seed to seed.
/// Random cases are detected by the names of the libraries that generate them, and by plans
/// that differ between the two executions. Random values that only the test's closures use
/// cannot be detected, and must come from a fixed seed. A loop over a `HashMap` runs each of its
/// cases, but a call may then return the result of another case with the same plan. Use an array
/// or a `BTreeMap` if you compare each case's result or snapshot, or check determinism.
///
/// The runs also use threads if the second execution does not make the same call: for example, if
/// it comes from a spawned thread, or a case with another plan fails first. No leak is counted then,
/// so the test is inconclusive unless it has [`no_census`](Test::no_census).
#[track_caller]
pub fn test(name: &'static str) -> Test {
    Test {
        name,
        location: Location::caller(),
        scenario: ScenarioBuilder::new(name, "a test").drive_must_end(true),
        settings: Settings::default(),
        given: Vec::new(),
        programs: Programs::default(),
        services: Services::default(),
        policy: Policy::default(),
        ends_early: false,
        clients: None,
        options: RunOptions::default(),
        real_io: Vec::new(),
        file_system: FileSystem::default(),
    }
}

/// Like [`test()`], but names the test after the `#[test]` function that calls it.
///
/// The name comes from the current thread, and is `test` if that is the main thread or has none.
#[track_caller]
pub fn this_test() -> Test {
    let path = test_name().unwrap_or_else(|| "test".to_owned());
    let path: &str = path.leak();
    test(path.rsplit_once("::").map_or(path, |(_, name)| name))
}

impl Test {
    /// Sets the number of nodes, named `n1` to `nN`. With a [system](Self::system), these all run
    /// it, and each [host](Self::host) adds another node.
    pub fn nodes(mut self, nodes: u32) -> Self {
        self.settings.nodes = Some(nodes);
        self
    }

    /// Panics if a setting would replace an earlier one.
    fn set_once(&mut self, setting: &'static str) {
        assert!(
            !self.given.contains(&setting),
            "{} sets {setting} twice, so the first would have no effect: combine them in one call",
            self.name
        );
        self.given.push(setting);
    }

    /// Sets the duration of the test in simulated time. Defaults to 60 seconds with the
    /// [recommended faults](Self::recommended_faults), and otherwise to 10, unless a
    /// [swarm](Swarm::lengths) needs more. The closure
    /// of [`run`](Self::run) must complete within it. Faults continue for the whole
    /// duration, even if the closure completes early; see [`end_early`](Self::end_early).
    pub fn duration(mut self, duration: Duration) -> Self {
        self.settings.duration = Some(duration);
        self
    }

    /// Ends the test when the closure of [`run`](Self::run) and the [clients](Self::clients) have
    /// completed, which makes [`duration`](Self::duration) a timeout. Later faults do not start.
    pub const fn end_early(mut self) -> Self {
        self.ends_early = true;
        self
    }

    /// Allows the closure of [`run`](Self::run) to keep running until the test ends, for
    /// example because it only generates load. The future is then dropped, so assertions
    /// that it has not reached are not checked.
    pub fn endless(mut self) -> Self {
        self.scenario = self.scenario.drive_must_end(false);
        self
    }

    /// Sets the seeds to run.
    pub fn seeds(mut self, seeds: Range<u64>) -> Self {
        self.options.seeds = Some(seeds);
        self
    }

    /// Sets the function that generates the fault episodes for a seed. All randomness
    /// should derive from the seed, for example through a [`Key`](crate::Key).
    ///
    /// Shrinking keeps the episodes that all seeds have, and as many others as every seed has. To
    /// find them, it calls the function for other seeds, in a separate process. Prefer
    /// [`swarm`](Self::swarm) for random faults, and [`inject`](Self::inject) for fixed ones.
    pub fn faults(mut self, draw: impl Fn(u64) -> Vec<Episode> + Send + Sync + 'static) -> Self {
        self.set_once("`faults`");
        self.settings.faults = Some(Box::new(draw));
        self
    }

    /// Adds a fault on one node during `time`, measured from the start of the run. `name` is
    /// that of a [host](Self::host), of a node such as `"n2"`, or `"leader"` for the node that
    /// leads the replicated store when the fault starts. A message fault affects all links of
    /// the node. Prefer `crash`, `partition`, `pause` and `restart` for those four faults.
    ///
    /// ```
    /// use std::time::Duration;
    /// use steadfast_sim::fault::Fault;
    ///
    /// let secs = Duration::from_secs;
    /// let test = steadfast_sim::test("outages")
    ///     .inject(Fault::DiskFull, "n1", secs(1)..secs(2))
    ///     .crash("n2", secs(3)..secs(4));
    /// ```
    ///
    /// The test is inconclusive if the fault had no effect in any run, for example because there was
    /// no leader. Running it panics if the name is unknown, or if `time` ends before it starts.
    pub fn inject(mut self, fault: Fault, name: &'static str, time: Range<Duration>) -> Self {
        self.settings
            .scheduled
            .push(ScheduledFault { fault, name, time });
        self
    }

    /// Isolates a node during `time`, and drops its messages in flight. See
    /// [`inject`](Self::inject) for the arguments.
    pub fn partition(self, name: &'static str, time: Range<Duration>) -> Self {
        self.inject(Fault::Cut { in_flight: true }, name, time)
    }

    /// Crashes a node at the start of `time`, and starts it again with its synced data at the
    /// end. See [`inject`](Self::inject) for the arguments.
    pub fn crash(self, name: &'static str, time: Range<Duration>) -> Self {
        self.inject(Fault::Crash { wipe_disk: false }, name, time)
    }

    /// Stops a node gracefully at the start of `time`, and starts it again at the end. See
    /// [`inject`](Self::inject) for the arguments.
    pub fn restart(self, name: &'static str, time: Range<Duration>) -> Self {
        self.inject(Fault::Stop, name, time)
    }

    /// Pauses a node during `time`. See [`inject`](Self::inject) for the arguments.
    pub fn pause(self, name: &'static str, time: Range<Duration>) -> Self {
        self.inject(Fault::Pause, name, time)
    }

    /// Adds random faults that differ from seed to seed. Prefer
    /// [`recommended_faults`](Self::recommended_faults), unless the test needs particular kinds.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use steadfast_sim::fault::{FaultKind, Swarm};
    ///
    /// steadfast_sim::test("swarm")
    ///     .seeds(0..3)
    ///     .swarm(Swarm::of(&[FaultKind::Crash]))
    ///     .run(|world| async move {
    ///         world.sleep(Duration::from_secs(5)).await;
    ///         Ok(())
    ///     });
    /// ```
    pub fn swarm(mut self, swarm: Swarm) -> Self {
        self.settings.swarms.push(swarm);
        self
    }

    /// Adds clients that perform random operations during the test, and checks their
    /// history. See [`Clients`]. Prefer
    /// [`run_clients`](Self::run_clients), unless the test also has a body.
    pub fn clients<S: Send + Sync + 'static>(mut self, clients: Clients<S>) -> Self {
        self.set_once("`Clients`");
        self.clients = Some(Box::new(|nodes| clients.build(nodes)));
        self
    }

    /// Runs every seed with these [clients](Self::clients) as the only workload. For a cluster
    /// actor, prefer [`run_actor`](Self::run_actor), which needs no model.
    ///
    /// # Panics
    ///
    /// Panics under the same conditions as [`run`](Self::run).
    #[track_caller]
    pub fn run_clients<S: Send + Sync + 'static>(self, clients: Clients<S>) {
        self.clients(clients).run(|_world| async { Ok(()) });
    }

    /// Runs every seed with clients that call [cluster actors](ClusterActor) of type `A`, and
    /// checks their history for linearizability. The model is the actor's own handler, so the
    /// test fails if an acknowledged change is lost or applied twice.
    ///
    /// `message` builds each message from a number that is unique in the run. It must be pure.
    /// Replies are compared by their `Debug` text.
    ///
    /// Replies may not reveal a loss, so the test also compares the state with which an actor restarts.
    /// If that predates an acknowledged change, the test fails, unless it [allows](Self::allow_site) the
    /// actor's `NAME`. Fields that serde skips are not compared.
    ///
    /// The check first tries the order in which the actor has handled the calls. If that contradicts a
    /// reply, the test fails unless a search of 200,000 steps finds another order. If the search
    /// reaches that bound, the report names it, and explains only the handled order.
    ///
    /// ```no_run
    /// # use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// # struct Account(u64);
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # enum Request { Deposit(u64) }
    /// # impl ClusterActor for Account { const NAME: &str = "accounts"; }
    /// # impl Actor for Account {
    /// #     type Message = Request;
    /// #     type Reply = ();
    /// #     async fn handle(&mut self, _: Request, _: &mut ActorContext<Self>) -> ActorResult { Ok(()) }
    /// # }
    /// steadfast_sim::test("accounts").run_actor::<Account>(Request::Deposit);
    /// ```
    ///
    /// | unless the test sets | it gets |
    /// |---|---|
    /// | [`system`](Self::system) | `.actors::<A>()` and a Raft store, which needs the `raft` feature of `steadfast` |
    /// | [`duration`](Self::duration) | that of the recommended faults, usually 60 seconds |
    /// | [`faults`](Self::faults) or [`swarm`](Self::swarm) | the [recommended faults](Self::recommended_faults) |
    ///
    /// # Panics
    ///
    /// Panics under the same conditions as [`run`](Self::run), and if the handler waits or uses
    /// its process. Check such an actor with [`Clients`] and a model of your own.
    #[track_caller]
    #[cfg(feature = "library")]
    pub fn run_actor<A: ClusterActor<Reply: fmt::Debug>>(
        self,
        message: impl Fn(u64) -> A::Message + Send + Sync + 'static,
    ) {
        self.run_requests::<A>(Arc::new(actors::Calls(Box::new(message))));
    }

    /// Like [`run_actor`](Self::run_actor), for messages with a [`ReplyTo`], as in
    /// `run_actor_asking::<Account, _>(Request::Deposit)`.
    ///
    /// # Panics
    ///
    /// Also panics if the handler drops its `ReplyTo`. It must not defer a reply either.
    #[track_caller]
    #[cfg(feature = "library")]
    pub fn run_actor_asking<A: ClusterActor, T: fmt::Debug + Send + 'static>(
        self,
        message: impl Fn(u64, ReplyTo<T>) -> A::Message + Send + Sync + 'static,
    ) {
        self.run_requests::<A>(Arc::new(actors::Asks(Box::new(message))));
    }

    #[track_caller]
    #[cfg(feature = "library")]
    fn run_requests<A: ClusterActor>(mut self, requests: Arc<dyn actors::Requests<A>>) {
        if !matches!(self.services.boot, Boot::System) {
            self = self.system(SystemBuilder::actors::<A>);
        }
        self.policy.audits_states = true;
        self.settings.checks_actor = true;
        // Without faults at unforeseen moments, the history would show little.
        if self.settings.recommendation == Recommendation::Default
            && !self.settings.chooses_faults()
        {
            self.settings.recommendation = Recommendation::Requested;
        }
        let may_lose_changes = self.policy.allows_name(A::NAME);
        self.run_clients(actors::clients(requests, may_lose_changes));
    }

    /// Sets a function that modifies each seed's plan after it has been generated, for
    /// example its limits, delays, operations or [order of tasks](crate::Order).
    pub fn plan(mut self, change: impl Fn(&mut Plan) + Send + Sync + 'static) -> Self {
        self.set_once("`plan`");
        self.settings.change = Some(Box::new(change));
        self
    }

    /// Sets a function that every node runs on each start. Prefer [`system`](Self::system), unless
    /// the code spawns its processes directly on a node.
    ///
    /// ```
    /// use std::time::Duration;
    /// use steadfast::process::{Node, ProcessSpec, SpawnError};
    /// use steadfast::runtime::{Clock as _, NodeId};
    ///
    /// // In production: `app(Node::new(runtime))`.
    /// async fn app(node: Node) -> Result<(), SpawnError> {
    ///     node.start(ProcessSpec::new("server"), |context| async move {
    ///         context.runtime().sleep(Duration::from_secs(3_600)).await;
    ///     })?;
    ///     Ok(())
    /// }
    ///
    /// steadfast_sim::test("server")
    ///     .no_faults()
    ///     .seeds(0..3)
    ///     .boot(|node| async { Ok(app(node).await?) })
    ///     .run(|world| async move {
    ///         world.sleep(Duration::from_secs(1)).await;
    ///         assert!(world.is_up(NodeId(2)), "n2 is down");
    ///         Ok(())
    ///     });
    /// ```
    pub fn boot<F>(mut self, boot: impl Fn(Processes) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        #[cfg(feature = "library")]
        self.settings.upgrade.assert_absent("boot");
        self.set_once(SERVICE);
        self.scenario = self.scenario.boot(move |node, _plan| boot(node));
        self.services.boot = Boot::Function;
        self
    }

    /// Sets the service under test: a function that configures a complete node, as in
    /// production. It is called on each start of each of the test's [nodes](Self::nodes).
    /// Use [`World::system`] to access a node's system, and the builder's `configure` to change
    /// any setting. This is the preferred way to start code that is built on Steadfast.
    ///
    /// ```
    /// use std::time::Duration;
    /// use steadfast::runtime::NodeId;
    /// use steadfast::{Context, SystemBuilder, SystemError};
    ///
    /// async fn scheduler(context: Context) -> Result<(), SystemError> {
    ///     context.register("jobs", format!("scheduler{}", context.id().node)).await?;
    ///     context.sleep(Duration::from_secs(3_600)).await;
    ///     Ok(())
    /// }
    ///
    /// // In production: `service(System::from_config(config)).run().await`.
    /// fn service(system: SystemBuilder) -> SystemBuilder {
    ///     system.names("jobs").replicated_names().worker("scheduler", scheduler)
    /// }
    ///
    /// steadfast_sim::test("jobs")
    ///     .no_faults()
    ///     .seeds(0..3)
    ///     .system(service)
    ///     .run(|world| async move {
    ///         let three = world.system(NodeId(3)).await;
    ///         let names = three.registry()?;
    ///         let found = || matches!(names.whereis("jobs", "schedulern1"), Ok(Some(_)));
    ///         assert!(world.until(Duration::from_secs(5), found).await);
    ///         Ok(())
    ///     });
    /// ```
    ///
    /// # Failed starts
    ///
    /// Faults can prevent a node from starting in time, for example when a majority is
    /// unreachable. The start is then retried after one second, as a service manager would
    /// do, and the error is recorded as a note in the trace. A failed start fails the test
    /// if the [plan](Self::plan) has no faults or the configuration is invalid.
    ///
    /// After the faults have healed, a node that crashed or failed to start must start
    /// within 90 seconds. A system whose supervision tree gives up is stopped. That fails the
    /// test unless a fault has started; then it is restarted, and must not keep giving up. See
    /// [`restart_on_failure`](Self::restart_on_failure) and
    /// [`allow_failure`](Self::allow_failure).
    #[cfg(feature = "library")]
    pub fn system(
        self,
        service: impl Fn(SystemBuilder) -> SystemBuilder + Send + Sync + 'static,
    ) -> Self {
        let mut test = self.system_per_node(move |_node, builder| service(builder));
        test.services.has_roles = false;
        test
    }

    /// Like [`system`](Self::system), but also passes the ID of the node that starts, so that
    /// nodes can have different roles. Prefer `system` if they all run the same service.
    #[cfg(feature = "library")]
    pub fn system_per_node(
        mut self,
        service: impl Fn(NodeId, SystemBuilder) -> SystemBuilder + Send + Sync + 'static,
    ) -> Self {
        self.settings.upgrade.assert_absent("system");
        self.set_once(SERVICE);
        let service: Arc<Configure> = Arc::new(service);
        self.settings.service = Some(service.clone());
        let boot = move |node, _plan| start(node, service.clone());
        self.scenario = self.scenario.boot(boot);
        self.services.boot = Boot::System;
        self.services.has_roles = true;
        self
    }

    /// Adds a [checker](crate::check) to the standard ones. `new` is called once per run.
    pub fn checker<C: Checker + 'static>(
        mut self,
        new: impl Fn() -> C + Send + Sync + 'static,
    ) -> Self {
        self.scenario = self.scenario.checker(new);
        self
    }

    /// Replaces the [standard checkers](crate::check::standard), so that the library's guarantees
    /// are no longer checked. Prefer [`checker`](Self::checker), which adds to them.
    pub fn checkers(
        mut self,
        new: impl Fn() -> Vec<Box<dyn Checker>> + Send + Sync + 'static,
    ) -> Self {
        self.set_once("`checkers`");
        self.scenario = self.scenario.checkers(new);
        self
    }

    /// Sets the liveness check: a future that must complete after a quorum of nodes is
    /// healed, within `limits.liveness` of the [plan](Self::plan).
    pub fn settle<F>(mut self, settle: impl Fn(World) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.set_once("`settle`");
        self.scenario = self
            .scenario
            .settle(move |world| as_workload(settle(world)));
        self
    }

    /// Sets the time of all wall clocks at the start of a run, since the Unix epoch. Defaults to
    /// 2022-01-01, when a newer certificate is not yet valid. Pass a constant, because the
    /// run depends on it.
    pub fn start_date(mut self, since_epoch: Duration) -> Self {
        self.scenario = self.scenario.start_date(since_epoch);
        self
    }

    /// Sets the addresses, ports and buffers of all sockets.
    pub fn sockets(mut self, settings: crate::sockets::SocketSettings) -> Self {
        self.scenario = self.scenario.sockets(settings);
        self
    }

    /// Sets the guarantees of the nodes' disks. Defaults to [`FileSystem::Posix`].
    pub const fn file_system(mut self, file_system: FileSystem) -> Self {
        self.file_system = file_system;
        self
    }

    /// Lets the nodes use a part of the real machine, for example to read their certificates.
    ///
    /// `target` is a file, a directory with everything in it, an IP address with or without a port, a
    /// host name to look up, or `unix` for Unix sockets. A path is compared as the program spells it,
    /// without following links. It must not leave the directory through `..`.
    ///
    /// Any other use of the real disk or network, for example through `std::fs`, `std::net` or a library
    /// that opens its own sockets, fails the run, because no fault would affect it. The call fails with
    /// `EPERM` before it has any effect.
    ///
    /// Such calls are detected on Linux with glibc, if they go through the C library. Raw system
    /// calls, C's `fopen` and descriptors that were opened before the run are not detected. The
    /// check ignores `/dev`, `/proc` and `/sys`, reads of system libraries and time zones, and the
    /// files of the test body and the clients.
    ///
    /// # Panics
    ///
    /// Panics if `target` is empty, as it may be if it comes from a variable that is not set.
    #[track_caller]
    pub fn allow_real_io(mut self, target: impl AsRef<OsStr>) -> Self {
        assert!(
            !target.as_ref().is_empty(),
            "`allow_real_io` needs a path or an address"
        );
        self.real_io.push(target.as_ref().display().to_string());
        self
    }

    /// Sets the number of parallel runs. Defaults to the number of CPUs. The result does
    /// not depend on it.
    pub fn jobs(mut self, jobs: usize) -> Self {
        self.options.jobs = Some(jobs.max(1));
        self
    }

    /// Sets a wall-clock time limit for shrinking a failing seed to fewer faults and
    /// operations that fail the same way. Zero disables shrinking. The
    /// [default](crate::shrink::ShrinkLimits) is a budget of simulated work, with which a seed has the
    /// same report on every machine.
    ///
    /// Shrinking keeps the nodes, the duration and the [scheduled faults](Self::inject).
    pub fn shrink(mut self, limit: Duration) -> Self {
        self.options.shrink = Some(limit);
        self
    }

    /// Checks the determinism of all seeds, where the default repeats only the first. It runs each in two
    /// processes with different addresses and environments, and fails if the traces
    /// differ. A difference means that the code depends on something that the seed does not
    /// control, so its failures may not be reproducible. The report shows the first event
    /// that differs. Except in a property test, the check also compares the socket payloads that
    /// traces omit: those of clients, and those within a host.
    ///
    /// ```
    /// # use steadfast::SystemBuilder;
    /// # async fn work(_: steadfast::Context) { std::future::pending().await }
    /// # fn service(system: SystemBuilder) -> SystemBuilder { system.worker("work", work) }
    /// let test = steadfast_sim::test("same").seeds(0..3).system(service);
    /// test.check_determinism().run(|_world| async { Ok(()) });
    /// ```
    pub fn check_determinism(mut self) -> Self {
        self.options.check_determinism = true;
        self
    }

    /// Adds a stored run to replay before the seeds. `capsule` is the text of a capsule,
    /// which a test writes when it fails:
    ///
    /// ```no_run
    /// # const LOST_WRITE: &str = "";
    /// # fn in_a_test() {
    /// // const LOST_WRITE: &str = include_str!("lost_write.json");
    /// steadfast_sim::test("writes").replay(LOST_WRITE).run(|_world| async { Ok(()) });
    /// # }
    /// ```
    ///
    /// If the plan of a failure passes, its original plan and nearby runs follow: with other task
    /// schedules, random decisions and fault times. The test is inconclusive if they cannot show that the bug is
    /// fixed. The text of a [`Plan`] runs alone.
    ///
    /// With a top-level key such as `"reaches": ["a retry is deduplicated"]` in the text, the test also
    /// fails unless those [assertions](steadfast_base::runtime::Observer::sometimes) hold in the stored run.
    ///
    /// # Panics
    ///
    /// Panics if the text is neither a capsule nor a plan.
    #[track_caller]
    pub fn replay(mut self, capsule: &str) -> Self {
        match StoredRun::parse(capsule) {
            Ok(plan) => self.options.stored.push(plan),
            Err(error) => panic!("invalid stored run of {}: {error}", self.name),
        }
        self
    }

    /// Sets the time for which a seed may compute or block. On Linux, its wait for a core does not
    /// count. The [default](Watchdog::default) is 60 seconds, or up to 10 minutes while simulated
    /// time advances.
    pub fn watchdog(mut self, limit: Duration) -> Self {
        self.options.watchdog = Some(Watchdog::new(limit));
        self
    }

    /// Sets the event domains that [`trace`](Self::trace) shows. Defaults to the high-level
    /// events of the event log.
    pub fn shows(mut self, domains: impl IntoIterator<Item = Domain>) -> Self {
        self.options.shows = Some(domains.into_iter().collect());
        self
    }

    /// Makes [`trace`](Self::trace) and [`assert_trace_snapshot!`](crate::assert_trace_snapshot)
    /// use the stable form, which unrelated changes to the program do not affect. `form`
    /// selects the events, in place of [`shows`](Self::shows). The test fails if it selects none.
    pub fn stable(mut self, form: StableTrace) -> Self {
        self.options.stable = Some(form);
        self
    }
}
