//! Barriers, counters and consensus over a store that loses responses and applies requests
//! late.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use steadfast::coordination::{
    Barrier, BarrierError, Consensus, Coordinator, Counter, CounterError, DoubleBarrier,
    DoubleBarrierGuard, Session, SessionError, SessionOptions,
};
use steadfast::process::Context;
use steadfast::store::{TransactError, Value};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, Fault, FaultyStore, LONG, Polled, Workload, builder, expect_counts, expect_eq,
    expect_matches, ms,
};
use crate::common::{Rng, actions};

const NAME: &str = "resource";
/// Time within which all effects of a call are complete, and the timeout of a new call.
const SETTLED: Duration = ms(500);

actions! {
    enum Action {
        Barrier = "barrier",
        DoubleBarrier = "double_barrier",
        IncompleteBarrier = "incomplete",
        UseCounter = "count" * 2,
        Propose = "agree",
        OpenSession = "session",
        DeliverLate = "deliver_late",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(20);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "barriers and counters take effect exactly once, even with delayed or duplicate requests";
    builder("barrier_model", description, WORKLOAD, run).build()
}

struct Model {
    world: World,
    store: Arc<FaultyStore>,
    coordinator: Coordinator,
    sessions: Vec<Session>,
    count: i64,
    decisions: BTreeMap<u64, Value>,
}

impl Model {
    fn expect_events(&self, counts: &[(&str, usize)]) {
        expect_counts(&self.world, "coordination.barrier", counts);
    }

    /// Returns the results of the calls that complete before the store has settled.
    async fn settle<T>(&self, calls: &mut [Polled<'_, T>]) -> Checked<Vec<T>> {
        let mut ended = Vec::new();
        let poll = || ended.extend(calls.iter_mut().filter_map(Polled::output));
        self.store.settle(SETTLED, poll).await?;
        Ok(ended)
    }

    /// Starts the calls in sequence. Checks that none completes before the last one starts,
    /// and that all complete afterwards.
    async fn run_together<T>(
        &self,
        calls: Vec<impl Future<Output = Result<T, BarrierError>> + Send>,
        rng: &mut Rng,
    ) -> Checked<Vec<T>> {
        let mut started = Vec::new();
        let mut ended = Vec::new();
        for call in calls {
            expect_eq!("participants who passed early", ended.len(), 0)?;
            self.store.arm_random_fault(rng);
            started.push(Polled::start(call));
            ended = self
                .settle(&mut started)
                .await?
                .into_iter()
                .collect::<Result<_, _>>()?;
        }
        expect_eq!("participants who passed", ended.len(), started.len())?;
        Ok(ended)
    }

    async fn barrier(&self, rng: &mut Rng) -> Checked {
        let [own, other] = [0, 1].map(|client| Barrier::new(&self.sessions[client], NAME));
        other.wait(SETTLED).await?;
        self.store.arm_random_fault(rng);
        let guard = own.hold().await?;
        expect_matches!(
            "a second holder",
            other.hold().await,
            Err(BarrierError::AlreadyHeld { .. })
        )?;
        self.store.arm_random_fault(rng);
        expect_matches!(
            "a closed barrier",
            other.wait(SETTLED).await,
            Err(BarrierError::TimedOut { .. })
        )?;
        let mut waiting = [Polled::start(other.wait(LONG))];
        self.store.arm_random_fault(rng);
        if rng.chance(0.5) {
            guard.release().await?;
        }
        drop(guard);
        expect_eq!(
            "an opened barrier",
            self.settle(&mut waiting).await?,
            vec![Ok(())],
        )?;
        self.expect_events(&[("held", 1), ("lifted", 1), ("passed", 2), ("errors", 2)]);
        Ok(())
    }

    async fn double_barrier(&self, rng: &mut Rng) -> Checked {
        let count = rng.between(1, 3);
        let all = Vec::from_iter(
            self.sessions
                .iter()
                .map(|session| DoubleBarrier::new(session, NAME, count)),
        );
        let entering = all[..count as usize]
            .iter()
            .map(|barrier| barrier.enter(LONG))
            .collect();
        let inside = self.run_together(entering, rng).await?;
        expect_eq!(
            "all are inside",
            inside.iter().all(DoubleBarrierGuard::is_inside),
            true,
        )?;
        let extra = all[3].enter(SETTLED).await;
        expect_matches!("one too many", extra, Err(BarrierError::TooMany { .. }))?;
        let leaving = inside
            .into_iter()
            .map(|participant| participant.leave(LONG))
            .collect();
        let count = self.run_together(leaving, rng).await?.len();
        self.expect_events(&[
            ("wait", count),
            ("passed", count),
            ("left", count),
            ("errors", 1),
        ]);
        Ok(())
    }

    /// Checks a double barrier that too few participants reach.
    async fn incomplete_barrier(&self, rng: &mut Rng) -> Checked {
        let barrier =
            |client: usize, count| DoubleBarrier::new(&self.sessions[client], NAME, count);
        let max = barrier(0, 1).expected_max();
        let impossible = barrier(0, rng.one_of(&[0, max + 1])).enter(SETTLED).await;
        expect_matches!(
            "an impossible number",
            impossible,
            Err(BarrierError::Count { .. })
        )?;
        let count = rng.one_of(&[3, max]);
        let first = barrier(0, count);
        let mut waiting = [Polled::start(first.enter(LONG))];
        expect_eq!(
            "who passes alone",
            self.settle(&mut waiting).await?.len(),
            0,
        )?;
        let other = barrier(1, 2).enter(SETTLED).await;
        expect_matches!("another number", other, Err(BarrierError::Mismatch { .. }))?;
        self.store.arm_random_fault(rng);
        let second = barrier(1, count).enter(SETTLED).await;
        expect_matches!(
            "too few",
            second,
            Err(BarrierError::Incomplete { arrived: 1, .. })
        )?;
        self.store.heal()?;
        self.expect_events(&[("wait", 2), ("withdrawn", 1), ("errors", 2)]);
        if rng.chance(0.5) {
            expect_matches!("a reset", barrier(2, count).reset().await?, Some(_))?;
            self.expect_events(&[("reset", 1)]);
            let ended = self.settle(&mut waiting).await?.pop();
            expect_matches!(
                "a participant at a reset",
                ended,
                Some(Err(BarrierError::Reset { .. }))
            )?;
        }
        Ok(())
    }

    async fn use_counter(&mut self, rng: &mut Rng) -> Checked {
        let counter = Counter::new(&self.coordinator, NAME);
        let number = rng.one_of(&[-2, 0, 1, 5, i64::MAX, i64::MIN]);
        match rng.between(0, 3) {
            0 => {
                counter.store(number, SETTLED).await?;
                self.count = number;
            }
            1 => {
                let result = counter.compare_and_set(!self.count, number, SETTLED).await;
                expect_matches!(
                    "a wrong guess",
                    result,
                    Err(CounterError::Unexpected { .. })
                )?;
                counter.compare_and_set(self.count, number, SETTLED).await?;
                self.count = number;
            }
            _ => match (
                counter.add(number, SETTLED).await,
                self.count.checked_add(number),
            ) {
                (found, None) => {
                    expect_matches!("a sum", found, Err(CounterError::Overflow { .. }))?;
                }
                (found, Some(sum)) => {
                    expect_eq!("a sum", found?, sum)?;
                    self.count = sum;
                }
            },
        }
        expect_eq!("the counter", counter.load(SETTLED).await?, self.count)
    }

    async fn propose(&mut self, rng: &mut Rng) -> Checked {
        let round = rng.between(0, 2);
        let value = Value::from(rng.between(0, 99).to_string());
        let consensus = Consensus::new(&self.coordinator, round.to_string());
        let known = consensus
            .learn(SETTLED)
            .await?
            .map(|decision| decision.value);
        expect_eq!(
            "an earlier decision",
            known.as_ref(),
            self.decisions.get(&round),
        )?;
        let decision = consensus.propose(value.clone(), SETTLED).await?;
        expect_eq!(
            "a decision",
            &decision.value,
            self.decisions.entry(round).or_insert(value),
        )
    }

    /// Checks that a session opens despite a lost response, and closes when it is dropped.
    async fn open_session(&self) -> Checked {
        let opened = self.coordinator.session(SessionOptions::ttl(LONG)).await;
        let faults = self.store.occurred();
        // The write of its key has three attempts, and only an unknown outcome is retried.
        let is_unknown = |fault: &&_| matches!(fault, Fault::LostAnswer | Fault::LateRequest);
        let unknown = faults.iter().take_while(is_unknown).count();
        let is_rejected = matches!(faults.get(unknown), Some(Fault::Outage | Fault::Rejected));
        let what = "the opening of a session";
        if unknown == 3 {
            return expect_matches!(
                what,
                opened,
                Err(SessionError::Key(TransactError::Unknown(_)))
            );
        } else if is_rejected {
            return expect_matches!(
                what,
                opened,
                Err(SessionError::Key(TransactError::Unavailable(_)))
            );
        }
        drop(opened?);
        let before = self.store.inner.leases().await?.len();
        self.store.settle(SETTLED, || ()).await?;
        expect_eq!("leases", self.store.inner.leases().await?.len(), before - 1)
    }
}

async fn run(world: World, context: Context) -> Checked {
    let (store, coordinator) = FaultyStore::start(&world, context.node()).await?;
    let mut sessions = Vec::new();
    for _ in 0..4 {
        sessions.push(coordinator.session(SessionOptions::ttl(LONG)).await?);
    }
    let mut model = Model {
        world: world.clone(),
        store,
        coordinator,
        sessions,
        count: 0,
        decisions: BTreeMap::new(),
    };
    for (action, mut rng) in WORKLOAD.steps(&world) {
        model.store.arm_random_fault(&mut rng);
        match action {
            Action::Barrier => model.barrier(&mut rng).await?,
            Action::DoubleBarrier => model.double_barrier(&mut rng).await?,
            Action::IncompleteBarrier => model.incomplete_barrier(&mut rng).await?,
            Action::UseCounter => model.use_counter(&mut rng).await?,
            Action::Propose => model.propose(&mut rng).await?,
            Action::OpenSession => model.open_session().await?,
            Action::DeliverLate => model.store.deliver_late().await,
        }
        model.store.settle(SETTLED, || ()).await?;
        model.store.reset_backoff();
    }
    Ok(())
}
