//! The process of one node.
#![expect(clippy::disallowed_methods, reason = "this code runs in real time")]

use std::fs::File;
use std::future::Future;
use std::os::fd::AsFd as _;
use std::pin::pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;
use std::{io, thread};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use steadfast::runtime::tokio::{TcpNetwork, TokioRuntime};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until};

use super::controller::RealError;
use super::protocol::{NodeCommand, NodeConfig};
use super::world::RealWorld;
use crate::plan::Plan;
use crate::record::{Origin, Outcome, Violation};
use crate::run::invariants;
use crate::run::os::read_frame;
use crate::run::panic::{catch, catch_poll};
use crate::run::runtime::{DiskFaults, NodeInstance, RealNode, Report, Reporter, run_on};
use crate::run::scenario::{BoxFuture, Scenario};
use crate::run::world::World;
use crate::trace::{NodeEvent, TraceEvent};

/// The number of worker threads of a node, in addition to the one for its system tasks.
const THREADS: usize = 2;

/// The heartbeat interval.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);

/// The capacity of the command queue.
const COMMANDS_MAX: usize = 64;

/// Runs one node of a plan, following the commands that the controller sends
/// on standard input, until the controller exits. `find` looks up a scenario by name.
///
/// # Errors
///
/// Returns a [`RealError`] if the node cannot start. Later failures are reported to the
/// controller, and the process exits without returning.
pub fn run_node(find: impl FnOnce(&str) -> Option<Arc<dyn Scenario>>) -> Result<(), RealError> {
    // Bypass the standard library's buffer, which would swallow the next frame.
    let mut input = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let config = read_frame(&mut input, None).map_err(io::Error::other)?;
    let config: NodeConfig = postcard::from_bytes(&config).map_err(io::Error::other)?;
    end_with_parent(config.parent);
    let scenario = find(&config.plan.scenario).ok_or_else(|| RealError::UnknownScenario {
        name: config.plan.scenario.to_string(),
    })?;
    let reporter = Reporter::open(config.start)?;
    let mut executor = if scenario.single_threaded() {
        Builder::new_current_thread()
    } else {
        Builder::new_multi_thread()
    };
    let executor = executor.worker_threads(THREADS).enable_all().build()?;
    let (sender, commands) = mpsc::channel(COMMANDS_MAX);
    thread::Builder::new()
        .name("orders".to_owned())
        .spawn(move || listen(&mut input, &sender))?;
    let live = async {
        // Without a handler, a write to a full disk would terminate the process.
        let _too_large = signal(SignalKind::from_raw(nix::libc::SIGXFSZ))?;
        let node = LiveNode::start(&config, scenario, reporter).await?;
        node.run(config.plan, commands).await;
        io::Result::Ok(())
    };
    executor.block_on(live)?;
    // Exit without joining the threads that are blocked on the disk or on commands.
    std::process::exit(0);
}

/// Ensures that this process does not outlive the controller.
fn end_with_parent(parent: i32) {
    #[cfg(target_os = "linux")]
    let is_set = nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL).is_ok();
    #[cfg(not(target_os = "linux"))]
    let is_set = true;
    // The controller may have exited before the death signal was set.
    if !is_set || nix::unistd::getppid().as_raw() != parent {
        std::process::exit(1);
    }
}

/// Forwards commands until the controller closes the pipe, then exits.
fn listen(input: &mut File, commands: &mpsc::Sender<NodeCommand>) {
    while let Ok(frame) = read_frame(input, None) {
        let command = postcard::from_bytes(&frame);
        if !command.is_ok_and(|command| commands.blocking_send(command).is_ok()) {
            break;
        }
    }
    std::process::exit(1);
}

/// A running node.
struct LiveNode {
    scenario: Arc<dyn Scenario>,
    reporter: Arc<Reporter>,
    world: RealWorld,
}

impl LiveNode {
    async fn start(
        config: &NodeConfig,
        scenario: Arc<dyn Scenario>,
        reporter: Arc<Reporter>,
    ) -> io::Result<Self> {
        let mut network = TcpNetwork::bind(config.address).await?.without_tls();
        for (node, address) in &config.peers {
            network = network.peer(*node, *address);
        }
        let runtime = TokioRuntime::builder(config.node)
            .incarnation(config.incarnation)
            .storage(&config.folder)
            .tcp_network(network)
            .build()
            .map_err(io::Error::other)?;
        limit_files(&config.disk);
        let shared = config.shared.clone();
        let disk = config.disk.clone();
        let real = RealNode::new(runtime, shared, reporter.clone(), config.start, disk);
        let world = RealWorld::new(config, Arc::new(real), reporter.clone());
        let world = world
            .ok_or_else(|| io::Error::other("cannot spawn the thread that creates the world"))?;
        Ok(Self {
            scenario,
            reporter,
            world,
        })
    }

    /// Runs the phases as commanded by the controller.
    async fn run(self, plan: Plan, mut commands: mpsc::Receiver<NodeCommand>) {
        let mut phase = self.boot_and_drive(Arc::new(plan));
        loop {
            match self.with_heartbeats(commands.recv()).await {
                Some(NodeCommand::Disk(condition)) => self.change_disk(condition),
                Some(NodeCommand::Settle) => {
                    phase.abort();
                    phase = self.settle();
                }
                Some(NodeCommand::Stop { limit }) => {
                    phase.abort();
                    self.stop(limit).await;
                    return;
                }
                None => return,
            }
        }
    }

    /// Awaits `work` while sending heartbeats.
    async fn with_heartbeats<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let mut next = Box::pin(sleep_until(Instant::now()));
        std::future::poll_fn(|context| {
            while next.as_mut().poll(context).is_ready() {
                self.report_status();
                next.set(sleep_until(Instant::now() + HEARTBEAT_INTERVAL));
            }
            work.as_mut().poll(context)
        })
        .await
    }

    /// Sends a heartbeat, or the outcome if the node's run has ended.
    fn report_status(&self) {
        let ending = {
            let mut state = self.world.shared.lock();
            let is_over = state.journal.is_closed();
            is_over
                .then(|| state.take_journal().into_outcome())
                .flatten()
        };
        match ending {
            Some(outcome) => self.reporter.send(&Report::Ended(outcome)),
            None => self.reporter.send_heartbeat(),
        }
    }

    fn change_disk(&self, condition: DiskFaults) {
        limit_files(&condition);
        *self.world.real.disk() = condition;
    }

    fn world(&self) -> World {
        World::new(self.world.shared.clone())
    }

    fn boot_and_drive(&self, plan: Arc<Plan>) -> AbortHandle {
        let scenario = self.scenario.clone();
        let world = self.world();
        let processes = self.world.processes.clone();
        let reporter = self.reporter.clone();
        let id = self.world.instance.node;
        self.spawn(move |hosted| async move {
            let booted = hosted.run(|| scenario.boot(processes, plan)).await;
            if let Err(text) = booted {
                let violation = Violation {
                    checker: Origin::Boot.key().to_owned(),
                    invariant: invariants::boot::SUCCEEDS.to_owned(),
                    detail: format!("{id}: {text}"),
                    index: 0,
                    time: 0,
                };
                reporter.send(&Report::Ended(Outcome::Violated(violation)));
                return;
            }
            reporter.send(&Report::Booted);
            let driven = hosted.run(|| scenario.drive(world)).await;
            reporter.send(&Report::Driven(driven));
        })
    }

    fn settle(&self) -> AbortHandle {
        let scenario = self.scenario.clone();
        let world = self.world();
        let reporter = self.reporter.clone();
        {
            let now = self.world.shared.now();
            let core = [self.world.instance.node];
            self.world.shared.lock().injector.heal_core(now, &core);
        }
        self.spawn(move |hosted| async move {
            let settled = hosted.run(|| scenario.settle(world)).await;
            reporter.send(&Report::Settled(settled));
        })
    }

    /// Stops all processes of the node. No events are reported afterwards.
    async fn stop(&self, limit: Duration) {
        let instance = &self.world.instance;
        let shared = &self.world.shared;
        let node = Some(instance.node);
        let incarnation = instance.incarnation;
        let record = |event| {
            let now = shared.now();
            shared.lock().record(now, node, TraceEvent::Node(event));
        };
        record(NodeEvent::Stopping { incarnation });
        let stop = steadfast::__private::stop_in_time(&self.world.processes, limit);
        let orderly = self.with_heartbeats(stop).await;
        record(NodeEvent::Stopped {
            incarnation,
            orderly,
        });
        shared.lock().journal.close();
    }

    /// Spawns a part of the scenario that does not belong to any process of the node.
    #[expect(
        clippy::disallowed_methods,
        reason = "the scenario's workload is not supervised"
    )]
    fn spawn<F>(&self, work: impl FnOnce(Hosted) -> F) -> AbortHandle
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let hosted = Hosted {
            instance: self.world.instance.clone(),
            reporter: self.reporter.clone(),
        };
        tokio::spawn(work(hosted)).abort_handle()
    }
}

/// Runs futures of the scenario. A panic ends the run.
struct Hosted {
    instance: Arc<NodeInstance>,
    reporter: Arc<Reporter>,
}

impl Hosted {
    async fn run(
        &self,
        make: impl FnOnce() -> BoxFuture<'static, Result<(), String>> + Send,
    ) -> Result<(), String> {
        let mut future = match run_on(&self.instance, || catch(make)) {
            Ok(future) => future,
            Err(caught) => return self.panicked(caught.into()).await,
        };
        let polled = std::future::poll_fn(|context: &mut Context<'_>| {
            run_on(&self.instance, || {
                catch_poll(|| future.as_mut().poll(context))
            })
        });
        match polled.await {
            Ok(result) => result,
            Err(caught) => self.panicked(caught.into()).await,
        }
    }

    /// Reports a panic and waits for the controller to kill the process.
    async fn panicked(&self, outcome: Outcome) -> Result<(), String> {
        self.reporter.send(&Report::Ended(outcome));
        std::future::pending().await
    }
}

/// Emulates a full disk with a file size limit of zero.
fn limit_files(disk: &DiskFaults) {
    let limited = getrlimit(Resource::RLIMIT_FSIZE).and_then(|(_, hard)| {
        let soft = if disk.full { 0 } else { hard };
        setrlimit(Resource::RLIMIT_FSIZE, soft, hard)
    });
    match limited {
        // This cannot fail: a process may set its soft limit to any value up to the hard
        // limit.
        Ok(()) | Err(_) => {}
    }
}
