//! The waits for the next event of a thread.

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::signal::Signal;
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid};

use super::Tracee;
use super::listener::{Listener, Notification};

/// An event of a traced thread. All but a notification are ptrace stops.
pub(super) enum Event {
    Notified(Notification),
    Call,
    Signal(Signal),
    Other,
}

impl Tracee {
    /// Resumes the program's own code with `resume`, and waits for the thread's next event.
    pub(super) fn run_program(
        &self,
        resume: impl FnOnce() -> nix::Result<()>,
    ) -> nix::Result<Event> {
        let Some(listener) = &self.listener else {
            resume()?;
            return self.wait_after_resuming();
        };
        Listener::rearm();
        resume()?;
        loop {
            if let Some(notification) = listener.receive(self.id)? {
                return Ok(Event::Notified(notification));
            }
            Listener::rearm();
            if let Some(event) = self.next_after_resuming(WaitPidFlag::WNOHANG)? {
                return Ok(event);
            }
        }
    }

    /// Waits for the thread's next stop, unless another thread of the program has been killed.
    pub(super) fn wait_after_resuming(&self) -> nix::Result<Event> {
        self.next_after_resuming(WaitPidFlag::empty())?
            .ok_or(Errno::ESRCH)
    }

    pub(super) fn wait(&self) -> nix::Result<Event> {
        self.next(WaitPidFlag::empty())?.ok_or(Errno::ESRCH)
    }

    /// Like [`next`](Self::next), but fails if another thread of the program has been killed.
    ///
    /// A thread that was killed while it was stopped stops again to announce its exit, and resuming
    /// it discards that event. If it is a main thread, no other event of it follows until the
    /// tracer has reaped the rest of its process. Such a thread waits for its whole group.
    fn next_after_resuming(&self, flags: WaitPidFlag) -> nix::Result<Option<Event>> {
        if self.id != self.process || !self.has_cloned.get() {
            return self.next(flags);
        }
        let peek = flags | WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT | WaitPidFlag::__WALL;
        loop {
            return match waitid(Id::PGid(self.group), peek) {
                Err(Errno::EINTR) => continue,
                Ok(WaitStatus::PtraceEvent(id, _, libc::PTRACE_EVENT_EXIT)) if id != self.id => {
                    Err(Errno::ESRCH)
                }
                // Resuming a thread discards its stop, so the commonest one needs no second call.
                Ok(WaitStatus::PtraceEvent(id, _, libc::PTRACE_EVENT_SECCOMP)) if id == self.id => {
                    Ok(Some(Event::Call))
                }
                // Such a stop of another thread, or one by a real signal, would hide later events.
                Ok(WaitStatus::PtraceEvent(id, ..)) if id != self.id => {
                    waitpid(id, Some(WaitPidFlag::WNOHANG | WaitPidFlag::__WALL))?;
                    continue;
                }
                Ok(_) | Err(_) => self.next(flags),
            };
        }
    }

    /// Returns the thread's next stop. The result is `None` only with `WNOHANG`.
    fn next(&self, flags: WaitPidFlag) -> nix::Result<Option<Event>> {
        let event = loop {
            break match waitpid(self.id, Some(flags | WaitPidFlag::__WALL)) {
                Err(Errno::EINTR) => continue,
                Ok(WaitStatus::StillAlive) => return Ok(None),
                Ok(WaitStatus::PtraceEvent(_, _, libc::PTRACE_EVENT_SECCOMP)) => Event::Call,
                // The end of a main thread is not reported while other threads await the tracer.
                Ok(WaitStatus::PtraceEvent(_, _, libc::PTRACE_EVENT_EXIT)) => {
                    return ptrace::cont(self.id, None).and(Err(Errno::ESRCH));
                }
                Ok(WaitStatus::Stopped(_, signal)) => Event::Signal(signal),
                // nix cannot decode a stop by a real-time signal.
                Err(Errno::EINVAL) => Event::Other,
                Ok(WaitStatus::Exited(..) | WaitStatus::Signaled(..)) | Err(_) => {
                    self.is_reaped.set(true);
                    return Err(Errno::ESRCH);
                }
                Ok(_) => Event::Other,
            };
        };
        Ok(Some(event))
    }
}
