//! Forked child processes.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use std::{io, thread};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid};
use tracing::dispatcher::{Dispatch, set_default};
use tracing::subscriber::NoSubscriber;

use super::{Stopwatch, threads};

/// The name of a thread that executes a run.
pub(super) const RUN_THREAD: &str = "run";

/// The maximum time for the main thread to block after starting its only test.
const MAIN_BLOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// The exit code of a child whose body panicked, as for any Rust program.
const EXIT_PANICKED: i32 = 101;

/// An error from forking a process.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ForkError {
    /// The process has more than one thread, so a child could inherit locks held by the
    /// others. Nothing was forked; retry after the other threads have exited.
    #[error("cannot fork: the process has {threads} threads, but must be single-threaded")]
    Threads {
        /// The number of threads.
        threads: usize,
    },
    /// The threads could not be inspected, for example without `/proc`. Nothing was forked.
    #[error("cannot read the number or state of the process's threads")]
    Uncounted(#[source] io::Error),
    /// The `fork` system call failed. A retry may succeed.
    #[error("fork failed")]
    Refused(#[source] Errno),
    /// The thread to fork from could not be spawned. A retry may succeed.
    #[error("cannot spawn the thread to fork from")]
    NoThread(#[source] io::Error),
    /// The main thread kept running instead of waiting for the thread to fork from, so a child
    /// could inherit its locks. Nothing was forked; a retry may succeed.
    #[error("cannot fork: timed out waiting for the main thread to block")]
    MainThreadBusy,
}

/// A forked child. Dropping the handle does not terminate it; see [`Child::wait`].
#[derive(Debug)]
pub(crate) struct Child(Pid);

/// The exit status of a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChildExit {
    /// It exited with this code.
    Exited(i32),
    /// It was terminated by this signal.
    Signalled(Signal),
}

impl Child {
    pub(super) const fn id(&self) -> Pid {
        self.0
    }

    /// Kills the child.
    pub(crate) fn kill(&self) {
        match kill(self.0, Signal::SIGKILL) {
            // This cannot fail: an exited child exists until it is reaped, and it belongs
            // to the same user.
            Ok(()) | Err(_) => {}
        }
    }

    /// Kills and reaps the child.
    pub(crate) fn end(self) {
        self.kill();
        match self.wait() {
            // The status is irrelevant, because the child was killed.
            Ok(ChildExit::Exited(_) | ChildExit::Signalled(_)) | Err(_) => {}
        }
    }

    /// Waits for the child to exit.
    pub(crate) fn wait(self) -> Result<ChildExit, Errno> {
        loop {
            match waitpid(self.0, None) {
                Ok(WaitStatus::Exited(_, code)) => return Ok(ChildExit::Exited(code)),
                Ok(WaitStatus::Signaled(_, signal, _)) => return Ok(ChildExit::Signalled(signal)),
                // Keep waiting if the child was stopped or continued, or the wait was
                // interrupted.
                Ok(_) | Err(Errno::EINTR) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// Runs `body` in a forked child. The process must be single-threaded, or the caller must
/// be its lone thread. The child has only the calling thread.
pub(crate) fn fork(body: impl FnOnce()) -> Result<Child, ForkError> {
    let role = ROLE.get();
    let body = || {
        ROLE.set(ThreadRole::Ordinary);
        body();
    };
    match role {
        ThreadRole::Ordinary => {
            check_single_threaded()?;
            fork_now(body)
        }
        ThreadRole::Lone => {
            let child = fork_beside_waiting_main(body)?;
            ROLE.set(ThreadRole::LoneWithMainBlocked);
            Ok(child)
        }
        ThreadRole::LoneWithMainBlocked => fork_now(body),
    }
}

/// Fails if this process has more than one thread.
fn check_single_threaded() -> Result<(), ForkError> {
    match threads::count().map_err(ForkError::Uncounted)? {
        1 => Ok(()),
        threads => Err(ForkError::Threads { threads }),
    }
}

/// Runs `body` in a forked child of a process whose main thread only waits for the calling
/// thread, as when a harness runs a single test. The child is single-threaded.
///
/// The caller must ensure that the main thread, once asleep, stays blocked until the fork.
/// This function can only check that it is asleep at one instant.
pub(super) fn fork_beside_waiting_main(body: impl FnOnce()) -> Result<Child, ForkError> {
    let since = Stopwatch::start();
    loop {
        let threads = threads::count().map_err(ForkError::Uncounted)?;
        if threads != 2 {
            return Err(ForkError::Threads { threads });
        }
        if threads::is_main_asleep().map_err(ForkError::Uncounted)? {
            return fork_now(body);
        }
        // The main thread may not have blocked yet.
        if since.elapsed() > MAIN_BLOCK_TIMEOUT {
            return Err(ForkError::MainThreadBusy);
        }
        thread::yield_now();
    }
}

/// Whether the calling thread is a lone thread (see `on_lone_thread`), and the state of the
/// main thread.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ThreadRole {
    /// Not a lone thread.
    Ordinary,
    /// A lone thread; the main thread is not yet known to be blocked.
    Lone,
    /// A lone thread; the main thread is blocked until it exits.
    LoneWithMainBlocked,
}

thread_local! {
    static ROLE: Cell<ThreadRole> = const { Cell::new(ThreadRole::Ordinary) };
}

/// Runs `work` on a *lone thread*, for which the main thread only waits. The caller must be
/// the main thread and the only thread.
///
/// A child forked from the lone thread starts with fresh thread-local state without having
/// to spawn a thread, provided that `work` touches no thread-local state that a run can
/// observe.
pub(crate) fn on_lone_thread(
    stack_bytes: usize,
    work: impl FnOnce() + Send,
) -> Result<(), ForkError> {
    check_single_threaded()?;
    let work = with_current_subscriber(work);
    thread::scope(|scope| {
        thread::Builder::new()
            .name(RUN_THREAD.to_owned())
            .stack_size(stack_bytes)
            .spawn_scoped(scope, || {
                ROLE.set(ThreadRole::Lone);
                work();
            })
            .map(|_| ())
            .map_err(ForkError::NoThread)
    })
}

/// Lets `work` keep the calling thread's `tracing` subscriber on another thread.
pub(super) fn with_current_subscriber<T>(
    work: impl FnOnce() -> T + Send,
) -> impl FnOnce() -> T + Send {
    let subscriber = Dispatch::default();
    move || {
        // An empty subscriber would hide a global one that the program installs later.
        let _guard = (!subscriber.is::<NoSubscriber>()).then(|| set_default(&subscriber));
        work()
    }
}

/// Returns whether the calling thread is a lone thread.
pub(super) fn is_lone() -> bool {
    ROLE.get() != ThreadRole::Ordinary
}

/// Forks and runs `body` in the child. The child then exits without running exit handlers
/// or flushing the buffers that it inherited from its parent.
fn fork_now(body: impl FnOnce()) -> Result<Child, ForkError> {
    let parent = nix::unistd::getpid();
    // SAFETY: the child has only the calling thread, so it must not need a lock that
    // another thread held. Either there is no other thread, or the other one is the main
    // thread, which sleeps until the calling thread exits or sends its result. The main
    // thread holds at most the internal lock of the primitive that it waits on, which the
    // child does not touch, and the C library makes the allocator usable in the child.
    #[expect(unsafe_code, reason = "forks a process in which no lock is held")]
    let forked = unsafe { nix::unistd::fork() }.map_err(ForkError::Refused)?;
    match forked {
        ForkResult::Parent { child } => Ok(Child(child)),
        ForkResult::Child => {
            end_with_parent(parent);
            // Unwinding further would run the parent's code in the child.
            let code = match catch_unwind(AssertUnwindSafe(body)) {
                Ok(()) => 0,
                Err(_) => EXIT_PANICKED,
            };
            exit_now(code)
        }
    }
}

/// Exits the process without running exit handlers or flushing buffers, which are copies of
/// the parent's.
pub(super) fn exit_now(code: i32) -> ! {
    // SAFETY: `_exit` has no preconditions.
    #[expect(
        unsafe_code,
        reason = "the standard library has no exit without handlers"
    )]
    unsafe {
        nix::libc::_exit(code)
    }
}

/// Ensures that this child does not outlive its parent.
#[cfg(target_os = "linux")]
pub(super) fn end_with_parent(parent: Pid) {
    let result = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL);
    // The parent may have exited before the death signal was set.
    if result.is_err() || nix::unistd::getppid() != parent {
        exit_now(nix::libc::EXIT_FAILURE);
    }
}

/// Other systems have no parent-death signal, so a child of a killed parent finishes its run.
#[cfg(not(target_os = "linux"))]
pub(super) fn end_with_parent(_parent: Pid) {}
