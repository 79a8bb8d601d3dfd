//! The server side of requests.

use std::fmt;

use super::envelope::{Header, Kind};
use crate::runtime::{BindError, Inbox, Network, NodeId, Port, SendError};

/// Receives requests on a port. Dropping it releases the port. Requests that were already
/// received can still be responded to.
pub struct Responder<N> {
    network: N,
    inbox: Inbox,
    garbage: u64,
}

impl<N: Network + Clone> Responder<N> {
    /// Opens a responder on `port` that queues up to `capacity` requests.
    ///
    /// # Errors
    ///
    /// See [`BindError`].
    pub fn open(network: &N, port: Port, capacity: usize) -> Result<Self, BindError> {
        Ok(Self {
            inbox: network.bind(port, capacity)?,
            network: network.clone(),
            garbage: 0,
        })
    }

    /// Waits for the next request. Returns `None` once the runtime has closed the port.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future does not consume a request.
    pub async fn receive(&mut self) -> Option<Request<N>> {
        loop {
            let message = self.inbox.receive().await?;
            let from = message.from;
            match Header::decode(message.payload) {
                Some((header, payload)) if header.kind == Kind::Request => {
                    return Some(Request {
                        from,
                        payload,
                        header,
                        network: self.network.clone(),
                    });
                }
                Some((header, _)) if header.kind == Kind::Probe => {}
                Some(_) | None => self.garbage += 1,
            }
        }
    }

    /// Returns the number of messages dropped because they were not valid requests.
    #[must_use]
    pub const fn garbage(&self) -> u64 {
        self.garbage
    }
}

impl<N> fmt::Debug for Responder<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responder")
            .field("inbox", &self.inbox)
            .finish_non_exhaustive()
    }
}

/// A received request. If it is dropped without a response, the requester times out.
#[must_use = "the requester is waiting: call `answer` or `decline`"]
pub struct Request<N> {
    /// The requesting node.
    pub from: NodeId,
    /// The request contents.
    pub payload: Vec<u8>,
    header: Header,
    network: N,
}

impl<N: Network> Request<N> {
    /// Sends the response.
    ///
    /// # Errors
    ///
    /// See [`SendError`]. On error, the requester waits until its timeout.
    pub fn answer(self, payload: &[u8]) -> Result<(), SendError> {
        self.reply(Kind::Response, payload)
    }

    /// Notifies the requester that the request is declined.
    ///
    /// # Errors
    ///
    /// See [`SendError`]. On error, the requester waits until its timeout.
    pub fn decline(self) -> Result<(), SendError> {
        self.reply(Kind::Declined, &[])
    }

    fn reply(self, kind: Kind, payload: &[u8]) -> Result<(), SendError> {
        let correlation = self.header.correlation;
        let message = Header { kind, correlation }.encode(payload);
        self.network.send(self.from, correlation.port, message)
    }
}

impl<N> fmt::Debug for Request<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("from", &self.from)
            .field("len", &self.payload.len())
            .finish_non_exhaustive()
    }
}
