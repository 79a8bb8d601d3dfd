//! A common interface to the correct and the broken lock implementations.

use std::time::Duration;

use steadfast::coordination::{
    LockError, LockGuard, MultiLock, Mutex, ReadWriteLock, Semaphore, Session,
};
use steadfast::runtime::{BoxFuture, Clock as _};
use steadfast_sim::__private::notes::RequestAnswer;
use steadfast_sim::SimRuntime;

use crate::common::{Checks as _, fail, invariants};

invariants! {
    NO_EARLY_TIMEOUT = "requests wait as long as they may":
        "a lock request does not time out early";
}

/// Names of the mutexes.
pub(crate) const LOCKS: [&str; 2] = ["left", "right"];

/// Name of the read-write lock.
const READ_WRITE_LOCK: &str = "book";

/// Name of the semaphore.
const PERMITS_NAME: &str = "permits";

/// Capacity of the semaphore.
const PERMITS: u64 = 3;

/// A lock request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockRequest {
    /// A mutex.
    Mutex(&'static str),
    /// Both mutexes at once.
    Both,
    /// A read lock.
    Read,
    /// A write lock.
    Write,
    /// A write lock that is then downgraded to a read lock.
    WriteThenRead,
    /// Semaphore permits.
    Permits(u64),
}

impl LockRequest {
    /// Maps a random number to a request.
    pub(crate) fn from_random(number: u64) -> Self {
        match number % 9 {
            0 | 1 => Self::Mutex(LOCKS[0]),
            2 => Self::Mutex(LOCKS[1]),
            3 => Self::Both,
            4 => Self::Read,
            5 => Self::Write,
            6 => Self::WriteThenRead,
            7 => Self::Permits(1),
            _ => Self::Permits(2),
        }
    }

    /// Returns the name of the lock, or of the first lock if there are two.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Mutex(name) => name,
            Self::Both => LOCKS[0],
            Self::Read | Self::Write | Self::WriteThenRead => READ_WRITE_LOCK,
            Self::Permits(_) => PERMITS_NAME,
        }
    }

    /// Returns the resources to which the request grants exclusive access.
    pub(crate) fn resources(self) -> Vec<&'static str> {
        match self {
            Self::Mutex(name) => vec![name],
            Self::Both => LOCKS.into(),
            Self::Write => vec![READ_WRITE_LOCK],
            Self::Read | Self::WriteThenRead | Self::Permits(_) => Vec::new(),
        }
    }
}

/// A mutex with a planted bug.
pub(crate) trait BrokenLock: Sync {
    /// Acquires the named mutex, waiting at most `within`.
    fn acquire(
        &self,
        session: &Session<SimRuntime>,
        runtime: &SimRuntime,
        name: &'static str,
        within: Duration,
    ) -> BoxFuture<'static, Option<Box<dyn BrokenGuard>>>;
}

/// The guard of a [`BrokenLock`].
pub(crate) trait BrokenGuard: Send + Sync {
    fn release(self: Box<Self>) -> BoxFuture<'static, ()>;
}

/// The lock implementation under test.
#[derive(Clone, Copy)]
pub(crate) enum LockImpl {
    /// The library's implementation.
    Library,
    /// An implementation with a planted bug.
    Broken(&'static dyn BrokenLock),
}

/// Releases a lock for the first time, and returns whether that was confirmed.
async fn release(runtime: &SimRuntime, guard: &LockGuard<SimRuntime>) -> bool {
    let released = guard.release().await;
    runtime.check("release", &released, |()| !guard.is_held());
    released.is_ok()
}

/// A guard for a held lock.
pub(crate) enum Held {
    Guard(LockGuard<SimRuntime>),
    Write(steadfast::coordination::WriteGuard<SimRuntime>),
    Broken(Box<dyn BrokenGuard>),
}

impl Held {
    /// Returns the library's guard, or `None` for a broken lock.
    pub(super) fn guard(&self) -> Option<&LockGuard<SimRuntime>> {
        match self {
            Self::Guard(guard) => Some(guard),
            Self::Write(guard) => Some(guard),
            Self::Broken(_) => None,
        }
    }

    /// Releases the lock and returns whether the release was confirmed. Otherwise the lock
    /// is removed with the session.
    pub(crate) async fn release(self, runtime: &SimRuntime) -> bool {
        match self {
            Self::Guard(guard) => release(runtime, &guard).await,
            Self::Write(guard) => release(runtime, &guard).await,
            Self::Broken(guard) => {
                guard.release().await;
                true
            }
        }
    }
}

impl LockImpl {
    pub(crate) const fn is_library(self) -> bool {
        matches!(self, Self::Library)
    }

    /// Acquires a lock, waiting at most `within`.
    pub(crate) async fn acquire(
        self,
        session: &Session<SimRuntime>,
        runtime: &SimRuntime,
        request: LockRequest,
        within: Duration,
    ) -> Option<Held> {
        if let Self::Broken(lock) = self {
            let name = if let LockRequest::Mutex(name) = request {
                name
            } else {
                LOCKS[0]
            };
            let guard = lock.acquire(session, runtime, name, within).await;
            return guard.map(Held::Broken);
        }
        wait(session, runtime, request, within).await
    }

    /// Acquires a lock if it is free. Broken locks do not support this.
    pub(super) async fn try_acquire(
        session: &Session<SimRuntime>,
        runtime: &SimRuntime,
        request: LockRequest,
    ) -> Option<Held> {
        let semaphore = Semaphore::new(session, PERMITS_NAME, PERMITS);
        let shared = || ReadWriteLock::new(session, READ_WRITE_LOCK);
        let held = match request {
            LockRequest::Mutex(name) => Mutex::new(session, name).try_lock().await,
            LockRequest::Both => MultiLock::new(session, LOCKS).try_lock().await,
            LockRequest::Read => shared().try_read().await,
            LockRequest::Permits(permits) => semaphore.try_acquire(permits).await,
            LockRequest::Write | LockRequest::WriteThenRead => {
                let write = shared().try_write().await;
                record_result(session, runtime, request, &write);
                return write.ok().map(Held::Write);
            }
        };
        record_result(session, runtime, request, &held);
        held.ok().map(Held::Guard)
    }
}

/// Records the result of a lock request as a trace note.
fn record_result<T>(
    session: &Session<SimRuntime>,
    runtime: &SimRuntime,
    request: LockRequest,
    held: &Result<T, LockError>,
) {
    let word = match held {
        Ok(_) => "granted",
        Err(LockError::TimedOut { .. } | LockError::Locked { .. }) => "refused",
        // Some other errors occur before a request is made.
        Err(_) => return,
    };
    let name = request.name();
    let session = session.id();
    let note = RequestAnswer {
        name,
        session,
        word,
    };
    runtime.note(note.to_string());
}

async fn wait(
    session: &Session<SimRuntime>,
    runtime: &SimRuntime,
    request: LockRequest,
    within: Duration,
) -> Option<Held> {
    let started_at = runtime.now();
    let shared = || ReadWriteLock::new(session, READ_WRITE_LOCK);
    let guard = match request {
        LockRequest::Mutex(name) => Mutex::new(session, name).lock(within).await,
        LockRequest::Both => MultiLock::new(session, LOCKS).lock(within).await,
        LockRequest::Read => shared().read(within).await,
        LockRequest::Permits(permits) => {
            let semaphore = Semaphore::new(session, PERMITS_NAME, PERMITS);
            semaphore.acquire(permits, within).await
        }
        LockRequest::Write | LockRequest::WriteThenRead => {
            let write = shared().write(within).await;
            record_result(session, runtime, request, &write);
            let write = write.ok()?;
            if request == LockRequest::Write {
                return Some(Held::Write(write));
            }
            return write.downgrade().await.ok().map(Held::Guard);
        }
    };
    record_result(session, runtime, request, &guard);
    let passed = runtime.now().since(started_at);
    if matches!(guard, Err(LockError::TimedOut { .. })) && passed < within {
        let detail = format!("{passed:?} of {within:?}");
        fail(runtime, NO_EARLY_TIMEOUT, detail);
    }
    guard.ok().map(Held::Guard)
}
