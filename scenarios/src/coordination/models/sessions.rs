//! Sessions and recipes over a store that is down, full, slow or modified externally.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use steadfast::coordination::{
    Barrier, BarrierError, Consensus, ConsensusError, Coordinator, CoordinatorOptions, Counter,
    CounterError, DoubleBarrier, Election, ElectionError, Leadership, LockError, LossCause,
    MultiLock, Mutex, ReadWriteLock, ReleaseError, Semaphore, Session, SessionEnd, SessionError,
    SessionOptions,
};
use steadfast::process::Context;
use steadfast::store::{KeyRange, Read, Store, TransactError};
use steadfast::supervision::SupervisorRef;
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, Fault, FaultyStore, LONG, Polled, Workload, builder, expect_counts, expect_emitted,
    expect_eq, expect_matches, ms, promptly, supervise,
};
use crate::common::{Rng, actions};

const NAME: &str = "resource";
const TTL: Duration = ms(30_000);
const SETTLED: Duration = ms(1_000);
const REQUESTS_MAX: usize = 3;

actions! {
    enum Action {
        CorruptRecord = "corrupt",
        Close = "close",
        Limits = "limits",
        Expire = "lapse",
        Revoke = "revoke",
        Stop = "stop",
        FullStore = "full",
        Delete = "delete",
        NoResponse = "no_answer",
        LockEvents = "lock_events",
        ElectionEvents = "election_events",
        AbandonResume = "abandon_resume",
        Proclaim = "proclaim",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(1);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "sessions expire on time, and calls return accurate errors when the store is down or full";
    builder("session_model", description, WORKLOAD, run).build()
}

/// Runs `work` to its end. If the leadership is lost meanwhile, the calling process stops holding it,
/// and so gets no exit signal.
async fn outlast<T>(leadership: &Leadership, work: impl Future<Output = T>) -> T {
    let leading = pin!(leadership.while_leading(pending::<()>()));
    match select(leading, pin!(work)).await {
        Either::Left((_, work)) => work.await,
        Either::Right((output, _)) => output,
    }
}

struct Model<'a> {
    world: &'a World,
    store: Arc<FaultyStore>,
    top: SupervisorRef,
    coordinator: Coordinator,
    own: Session,
    other: Session,
}

impl Model<'_> {
    async fn limits(&self) -> Checked {
        let open = |ttl, delay| {
            self.coordinator
                .session(SessionOptions::ttl(ttl).delay(delay))
        };
        for (ttl, delay) in [(ms(0), ms(0)), (TTL, TTL + ms(1))] {
            expect_matches!(
                "invalid options",
                open(ttl, delay).await,
                Err(SessionError::Options { .. })
            )?;
        }
        self.store.fail_always(Fault::LostAnswer);
        expect_matches!(
            "open with lost responses",
            open(TTL, TTL).await,
            Err(SessionError::Key(_))
        )?;
        self.store.heal()?;
        expect_eq!("leases", self.store.inner.leases().await?.len(), 2)?;
        let _third = open(TTL, TTL).await?;
        expect_matches!(
            "one session too many",
            open(TTL, TTL).await,
            Err(SessionError::Process(_))
        )?;
        let many =
            |count| MultiLock::new(&self.own, (0..count).map(|index: u32| index.to_string()));
        for count in [0, 33] {
            expect_matches!(
                "a number of locks",
                many(count).try_lock().await,
                Err(LockError::Count { .. })
            )?;
        }
        let _all = many(32).try_lock().await?;
        let semaphore = |capacity| Semaphore::new(&self.own, NAME, capacity);
        semaphore(5).try_acquire(1).await?.release().await?;
        let _first = semaphore(9).try_acquire(1).await?;
        expect_matches!(
            "another capacity",
            semaphore(5).try_acquire(1).await,
            Err(LockError::Capacity { found: 9, .. })
        )?;
        let _second = semaphore(9).try_acquire(1).await?;
        expect_matches!(
            "one request too many",
            semaphore(9).try_acquire(1).await,
            Err(LockError::TooManyRequests {
                limit: REQUESTS_MAX
            })
        )
    }

    /// Checks that a session survives a short outage, and that in a long one it expires
    /// before its lease does.
    async fn expire(&self) -> Checked {
        let guard = Mutex::new(&self.own, NAME).try_lock().await?;
        self.store.fail_always(Fault::Outage);
        self.world.sleep(TTL * 2 / 3).await;
        self.store.heal()?;
        // The fourth renewal attempt is at 20.9 s.
        self.world.sleep(TTL / 10).await;
        self.store.fail_always(Fault::Outage);
        let cause = promptly(self.world, "a session", TTL, guard.lost()).await?;
        expect_eq!(
            "cause, second",
            (cause, self.world.time().as_secs()),
            (LossCause::Session(SessionEnd::Lapsed), 50),
        )?;
        let remaining = self.store.inner.lease(self.own.id()).await?.remaining;
        expect_matches!("ms left of the lease", remaining.as_millis(), 2_990..=3_000)?;
        expect_emitted(self.world, 1, "coordination.lock.lost");
        expect_eq!("the time of an ended session", self.own.until(), None)
    }

    /// Checks that a revoked session terminates immediately, even after an outage, and that
    /// every recipe then fails.
    async fn revoke(&self, rng: &mut Rng) -> Checked {
        let session = &self.own;
        self.store.break_watches();
        self.store.inner.revoke(self.other.id()).await?;
        self.world.sleep(SETTLED).await;
        // The watch missed this revocation; the session's next request detects it.
        if rng.chance(0.5) {
            expect_matches!(
                "a lock",
                Mutex::new(&self.other, NAME).lock(LONG).await,
                Err(LockError::SessionEnded { .. })
            )?;
        } else {
            expect_matches!(
                "a barrier",
                DoubleBarrier::new(&self.other, NAME, 1).enter(LONG).await,
                Err(BarrierError::SessionEnded { .. })
            )?;
        }
        self.store.inner.revoke(session.id()).await?;
        expect_eq!(
            "its end",
            promptly(self.world, "a revoked session", ms(5), session.ended()).await?,
            SessionEnd::Gone,
        )?;
        expect_emitted(self.world, 2, "coordination.session.ended");
        expect_matches!(
            "a request to release",
            Mutex::new(session, NAME).request_revocation().await,
            Err(LockError::SessionEnded { .. })
        )?;
        expect_matches!(
            "a wait",
            Barrier::new(session, NAME).wait(LONG).await,
            Err(BarrierError::SessionEnded { .. })
        )?;
        Ok(promptly(self.world, "closing it", ms(5), session.close()).await??)
    }

    /// Checks that a stopping coordinator revokes its leases, but waits only briefly for
    /// the store.
    async fn stop(&self, is_down: bool) -> Checked {
        self.store.fail_always(Fault::Outage);
        let mut stopping = Polled::start(self.top.stop(LONG));
        self.world.sleep(SETTLED).await;
        if !is_down {
            self.store.heal()?;
        }
        drop(promptly(self.world, "a stop", TTL / 10, stopping.wait(self.world)).await??);
        let left = if is_down { 2 } else { 0 };
        expect_counts(
            self.world,
            "coordination.session",
            &[("ended", 2), ("removed", 2 - left)],
        );
        expect_eq!(
            "closing has failed",
            self.own.close().await.is_err(),
            is_down,
        )?;
        expect_matches!(
            "a late session",
            self.coordinator.session(SessionOptions::ttl(TTL)).await,
            Err(SessionError::NotRunning)
        )?;
        expect_eq!("leases", self.store.inner.leases().await?.len(), left)
    }

    /// Checks that closing a session retries through an outage for as long as the lease is
    /// valid.
    async fn close(&self) -> Checked {
        self.store.fail_always(Fault::Outage);
        let mut closing = Polled::start(self.own.close());
        self.world.sleep(TTL / 2).await;
        self.store.heal()?;
        self.world.sleep(SETTLED).await;
        expect_eq!("closing", closing.output(), Some(Ok(())))
    }

    /// Checks that records of an unknown version are rejected until they are overwritten.
    async fn corrupt_record(&self) -> Checked {
        let counter = Counter::new(&self.coordinator, NAME);
        let barrier = DoubleBarrier::new(&self.own, NAME, 2);
        counter.add(1, SETTLED).await?;
        let _waiting = Polled::start(barrier.enter(LONG));
        let store = &self.store.inner;
        let all = store.read(Read::new(KeyRange::all())).await?.entries;
        for entry in all.into_iter().filter(|entry| entry.lease.is_none()) {
            let value = [&[99], &entry.value[1..]].concat();
            store.put(entry.key, value).await?;
        }
        expect_matches!(
            "a barrier",
            barrier.enter(SETTLED).await,
            Err(BarrierError::Corrupt { .. })
        )?;
        expect_matches!(
            "a sum",
            counter.add(1, SETTLED).await,
            Err(CounterError::Corrupt { .. })
        )?;
        counter.store(5, SETTLED).await?;
        expect_eq!("a repaired counter", counter.load(SETTLED).await?, 5)
    }

    /// An etcd cluster over its quota returns errors for writes, including some that it has
    /// applied. Checks that callers get the actual outcome.
    async fn full_store(&self, is_applied: bool) -> Checked {
        let barrier = DoubleBarrier::new(&self.other, NAME, 2);
        let _waiting = Polled::start(barrier.enter(LONG));
        self.store.fail_always(Fault::Full { is_applied });
        let locked = Mutex::new(&self.own, NAME).lock(SETTLED).await;
        expect_matches!(
            "applied, lock",
            (is_applied, locked),
            (true, Ok(_)) | (false, Err(LockError::Refused { .. }))
        )?;
        let entered = DoubleBarrier::new(&self.own, NAME, 2).enter(SETTLED).await;
        expect_matches!(
            "applied, barrier",
            (is_applied, entered),
            (true, Ok(_)) | (false, Err(BarrierError::Refused { .. }))
        )
    }

    /// Checks that a holder whose key is deleted observes the loss before another client on
    /// its node proceeds.
    async fn delete(&self, rng: &mut Rng) -> Checked {
        let lock = Mutex::new(&self.own, NAME).try_lock().await?;
        let closed = Barrier::new(&self.own, NAME).hold().await?;
        let inside = DoubleBarrier::new(&self.own, NAME, 1).enter(LONG).await?;
        for recipe in ["mutex", "barrier", "double-barrier"] {
            self.store
                .inner
                .delete(KeyRange::prefix(format!("model/{recipe}/")))
                .await?;
        }
        Barrier::new(&self.other, NAME).wait(SETTLED).await?;
        expect_eq!("a barrier is held", closed.is_held(), false)?;
        drop(closed);
        let next = Mutex::new(&self.other, NAME);
        match rng.between(0, 2) {
            0 => next.try_lock().await?.release().await?,
            1 => next.lock(SETTLED).await?.release().await?,
            _ => expect_eq!(
                "a release",
                lock.release().await,
                Err(ReleaseError::Lost {
                    cause: LossCause::Removed,
                }),
            )?,
        }
        expect_eq!("a lock is held", lock.is_held(), false)?;
        let _next = DoubleBarrier::new(&self.other, NAME, 1)
            .enter(SETTLED)
            .await?;
        expect_eq!("is inside", inside.is_inside(), false)?;
        expect_matches!("leaving", inside.leave(SETTLED).await, Err(_))
    }

    /// Checks that calls time out on schedule, report one incident each, and indicate
    /// whether they may still take effect.
    async fn no_response(&self, is_sent: bool) -> Checked {
        let guard = Mutex::new(&self.own, NAME).try_lock().await?;
        let counter = Counter::new(&self.coordinator, NAME);
        let consensus = Consensus::new(&self.coordinator, NAME);
        let huge = vec![0; self.store.inner.limits().value_len_max + 1];
        expect_matches!(
            "a huge proposal",
            consensus.propose(huge, LONG).await,
            Err(ConsensusError::Aborted { .. })
        )?;
        self.store.fail_always(if is_sent {
            Fault::LateRequest
        } else {
            Fault::Outage
        });
        expect_matches!(
            "sent, sum",
            (is_sent, counter.add(1, SETTLED).await),
            (true, Err(CounterError::Unknown { .. }))
                | (false, Err(CounterError::Unreadable { .. }))
        )?;
        expect_matches!("a proposal", consensus.propose("", SETTLED).await, Err(ConsensusError::TimedOut { pending, .. }) if *pending == is_sent)?;
        expect_matches!(
            "a release",
            guard.release().await,
            Err(ReleaseError::Unconfirmed(_))
        )?;
        expect_eq!(
            "seconds",
            self.world.time().as_secs(),
            (SETTLED * 2 + Store::LIMIT).as_secs(),
        )?;
        expect_emitted(self.world, 3, "failure.incident");
        self.store.heal()?;
        let _next = Mutex::new(&self.other, NAME).lock(SETTLED).await?;
        self.store.deliver_late().await;
        let count = usize::from(is_sent);
        expect_eq!("the counter", counter.load(SETTLED).await?, is_sent.into())?;
        expect_eq!(
            "is decided",
            consensus.learn(SETTLED).await?.is_some(),
            is_sent,
        )?;
        expect_counts(
            self.world,
            "coordination.counter",
            &[("unknown", count), ("loaded", 1)],
        );
        expect_counts(
            self.world,
            "coordination.consensus",
            &[
                ("start", 2),
                ("errors", 1),
                ("timed_out", 1),
                ("committed", count),
            ],
        );
        Ok(())
    }

    async fn lock_events(&self) -> Checked {
        let [own, other] =
            [&self.own, &self.other].map(|session| ReadWriteLock::new(session, NAME));
        let guard = own.try_write().await?;
        expect_matches!(
            "a try",
            other.try_read().await,
            Err(LockError::Locked { ahead: 1, .. })
        )?;
        expect_matches!(
            "a wait",
            other.read(SETTLED).await,
            Err(LockError::TimedOut { .. })
        )?;
        other.request_revocation().await?;
        guard.revocation_requested().await;
        guard.downgrade().await?.release().await?;
        self.world.sleep(SETTLED).await;
        let counts = [
            ("request", 3),
            ("queued", 2),
            ("acquired", 1),
            ("errors", 2),
            ("withdrawn", 1),
            ("revocation_requested", 1),
            ("downgraded", 1),
            ("released", 1),
            ("removed", 2),
        ];
        expect_counts(self.world, "coordination.lock", &counts);
        Ok(())
    }

    async fn election_events(&self) -> Checked {
        let [own, other] = [&self.own, &self.other].map(|session| Election::new(session, NAME));
        let mut observer = other.observe();
        observer.next().await?;
        let leadership = own.campaign("", LONG).await?;
        observer.next().await?;
        expect_matches!(
            "a second candidate",
            other.campaign("", SETTLED).await,
            Err(_)
        )?;
        self.store.break_watches();
        leadership.proclaim("news").await?;
        let next = observer.next();
        promptly(self.world, "an observer whose watch broke", SETTLED, next).await??;
        let record = leadership.record().ok_or("a leader has no record")?;
        expect_matches!(
            "a record of another election",
            Election::new(&self.other, "another")
                .resume(&record, "")
                .await,
            Err(ElectionError::NotLeader { .. })
        )?;
        let resumed = other.resume(&record, "").await?;
        expect_eq!("the former leader leads", leadership.is_leading(), false)?;
        resumed.resign().await?;
        let counts = [
            ("start", 2),
            ("elected", 1),
            ("errors", 1),
            ("withdrawn", 1),
            ("proclaimed", 1),
            ("leader_changed", 3),
            ("resumed", 1),
            ("lost", 1),
            ("resigned", 1),
            ("removed", 2),
        ];
        expect_counts(self.world, "coordination.election", &counts);
        Ok(())
    }

    /// Checks that a cancelled `resume` ends the leadership exactly if its request has moved it, and
    /// neither acquires leadership later nor removes the leadership that a second `resume` acquired.
    async fn abandon_resume(&self, rng: &mut Rng) -> Checked {
        let [own, other] = [&self.own, &self.other].map(|session| Election::new(session, NAME));
        let leadership = own.campaign("", LONG).await?;
        let record = leadership.record().ok_or("a leader has no record")?;
        let resumes = async {
            self.store.fail_next(Fault::LateRequest);
            drop(Polled::start(other.resume(&record, "")));
            let request = self.store.last_late();
            self.store.arm_random_fault(rng);
            let mut resumed = None;
            if rng.chance(0.5) {
                resumed = Some(other.resume(&record, "").await);
            }
            (request, resumed, self.store.settle(SETTLED, || ()).await)
        };
        let (request, resumed, settled) = outlast(&leadership, resumes).await;
        let request = request.ok_or("a resume sent no request")?;
        settled?;
        // The request can succeed only before its withdrawal, which then removes the leadership.
        let has_moved = self.store.has_succeeded_late(&request);
        let is_lost = self.world.within(SETTLED, leadership.lost()).await;
        expect_eq!(
            "the former leader has lost its leadership",
            is_lost.is_some(),
            has_moved || resumed.is_some()
        )?;
        let leader = match resumed {
            Some(resumed) if has_moved => {
                expect_matches!(
                    "a resume of a removed leadership",
                    resumed,
                    Err(ElectionError::NotLeader { .. })
                )?;
                None
            }
            Some(resumed) => Some(resumed?),
            None => (!has_moved).then_some(leadership),
        };
        self.store.deliver_late().await;
        let what = "the leader after an abandoned resume";
        let found = own.leader().await;
        match leader {
            Some(leader) => expect_eq!(what, found?.session, Some(leader.session().id())),
            None => expect_matches!(what, found, Err(ElectionError::NoLeader { .. })),
        }
    }

    /// Checks that concurrent calls on a slow store all complete within the store's
    /// timeout.
    async fn proclaim(&self) -> Checked {
        let leadership = Election::new(&self.own, NAME).campaign("", LONG).await?;
        self.store.fail_always(Fault::Slow(Store::LIMIT * 2 / 5));
        for value in ["first", "second"] {
            promptly(
                self.world,
                "a call with one request",
                Store::LIMIT / 2,
                leadership.proclaim(value),
            )
            .await??;
        }
        let mut calls = ["a", "b", "c"].map(|value| Polled::start(leadership.proclaim(value)));
        let results = Polled::wait_all(self.world, &mut calls, Store::LIMIT + ms(10)).await;
        expect_eq!("calls that end in time", results.len(), calls.len())?;
        expect_matches!(
            "a call that times out while its request is pending",
            results.into_iter().find_map(Result::err),
            Some(ElectionError::Refused {
                source: TransactError::Unknown(_),
                ..
            })
        )
    }
}

async fn run(world: World, context: Context) -> Checked {
    let store = FaultyStore::new(&world, context.node())?;
    let options = CoordinatorOptions::default()
        .root("model")
        .requests_max(REQUESTS_MAX)
        .sessions_max(3);
    let coordinator = Coordinator::new(
        context.node(),
        "coordination",
        Store::new(store.clone()),
        options,
    );
    let model = Model {
        world: &world,
        store,
        top: supervise(context.node(), coordinator.child_spec()).await?,
        own: coordinator.session(SessionOptions::ttl(TTL)).await?,
        other: coordinator.session(SessionOptions::ttl(TTL)).await?,
        coordinator,
    };
    expect_emitted(&world, 2, "coordination.session.opened");
    let Some((action, mut rng)) = WORKLOAD.steps(&world).next() else {
        return Ok(());
    };
    match action {
        Action::Limits => model.limits().await?,
        Action::Expire => model.expire().await?,
        Action::Revoke => model.revoke(&mut rng).await?,
        Action::Stop => model.stop(rng.chance(0.5)).await?,
        Action::FullStore => model.full_store(rng.chance(0.5)).await?,
        Action::Delete => model.delete(&mut rng).await?,
        Action::NoResponse => model.no_response(rng.chance(0.5)).await?,
        Action::LockEvents => model.lock_events().await?,
        Action::ElectionEvents => model.election_events().await?,
        Action::AbandonResume => model.abandon_resume(&mut rng).await?,
        Action::Proclaim => model.proclaim().await?,
        Action::Close => model.close().await?,
        Action::CorruptRecord => model.corrupt_record().await?,
    }
    model.store.heal()
}
