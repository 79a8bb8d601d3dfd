//! The client side of requests.

use std::fmt;
use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use super::envelope::{Correlation, Header, Kind};
use super::error::RequestError;
use super::pending::{Outcome, Pending};
use crate::runtime::{
    BindError, Clock, Identity, Inbox, Incarnation, Network, NodeId, Port, timeout,
};
use crate::sync::Mutex;

/// The minimum probe interval, which prevents a busy loop.
const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The limits of a requester.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestLimits {
    /// The maximum number of requests in flight, and the capacity of the response inbox.
    /// Defaults to 1,024.
    pub in_flight_max: usize,
    /// The interval between probes while a request is pending. Defaults to one second, with
    /// a minimum of one millisecond.
    pub probe_interval: Duration,
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self {
            in_flight_max: 1_024,
            probe_interval: Duration::from_secs(1),
        }
    }
}

impl RequestLimits {
    /// Sets [`in_flight_max`](Self::in_flight_max).
    #[must_use]
    pub const fn in_flight_max(mut self, in_flight_max: usize) -> Self {
        self.in_flight_max = in_flight_max;
        self
    }

    /// Sets [`probe_interval`](Self::probe_interval).
    #[must_use]
    pub const fn probe_interval(mut self, probe_interval: Duration) -> Self {
        self.probe_interval = probe_interval;
        self
    }
}

/// Counts of the messages that a requester has dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RequestCounts {
    /// Responses to requests that had already completed or been cancelled.
    pub late: u64,
    /// Messages that are not valid responses.
    pub garbage: u64,
}

/// Sends requests and dispatches their responses. Cheap to clone. The port is released when
/// the last clone is dropped.
#[derive(Clone)]
pub struct Requester<N> {
    network: N,
    port: Port,
    limits: RequestLimits,
    dispatcher: Arc<Dispatcher>,
}

impl<N> Requester<N>
where
    N: Identity + Clock + Network + Clone,
{
    /// Opens a requester that receives responses on `port`.
    ///
    /// # Errors
    ///
    /// See [`BindError`]. Returns `NoCapacity` if `in_flight_max` is zero.
    pub fn open(network: &N, port: Port, limits: RequestLimits) -> Result<Self, BindError> {
        let inbox = network.bind(port, limits.in_flight_max)?;
        // Start numbering at the current time, so that an earlier requester on this port
        // used lower numbers and its late responses cannot be mistaken for ours.
        let dispatcher = Dispatcher::open(inbox, network.incarnation(), network.now().0);
        Ok(Self {
            network: network.clone(),
            port,
            limits,
            dispatcher,
        })
    }

    /// Sends a request to `port` on `peer`, and waits up to `limit` for the response.
    ///
    /// # Errors
    ///
    /// See [`RequestError`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the request. Its slot is freed immediately and any
    /// response is dropped. The peer may still handle the request.
    pub async fn request(
        &self,
        peer: NodeId,
        port: Port,
        payload: Vec<u8>,
        limit: Duration,
    ) -> Result<Vec<u8>, RequestError> {
        let deadline = self.network.now() + limit;
        let mut in_flight = self.begin(peer)?;
        let sent = self
            .header(Kind::Request, in_flight.number)
            .encode(&payload);
        drop(payload);
        self.network.send(peer, port, sent)?;
        loop {
            let remaining = deadline.since(self.network.now());
            let wait = remaining.min(self.limits.probe_interval.max(PROBE_INTERVAL_MIN));
            match timeout(&self.network, wait, &mut in_flight).await {
                Ok(Outcome::Response(response)) => return Ok(response),
                Ok(Outcome::Declined) => return Err(RequestError::Declined { peer }),
                Ok(Outcome::Closed) => return Err(self.closed()),
                Err(_) if self.network.now() >= deadline => {
                    return Err(RequestError::TimedOut { peer, limit });
                }
                Err(_) => self.probe(peer, port, in_flight.number)?,
            }
        }
    }

    /// Returns the number of requests in flight.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.dispatcher.state.lock().pending.len()
    }

    /// Returns the counts of dropped messages.
    #[must_use]
    pub fn counts(&self) -> RequestCounts {
        let state = self.dispatcher.state.lock();
        RequestCounts {
            late: state.pending.late,
            garbage: state.pending.garbage,
        }
    }

    fn begin(&self, peer: NodeId) -> Result<InFlight<'_>, RequestError> {
        let mut state = self.dispatcher.state.lock();
        if state.pending.len() >= self.limits.in_flight_max {
            let limit = self.limits.in_flight_max;
            return Err(RequestError::TooManyInFlight { limit });
        }
        match state.pending.begin(peer) {
            Some(number) => Ok(InFlight {
                dispatcher: &self.dispatcher,
                number,
            }),
            None => Err(self.closed()),
        }
    }

    fn probe(&self, peer: NodeId, port: Port, number: u64) -> Result<(), RequestError> {
        let probe = self.header(Kind::Probe, number).encode(&[]);
        match self.network.send(peer, port, probe).map_err(Into::into) {
            // The peer is slow, not dead. The request's timeout still applies.
            Err(RequestError::QueueFull { .. }) => Ok(()),
            result => result,
        }
    }

    fn header(&self, kind: Kind, number: u64) -> Header {
        Header {
            kind,
            correlation: Correlation {
                port: self.port,
                incarnation: self.network.incarnation(),
                number,
            },
        }
    }

    fn closed(&self) -> RequestError {
        RequestError::Closed {
            node: self.network.node(),
        }
    }
}

impl<N> fmt::Debug for Requester<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Requester")
            .field("port", &self.port)
            .field("in_flight", &self.dispatcher.state.lock().pending.len())
            .finish_non_exhaustive()
    }
}

/// A request in flight. Dropping it cancels the request.
struct InFlight<'a> {
    dispatcher: &'a Dispatcher,
    number: u64,
}

impl Future for InFlight<'_> {
    type Output = Outcome;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Outcome> {
        let mut state = self.dispatcher.state.lock();
        let outcome = state.pending.outcome(self.number, context.waker());
        outcome.map_or(Poll::Pending, Poll::Ready)
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.dispatcher.state.lock().pending.cancel(self.number);
    }
}

struct State {
    inbox: Inbox,
    pending: Pending,
}

/// The response dispatcher.
struct Dispatcher {
    state: Mutex<State>,
    waker: Waker,
}

impl Dispatcher {
    fn open(inbox: Inbox, incarnation: Incarnation, first: u64) -> Arc<Self> {
        let pending = Pending::new(incarnation, first);
        let dispatcher = Arc::new_cyclic(|dispatcher: &Weak<Self>| Self {
            state: Mutex::new(State { inbox, pending }),
            waker: Waker::from(Arc::new(InboxWaker(dispatcher.clone()))),
        });
        dispatcher.dispatch();
        dispatcher
    }

    /// Dispatches all received messages, and registers the waker for the next one.
    fn dispatch(&self) {
        let mut context = Context::from_waker(&self.waker);
        let mut wakers = Vec::new();
        {
            let mut state = self.state.lock();
            let State { inbox, pending } = &mut *state;
            loop {
                match pin!(inbox.receive()).poll(&mut context) {
                    Poll::Ready(Some(message)) => wakers.extend(pending.dispatch(message)),
                    Poll::Ready(None) => {
                        wakers.extend(pending.close());
                        break;
                    }
                    Poll::Pending => break,
                }
            }
        }
        for waker in wakers {
            waker.wake();
        }
    }
}

/// The inbox's waker. The reference is weak because the dispatcher owns the inbox, which
/// owns this waker.
struct InboxWaker(Weak<Dispatcher>);

impl Wake for InboxWaker {
    fn wake(self: Arc<Self>) {
        if let Some(dispatcher) = self.0.upgrade() {
            dispatcher.dispatch();
        }
    }
}
