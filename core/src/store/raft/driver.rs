//! The process of a replicated store: opens its files, and starts and supervises openraft.

use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use super::admission::Candidates;
use super::check_quorum::CheckQuorum;
use super::cluster::{Affiliation, Identity};
use super::consensus::Consensus;
use super::current_runtime::{Host, WithRuntime, Work};
use super::engine::RaftEngine;
use super::join::Joining;
use super::leadership::Leadership;
use super::log_events::LogEvents;
use super::log_store::LogStore;
use super::network::Peers;
use super::peer_client::PeerClient;
use super::pre_vote::Timeouts;
use super::proposals::Proposals;
use super::running::Running;
use super::snapshot_file::SnapshotFiles;
use super::state_machine::StateMachine;
use super::tasks::Tasks;
use super::{bootstrap, join, lease_expiry, members, pre_vote, proposals, restore, server};
use crate::label::Label;
use crate::process::{Context, ExitReason, ProcessSpec, Signal};
use crate::runtime::{
    AnyRuntime, Clock, Entropy, EntropyStream, FileName, Identity as _, Port, RequestLimits,
    Requester, Timestamp,
};

/// A guard that closes the engine when the process exits for any reason.
pub(super) struct Closing(pub(super) Arc<RaftEngine>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Provides openraft with time, tasks and random numbers; see [`Host`].
struct StoreHost {
    context: Arc<Context>,
    tasks: Tasks,
    leadership: Leadership,
    entropy: Mutex<EntropyStream>,
    itself: std::sync::Weak<Self>,
}

impl Host for StoreHost {
    fn now(&self) -> Timestamp {
        self.context.runtime().now() + self.leadership.clock_offset()
    }

    fn sleep_until(&self, deadline: Timestamp) -> Work {
        let deadline = deadline - self.leadership.clock_offset();
        Box::pin(self.context.runtime().sleep_until(deadline))
    }

    fn spawn(&self, work: Work) {
        self.tasks.start(work);
    }

    fn spawn_cpu_bound(&self, work: Work) {
        let Some(host) = self.itself.upgrade() else {
            return;
        };
        let work = WithRuntime::new(host as Arc<dyn Host>, work);
        // System processes must not run CPU-bound work.
        let spec = ProcessSpec::new("apart").system(false);
        match self.context.spawn_child(spec, |_context| work) {
            // Spawning fails only during shutdown. The work is then dropped, and its
            // receiver gets an error.
            Ok(_) | Err(_) => {}
        }
    }

    fn random(&self) -> u64 {
        let mut entropy = self.entropy.lock().unwrap_or_else(PoisonError::into_inner);
        entropy.next_u64()
    }
}

/// Two stores would overwrite each other's files. A retry succeeds once the other has
/// stopped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "another store of this node uses the files `{files}`: set different `files` for each store"
)]
struct FilesTaken {
    files: Label,
}

/// Runs the store until it receives an exit signal or openraft fails.
pub(super) async fn run(context: Context, closing: Closing) -> ExitReason {
    let engine = &*closing.0;
    let files = engine.options.files.clone();
    let claim = context
        .node()
        .claim(format!("the files {files} of a store"));
    let _claim = match context.track_failure(claim.ok_or(FilesTaken { files })) {
        Ok(claim) => claim,
        Err(failure) => return failure.escalate(),
    };
    let context = Arc::new(context);
    let (tasks, leadership) = (Tasks::new(), Leadership::default());
    let host: Arc<dyn Host> = Arc::new_cyclic(|itself| StoreHost {
        context: context.clone(),
        tasks: tasks.clone(),
        leadership: leadership.clone(),
        entropy: Mutex::new(context.runtime().stream("store: consensus")),
        itself: itself.clone(),
    });
    let work = WithRuntime::new(host.clone(), tasks.run());
    let consensus = context.spawn_child(ProcessSpec::new("consensus"), |_context| work);
    if let Err(reason) = context.track_failure(consensus) {
        return reason.escalate();
    }
    let running =
        match WithRuntime::new(host.clone(), start(&context, engine, &host, leadership)).await {
            Ok(running) => running,
            Err(reason) => return reason,
        };
    engine.open(running.clone());
    context.ready();
    let quorum = CheckQuorum::new(engine.options.election);
    let events = LogEvents::of(context.node(), engine.options.files.clone());
    supervise(&context, engine, &running, quorum, &events).await
}

/// The body of one of a run's child processes.
type Part = Pin<Box<dyn Future<Output = ExitReason> + Send>>;

/// The state loaded from the node's files.
struct Found {
    identity: Identity,
    machine: StateMachine,
    log: LogStore,
}

async fn open(context: &Context, engine: &RaftEngine) -> Result<Found, ExitReason> {
    let (runtime, options) = (context.runtime().clone(), &engine.options);
    let events = LogEvents::of(context.node(), options.files.clone());
    let named = |name: &str| FileName::new(format!("{}/{name}", options.files));
    let file = context.track_failure(named("cluster"))?;
    let run = runtime.stream("store: run").next_u64();
    let identity = Identity::new(runtime.clone(), file, run);
    let files = SnapshotFiles::new(runtime.clone(), format!("{}/snapshot-", options.files));
    let snapshots = files.progress();
    let (shared, told) = (engine.shared.clone(), events.clone());
    let machine = StateMachine::open(runtime.clone(), shared, files, identity.clone(), told).await;
    let machine = context.track_failure(machine)?;
    let file = context.track_failure(named("log"))?;
    let log = LogStore::open(runtime.clone(), file, snapshots, events).await;
    let log = context.track_failure(log)?;
    let (votes, data) = (log.reader().vote().is_some(), log.last().is_some());
    let mut entropy = runtime.stream("store: cluster");
    context.track_failure(identity.open(votes, data, &mut entropy).await)?;
    log.announce(engine.shared.lock().applied);
    Ok(Found {
        identity,
        machine,
        log,
    })
}

async fn start(
    context: &Context,
    engine: &RaftEngine,
    host: &Arc<dyn Host>,
    leadership: Leadership,
) -> Result<Running, ExitReason> {
    let (runtime, options) = (context.runtime().clone(), &engine.options);
    context.track_failure(options.check())?;
    // Bind the port first: another store with the same port may also use the same files.
    let requester = requester(context, engine)?;
    let Found {
        identity,
        machine,
        log,
    } = open(context, engine).await?;
    let inherited = log.last();
    let requester = PeerClient::new(context.node().clone(), requester, identity.clone());
    let reader = log.reader();
    let silent = Arc::new(AtomicBool::new(false));
    let peers = Peers {
        node: context.node().clone(),
        requester: requester.clone(),
        port: options.port,
        pause: options.heartbeat * 2,
        silent: silent.clone(),
        leadership: leadership.clone(),
        log: reader.clone(),
    };
    let config = context.track_failure(options.config().validate())?;
    let raft = Consensus::new(runtime.node().0, Arc::new(config), peers, log, machine).await;
    let raft = context.track_failure(raft)?;
    let joining = Joining::of(options, runtime.node());
    let initial_voters = match joining {
        Some(_) => BTreeSet::new(),
        None => options.voters.iter().map(|node| node.0).collect(),
    };
    let running = Running {
        node: context.node().clone(),
        raft,
        host: host.clone(),
        requester,
        identity,
        initial_voters: Arc::new(initial_voters),
        joining,
        candidates: Candidates::new(options),
        shared: engine.shared.clone(),
        proposals: Proposals::new(),
        inherited,
        silent,
        leadership,
        log: reader,
        port: options.port,
        timeouts: Timeouts::of(options),
    };
    // The previous run stopped while bootstrapping a cluster.
    if matches!(running.identity.get(), Affiliation::Bootstrapping(_))
        && !context.track_failure(running.raft.is_initialized().await)?
    {
        if running.joining.is_some() {
            let (run, must_join) = (host.random(), true);
            let new = Affiliation::New { run, must_join };
            context.track_failure(running.identity.set(new).await)?;
            return start_parts(context, &running, options.heartbeat).map(|()| running);
        }
        let initial_voters = (*running.initial_voters).clone();
        context.track_failure(running.raft.initialize(initial_voters).await)?;
    }
    start_parts(context, &running, options.heartbeat)?;
    Ok(running)
}

/// Starts the processes of a run.
fn start_parts(context: &Context, running: &Running, pause: Duration) -> Result<(), ExitReason> {
    let start = |name: &'static str, part: Part| {
        let started = context.spawn_child(ProcessSpec::new(name), move |_context| part);
        context.track_failure(started)?;
        Ok::<(), ExitReason>(())
    };
    start("proposals", Box::pin(proposals::run(running.clone())))?;
    let port = running.port;
    start("server", Box::pin(server::run(running.clone(), port)))?;
    start(
        "leases",
        Box::pin(lease_expiry::run(running.clone(), pause)),
    )?;
    start("members", Box::pin(members::run(running.clone())))?;
    start("copies", Box::pin(restore::run(running.clone())))?;
    if let Some(joining) = running.joining.clone() {
        start("joining", Box::pin(join::run(running.clone(), joining)))?;
    }
    if running.initial_voters.contains(&running.id()) {
        start("founding", Box::pin(bootstrap::run(running.clone())))?;
    }
    start("campaign", Box::pin(run_elections(running.clone())))
}

/// Starts elections when they are due, once this node belongs to a cluster.
async fn run_elections(running: Running) -> ExitReason {
    while matches!(running.identity.get(), Affiliation::New { .. }) {
        let pause = running.timeouts.election / 4;
        running.node.runtime().sleep(pause).await;
    }
    pre_vote::run(running).await
}

/// Returns the requester, which is shared by all runs: requests from an earlier run may
/// still be in flight.
fn requester(context: &Context, engine: &RaftEngine) -> Result<Requester<AnyRuntime>, ExitReason> {
    let mut kept = engine
        .requester
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    if let Some(requester) = &*kept {
        return Ok(requester.clone());
    }
    let port = Port(engine.options.port.0 + 1);
    let limits = RequestLimits::default();
    let opened = context.track_failure(Requester::open(context.runtime(), port, limits))?;
    *kept = Some(opened.clone());
    Ok(opened)
}

async fn supervise(
    context: &Context,
    engine: &RaftEngine,
    running: &Running,
    mut quorum: CheckQuorum,
    events: &LogEvents,
) -> ExitReason {
    let mut metrics = running.raft.server_metrics();
    let mut led = None;
    let mut followed = None;
    loop {
        drop(metrics.borrow_and_update());
        let leads = running.leader() == Some(running.id());
        let signal = {
            let mut signal = pin!(context.signal());
            let mut changed = pin!(metrics.changed());
            let mut look = pin!(context.runtime().sleep(quorum.interval()));
            std::future::poll_fn(|task| {
                if let Poll::Ready(signal) = signal.as_mut().poll(task) {
                    return Poll::Ready(Some(signal));
                }
                if changed.as_mut().poll(task).is_ready() {
                    return Poll::Ready(None);
                }
                // Only a leader checks its quorum.
                if leads {
                    return look.as_mut().poll(task).map(|()| None);
                }
                Poll::Pending
            })
            .await
        };
        match signal {
            Some(Signal::Exit {
                reason,
                linked: false,
                ..
            }) => {
                engine.service.retire(context.runtime().now());
                return reason;
            }
            Some(Signal::Exit { linked: true, .. } | Signal::Down { .. }) => {}
            Some(Signal::ChildExited { reason, .. }) if reason.is_abnormal() => return reason,
            // A child has finished, or the metrics have changed.
            Some(Signal::ChildExited { .. }) | None => {
                let leads = running.leader() == Some(running.id());
                let (term, answered, state) = {
                    let metrics = running.raft.metrics();
                    let metrics = metrics.borrow();
                    (
                        leads.then_some(metrics.current_term),
                        metrics.millis_since_quorum_ack.map(Duration::from_millis),
                        metrics.running_state.clone(),
                    )
                };
                if let Some(term) = term
                    && led != Some(term)
                {
                    events.led(term);
                    led = Some(term);
                }
                events.follow(running.id(), running.term_and_leader(), &mut followed);
                let now = context.runtime().now();
                let silent = quorum.is_silent(now, term, answered);
                running.silent.store(silent, Ordering::Release);
                if let Err(error) = running.settle_identity().await {
                    return context.node().failure(error).escalate();
                }
                if let Err(failure) = context.track_failure(state) {
                    return failure.escalate();
                }
            }
        }
    }
}
