//! Checks locks, semaphores and elections against a FIFO queue model, over a store that
//! loses responses and applies requests late.

use std::sync::Arc;
use std::time::Duration;

use steadfast::coordination::{
    Coordinator, Election, ElectionError, LeaderObserver, Leadership, LockError, LockGuard,
    LossCause, MultiLock, Mutex, ReadWriteLock, ReleaseError, Semaphore, Session, SessionOptions,
    WriteGuard,
};
use steadfast::process::Context;
use steadfast::store::{Key, KeyRange, LeaseId, Operation, Read, Store, Value};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, Fault, FaultyStore, LONG, Polled, Workload, builder, expect_eq, expect_matches, ms,
    promptly,
};
use crate::common::{Rng, actions};
use crate::coordination::calls::{NOTHING_REMAINS, is_request};

const NAME: &str = "resource";
const CLIENTS: usize = 4;
/// A writer takes all permits, a reader one.
const CAPACITY: u64 = CLIENTS as u64;
const TTL: Duration = Duration::from_secs(3);
/// Time within which all effects of an operation are complete, and the timeout of a new call.
const SETTLED: Duration = ms(500);

actions! {
    enum Action {
        Acquire = "acquire" * 3,
        TryAcquire = "try",
        Abandon = "abandon",
        Release = "release",
        DropGuard = "drop",
        EndSession = "end_session",
        DowngradeOrProclaim = "change",
        Resume = "resume",
        Inspect = "inspect",
        DeliverLate = "deliver_late",
        DeleteEntry = "delete_entry",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(40);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "locks and elections are granted in FIFO order, even with delayed or duplicate requests";
    builder("lock_model", description, WORKLOAD, run).build()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Recipe {
    Mutex,
    MultiLock,
    ReadWrite,
    Semaphore,
    Election,
}

impl Recipe {
    /// Acquires the recipe. If `within` is `None`, only tries to acquire it.
    async fn acquire(
        self,
        session: Session,
        permits: u64,
        within: Option<Duration>,
    ) -> Checked<Guard> {
        let mutex = Mutex::new(&session, NAME);
        let both = MultiLock::new(&session, [NAME, "other"]);
        let shared = ReadWriteLock::new(&session, NAME);
        let semaphore = Semaphore::new(&session, NAME, CAPACITY);
        Ok(match (self, within) {
            (Self::Mutex, Some(within)) => Guard::Lock(mutex.lock(within).await?),
            (Self::Mutex, None) => Guard::Lock(mutex.try_lock().await?),
            (Self::MultiLock, Some(within)) => Guard::Lock(both.lock(within).await?),
            (Self::MultiLock, None) => Guard::Lock(both.try_lock().await?),
            (Self::ReadWrite, Some(within)) if permits == 1 => {
                Guard::Lock(shared.read(within).await?)
            }
            (Self::ReadWrite, None) if permits == 1 => Guard::Lock(shared.try_read().await?),
            (Self::ReadWrite, Some(within)) => Guard::Write(shared.write(within).await?),
            (Self::ReadWrite, None) => Guard::Write(shared.try_write().await?),
            (Self::Semaphore, Some(within)) => {
                Guard::Lock(semaphore.acquire(permits, within).await?)
            }
            (Self::Semaphore, None) => Guard::Lock(semaphore.try_acquire(permits).await?),
            (Self::Election, _) => {
                let election = Election::new(&session, NAME);
                Guard::Leader(election.campaign("", within.unwrap_or(SETTLED)).await?)
            }
        })
    }
}

enum Guard {
    Lock(LockGuard),
    Write(WriteGuard),
    Leader(Leadership),
}

impl Guard {
    fn lock(&self) -> Result<&LockGuard, &Leadership> {
        match self {
            Self::Lock(guard) => Ok(guard),
            Self::Write(guard) => Ok(guard),
            Self::Leader(leadership) => Err(leadership),
        }
    }

    fn is_held(&self) -> bool {
        self.lock()
            .map_or_else(Leadership::is_leading, LockGuard::is_held)
    }

    async fn lost(&self) -> LossCause {
        match self.lock() {
            Ok(guard) => guard.lost().await,
            Err(leadership) => leadership.lost().await,
        }
    }

    async fn release(&self) -> Result<(), ReleaseError> {
        match self.lock() {
            Ok(guard) => guard.release().await,
            Err(leadership) => leadership.resign().await,
        }
    }

    /// Checks that all operations on a released or lost guard fail.
    async fn expect_ended(&self, is_released: bool) -> Checked {
        expect_eq!("an ended guard is held", self.is_held(), false)?;
        if let Self::Leader(leadership) = self {
            let written = leadership.transact([Operation::put("guarded", "")]).await;
            for result in [written.map(drop), leadership.proclaim("late").await] {
                expect_matches!(
                    "a former leader",
                    result,
                    Err(ElectionError::NotLeader { cause, .. }) if cause.is_none() || !is_released
                )?;
            }
        }
        expect_matches!("a release after the end", self.release().await, Err(_))
    }
}

/// One request in the queue.
struct Entry {
    client: usize,
    permits: u64,
    /// The value that it proclaims as leader.
    value: Value,
    is_revocation_requested: bool,
    request: Polled<'static, Checked<Guard>>,
    guard: Option<Guard>,
}

struct Model {
    world: World,
    recipe: Recipe,
    store: Arc<FaultyStore>,
    coordinator: Coordinator,
    /// One session per client, plus one for the observer.
    sessions: Vec<Session>,
    queue: Vec<Entry>,
    observer: LeaderObserver,
    observed: Vec<Option<(Option<LeaseId>, Value)>>,
}

impl Model {
    async fn perform(&mut self, action: Action, rng: &mut Rng) -> Checked {
        let client = rng.between(0, CLIENTS as u64 - 1) as usize;
        let index = self.queue.iter().position(|entry| entry.client == client);
        match (action, index) {
            (Action::Acquire | Action::TryAcquire | Action::Abandon, _) => {
                self.request(action, client, index, rng).await?;
            }
            (Action::Release | Action::DropGuard, Some(index)) => {
                self.store.arm_random_fault(rng);
                if let Some(guard) = self.queue.remove(index).guard
                    && action == Action::Release
                {
                    guard.release().await?;
                    guard.expect_ended(true).await?;
                }
            }
            (Action::EndSession, _) => self.end_session(client, index, rng).await?,
            (Action::DowngradeOrProclaim, _) => self.downgrade_or_proclaim(rng).await?,
            (Action::Resume, None) => self.resume(client, rng).await?,
            (Action::Inspect, _) => self.inspect(rng).await?,
            (Action::DeliverLate, _) => self.store.deliver_late().await,
            (Action::DeleteEntry, _) => self.delete_entry(rng).await?,
            (Action::Release | Action::DropGuard | Action::Resume, _) => {}
        }
        Ok(())
    }

    async fn request(
        &mut self,
        action: Action,
        client: usize,
        index: Option<usize>,
        rng: &mut Rng,
    ) -> Checked {
        let recipe = self.recipe;
        let session = self.sessions[client].clone();
        let permits = match recipe {
            Recipe::Mutex | Recipe::MultiLock | Recipe::Election => CAPACITY,
            Recipe::ReadWrite => rng.one_of(&[1, CAPACITY]),
            Recipe::Semaphore => rng.between(1, CAPACITY),
        };
        if let Some(index) = index {
            // A session may hold several permits, and a leader may campaign again.
            let permits = match recipe {
                Recipe::Election => return Ok(()),
                Recipe::Semaphore => rng.one_of(&[0, CAPACITY + 1]),
                Recipe::Mutex | Recipe::MultiLock | Recipe::ReadWrite => permits,
            };
            let within = (action != Action::TryAcquire).then_some(LONG);
            let result = Polled::start(recipe.acquire(session, permits, within)).output();
            let error = result.and_then(Result::err);
            let is_semaphore = recipe == Recipe::Semaphore;
            let is_upgrade = self.queue[index].permits < permits;
            return expect_matches!(
                "an impossible request",
                (
                    is_semaphore,
                    is_upgrade,
                    error.as_ref().and_then(|error| error.downcast_ref())
                ),
                (true, _, Some(LockError::Permits { .. }))
                    | (false, true, Some(LockError::NoUpgrade { .. }))
                    | (false, false, Some(LockError::WouldDeadlock { .. }))
            );
        }
        self.store.arm_random_fault(rng);
        if action == Action::TryAcquire {
            let taken: u64 = self.queue.iter().map(|entry| entry.permits).sum();
            let trying = recipe.acquire(session, permits, rng.chance(0.5).then_some(SETTLED));
            let result = promptly(&self.world, "a try", SETTLED * 2, trying).await?;
            let is_free = taken + permits <= CAPACITY;
            return expect_matches!(
                "free, result",
                (is_free, result.map(drop)),
                (true, Ok(())) | (false, Err(_))
            );
        }
        let request = Polled::start(recipe.acquire(session, permits, Some(LONG)));
        if action == Action::Acquire {
            let value = "".into();
            self.queue.push(Entry {
                client,
                permits,
                value,
                is_revocation_requested: false,
                request,
                guard: None,
            });
        }
        Ok(())
    }

    async fn end_session(&mut self, client: usize, index: Option<usize>, rng: &mut Rng) -> Checked {
        let next = self.coordinator.session(SessionOptions::ttl(TTL)).await?;
        let session = std::mem::replace(&mut self.sessions[client], next);
        let entry = index.map(|index| self.queue.remove(index));
        match rng.between(0, 2) {
            0 => {
                self.store.arm_random_fault(rng);
                promptly(&self.world, "closing a session", SETTLED, session.close()).await??;
            }
            1 => drop(self.store.inner.revoke(session.id()).await?),
            _ => session.orphan(),
        }
        let (guard, request) = entry.map(|entry| (entry.guard, entry.request)).unzip();
        let request = if let Some(Some(guard)) = &guard {
            let loss = guard.lost();
            promptly(&self.world, "the detection of a loss", SETTLED, loss).await?;
            guard.expect_ended(false).await?;
            None
        } else {
            request
        };
        self.world.sleep(TTL * 2).await;
        expect_eq!("an ended session is alive", session.is_alive(), false)?;
        let result = request.map(|mut request| request.output().map(|result| result.map(drop)));
        expect_matches!(
            "a request of an ended session",
            result,
            None | Some(Some(Err(_)))
        )
    }

    /// Deletes one entry of a holder, as an operator would. The holder then releases or drops its
    /// guard, with or without having detected the loss.
    async fn delete_entry(&mut self, rng: &mut Rng) -> Checked {
        let holders = self.queue.iter().filter(|entry| entry.guard.is_some());
        let Some(last) = holders.count().checked_sub(1) else {
            return Ok(());
        };
        let holder = self.queue.remove(rng.between(0, last as u64) as usize);
        let guard = holder.guard.ok_or("a waiter is ahead of a holder")?;
        let (entries, _) = stored_keys(&self.store.inner, &self.sessions[holder.client]).await?;
        let key = &entries[rng.between(0, entries.len() as u64 - 1) as usize];
        self.store.inner.delete(KeyRange::key(key)).await?;
        let is_detected = rng.chance(0.3);
        if is_detected {
            let loss = guard.lost();
            let cause = promptly(&self.world, "the detection of a loss", SETTLED, loss).await?;
            expect_eq!("the cause of a loss", cause, LossCause::Removed)?;
        }
        self.store.arm_random_fault(rng);
        if rng.chance(0.3) {
            return Ok(());
        }
        let released = guard.release().await;
        // After an unknown outcome, the release itself may have deleted the entry.
        let is_unknown = |fault: &Fault| matches!(fault, Fault::LostAnswer | Fault::LateRequest);
        let is_in_doubt = !is_detected && self.store.occurred().iter().any(is_unknown);
        if !(is_in_doubt && released.is_ok()) {
            let cause = LossCause::Removed;
            let lost = Err(ReleaseError::Lost { cause });
            expect_eq!("the release of a deleted entry", released, lost)?;
        }
        guard.expect_ended(false).await
    }

    /// Downgrades a writer to a reader, or makes a leader proclaim a value.
    async fn downgrade_or_proclaim(&mut self, rng: &mut Rng) -> Checked {
        let Some(first) = self.queue.first_mut() else {
            return Ok(());
        };
        self.store.arm_random_fault(rng);
        first.guard = match first.guard.take() {
            Some(Guard::Write(guard)) => {
                first.permits = 1;
                Some(Guard::Lock(guard.downgrade().await?))
            }
            Some(Guard::Leader(leadership)) => {
                first.value = rng.between(0, 999).to_string().into();
                if rng.chance(0.5) {
                    leadership.proclaim(first.value.clone()).await?;
                } else {
                    let election = Election::new(leadership.session(), NAME);
                    drop(election.campaign(first.value.clone(), SETTLED).await?);
                }
                Some(Guard::Leader(leadership))
            }
            other => other,
        };
        Ok(())
    }

    /// Resumes the leadership under another session.
    async fn resume(&mut self, client: usize, rng: &mut Rng) -> Checked {
        let Some(first) = self.queue.first_mut() else {
            return Ok(());
        };
        let Some(former @ Guard::Leader(leadership)) = &first.guard else {
            return Ok(());
        };
        let record = leadership.record().ok_or("a leader has no record")?;
        let election = Election::new(&self.sessions[client], NAME);
        self.store.arm_random_fault(rng);
        if rng.chance(0.3) {
            leadership.resign().await?;
            self.queue.remove(0);
            let late = election.resume(&record, "").await.map(drop);
            return expect_matches!(
                "resuming an ended term",
                late,
                Err(ElectionError::NotLeader { .. })
            );
        }
        let resumed = election.resume(&record, first.value.clone()).await?;
        expect_eq!("the resumed term", resumed.term(), leadership.term())?;
        let loss = former.lost();
        promptly(&self.world, "the detection of a takeover", SETTLED, loss).await?;
        former.expect_ended(false).await?;
        (first.client, first.guard) = (client, Some(Guard::Leader(resumed)));
        Ok(())
    }

    /// Requests revocation from the holders of a lock, or observes the leader.
    async fn inspect(&mut self, rng: &mut Rng) -> Checked {
        let session = &self.sessions[CLIENTS];
        let notified = match self.recipe {
            Recipe::Mutex | Recipe::MultiLock => {
                Mutex::new(session, NAME).request_revocation().await?
            }
            Recipe::ReadWrite => {
                ReadWriteLock::new(session, NAME)
                    .request_revocation()
                    .await?
            }
            Recipe::Semaphore => {
                Semaphore::new(session, NAME, CAPACITY)
                    .request_revocation()
                    .await?
            }
            Recipe::Election => {
                self.store.arm_random_fault(rng);
                while let Some(change) = self.world.within(SETTLED, self.observer.next()).await {
                    self.observed
                        .push(change?.leader.map(|leader| (leader.session, leader.value)));
                }
                return expect_eq!(
                    "the observed leader",
                    self.observed.last(),
                    Some(&self.leader()),
                );
            }
        };
        for entry in &mut self.queue {
            entry.is_revocation_requested = entry.guard.is_some();
        }
        let holders = self.queue.iter().filter(|entry| entry.guard.is_some());
        expect_eq!(
            "holders that were asked to release",
            notified,
            holders.count()
        )
    }

    fn leader(&self) -> Option<(Option<LeaseId>, Value)> {
        let first = self.queue.first()?;
        Some((Some(self.sessions[first.client].id()), first.value.clone()))
    }

    async fn settle_and_compare(&mut self) -> Checked {
        let mut errors = Vec::new();
        let poll = || {
            for entry in &mut self.queue {
                match entry.request.output() {
                    Some(Ok(guard)) => entry.guard = Some(guard),
                    Some(Err(error)) => errors.push(error),
                    None => {}
                }
            }
        };
        self.store.settle(SETTLED, poll).await?;
        errors.into_iter().try_for_each(Err)?;
        let mut taken = 0;
        for entry in &self.queue {
            taken += entry.permits;
            let what = format!("the first in line hold: client {}", entry.client);
            let holds = entry.guard.as_ref();
            expect_eq!(
                &what,
                holds.map(Guard::is_held),
                (taken <= CAPACITY).then_some(true),
            )?;
            let Some(guard) = holds else { continue };
            expect_eq!(
                "a holder's loss",
                Polled::start(guard.lost()).output(),
                None,
            )?;
            if let Ok(guard) = guard.lock() {
                let is_requested = Polled::start(guard.revocation_requested())
                    .output()
                    .is_some();
                expect_eq!(
                    "is asked to release",
                    is_requested,
                    entry.is_revocation_requested
                )?;
            }
        }
        if self.recipe == Recipe::Election {
            let leader = Election::new(&self.sessions[CLIENTS], NAME).leader().await;
            let leader = match leader {
                Err(ElectionError::NoLeader { .. }) => None,
                leader => Some(leader?),
            };
            let leader = leader.map(|leader| (leader.session, leader.value));
            expect_eq!("the leader", leader, self.leader())?;
        }
        let names = 1 + usize::from(self.recipe == Recipe::MultiLock);
        for (client, session) in self.sessions.iter().enumerate() {
            let (entries, revocations) = stored_keys(&self.store.inner, session).await?;
            match self.queue.iter().find(|entry| entry.client == client) {
                Some(entry) => expect_eq!(
                    "the keys of a request",
                    (entries.len(), revocations.len()),
                    (names, entry.is_revocation_requested.into()),
                )?,
                None => expect_eq!(NOTHING_REMAINS, (entries, revocations), (vec![], vec![]))?,
            }
        }
        expect_eq!(
            "leases",
            self.store.inner.leases().await?.len(),
            CLIENTS + 1,
        )
    }
}

/// Returns the keys of a session's queue entries, and its revocation keys.
async fn stored_keys(store: &Store, session: &Session) -> Checked<(Vec<Key>, Vec<Key>)> {
    let mut entries = store.read(Read::new(KeyRange::all())).await?.entries;
    entries.retain(|entry| entry.lease == Some(session.id()) && is_request(&entry.key));
    let keys = entries.into_iter().map(|entry| entry.key);
    Ok(keys.partition(|key| !key.to_string().contains("-wanted/")))
}

async fn run(world: World, context: Context) -> Checked {
    let (store, coordinator) = FaultyStore::start(&world, context.node()).await?;
    let mut sessions = Vec::new();
    for _ in 0..=CLIENTS {
        sessions.push(coordinator.session(SessionOptions::ttl(TTL)).await?);
    }
    let recipes = [
        Recipe::Mutex,
        Recipe::MultiLock,
        Recipe::ReadWrite,
        Recipe::Semaphore,
        Recipe::Election,
        Recipe::Election,
    ];
    let mut model = Model {
        world: world.clone(),
        recipe: Rng::new(world.plan().seed, "recipe").one_of(&recipes),
        store,
        coordinator,
        observer: Election::new(&sessions[CLIENTS], NAME).observe(),
        observed: Vec::new(),
        sessions,
        queue: Vec::new(),
    };
    for (action, mut rng) in WORKLOAD.steps(&world) {
        model.perform(action, &mut rng).await?;
        model.settle_and_compare().await?;
        if model.queue.iter().all(|entry| entry.guard.is_some()) {
            model.store.reset_backoff();
        }
    }
    Ok(())
}
