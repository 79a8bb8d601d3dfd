//! System calls that arrive as seccomp notifications.
//!
//! A notification takes two calls of the simulator, and a ptrace stop takes four more expensive
//! ones. But a running thread can still stop for the tracer, as at a fault or a tick, and Linux has
//! no call that waits for both and also returns them. A handler of `SIGCHLD` therefore ends the wait
//! for a notification. That needs a process which runs one simulation at a time, and no code of the
//! user.
//!
//! A real signal or the freezer withdraws a notification, after which its thread stops or sends
//! another. `SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV` would prevent that, but also a suspend of the
//! machine and a pause of its container.

#![expect(unsafe_code, reason = "makes system calls and handles a signal")]

use std::mem::{offset_of, transmute};
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicI32, AtomicU64, fence};

use nix::errno::Errno;
use nix::libc::{self, seccomp_notif, seccomp_notif_resp};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::unistd::{Pid, gettid};

use super::{SystemCall, sys};

const WORDS: usize = size_of::<seccomp_notif>() / 8;

/// The offset of a field that the kernel does not use.
const FLAGS: usize = offset_of!(seccomp_notif, flags);

/// The `seccomp_notif` that the kernel fills. It refuses one that is not zeroed, so by writing to it,
/// the handler also ends a wait that has yet to begin.
static BUFFER: [AtomicU64; WORDS] = [const { AtomicU64::new(0) }; WORDS];

/// The thread that waits for notifications.
static TRACER: AtomicI32 = AtomicI32::new(0);

extern "C" fn on_child_event(_signal: i32) {
    let tracer = Pid::from_raw(TRACER.load(Relaxed));
    if gettid() == tracer {
        BUFFER[FLAGS / 8].fetch_or(1 << (FLAGS % 8 * 8), Relaxed);
    } else {
        let errno = Errno::last_raw();
        // This fails if the tracer has ended.
        let _ = sys::signal_thread(Pid::this(), tracer, Signal::SIGCHLD);
        Errno::set_raw(errno);
    }
}

/// A call whose thread sleeps in the real kernel until it gets a response.
#[derive(Clone, Copy)]
pub(super) struct Notification {
    id: u64,
    pub(super) call: SystemCall,
}

/// The receiver of the calls of one program.
pub(super) struct Listener(OwnedFd);

impl Listener {
    /// Makes the calling thread the receiver for the descriptor of a seccomp filter.
    pub(super) fn new(descriptor: OwnedFd) -> nix::Result<Self> {
        TRACER.store(gettid().as_raw(), Relaxed);
        let handler = SigHandler::Handler(on_child_event);
        let action = SigAction::new(handler, SaFlags::SA_RESTART, SigSet::empty());
        // SAFETY: the handler only accesses atomics and makes system calls.
        unsafe { sigaction(Signal::SIGCHLD, &action) }?;
        SigSet::from(Signal::SIGCHLD).thread_unblock()?;
        Ok(Self(descriptor))
    }

    /// Prepares the next [`receive`](Self::receive), which ignores all earlier events.
    pub(super) fn rearm() {
        for word in &BUFFER {
            word.store(0, Relaxed);
        }
        fence(SeqCst);
    }

    /// Waits for a call of the running `thread`. Returns `None` if it may have stopped or ended
    /// instead, or if another thread has repeated a withdrawn call.
    pub(super) fn receive(&self, thread: Pid) -> nix::Result<Option<Notification>> {
        let request = libc::SECCOMP_IOCTL_NOTIF_RECV;
        // SAFETY: the kernel writes one `seccomp_notif`, to atomics of that size and alignment.
        match Errno::result(unsafe { libc::ioctl(self.0.as_raw_fd(), request, BUFFER.as_ptr()) }) {
            Ok(_) => {}
            Err(Errno::EINTR | Errno::EINVAL | Errno::ENOENT) => return Ok(None),
            Err(error) => return Err(error),
        }
        let words = BUFFER.each_ref().map(|word| word.load(Relaxed));
        // SAFETY: the structure consists of integers.
        let received = unsafe { transmute::<[u64; WORDS], seccomp_notif>(words) };
        let call = SystemCall {
            number: received.data.nr.into(),
            arguments: received.data.args,
            address: received.data.instruction_pointer,
        };
        let id = received.id;
        Ok((received.pid as i32 == thread.as_raw()).then_some(Notification { id, call }))
    }

    /// Lets a call return `result`. Fails if the notification has been withdrawn.
    pub(super) fn respond(&self, to: &Notification, result: i64) -> nix::Result<()> {
        let response = seccomp_notif_resp {
            id: to.id,
            val: result,
            error: 0,
            flags: 0,
        };
        let request = libc::SECCOMP_IOCTL_NOTIF_SEND;
        // SAFETY: the kernel reads one `seccomp_notif_resp`.
        let sent = unsafe { libc::ioctl(self.0.as_raw_fd(), request, &raw const response) };
        Errno::result(sent).map(drop)
    }
}

/// Duplicates a descriptor of another process.
pub(super) fn copy_descriptor(process: Pid, descriptor: u64) -> nix::Result<OwnedFd> {
    // SAFETY: the calls access no memory, and each returns a new descriptor.
    unsafe {
        let own = |result| Errno::result(result).map(|new: i64| OwnedFd::from_raw_fd(new as i32));
        let process = own(libc::syscall(libc::SYS_pidfd_open, process.as_raw(), 0))?;
        let process = process.as_raw_fd();
        own(libc::syscall(libc::SYS_pidfd_getfd, process, descriptor, 0))
    }
}
