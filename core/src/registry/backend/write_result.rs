//! The result of a change, either immediate or deferred.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

/// The result of a change. Local backends return it immediately, without a heap allocation.
/// Backends that contact other nodes return a future.
///
/// Dropping a pending result cancels the request as far as the backend can. Use a lookup to
/// determine whether the change took effect.
#[must_use = "the change may not take effect unless the result is awaited"]
pub enum Answer<T> {
    /// An immediate result.
    Now(T),
    /// A future that resolves to the result.
    Later(Pin<Box<dyn Future<Output = T> + Send>>),
    /// The result has already been taken.
    Taken,
}

impl<T> Answer<T> {
    /// Returns the result if it is immediately available.
    ///
    /// # Errors
    ///
    /// Returns `self` if the result is pending or was already taken.
    pub fn now(self) -> Result<T, Self> {
        match self {
            Self::Now(result) => Ok(result),
            later @ (Self::Later(_) | Self::Taken) => Err(later),
        }
    }
}

impl<T: Send + 'static> Answer<T> {
    /// Transforms the result.
    pub fn map<U>(self, f: impl FnOnce(T) -> U + Send + 'static) -> Answer<U> {
        match self {
            Self::Now(result) => Answer::Now(f(result)),
            Self::Later(later) => Answer::Later(Box::pin(async move { f(later.await) })),
            Self::Taken => Answer::Taken,
        }
    }
}

impl<T: Unpin> Future for Answer<T> {
    type Output = T;

    /// # Panics
    ///
    /// Panics if polled again after completion.
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        match std::mem::replace(&mut *self, Self::Taken) {
            Self::Now(result) => Poll::Ready(result),
            Self::Later(mut later) => match later.as_mut().poll(context) {
                Poll::Ready(result) => Poll::Ready(result),
                Poll::Pending => {
                    *self = Self::Later(later);
                    Poll::Pending
                }
            },
            Self::Taken => panic!("`Answer` polled after completion"),
        }
    }
}

impl<T> fmt::Debug for Answer<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Now(_) => "Answer::Now(..)",
            Self::Later(_) => "Answer::Later(..)",
            Self::Taken => "Answer::Taken",
        })
    }
}
