//! Tracked errors that must be settled.
//!
//! Every error that this crate receives from the runtime (a rejected send, a storage error,
//! a task panic, an expired deadline) is wrapped in a [`Failure`]. A failure is *settled*
//! in one of three ways: returned to the caller, escalated as an exit reason, or reported
//! as an incident. Dropping an unsettled failure emits an event, so no error is lost
//! silently.

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::event::{Event, FailureEvent};
use crate::label::Label;
use crate::runtime::audit::FailureEvidence;
use crate::runtime::{NodeId, RequestError, SendError};
use crate::types::{ErrorCause, ExitReason, ProcessId};
pub use crate::types::{FailureId, Settlement, Severity};

/// The sink for failure events. Implemented by the node.
pub(crate) trait FailureBook: Send + Sync {
    /// Emits an event.
    fn announce(&self, event: Event);

    /// Emits an incident. `known` indicates whether it has already been logged.
    fn report(&self, incident: Event, known: Known);

    /// Emits evidence if the runtime is audited.
    fn attest(&self, evidence: FailureEvidence);

    /// Returns the process that is being polled on this thread.
    fn polled(&self) -> Option<ProcessId>;
}

/// The extent to which an incident has already been logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Known {
    /// Not logged yet.
    New,
    /// The incident only means that this peer is unreachable, so repeats can be suppressed.
    Unreachable(NodeId),
    /// An earlier event logged the same information.
    Logged,
}

/// A flag shared with the process that holds the failure. It is set while the process's
/// future is dropped externally, so that the failures it holds do not count as swallowed.
pub(crate) type EndedFlag = Arc<AtomicBool>;

struct Book {
    id: FailureId,
    what: Label,
    /// The unreachable peer, if that is the only cause of the failure.
    peer: Option<NodeId>,
    ended: Option<EndedFlag>,
    book: Arc<dyn FailureBook>,
}

impl Book {
    fn report(&self, severity: Severity, known: Known) {
        let incident = Event::Failure(FailureEvent::Incident {
            severity,
            failure: Some(self.id),
            what: self.what.clone(),
        });
        self.book.report(incident, known);
    }
}

/// An error of type `E` that must be settled.
///
/// Settle it with [`into_error`](Self::into_error), [`escalate`](Self::escalate) or
/// [`report`](Self::report). Returning it from a process body, or converting it into an
/// [`ExitReason`] with `?`, escalates it.
#[must_use = "a failure must be settled: return it, escalate it or report it"]
pub struct Failure<E> {
    error: E,
    // Taken when settled. Boxed, so that `Result<_, Failure<_>>` stays small.
    open: Option<Box<Book>>,
}

impl<E: Error + 'static> Failure<E> {
    pub(crate) fn deliver(
        id: FailureId,
        process: Option<ProcessId>,
        ended: Option<EndedFlag>,
        book: Arc<dyn FailureBook>,
        error: E,
    ) -> Self {
        let what: Label = ErrorCause::new(&error).to_string().into();
        book.announce(Event::Failure(FailureEvent::Delivered {
            failure: id,
            process,
            what: what.clone(),
        }));
        let peer = unreachable_peer(&error);
        Self {
            error,
            open: Some(Box::new(Book {
                id,
                what,
                peer,
                ended,
                book,
            })),
        }
    }

    /// Settles the failure by converting it into an exit reason that includes its cause
    /// chain.
    #[must_use]
    pub fn escalate(mut self) -> ExitReason {
        self.settle(Settlement::Escalated);
        ExitReason::error(&self.error)
    }

    /// Settles the failure of the process `from`, whose exit signal has already reached a
    /// linked process.
    pub(crate) fn escalate_by_link(mut self, from: ProcessId) {
        if let Some(open) = &self.open {
            let failure = open.id;
            open.book.attest(FailureEvidence::Linked { failure, from });
        }
        self.settle(Settlement::Escalated);
    }
}

impl<E> Failure<E> {
    /// Returns the underlying error.
    pub const fn error(&self) -> &E {
        &self.error
    }

    /// Returns the failure's id, or `None` once it is settled. Only the settling methods
    /// can observe `None`.
    #[must_use]
    pub fn id(&self) -> Option<FailureId> {
        self.open.as_ref().map(|open| open.id)
    }

    /// Settles the failure and returns the underlying error, which the caller is then
    /// responsible for handling.
    pub fn into_error(mut self) -> E
    where
        E: Clone,
    {
        self.settle(Settlement::Returned);
        self.error.clone()
    }

    /// Like [`into_error`](Self::into_error), for a caller that reads the error later, or
    /// never.
    pub(crate) fn into_unread(mut self) -> Unread<E>
    where
        E: Clone,
    {
        if let Some(open) = &self.open {
            open.book.attest(FailureEvidence::InTransit(open.id));
        }
        let transit = InTransit(self.settle(Settlement::Returned));
        let value = self.error.clone();
        Unread { value, transit }
    }

    /// Deprecated alias of [`into_error`](Self::into_error).
    #[deprecated(note = "renamed to `into_error`")]
    pub fn give_back(self) -> E
    where
        E: Clone,
    {
        self.into_error()
    }

    /// Settles the failure by reporting it as an incident.
    pub fn report(self, severity: Severity) {
        self.report_as(severity, |open| match open.peer {
            Some(peer) => Known::Unreachable(peer),
            None => Known::New,
        });
    }

    /// Like [`report`](Self::report), for a failure that an earlier event has already
    /// logged.
    pub(crate) fn report_logged(self, severity: Severity) {
        self.report_as(severity, |_| Known::Logged);
    }

    fn report_as(mut self, severity: Severity, known: impl FnOnce(&Book) -> Known) {
        if let Some(open) = &self.open {
            open.report(severity, known(open));
        }
        self.settle(Settlement::Reported);
    }

    fn settle(&mut self, how: Settlement) -> Option<Box<Book>> {
        let open = self.open.take()?;
        open.book.attest(FailureEvidence::Settling {
            by: open.book.polled(),
            panicking: std::thread::panicking(),
        });
        open.book.announce(Event::Failure(FailureEvent::Settled {
            failure: open.id,
            how,
        }));
        Some(open)
    }
}

/// A value on its way to a caller. If it carries a returned failure and is dropped unread,
/// the failure is reported as an incident.
pub(crate) struct Unread<T> {
    value: T,
    transit: InTransit,
}

struct InTransit(Option<Box<Book>>);

impl<T> Unread<T> {
    /// Wraps a value that carries no failure.
    pub(crate) const fn new(value: T) -> Self {
        let transit = InTransit(None);
        Self { value, transit }
    }

    pub(crate) fn map<U>(self, change: impl FnOnce(T) -> U) -> Unread<U> {
        let (value, transit) = (change(self.value), self.transit);
        Unread { value, transit }
    }

    /// Separates the value from the duty to pass it to the caller.
    pub(crate) fn split(self) -> (T, Unread<()>) {
        let (value, transit) = (self.value, self.transit);
        (value, Unread { value: (), transit })
    }

    /// Returns the value. Call this on the caller's behalf, with no `await` before the
    /// caller has it.
    pub(crate) fn read(mut self) -> T {
        if let Some(open) = self.transit.0.take() {
            open.book.attest(FailureEvidence::Received(open.id));
        }
        self.value
    }
}

impl Drop for InTransit {
    fn drop(&mut self) {
        if let Some(open) = &self.0 {
            open.report(Severity::Error, Known::New);
        }
    }
}

/// Returns the peer if `error` only means that the peer is unreachable.
fn unreachable_peer(error: &(dyn Error + 'static)) -> Option<NodeId> {
    if let Some(SendError::Unreachable { peer }) = error.downcast_ref() {
        return Some(*peer);
    }
    match error.downcast_ref() {
        Some(RequestError::NoConnection { peer }) => Some(*peer),
        Some(_) | None => None,
    }
}

impl<E> Drop for Failure<E> {
    fn drop(&mut self) {
        let Some(open) = &self.open else { return };
        let ended = open
            .ended
            .as_ref()
            .is_some_and(|ended| ended.load(Ordering::Acquire));
        if ended || std::thread::panicking() {
            self.settle(Settlement::EndedWithHolder);
        } else if let Some(open) = self.open.take() {
            open.book.announce(Event::Failure(FailureEvent::Dropped {
                failure: open.id,
                what: open.what.clone(),
            }));
        }
    }
}

impl<E: fmt::Debug> fmt::Debug for Failure<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Failure")
            .field("id", &self.id())
            .field("error", &self.error)
            .finish()
    }
}

impl<E: fmt::Display> fmt::Display for Failure<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

impl<E: Error + 'static> Error for Failure<E> {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.error.source()
    }
}

impl<E: Error + 'static> From<Failure<E>> for ExitReason {
    fn from(failure: Failure<E>) -> Self {
        failure.escalate()
    }
}
