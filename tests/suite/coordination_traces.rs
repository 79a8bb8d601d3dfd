//! Canonical traces of coordination, short enough to read as documentation. Three nodes
//! share a store; on each of them one process takes part.

use std::future::Future;
use std::time::Duration;

use steadfast::coordination::{
    Barrier, Consensus, Coordinator, CoordinatorOptions, DoubleBarrier, Election, Mutex, Session,
    SessionOptions,
};
use steadfast::process::{Context, ExitReason, Node};
use steadfast::runtime::{Clock as _, NodeId};
use steadfast::store::{RaftOptions, RaftStore};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::trace::render::Domain;
use steadfast_sim::{Simulated as _, TestError, assert_trace_snapshot};

const SECOND: Duration = Duration::from_secs(1);

/// Timeout for every wait.
const LIMIT: Duration = Duration::from_secs(10);

/// The time by which the store has a leader.
const READY: Duration = Duration::from_millis(900);

/// A participant and its node number: 1, 2 or 3.
struct Participant {
    context: Context,
    coordinator: Coordinator,
    number: u32,
}

impl Participant {
    async fn session(&self) -> Result<Session, TestError> {
        let options = SessionOptions::ttl(SECOND);
        Ok(self.coordinator.session(options).await?)
    }

    async fn sleep(&self, milliseconds: u64) {
        let runtime = self.context.runtime();
        runtime.sleep(Duration::from_millis(milliseconds)).await;
    }

    fn note(&self, text: &str) {
        self.context.simulator().note(text);
    }
}

/// Boots a store node and runs `participant` once the store is ready.
async fn boot<F>(
    node: Node,
    participant: impl Fn(Participant) -> F + Clone + Send + Sync + 'static,
) -> Result<(), TestError>
where
    F: Future<Output = Result<Participant, TestError>> + Send + 'static,
{
    let options = RaftOptions::new((1..=3).map(NodeId));
    let (store, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let options = CoordinatorOptions::default();
    let coordinator = Coordinator::new(&node, "coordination", raft.store(), options);
    let child = coordinator.child_spec();
    let worker = ChildSpec::worker("player", move |context: Context| {
        let participant = participant.clone();
        let coordinator = coordinator.clone();
        async move {
            context.runtime().sleep(READY).await;
            let number = context.id().node.0;
            let body = participant(Participant {
                context,
                coordinator,
                number,
            });
            match body.await {
                Ok(participant) => participant.context.exit_requested().await,
                Err(error) => ExitReason::failed(error.to_string()),
            }
        }
    });
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .child(store)
        .child(child)
        .child(worker);
    Supervisor::start(&node, "top", spec).await?;
    Ok(())
}

fn traced(name: &'static str, safety: Duration) -> steadfast_sim::Test {
    steadfast_sim::test(name)
        .no_faults()
        .nodes(3)
        .plan(move |plan| plan.limits.safety = safety)
        .shows([Domain::Coordination, Domain::Run, Domain::Fault])
}

/// The first two participants campaign, and the third observes.
async fn campaign_or_observe(participant: Participant) -> Result<Participant, TestError> {
    participant.sleep(u64::from(participant.number) * 20).await;
    let session = participant.session().await?;
    let election = Election::new(&session, "captain");
    if participant.number < 3 {
        let leadership = election.campaign("here", LIMIT).await?;
        leadership.lost().await;
    }
    let mut observer = election.observe();
    while observer.next().await.is_ok() {}
    Ok(participant)
}

#[test]
fn leader_crash_elects_the_next_candidate() {
    let trace = traced("election", SECOND * 4)
        .faults(|_| {
            let crash = Fault::Crash { wipe_disk: false };
            let time = SECOND * 3 / 2..SECOND * 11 / 2;
            vec![Episode::during(crash, Target::Node(NodeId(1)), time)]
        })
        .boot(|node| boot(node, campaign_or_observe))
        .event_log(1);
    assert_trace_snapshot!(trace);
}

/// Two participants take the same lock and write with their fencing tokens.
async fn write(participant: Participant) -> Result<Participant, TestError> {
    participant.sleep(u64::from(participant.number) * 20).await;
    if participant.number < 3 {
        let session = participant.session().await?;
        let ledger = Mutex::new(&session, "ledger").lock(LIMIT).await?;
        participant.note(&format!("writes with {}", ledger.token()));
        participant.sleep(200).await;
        ledger.release().await?;
        session.close().await?;
    }
    Ok(participant)
}

#[test]
fn lock_handover_increases_the_token() {
    let test = traced("lock", SECOND * 2).boot(|node| boot(node, write));
    assert_trace_snapshot!(test, seed = 1);
}

/// All three enter and leave together; then two gather, and the third one resets.
async fn gather(participant: Participant) -> Result<Participant, TestError> {
    participant.sleep(u64::from(participant.number) * 20).await;
    let session = participant.session().await?;
    let round = DoubleBarrier::new(&session, "round", 3);
    let inside = round.enter(LIMIT).await?;
    inside.leave(LIMIT).await?;
    participant.sleep(100).await;
    if participant.number == 3 {
        participant.sleep(200).await;
        round.reset().await?;
    } else if let Err(error) = round.enter(LIMIT).await {
        participant.note(&error.to_string());
    }
    session.close().await?;
    Ok(participant)
}

#[test]
fn double_barrier_is_entered_left_and_reset() {
    let test = traced("barrier", SECOND * 2).boot(|node| boot(node, gather));
    assert_trace_snapshot!(test, seed = 1);
}

/// The first one holds the barrier, the others wait until it is lifted.
async fn hold_or_wait(participant: Participant) -> Result<Participant, TestError> {
    participant.sleep(u64::from(participant.number) * 50).await;
    let session = participant.session().await?;
    let migration = Barrier::new(&session, "migration");
    if participant.number == 1 {
        let held = migration.hold().await?;
        participant.sleep(300).await;
        held.release().await?;
    } else {
        migration.wait(LIMIT).await?;
    }
    session.close().await?;
    Ok(participant)
}

#[test]
fn waiters_pass_when_the_barrier_is_released() {
    let test = traced("migration", SECOND * 2).boot(|node| boot(node, hold_or_wait));
    assert_trace_snapshot!(test, seed = 1);
}

/// The first two propose concurrently; the third reads the decision later.
async fn propose_or_learn(participant: Participant) -> Result<Participant, TestError> {
    let plan = Consensus::new(&participant.coordinator, "plan");
    let decided = match participant.number {
        1 => plan.propose("blue", LIMIT).await?.value,
        2 => plan.propose("green", LIMIT).await?.value,
        _ => {
            participant.sleep(300).await;
            let decision = plan.learn(LIMIT).await?;
            decision.ok_or("nothing is decided")?.value
        }
    };
    participant.note(&format!("goes on with {decided}"));
    Ok(participant)
}

#[test]
fn concurrent_proposals_decide_one_value() {
    let test = traced("agreement", SECOND * 2).boot(|node| boot(node, propose_or_learn));
    assert_trace_snapshot!(test, seed = 1);
}
