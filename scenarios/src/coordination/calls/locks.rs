//! Requests for locks of every kind.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::select;
use steadfast::coordination::{
    LockError, LockGuard, LockKind, MultiLock, Mutex, PermitRequest, ReadWriteLock, Semaphore,
    Session, WriteGuard,
};
use steadfast::runtime::{Clock as _, Timestamp, timeout};
use steadfast::store::Entry;

use super::client::{Client, NAMES};
use super::preset::NO_EARLY_TIMEOUT;
use super::sessions::{SessionUse, is_own};
use super::{Call, GRANT_FITS};
use crate::common::model::Checked;
use crate::common::{ensure, listed};

/// The names from which a multi-lock takes its further mutexes.
pub(crate) const MUTEXES: [&str; 4] = [NAMES[0], NAMES[1], NAMES[2], "b"];

enum Guard {
    Lock(LockGuard),
    Write(WriteGuard),
}

const fn recipe(kind: LockKind) -> &'static str {
    match kind {
        LockKind::Mutex => "mutex",
        LockKind::Read | LockKind::Write => "rwlock",
        LockKind::Semaphore { .. } => "semaphore",
    }
}

/// Decodes the two variable-length integers that follow the version of a queue entry.
fn permits(entry: &Entry) -> PermitRequest {
    let mut numbers = entry.value[1..].split_inclusive(|byte| *byte < 0x80);
    let mut next = || {
        let bytes = numbers.next().unwrap_or_default().iter();
        bytes.rfold(0, |number, byte| number << 7 | u64::from(byte & 0x7f))
    };
    PermitRequest {
        units: next(),
        capacity: next(),
    }
}

/// Requests a lock. Without a timeout, the request does not wait.
async fn acquire(
    session: &Session,
    names: &[String],
    kind: LockKind,
    within: Option<Duration>,
) -> Result<Guard, LockError> {
    let name = names[0].as_str();
    let mutex = Mutex::new(session, name);
    let multi = MultiLock::new(session, names.iter().map(String::as_str));
    let shared = ReadWriteLock::new(session, name);
    let semaphore = Semaphore::new(session, name, kind.share().capacity);
    let guard = match (kind, within) {
        (LockKind::Mutex, Some(within)) if names.len() > 1 => MultiLock::lock(&multi, within).await,
        (LockKind::Mutex, None) if names.len() > 1 => MultiLock::try_lock(&multi).await,
        (LockKind::Mutex, Some(within)) => Mutex::lock(&mutex, within).await,
        (LockKind::Mutex, None) => Mutex::try_lock(&mutex).await,
        (LockKind::Read, Some(within)) => ReadWriteLock::read(&shared, within).await,
        (LockKind::Read, None) => ReadWriteLock::try_read(&shared).await,
        (LockKind::Write, Some(within)) => {
            return ReadWriteLock::write(&shared, within)
                .await
                .map(Guard::Write);
        }
        (LockKind::Write, None) => {
            return ReadWriteLock::try_write(&shared).await.map(Guard::Write);
        }
        (LockKind::Semaphore { permits, .. }, Some(within)) => {
            Semaphore::acquire(&semaphore, permits, within).await
        }
        (LockKind::Semaphore { permits, .. }, None) => {
            Semaphore::try_acquire(&semaphore, permits).await
        }
    };
    guard.map(Guard::Lock)
}

async fn request_revocation(
    session: &Session,
    name: &str,
    kind: LockKind,
) -> Result<usize, LockError> {
    match kind {
        LockKind::Mutex => Mutex::request_revocation(&Mutex::new(session, name)).await,
        LockKind::Read | LockKind::Write => {
            ReadWriteLock::request_revocation(&ReadWriteLock::new(session, name)).await
        }
        LockKind::Semaphore { capacity, .. } => {
            Semaphore::request_revocation(&Semaphore::new(session, name, capacity)).await
        }
    }
}

impl Client {
    /// Requests a lock, and again after a failure, a cancellation and sometimes a release.
    pub(super) async fn lock(&mut self, call: Call, used: &SessionUse) -> Checked {
        for _ in 0..3 {
            let (mut names, kind) = self.lock_request(call);
            let (within, is_short) = self.wait_limit();
            let within = self.rng.chance(0.7).then_some(within);
            let deadline = within.map(|within| self.runtime.now() + within);
            let request = acquire(&used.session, &names, kind, within);
            let request = self.in_time("lock", within.unwrap_or_default(), request);
            let result = self.or_cancel(request).await;
            if let Some(result) = &result {
                self.check_result(&names[0], &used.session, deadline, result);
            }
            match result {
                None => {}
                Some(Err(LockError::Locked { .. })) if within.is_none() => {}
                Some(Err(LockError::TimedOut { .. })) if is_short && within.is_some() => {}
                Some(Err(LockError::Capacity {
                    capacity, found, ..
                })) if found != capacity => {}
                Some(Err(LockError::WouldDeadlock { .. } | LockError::NoUpgrade { .. }))
                    if used.is_shared() && call != Call::Semaphore => {}
                Some(guard) => {
                    // Only the first name is compared with the store.
                    let checked = self.rng.between(0, names.len() as u64 - 1) as usize;
                    names.swap(0, checked);
                    Box::pin(self.hold_and_release(guard?, &names, kind)).await?;
                    if self.rng.chance(0.8) {
                        break;
                    }
                }
            }
            self.linger().await;
        }
        Ok(())
    }

    fn check_result(
        &self,
        name: &str,
        session: &Session,
        deadline: Option<Timestamp>,
        result: &Result<Guard, LockError>,
    ) {
        match result {
            Ok(_) => self.note_result(name, session, "granted"),
            Err(error @ (LockError::TimedOut { .. } | LockError::Locked { .. })) => {
                self.note_result(name, session, "refused");
                let is_due = deadline.is_none_or(|deadline| self.runtime.now() >= deadline);
                ensure!(self, is_due, NO_EARLY_TIMEOUT:
                    "a request for {name:?} failed before its deadline: {error}");
            }
            // Some other errors occur before a request is made.
            Err(_) => {}
        }
    }

    fn lock_request(&mut self, call: Call) -> (Vec<String>, LockKind) {
        let mut names = vec![self.name.clone()];
        let mut kind = LockKind::Mutex;
        if call == Call::MultiLock {
            for _ in 0..self.rng.between(1, 2) {
                names.push(self.rng.one_of(&MUTEXES).to_owned());
            }
        } else if call == Call::ReadWriteLock {
            kind = self.rng.one_of(&[LockKind::Read, LockKind::Write]);
        } else if call == Call::Semaphore {
            let capacity = self.rng.one_of(&[1, 2, 3, 3, 3, 3, 3, 3]);
            let permits = self.rng.one_of(&[1, 1, 2, 3]).min(capacity);
            kind = LockKind::Semaphore { permits, capacity };
        }
        (names, kind)
    }

    async fn hold_and_release(
        &mut self,
        mut guard: Guard,
        names: &[String],
        mut kind: LockKind,
    ) -> Checked {
        if self.rng.chance(0.5) {
            guard = match guard {
                Guard::Write(writer) => {
                    self.hold(&writer, names, kind).await?;
                    let Some(reader) = self.or_cancel(WriteGuard::downgrade(writer)).await else {
                        return Ok(());
                    };
                    kind = LockKind::Read;
                    Guard::Lock(reader?)
                }
                other @ Guard::Lock(_) => other,
            };
        }
        let guard: &LockGuard = match &guard {
            Guard::Lock(guard) => guard,
            Guard::Write(guard) => guard,
        };
        self.hold(guard, names, kind).await?;
        let release = || LockGuard::release(guard);
        let (grant, key) = ((guard.session(), guard.token()), (recipe(kind), &*names[0]));
        self.release(grant, key, release, || guard.is_held()).await
    }

    async fn hold(&mut self, guard: &LockGuard, names: &[String], kind: LockKind) -> Checked {
        let name = &names[0];
        self.access(guard, names, kind);
        self.await_faults().await;
        self.access(guard, names, kind);
        if self.rng.chance(0.2) {
            return Ok(());
        }
        self.check_grant(guard, name, kind).await?;
        if self.rng.chance(0.15) {
            let notified = request_revocation(guard.session(), name, kind).await?;
            let fits = (1..=kind.share().capacity).contains(&(notified as u64));
            ensure!(fits, "a revocation request reaches the holders":
                "it reached {notified} holders of the lock {name:?} ({kind})")?;
            let requested = pin!(LockGuard::revocation_requested(guard));
            self.within(select(requested, pin!(guard.lost()))).await?;
        }
        let pause = self.moment();
        let lost = timeout(&self.runtime, pause, guard.lost()).await;
        ensure!(lost.is_err() && guard.is_held(), "a lock stays held":
            "the lock {name:?} with {} was lost", guard.token())?;
        if self.rng.chance(0.3) {
            self.check_grant(guard, name, kind).await?;
        }
        Ok(())
    }

    /// Checks a grant against the earlier requests, which can only leave or take fewer permits.
    async fn check_grant(&self, guard: &LockGuard, name: &str, kind: LockKind) -> Checked {
        let queue = self.entries(recipe(kind), name).await?;
        let (session, token) = (guard.session(), guard.token());
        let own = queue.iter().position(|entry| is_own(entry, session, token));
        let own =
            own.ok_or_else(|| format!("a held lock is in the store: {name:?} lacks {token}"))?;
        let share = kind.share();
        let taken: u128 = queue[..=own]
            .iter()
            .map(|entry| u128::from(permits(entry).units))
            .sum();
        let capacities = queue.iter().map(|entry| permits(entry).capacity);
        let fits = permits(&queue[own]) == share
            && taken <= u128::from(share.capacity)
            && capacities.clone().all(|found| found == share.capacity);
        ensure!(self, fits, GRANT_FITS:
            "{name:?} granted {kind} with {token} as {} of {taken} taken permits, at capacity {}",
            permits(&queue[own]).units, listed(capacities));
        Ok(())
    }
}
