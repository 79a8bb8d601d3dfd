//! Tasks, time and random numbers for openraft, from the current node.

use std::cell::Cell;
use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use openraft::async_runtime::AsyncOneshotSendExt;
use openraft::{AsyncRuntime, Instant, OptionalSend};
use rand_core::RngCore;

use super::current_runtime::{Work, current};
use crate::process::reply::{ReplyReceiver, ReplySender, reply};
use crate::runtime::Timestamp;
use crate::sync::Mutex;

/// Runs openraft on the node whose future is being polled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CurrentRuntime;

/// The sender was dropped without sending a value: its task panicked or the store stopped.
#[derive(Debug, thiserror::Error)]
#[error("the task exited without returning a value")]
pub(crate) struct SenderDropped;

/// An openraft timeout elapsed.
#[derive(Debug, thiserror::Error)]
#[error("an openraft operation timed out")]
pub(crate) struct TimedOut;

/// An instant on the node's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RaftInstant(Timestamp);

impl Add<Duration> for RaftInstant {
    type Output = Self;
    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for RaftInstant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for RaftInstant {
    type Output = Self;
    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl Sub for RaftInstant {
    type Output = Duration;
    fn sub(self, earlier: Self) -> Duration {
        self.0.since(earlier.0)
    }
}

impl SubAssign<Duration> for RaftInstant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Instant for RaftInstant {
    fn now() -> Self {
        Self(current().now())
    }
}

/// A sleep future. The mutex is never locked; it only makes the future `Sync`.
pub(crate) struct Sleep(Mutex<Work>);

impl Sleep {
    fn until(deadline: Timestamp) -> Self {
        Self(Mutex::new(current().sleep_until(deadline)))
    }
}

impl Future for Sleep {
    type Output = ();
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.get_mut().as_mut().poll(context)
    }
}

thread_local! {
    /// Whether the future that is being polled has called [`disable_timeout`].
    static IS_TIMEOUT_DISABLED: Cell<bool> = const { Cell::new(false) };
}

/// Disables the innermost timeout that openraft has set for the calling future, which must then
/// bound its own duration. openraft's configuration ties some timeouts to unrelated settings.
pub(crate) fn disable_timeout() {
    IS_TIMEOUT_DISABLED.set(true);
}

/// A future with a timeout. If both are ready, the future wins.
pub(crate) struct WithTimeout<F> {
    work: Pin<Box<F>>,
    /// `None` after [`disable_timeout`].
    timer: Option<Sleep>,
}

impl<F: Future> Future for WithTimeout<F> {
    type Output = Result<F::Output, TimedOut>;
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        // Timeouts can be nested, and `disable_timeout` applies only to the innermost one.
        let outer = IS_TIMEOUT_DISABLED.replace(false);
        let polled = self.work.as_mut().poll(context);
        let is_disabled = IS_TIMEOUT_DISABLED.replace(outer);
        if is_disabled {
            self.timer = None;
        }
        match &mut self.timer {
            Some(timer) if polled.is_pending() => {
                Pin::new(timer).poll(context).map(|()| Err(TimedOut))
            }
            Some(_) | None => polled.map(Ok),
        }
    }
}

/// Receives one value from a task or a [`Sender`]. Dropping it does not cancel the task.
pub(crate) struct Receiver<T>(ReplyReceiver<T>);

impl<T> Future for Receiver<T> {
    type Output = Result<T, SenderDropped>;
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let value = Pin::new(&mut self.0).poll(context);
        value.map(|value| value.ok_or(SenderDropped))
    }
}

/// Sends one value.
pub(crate) struct Sender<T>(ReplySender<T>);

impl<T> fmt::Debug for Sender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sender").finish_non_exhaustive()
    }
}

impl<T: OptionalSend> AsyncOneshotSendExt<T> for Sender<T> {
    fn send(self, value: T) -> Result<(), T> {
        self.0.send(value)
    }
}

/// Random numbers of the node.
pub(crate) struct NodeRng;

impl RngCore for NodeRng {
    fn next_u32(&mut self) -> u32 {
        (self.next_u64() >> 32) as u32
    }

    fn next_u64(&mut self) -> u64 {
        current().random()
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&self.next_u64().to_le_bytes()[..chunk.len()]);
        }
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), rand_core::Error> {
        self.fill_bytes(bytes);
        Ok(())
    }
}

impl AsyncRuntime for CurrentRuntime {
    type JoinError = SenderDropped;
    type JoinHandle<T: OptionalSend + 'static> = Receiver<T>;
    type Sleep = Sleep;
    type Instant = RaftInstant;
    type TimeoutError = TimedOut;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = WithTimeout<T>;
    type ThreadLocalRng = NodeRng;
    type OneshotSender<T: OptionalSend> = Sender<T>;
    type OneshotReceiverError = SenderDropped;
    type OneshotReceiver<T: OptionalSend> = Receiver<T>;

    fn spawn<T>(future: T) -> Receiver<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let (sender, receiver) = reply();
        current().spawn(Box::pin(async move {
            let value = future.await;
            // The receiver may have been dropped.
            drop(sender.send(value));
        }));
        Receiver(receiver)
    }

    fn sleep(duration: Duration) -> Sleep {
        Sleep::until(current().now() + duration)
    }

    fn sleep_until(deadline: RaftInstant) -> Sleep {
        Sleep::until(deadline.0)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> WithTimeout<F> {
        WithTimeout {
            work: Box::pin(future),
            timer: Some(Self::sleep(duration)),
        }
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: RaftInstant,
        future: F,
    ) -> WithTimeout<F> {
        WithTimeout {
            work: Box::pin(future),
            timer: Some(Self::sleep_until(deadline)),
        }
    }

    fn is_panic(_: &SenderDropped) -> bool {
        // A panic terminates the process that runs the tasks, and with it the store.
        false
    }

    fn thread_rng() -> NodeRng {
        NodeRng
    }

    fn oneshot<T: OptionalSend>() -> (Sender<T>, Receiver<T>) {
        let (sender, receiver) = reply();
        (Sender(sender), Receiver(receiver))
    }
}
