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
use crate::runtime::audit::{Concern, FailureEvidence};
use crate::runtime::{NodeId, RequestError, SendError};
use crate::types::{ErrorCause, ExitReason, ProcessId};

pub use crate::types::{FailureId, Settlement, Severity};

/// The sink for failure events. Implemented by the node.
pub(crate) trait FailureBook: Send + Sync {
    /// Emits an event.
    fn emit(&self, event: Event);

    /// Emits an incident. `log_state` indicates whether it has already been logged.
    fn report(&self, incident: Event, log_state: LogState);

    /// Returns `true` if a peer has left gracefully, or if this node is stopping, as its peers may be.
    fn is_absence_planned(&self, peer: NodeId) -> bool;

    /// Emits evidence if the runtime is audited.
    fn attest(&self, evidence: FailureEvidence);

    /// Attests a subject of the next incident.
    fn attest_concern(&self, concern: &Concern);

    /// Returns the process that is being polled on this thread.
    fn current_process(&self) -> Option<ProcessId>;
}

/// The extent to which an incident has already been logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogState {
    /// Not logged yet.
    New,
    /// The incident only means that this peer is unreachable, so repeats can be suppressed.
    Unreachable(NodeId),
    /// An earlier event logged the same information.
    Logged,
}

/// A flag shared with the process that holds the failure. It is set while the process's
/// future is dropped externally, so that the failures it holds do not count as swallowed.
pub(crate) type InterruptFlag = Arc<AtomicBool>;

/// The state of a failure that has not been settled yet.
struct Unsettled {
    id: FailureId,
    what: Label,
    /// The unreachable peer, if that is the only cause of the failure.
    peer: Option<NodeId>,
    concerns: Vec<Concern>,
    interrupted: Option<InterruptFlag>,
    sink: Arc<dyn FailureBook>,
}

impl Unsettled {
    fn report(&self, severity: Severity, log_state: LogState) {
        for concern in &self.concerns {
            self.sink.attest_concern(concern);
        }
        let incident = Event::Failure(FailureEvent::Incident {
            severity,
            failure: Some(self.id),
            what: self.what.clone(),
        });
        self.sink.report(incident, log_state);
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
    unsettled: Option<Box<Unsettled>>,
}

impl<E: Error + 'static> Failure<E> {
    pub(crate) fn deliver(
        id: FailureId,
        process: Option<ProcessId>,
        interrupted: Option<InterruptFlag>,
        sink: Arc<dyn FailureBook>,
        error: E,
    ) -> Self {
        let what: Label = ErrorCause::new(&error).to_string().into();
        sink.emit(Event::Failure(FailureEvent::Delivered {
            failure: id,
            process,
            what: what.clone(),
        }));
        let peer = unreachable_peer(&error);
        let concerns = Vec::from_iter(peer.or_else(|| congested_peer(&error)).map(Concern::Node));
        Self {
            error,
            unsettled: Some(Box::new(Unsettled {
                id,
                what,
                peer,
                concerns,
                interrupted,
                sink,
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
        if let Some(unsettled) = &self.unsettled {
            let failure = unsettled.id;
            unsettled
                .sink
                .attest(FailureEvidence::Linked { failure, from });
        }
        self.settle(Settlement::Escalated);
    }
}

impl<E> Failure<E> {
    /// Returns the underlying error.
    pub const fn error(&self) -> &E {
        &self.error
    }

    /// Adds subjects, by which the simulator matches an incident with its cause.
    pub(crate) fn about(mut self, concerns: impl IntoIterator<Item = Concern>) -> Self {
        if let Some(unsettled) = &mut self.unsettled {
            unsettled.concerns.extend(concerns);
        }
        self
    }

    /// Returns the failure's id, or `None` once it is settled. Only the settling methods
    /// can observe `None`.
    #[must_use]
    pub fn id(&self) -> Option<FailureId> {
        self.unsettled.as_ref().map(|unsettled| unsettled.id)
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
        if let Some(unsettled) = &self.unsettled {
            unsettled
                .sink
                .attest(FailureEvidence::InTransit(unsettled.id));
        }
        let transit = InTransit(self.settle(Settlement::Returned));
        let value = self.error.clone();
        Unread { value, transit }
    }

    /// Settles the failure by reporting it as an incident.
    pub fn report(self, severity: Severity) {
        self.report_as(severity, |unsettled| match unsettled.peer {
            Some(peer) => LogState::Unreachable(peer),
            None => LogState::New,
        });
    }

    /// Like [`report`](Self::report), for the send of a protocol that repeats its messages. A peer that
    /// is unreachable because of a planned stop is no incident.
    pub(crate) fn report_unless_planned(mut self, severity: Severity) {
        let is_planned = self.unsettled.as_ref().is_some_and(|unsettled| {
            let peer = unsettled.peer;
            peer.is_some_and(|peer| unsettled.sink.is_absence_planned(peer))
        });
        if is_planned {
            self.settle(Settlement::Returned);
        } else {
            self.report(severity);
        }
    }

    /// Like [`report`](Self::report), for a failure that an earlier event has already
    /// logged.
    pub(crate) fn report_logged(self, severity: Severity) {
        self.report_as(severity, |_| LogState::Logged);
    }

    fn report_as(mut self, severity: Severity, log_state: impl FnOnce(&Unsettled) -> LogState) {
        if let Some(unsettled) = &self.unsettled {
            unsettled.report(severity, log_state(unsettled));
        }
        self.settle(Settlement::Reported);
    }

    fn settle(&mut self, how: Settlement) -> Option<Box<Unsettled>> {
        let unsettled = self.unsettled.take()?;
        unsettled.sink.attest(FailureEvidence::Settling {
            by: unsettled.sink.current_process(),
            panicking: std::thread::panicking(),
        });
        unsettled.sink.emit(Event::Failure(FailureEvent::Settled {
            failure: unsettled.id,
            how,
        }));
        Some(unsettled)
    }
}

/// A value in transit to a caller. If it carries a returned failure and is dropped unread,
/// the failure is reported as an incident.
pub(crate) struct Unread<T> {
    value: T,
    transit: InTransit,
}

struct InTransit(Option<Box<Unsettled>>);

impl<T> Unread<T> {
    /// Wraps a value that carries no failure.
    pub(crate) const fn new(value: T) -> Self {
        let transit = InTransit(None);
        Self { value, transit }
    }

    pub(crate) fn map<U>(self, change: impl FnOnce(T) -> U) -> Unread<U> {
        let value = change(self.value);
        let transit = self.transit;
        Unread { value, transit }
    }

    /// Separates the value from the guard that reports its failure if it is never read.
    pub(crate) fn split(self) -> (T, Unread<()>) {
        let value = self.value;
        let transit = self.transit;
        (value, Unread { value: (), transit })
    }

    /// Returns the value. Call this on the caller's behalf, with no `await` before the
    /// caller has it.
    pub(crate) fn read(mut self) -> T {
        if let Some(unsettled) = self.transit.0.take() {
            unsettled
                .sink
                .attest(FailureEvidence::Received(unsettled.id));
        }
        self.value
    }
}

impl Drop for InTransit {
    fn drop(&mut self) {
        if let Some(unsettled) = &self.0 {
            unsettled.report(Severity::Error, LogState::New);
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

/// Returns the peer if `error` means that its send queue is full.
fn congested_peer(error: &(dyn Error + 'static)) -> Option<NodeId> {
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(SendError::QueueFull { peer }), _) | (_, Some(RequestError::QueueFull { peer })) => {
            Some(*peer)
        }
        _ => None,
    }
}

impl<E> Drop for Failure<E> {
    fn drop(&mut self) {
        let Some(unsettled) = &self.unsettled else {
            return;
        };
        let flag = unsettled.interrupted.as_ref();
        let interrupted = flag.is_some_and(|flag| flag.load(Ordering::Acquire));
        if interrupted || std::thread::panicking() {
            self.settle(Settlement::EndedWithHolder);
        } else if let Some(unsettled) = self.unsettled.take() {
            unsettled.sink.emit(Event::Failure(FailureEvent::Dropped {
                failure: unsettled.id,
                what: unsettled.what.clone(),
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
