//! A system call in progress, its results, and the ways in which it can wait.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use nix::errno::Errno;
use nix::libc;
use steadfast_base::runtime::{Clock as _, Timestamp};

use super::Kernel;
use super::descriptor::{self, Description, Object};
use super::thread::Thread;
use crate::platform::memory::Memory;

/// The reason why a call has no successful result.
#[derive(Debug)]
pub(super) enum Failure {
    /// The call returns this error.
    Errno(Errno),
    /// A signal has interrupted the call. It is repeated if the handler has `SA_RESTART`.
    Restartable,
    /// The call needs this feature, which is not simulated. The run fails.
    Unsupported(String),
    /// The thread has ended.
    Ended,
}

impl Failure {
    /// Exchanges one error number for another.
    pub(super) fn replace(self, old: Errno, new: Errno) -> Self {
        if matches!(self, Self::Errno(error) if error == old) {
            new.into()
        } else {
            self
        }
    }
}

/// Makes an interrupted call fail, whatever the flags of the signal's handler.
pub(super) fn never_restarted(failure: Failure) -> Failure {
    if matches!(failure, Failure::Restartable) {
        Errno::EINTR.into()
    } else {
        failure
    }
}

impl From<Errno> for Failure {
    fn from(error: Errno) -> Self {
        Self::Errno(error)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        let errno = match (error.raw_os_error(), error.kind()) {
            (Some(number), _) => Errno::from_raw(number),
            (None, io::ErrorKind::AddrNotAvailable) => Errno::EADDRNOTAVAIL,
            (None, io::ErrorKind::NetworkUnreachable) => Errno::ENETUNREACH,
            (None, io::ErrorKind::NotConnected) => Errno::ENOTCONN,
            (None, _) => Errno::EIO,
        };
        Self::Errno(errno)
    }
}

/// The result of a call, or of a part of it.
pub(super) type Outcome<T = i64> = Result<T, Failure>;

pub(super) fn fail<T>(error: Errno) -> Outcome<T> {
    Err(error.into())
}

pub(super) fn unsupported<T>(feature: impl Into<String>) -> Outcome<T> {
    Err(Failure::Unsupported(feature.into()))
}

/// The caller of a system call.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) kernel: &'a Rc<Kernel>,
    pub(super) thread: &'a Thread,
    pub(super) memory: Memory,
}

impl Call<'_> {
    /// Returns the open file that a descriptor refers to.
    pub(super) fn description(self, descriptor: i32) -> nix::Result<Rc<Description>> {
        let description = self.handle(descriptor)?;
        if description.has(libc::O_PATH) {
            return Err(Errno::EBADF);
        }
        Ok(description)
    }

    /// Like [`description`](Self::description), for the calls that also accept `O_PATH`.
    pub(super) fn handle(self, descriptor: i32) -> nix::Result<Rc<Description>> {
        self.kernel
            .descriptors
            .borrow()
            .touch(self.kernel, descriptor)
    }

    /// Opens an object, with the flags of `open`, and returns its descriptor.
    pub(super) fn open(self, object: Object, flags: i32) -> Outcome {
        let description = Description::new(object, flags, &self.kernel.pollers);
        descriptor::add(self.kernel, description, flags, 0)
    }

    /// Waits until `poll` returns a value, or returns `None` when the node's monotonic clock
    /// reaches `deadline`. As on Linux, a signal makes a wait with a deadline fail with `EINTR`.
    pub(super) async fn wait<T>(
        self,
        deadline: Option<u64>,
        mut poll: impl FnMut(&mut Context<'_>) -> Option<T>,
    ) -> Outcome<Option<T>> {
        let runtime = &self.kernel.runtime;
        let mut timer = pin!(deadline.map(|deadline| runtime.sleep_until(Timestamp(deadline))));
        poll_fn(|context| {
            if let Some(value) = poll(context) {
                return Poll::Ready(Ok(Some(value)));
            }
            let timer = timer.as_mut().as_pin_mut();
            if timer.is_some_and(|timer| timer.poll(context).is_ready()) {
                return Poll::Ready(Ok(None));
            }
            match (self.thread.signals.is_interrupted(), deadline) {
                (false, _) => Poll::Pending,
                (true, None) => Poll::Ready(Err(Failure::Restartable)),
                (true, Some(_)) => Poll::Ready(fail(Errno::EINTR)),
            }
        })
        .await
    }

    /// Like [`wait`](Self::wait), and also polls again when another thread changes an open file.
    pub(super) async fn wait_for_files<T>(
        self,
        deadline: Option<u64>,
        mut poll: impl FnMut(&mut Context<'_>) -> Option<T>,
    ) -> Outcome<Option<T>> {
        self.wait(deadline, |context| {
            let value = poll(context);
            if value.is_none() {
                self.kernel.pollers.add(context.waker());
            }
            value
        })
        .await
    }

    /// Repeats an attempt at I/O until it completes. Fails with `EAGAIN` at `deadline`.
    pub(super) async fn retry<T>(
        self,
        deadline: Option<u64>,
        mut attempt: impl FnMut(&mut Context<'_>) -> Poll<Outcome<T>>,
    ) -> Outcome<T> {
        let poll = |context: &mut Context<'_>| match attempt(context) {
            Poll::Ready(outcome) => Some(outcome),
            Poll::Pending if deadline == Some(NOW) => Some(fail(Errno::EAGAIN)),
            Poll::Pending => None,
        };
        let outcome = self.wait_for_files(deadline, poll).await?;
        outcome.unwrap_or(fail(Errno::EAGAIN))
    }
}

/// The deadline of a call that does not block.
pub(super) const NOW: u64 = 0;
