//! Workers that make the [calls](crate::coordination::calls) of one kind of primitive, one at a
//! time, and the probes that end their runs.

use std::sync::atomic::{AtomicU64, Ordering};

use steadfast::coordination::{
    Consensus, Coordinator, DoubleBarrier, Election, MultiLock, ReadWriteLock, Semaphore, Session,
    SessionOptions,
};
use steadfast::process::Context;
use steadfast::runtime::{Entropy as _, EntropyStream};
use steadfast::supervision::ChildSpec;
use steadfast_sim::{SimRuntime, Simulated as _};

use super::fixture::{FINAL_TIMEOUT, TTL, millis, pause};
use crate::common::model::Checked;
use crate::common::{Checks as _, EXPECTED_ERRORS, Rng, ensure, fail, is_unexpected};
use crate::coordination::calls::preset::DECISION_FINAL;
use crate::coordination::calls::{Call, Client, MUTEXES, Preset};

const READ_WRITE_LOCK: &str = "book";
const SEMAPHORE: &str = "permits";
const ELECTION: &str = "captain";
const BARRIER: &str = "gate";

/// A name that [`Call::DoubleBarrier`] uses with three participants.
const DOUBLE_BARRIER: &str = "round/a/b";

/// Number of proposals per round, summed over all nodes.
const ROUND_LEN: u64 = 20;

/// Number of most recent rounds in which clients still propose.
const LATE_MAX: u64 = 4;

#[derive(Clone, Copy)]
pub(crate) enum Primitive {
    Locks,
    Elections,
    Barriers,
    Consensus,
}

impl Primitive {
    /// Returns the longest pause between two calls, in milliseconds. Calls that make more requests
    /// are rarer, so that the scenarios cost about the same.
    const fn pause_max(self) -> u64 {
        match self {
            Self::Barriers | Self::Consensus => 200,
            Self::Locks | Self::Elections => 350,
        }
    }

    /// Returns a random call, and the name that it uses.
    fn draw(self, runtime: &SimRuntime, rng: &mut EntropyStream) -> (Call, String) {
        let (call, name) = match (self, rng.below(12)) {
            (Self::Locks, 0..3) => (Call::Mutex, MUTEXES[0]),
            (Self::Locks, 3) => (Call::Mutex, MUTEXES[1]),
            (Self::Locks, 4 | 5) => (Call::MultiLock, MUTEXES[0]),
            (Self::Locks, 6..9) => (Call::ReadWriteLock, READ_WRITE_LOCK),
            (Self::Locks, _) => (Call::Semaphore, SEMAPHORE),
            (Self::Elections, 0..9) => (Call::Campaign, ELECTION),
            (Self::Elections, _) => (Call::Observe, ELECTION),
            (Self::Barriers, 0) => return (Call::Rendezvous, rng.next_u64().to_string()),
            (Self::Barriers, 1..4) => (Call::Barrier, BARRIER),
            (Self::Barriers, _) => (Call::DoubleBarrier, DOUBLE_BARRIER),
            (Self::Consensus, _) => return (Call::Consensus, draw_round(runtime, rng)),
        };
        (call, name.to_owned())
    }

    /// Returns a child that [runs](Self::run) the calls.
    pub(crate) fn client(
        self,
        preset: Preset,
        name: &'static str,
        coordinator: &Coordinator,
    ) -> ChildSpec {
        let coordinator = coordinator.clone();
        ChildSpec::worker(name, move |context| {
            self.run(preset, context, name, coordinator.clone())
        })
    }

    /// Makes calls until the workload is closed. The long-lived sessions then stay open, so that a
    /// leaked queue entry blocks the probe.
    pub(crate) async fn run(
        self,
        preset: Preset,
        context: Context,
        name: &'static str,
        coordinator: Coordinator,
    ) {
        let runtime = context.simulator();
        let mut rng = runtime.stream(name);
        loop {
            pause(runtime, &mut rng, self.pause_max()).await;
            let (call, name) = self.draw(runtime, &mut rng);
            let mut client = Client {
                runtime: runtime.clone(),
                coordinator: coordinator.clone(),
                store: coordinator.store().clone(),
                rng: Rng::new(rng.next_u64(), "call"),
                name,
                limit: millis(&mut rng, 2_000),
                ttl: TTL,
                may_orphan: true,
                may_vary_participants: true,
                preset: Some(preset),
                fail_value: Box::new(|runtime, _, detail| fail(runtime, DECISION_FINAL, detail)),
            };
            check_error(runtime, &client.call(call).await);
        }
    }

    /// Returns whether the primitives can still be used.
    pub(crate) async fn is_available(self, coordinator: Coordinator) -> bool {
        probe_in_session(&coordinator, |session| self.probe(&coordinator, session)).await
    }

    async fn probe(self, coordinator: &Coordinator, session: Session) -> Checked {
        match self {
            Self::Locks => {
                let mutexes = MultiLock::new(&session, MUTEXES);
                mutexes.lock(FINAL_TIMEOUT).await?.release().await?;
                let shared = ReadWriteLock::new(&session, READ_WRITE_LOCK);
                shared.write(FINAL_TIMEOUT).await?.release().await?;
                let semaphore = Semaphore::new(&session, SEMAPHORE, 3);
                semaphore.acquire(3, FINAL_TIMEOUT).await?.release().await?;
            }
            Self::Elections => {
                let election = Election::new(&session, ELECTION);
                let leadership = election.campaign("last", FINAL_TIMEOUT).await?;
                leadership.resign().await?;
            }
            // A leader outside the healed quorum that loses every other message can make a barrier
            // with several participants take longer than their session TTL.
            Self::Barriers => {
                DoubleBarrier::new(&session, DOUBLE_BARRIER, 3)
                    .reset()
                    .await?;
                let alone = DoubleBarrier::new(&session, "last", 1);
                let inside = alone.enter(FINAL_TIMEOUT).await?;
                inside.leave(FINAL_TIMEOUT).await?;
            }
            // The checker compares the events of these calls with those of the proposals.
            Self::Consensus => {
                for number in 0..=next_round(coordinator.node().simulator()) {
                    let round = Consensus::new(coordinator, round_name(number));
                    round.learn(FINAL_TIMEOUT).await?;
                }
                let last = Consensus::new(coordinator, "last");
                last.propose("last", FINAL_TIMEOUT).await?;
            }
        }
        Ok(())
    }
}

/// Returns whether a session can be opened, and `probe` succeeds with it.
pub(crate) async fn probe_in_session<F: Future<Output = Checked>>(
    coordinator: &Coordinator,
    probe: impl FnOnce(Session) -> F,
) -> bool {
    let options = SessionOptions::ttl(FINAL_TIMEOUT);
    let Ok(session) = coordinator.session(options).await else {
        return false;
    };
    let runtime = coordinator.node().simulator();
    let result = probe(session.clone()).await;
    check_error(runtime, &result);
    runtime.check("close", &session.close().await, |()| !session.is_alive());
    result.is_ok()
}

/// Fails the run if no fault can explain an error.
fn check_error(runtime: &SimRuntime, result: &Checked) {
    let Err(error) = result else { return };
    ensure!(runtime, !is_unexpected(error), EXPECTED_ERRORS: "{error}");
}

/// Counts a proposal, and returns the number of the current round.
fn next_round(runtime: &SimRuntime) -> u64 {
    #[derive(Default)]
    struct Proposals(AtomicU64);
    let proposals = runtime.shared_state::<Proposals>();
    proposals.0.fetch_add(1, Ordering::Relaxed) / ROUND_LEN
}

fn round_name(number: u64) -> String {
    format!("round {number}")
}

/// Returns the name of a recent round of consensus.
pub(crate) fn draw_round(runtime: &SimRuntime, rng: &mut EntropyStream) -> String {
    round_name(next_round(runtime).saturating_sub(rng.below(LATE_MAX)))
}
