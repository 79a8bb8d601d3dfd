//! The process of a replicated store: opens its files, and starts and supervises openraft.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use super::open::{Opened, open};
use super::{maintenance, resignation, scrub};
use crate::label::Label;
use crate::process::{Context, ExitReason, ProcessSpec, Signal};
use crate::runtime::{
    AnyRuntime, BoxFuture, Clock, Entropy, EntropyStream, Identity as _, Port, RequestLimits,
    Requester, Timestamp, timeout,
};
use crate::store::raft::adapter::{Host, RaftHandle, Tasks, WithRuntime, Work};
use crate::store::raft::client::RaftEngine;
use crate::store::raft::election::{CheckQuorum, pre_vote, step_down};
use crate::store::raft::identity::Affiliation;
use crate::store::raft::membership::{bootstrap, change, join, repair};
use crate::store::raft::options::Timeouts;
use crate::store::raft::quorum::is_majority;
use crate::store::raft::replica::{
    Candidates, Changes, Joining, Policy, Proposals, ReadRounds, Replica, compaction, heartbeats,
    lease_expiry, proposals, read_rounds,
};
use crate::store::raft::replication::{Ballot, DiskDelay, Followers, Leadership, Peers};
use crate::store::raft::server::listener;
use crate::store::raft::storage::SharedLog;
use crate::store::raft::transport::Transport;
use crate::sync::Mutex;

/// A guard that closes the engine when the process exits for any reason.
pub(crate) struct CloseOnDrop(pub(crate) Arc<RaftEngine>);

impl Drop for CloseOnDrop {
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
    this: Weak<Self>,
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
        let Some(host) = self.this.upgrade() else {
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
        self.entropy.lock().next_u64()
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
pub(crate) async fn run(context: Context, guard: CloseOnDrop) -> ExitReason {
    let engine = &guard.0;
    let files = engine.options.files.clone();
    let claim = context
        .node()
        .claim(format!("the files {files} of a store"));
    let _claim = match context.track_failure(claim.ok_or(FilesTaken { files })) {
        Ok(claim) => claim,
        Err(failure) => return failure.escalate(),
    };
    let context = Arc::new(context);
    let tasks = Tasks::new();
    let leadership = Leadership::default();
    let host: Arc<dyn Host> = Arc::new_cyclic(|this| StoreHost {
        context: context.clone(),
        tasks: tasks.clone(),
        leadership: leadership.clone(),
        entropy: Mutex::new(context.runtime().stream("store: consensus")),
        this: this.clone(),
    });
    let mut runner = tasks.run();
    runner.budget = context.runtime().threshold("store.turn", runner.budget);
    let work = WithRuntime::new(host.clone(), runner);
    let consensus = context.spawn_child(ProcessSpec::new("consensus"), |_context| work);
    if let Err(reason) = context.track_failure(consensus) {
        return reason.escalate();
    }
    let replica =
        match WithRuntime::new(host.clone(), start(&context, engine, &host, leadership)).await {
            Ok(replica) => replica,
            Err(reason) => return reason,
        };
    engine.open(replica.clone());
    context.ready();
    let quorum = CheckQuorum::new(engine.options.election);
    supervise(&context, engine, &replica, quorum).await
}

async fn start(
    context: &Context,
    engine: &Arc<RaftEngine>,
    host: &Arc<dyn Host>,
    leadership: Leadership,
) -> Result<Arc<Replica>, ExitReason> {
    context.track_failure(engine.options.check())?;
    // Bind the port first: another store with the same port may also use the same files.
    let requester = requester(context, engine)?;
    let opened = context.track_failure(Box::pin(open(context.node(), engine)).await)?;
    let log = opened.log.clone();
    // Read before any request, which would otherwise take this node's absence for its removal.
    let has_begun_resignation = engine.options.learner
        && context.track_failure(resignation::has_begun(&opened.files).await)?;
    let replica = assemble(context, engine, host, leadership, requester, opened);
    let replica = Box::pin(replica).await?;
    if has_begun_resignation {
        // The resignation needs the membership at once, and openraft publishes it before it responds.
        context.track_failure(replica.raft.is_initialized().await)?;
    }
    // The previous run stopped while bootstrapping a cluster.
    if matches!(replica.identity.get(), Affiliation::Bootstrapping(_))
        && !context.track_failure(replica.raft.is_initialized().await)?
    {
        if replica.joining.is_some() {
            let run = host.random();
            let must_join = true;
            let new = Affiliation::New { run, must_join };
            context.track_failure(replica.identity.set(new).await)?;
        } else {
            let initial_voters = replica.initial_voters.clone();
            context.track_failure(replica.raft.initialize(initial_voters).await)?;
        }
    }
    spawn_children(context, engine, &replica, log, has_begun_resignation)?;
    Ok(replica)
}

/// Starts openraft on the opened files.
async fn assemble(
    context: &Context,
    engine: &RaftEngine,
    host: &Arc<dyn Host>,
    leadership: Leadership,
    requester: Requester<AnyRuntime>,
    opened: Opened,
) -> Result<Arc<Replica>, ExitReason> {
    let node = context.node();
    let options = &engine.options;
    let id = node.runtime().node();
    let machine = opened.machine;
    let identity = machine.identity.clone();
    let events = machine.events.clone();
    let snapshots = machine.files.clone();
    let incoming = machine.incoming.clone();
    let timeouts = Timeouts::of(options);
    let peers = Peers {
        node: node.clone(),
        transport: Transport::new(
            node.clone(),
            host.clone(),
            requester,
            identity.clone(),
            options,
        ),
        timeouts,
        silent: Arc::default(),
        leadership: leadership.clone(),
        log: opened.log.reader.clone(),
        shared: engine.shared.clone(),
        marks: machine.marks.clone(),
        followers: Followers::default(),
        ballot: Ballot::default(),
        disk_delay: DiskDelay::new(timeouts, machine.marks.clone()),
        reported: Arc::default(),
        piece_len: options.piece_len(),
    };
    let config = Arc::new(context.track_failure(options.config().validate())?);
    let raft = RaftHandle::new(id.0, config, peers.clone(), opened.log, machine).await;
    let joining = Joining::of(options, id);
    let initial_voters = match joining {
        Some(_) => BTreeSet::new(),
        None => options.voters.iter().map(|node| node.0).collect(),
    };
    Ok(Arc::new(Replica {
        node: node.clone(),
        raft: context.track_failure(raft)?,
        host: host.clone(),
        transport: peers.transport.clone(),
        identity,
        initial_voters,
        quota: options.quota,
        joining,
        candidates: Candidates::new(options),
        changes: Changes::default(),
        shared: engine.shared.clone(),
        proposals: Proposals::new(),
        read_rounds: ReadRounds::default(),
        first_write: Mutex::default(),
        health: opened.health,
        files: opened.files,
        snapshots,
        incoming,
        events,
        leadership,
        log: peers.log.clone(),
        timeouts,
        peers,
    }))
}

/// Starts the processes of a run.
fn spawn_children(
    context: &Context,
    engine: &Arc<RaftEngine>,
    replica: &Arc<Replica>,
    log: SharedLog,
    has_begun_resignation: bool,
) -> Result<(), ExitReason> {
    let spawn = |name: &'static str, body: BoxFuture<'static, ExitReason>| {
        let started = context.spawn_child(ProcessSpec::new(name), move |_context| body);
        context.track_failure(started)?;
        Ok::<(), ExitReason>(())
    };
    let enter =
        |name, body: BoxFuture<'static, ExitReason>| spawn(name, Box::pin(replica.enter(body)));
    let options = &engine.options;
    let run = || replica.clone();
    replica.host.spawn(Box::pin(heartbeats::run(run())));
    read_rounds::start(replica);
    // The names are part of the process paths in events.
    spawn("proposals", Box::pin(proposals::run(run())))?;
    let server = listener::run(run(), options.port, engine.budgets.in_flight_max());
    spawn("server", Box::pin(server))?;
    let expiry = lease_expiry::run(run(), options.heartbeat);
    enter("leases", Box::pin(expiry))?;
    enter("members", Box::pin(change::run(run())))?;
    enter("copies", Box::pin(repair::run(run())))?;
    enter("joining", Box::pin(join::run(run())))?;
    enter("upkeep", Box::pin(maintenance::run(run())))?;
    let compaction = compaction::run(run(), Policy::of(options), log.clone());
    enter("compaction", Box::pin(compaction))?;
    enter("scrub", Box::pin(scrub::run(run(), options.clone(), log)))?;
    if replica.log.is_suspect() {
        let recovery = maintenance::clear_suspicion(run(), engine.clone());
        spawn("recovery", Box::pin(recovery))?;
    }
    if options.learner {
        let resignation = resignation::run(run(), engine.clone(), has_begun_resignation);
        spawn("resignation", Box::pin(resignation))?;
    }
    if replica.initial_voters.contains(&replica.id()) {
        let peers = options.peers.iter().map(|node| node.0).collect();
        let founding = bootstrap::run(run(), peers, options.bootstrap_delay);
        enter("founding", Box::pin(founding))?;
    }
    enter("campaign", Box::pin(pre_vote::run(run())))
}

/// Returns the requester, which is shared by all runs: requests from an earlier run may
/// still be in flight.
fn requester(context: &Context, engine: &RaftEngine) -> Result<Requester<AnyRuntime>, ExitReason> {
    let mut slot = engine.requester.lock();
    if let Some(requester) = &*slot {
        return Ok(requester.clone());
    }
    let port = Port(engine.options.port.0 + 1);
    // Clients can take only half, so that votes and replication always have room.
    let in_flight_max = engine.budgets.in_flight_max().saturating_mul(2);
    let limits = RequestLimits::default().in_flight_max(in_flight_max);
    let opened = context.track_failure(Requester::open(context.runtime(), port, limits))?;
    *slot = Some(opened.clone());
    Ok(opened)
}

async fn supervise(
    context: &Context,
    engine: &RaftEngine,
    replica: &Replica,
    mut quorum: CheckQuorum,
) -> ExitReason {
    let mut metrics = replica.raft.server_metrics();
    let mut last_term = None;
    let mut last_leader = None;
    loop {
        drop(metrics.borrow_and_update());
        let is_leader = replica.is_leader();
        let signal = {
            let mut signal = pin!(context.signal());
            let mut changed = pin!(metrics.changed());
            let mut timer = pin!(context.runtime().sleep(quorum.interval()));
            std::future::poll_fn(|task| {
                if let Poll::Ready(signal) = signal.as_mut().poll(task) {
                    return Poll::Ready(Some(signal));
                }
                if changed.as_mut().poll(task).is_ready() {
                    return Poll::Ready(None);
                }
                // Only a leader checks its quorum.
                if is_leader {
                    return timer.as_mut().poll(task).map(|()| None);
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
                Box::pin(stop(engine, replica)).await;
                return reason;
            }
            Some(Signal::Exit { linked: true, .. } | Signal::Down { .. }) => {}
            Some(Signal::ChildExited { reason, .. }) if reason.is_abnormal() => return reason,
            // A child has finished, or the metrics have changed.
            Some(Signal::ChildExited { .. }) | None => {
                let is_leader = replica.is_leader();
                let (term, since_ack, state) = {
                    let metrics = replica.raft.metrics();
                    let metrics = metrics.borrow();
                    (
                        is_leader.then_some(metrics.current_term),
                        metrics.millis_since_quorum_ack.map(Duration::from_millis),
                        metrics.running_state.clone(),
                    )
                };
                if let Some(term) = term.filter(|term| last_term != Some(*term)) {
                    last_term = Some(term);
                    replica.events.led(term);
                }
                let leader = replica.term_and_leader();
                replica
                    .events
                    .follow(replica.id(), leader, &mut last_leader);
                check_followers(replica, &mut quorum, term, since_ack);
                if let Err(error) = replica.finalize_identity().await {
                    return context.node().failure(error).escalate();
                }
                if let Err(failure) = context.track_failure(state) {
                    return failure.escalate();
                }
            }
        }
    }
}

/// Takes the steps of a graceful stop.
async fn stop(engine: &RaftEngine, replica: &Replica) {
    let runtime = replica.runtime();
    let began = runtime.now();
    engine.readiness.stopping(began);
    change::finish_before_stop(replica).await;
    // On a node that keeps running, the store may be restarted at once.
    if replica.node.stopping().limit().is_some() {
        replica.enter(Box::pin(step_down(replica, began))).await;
    }
    // A lagging mark only narrows the detection of damage, so this may fail.
    let marked = replica.peers.marks.flush();
    drop(timeout(runtime, engine.options.heartbeat, marked).await);
}

/// Silences a leader without a quorum, and records whether all voters respond to it. `term` is
/// the term that this node leads, if any; `since_ack` is openraft's time since a quorum responded.
fn check_followers(
    replica: &Replica,
    quorum: &mut CheckQuorum,
    term: Option<u64>,
    mut since_ack: Option<Duration>,
) {
    if term.is_some() {
        let members = replica.membership();
        let responding = replica.responding(replica.timeouts.election);
        let is_degraded = members
            .voter_ids()
            .any(|voter| !responding.contains(&voter));
        replica.peers.marks.set_degraded(is_degraded);
        // openraft does not see the heartbeats that accompany a transfer.
        if is_majority(members.membership().get_joint_config(), &responding) {
            since_ack = Some(Duration::ZERO);
        }
    }
    let extension = replica.peers.disk_delay.extension();
    let silent = quorum.is_silent(replica.runtime().now(), term, since_ack, extension);
    replica.peers.silent.store(silent, Ordering::Release);
}
