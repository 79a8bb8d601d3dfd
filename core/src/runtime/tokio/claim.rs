//! Exclusive locking of a storage directory.
//!
//! A runtime holds its directory from the time it is built, and any other runtime is
//! rejected, whether in the same operating-system process or not. It releases the directory
//! when it is closed or dropped, or when its last task finishes, so that a stopped node can
//! be restarted while old handles still exist. The lock is an OS file lock, which is
//! released however the process exits.
//!
//! After releasing the directory, a runtime can still read and write by taking the lock for
//! each operation. Once another runtime has held the directory, all its operations fail.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::sync::Mutex;

/// The lock file, which records the last holder. Its name is not a valid
/// [`FileName`](crate::runtime::FileName), so it cannot collide.
const FILE: &str = "~lock";

/// The number of lock attempts for a new runtime. The previous holder may still be
/// finishing its last write.
const ATTEMPTS: usize = 100;

/// The number of lock attempts for an operation after release. The previous operation may
/// be about to unlock.
const RELOCK_ATTEMPTS: usize = 5;

/// The delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// The treatment of a file system that does not support file locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FileLocks {
    /// Its directories cannot be claimed.
    Required,
    /// Only the contents of the lock file identify the holder there.
    Optional,
}

impl FileLocks {
    /// Returns whether an attempt to lock a file lets the caller use the directory.
    fn admit(self, attempt: Result<(), TryLockError>) -> io::Result<bool> {
        match attempt {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) if error.kind() != io::ErrorKind::Unsupported => {
                Err(error)
            }
            Err(TryLockError::Error(_)) if self == Self::Optional => Ok(true),
            Err(TryLockError::Error(_)) => Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "its file system has no file locks, so a second operating-system process could \
                 corrupt the files: use another file system, or set `allow_unlocked_data = true`",
            )),
        }
    }
}

/// The file lock, held by running operations.
pub(super) struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        // Unlock explicitly instead of relying on close, because a child process that is
        // being spawned may also have the file open. If this fails, closing still releases
        // the lock.
        drop(self.0.unlock());
    }
}

enum Held {
    /// Held while the runtime is active.
    Persistent(Arc<Lock>),
    /// Held only while operations are running.
    PerOperation(Weak<Lock>),
}

struct State {
    held: Held,
    /// Whether the claim is closed, so that running tasks do not keep the lock.
    closed: bool,
}

/// A runtime's claim to its directory.
pub(super) struct Claim {
    root: PathBuf,
    /// The contents of the lock file while this runtime is its last holder.
    holder_id: String,
    file_locks: FileLocks,
    state: Mutex<State>,
    running: AtomicUsize,
}

/// An error claiming a directory.
pub(super) enum ClaimError {
    /// Another runtime holds the directory.
    InUse {
        /// The operating-system process, if it is known.
        process: Option<u32>,
    },
    /// An I/O error.
    Io(io::Error),
}

impl From<io::Error> for ClaimError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl Claim {
    /// Claims a directory. `nonce` must be unique to this claim.
    pub(super) fn take(
        root: &Path,
        nonce: u64,
        file_locks: FileLocks,
    ) -> Result<Arc<Self>, ClaimError> {
        let mut file = super::storage::private_file()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(root.join(FILE))?;
        if !lock(&file, ATTEMPTS, file_locks)? {
            let process = content(&mut file)
                .ok()
                .and_then(|holder_id| process_of(&holder_id));
            return Err(ClaimError::InUse { process });
        }
        let holder_id = format!("{} {nonce:016x}", std::process::id());
        file.set_len(0)?;
        file.rewind()?;
        file.write_all(holder_id.as_bytes())?;
        let held = Held::Persistent(Arc::new(Lock(file)));
        let state = State {
            held,
            closed: false,
        };
        Ok(Arc::new(Self {
            root: root.to_owned(),
            holder_id,
            file_locks,
            state: Mutex::new(state),
            running: AtomicUsize::new(0),
        }))
    }

    /// Returns the lock that a file operation must hold while it runs. May block on disk
    /// I/O.
    pub(super) fn enter(&self) -> io::Result<Arc<Lock>> {
        let mut state = self.state.lock();
        let shared = match &state.held {
            Held::Persistent(lock) => return Ok(lock.clone()),
            Held::PerOperation(lock) => lock.upgrade(),
        };
        let lock = match shared {
            Some(lock) => lock,
            None => Arc::new(self.relock()?),
        };
        state.held = if state.closed || self.running.load(Ordering::Acquire) == 0 {
            Held::PerOperation(Arc::downgrade(&lock))
        } else {
            Held::Persistent(lock.clone())
        };
        Ok(lock)
    }

    /// Reacquires the lock, unless another runtime has held it since.
    fn relock(&self) -> io::Result<Lock> {
        let path = self.root.join(FILE);
        let opened = OpenOptions::new().read(true).write(true).open(path);
        let mut file = opened.map_err(|error| self.lost(&error.to_string()))?;
        let free = lock(&file, RELOCK_ATTEMPTS, self.file_locks)?;
        let holder_id = content(&mut file)?;
        if free && holder_id == self.holder_id {
            return Ok(Lock(file));
        }
        let other = holder(process_of(&holder_id));
        Err(self.lost(&format!("{other} has opened it since")))
    }

    fn lost(&self, why: &str) -> io::Error {
        let root = self.root.display();
        io::Error::other(format!(
            "this runtime was stopped and has released {root}, and {why}: use the runtime that \
             now holds it"
        ))
    }

    /// Permanently releases the directory once the running operations have finished.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        Self::release(&mut state);
    }

    fn release(state: &mut State) {
        if let Held::Persistent(lock) = &state.held {
            state.held = Held::PerOperation(Arc::downgrade(lock));
        }
    }
}

/// A guard for activity on a runtime. The directory is held until the last guard is
/// dropped.
pub(super) struct ActivityGuard(Arc<Claim>);

impl ActivityGuard {
    pub(super) fn new(claim: &Arc<Claim>) -> Self {
        claim.running.fetch_add(1, Ordering::AcqRel);
        Self(claim.clone())
    }
}

impl Drop for ActivityGuard {
    fn drop(&mut self) {
        if self.0.running.fetch_sub(1, Ordering::AcqRel) > 1 {
            return;
        }
        let mut state = self.0.state.lock();
        // New activity may have started since the check above.
        if self.0.running.load(Ordering::Acquire) == 0 {
            Claim::release(&mut state);
        }
    }
}

/// Locks a file. Returns `false` if it is still locked elsewhere after all attempts.
#[expect(
    clippy::disallowed_methods,
    reason = "the operating system sends no notification when a lock is released"
)]
fn lock(file: &File, attempts: usize, file_locks: FileLocks) -> io::Result<bool> {
    for attempt in 0..attempts {
        if attempt > 0 {
            std::thread::sleep(RETRY_DELAY);
        }
        if file_locks.admit(file.try_lock())? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn content(file: &mut File) -> io::Result<String> {
    let mut holder_id = String::new();
    file.rewind()?;
    file.read_to_string(&mut holder_id)?;
    Ok(holder_id)
}

/// Describes the holder of a directory, for error messages.
pub(super) fn holder(process: Option<u32>) -> String {
    match process {
        Some(process) if process == std::process::id() => {
            "another runtime of this operating-system process".to_owned()
        }
        Some(process) => format!("the operating-system process {process}"),
        None => "another operating-system process".to_owned(),
    }
}

fn process_of(holder_id: &str) -> Option<u32> {
    holder_id.split(' ').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};

    use super::*;

    /// Set in the operating-system process that holds a directory for the test.
    const HELD: &str = "STEADFAST_TEST_HELD_DIRECTORY";

    #[test]
    fn file_system_without_locks_is_refused_unless_they_are_optional() {
        let failed = |kind: io::ErrorKind| Err(TryLockError::Error(kind.into()));
        let refused = FileLocks::Required.admit(failed(io::ErrorKind::Unsupported));
        let error = refused.unwrap_err().to_string();
        assert!(error.contains("allow_unlocked_data"), "{error}");

        let optional = FileLocks::Optional;
        assert!(optional.admit(failed(io::ErrorKind::Unsupported)).unwrap());
        assert!(!optional.admit(Err(TryLockError::WouldBlock)).unwrap());
        assert!(optional.admit(failed(io::ErrorKind::Other)).is_err());
    }

    #[test]
    fn other_process_is_rejected_until_the_holder_crashes() {
        if let Some(root) = std::env::var_os(HELD) {
            let claim = Claim::take(Path::new(&root), 1, FileLocks::Required);
            assert!(claim.is_ok());
            io::stdout().write_all(b"held\n").unwrap();
            // Block until killed.
            io::stdin().read_to_end(&mut Vec::new()).unwrap();
            return;
        }
        let root = tempfile::tempdir().unwrap();
        let name = "other_process_is_rejected_until_the_holder_crashes";
        let mut holder = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", &format!("runtime::tokio::claim::tests::{name}")])
            .env(HELD, root.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(holder.stdout.take().unwrap()).lines();
        let mut lines = lines.map(Result::unwrap);
        assert!(lines.any(|line| line.ends_with("held")));
        let rejected = Claim::take(root.path(), 2, FileLocks::Required)
            .err()
            .unwrap();
        assert!(matches!(rejected, ClaimError::InUse { process } if process == Some(holder.id())));
        holder.kill().unwrap();
        holder.wait().unwrap();
        assert!(Claim::take(root.path(), 2, FileLocks::Required).is_ok());
    }

    #[test]
    fn running_operation_keeps_the_lock_after_close() {
        let root = tempfile::tempdir().unwrap();
        let claim = Claim::take(root.path(), 1, FileLocks::Required)
            .ok()
            .unwrap();
        let other = File::open(root.path().join(FILE)).unwrap();
        let operation = claim.enter().unwrap();
        claim.close();
        assert!(matches!(other.try_lock(), Err(TryLockError::WouldBlock)));
        drop(operation);
        other.try_lock().unwrap();
    }

    #[test]
    fn lock_is_reacquired_when_activity_resumes() {
        let root = tempfile::tempdir().unwrap();
        let claim = Claim::take(root.path(), 1, FileLocks::Required)
            .ok()
            .unwrap();
        let other = File::open(root.path().join(FILE)).unwrap();
        drop(ActivityGuard::new(&claim));
        other.try_lock().unwrap();
        other.unlock().unwrap();
        let _guard = ActivityGuard::new(&claim);
        drop(claim.enter().unwrap());
        assert!(matches!(other.try_lock(), Err(TryLockError::WouldBlock)));
    }
}
