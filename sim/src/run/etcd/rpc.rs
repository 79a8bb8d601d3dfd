//! Requests to a member and its responses.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use steadfast::store::etcd::{WireError, WireEvent};
use steadfast::store::{
    Granted, KeyRange, LeaseId, LeaseInfo, Read, Reading, Revision, Transacted, Transaction,
};

/// A connection ID. Never reused, even across restarts of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ConnectionId(pub(super) u64);

/// One message to a member.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Message {
    /// Opens a connection.
    Connect,
    /// Sends a request on a connection.
    Call {
        connection: ConnectionId,
        /// Ensures at-most-once execution.
        serial: u64,
        rpc: Rpc,
    },
}

/// The response to a message.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    Connected(ConnectionId),
    /// The connection does not exist; the request was not executed.
    NotConnected,
    Done(Result<RpcResult, WireError>),
}

/// A request.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Rpc {
    Range(Read),
    Transact(Transaction),
    Grant(Option<LeaseId>, Duration),
    KeepAlive(LeaseId),
    Revoke(LeaseId),
    TimeToLive(LeaseId),
    Leases,
    Watch(KeyRange, Revision),
    /// Long-polls a watch. The member responds after a timeout even if there are no
    /// changes.
    Next(WatchId),
    Compact(Revision),
}

/// The ID of a watch on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct WatchId(pub(super) u64);

/// The result of a request.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum RpcResult {
    Range(Reading),
    Transacted(Transacted),
    Granted(Granted),
    KeptAlive(Duration),
    Revoked(Revision),
    TimeToLive(LeaseInfo),
    Leases(Vec<LeaseId>),
    Watching(WatchId),
    Next(WireEvent),
    Compacted,
}

/// Encodes a message.
pub(super) fn encode(message: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(message).expect("every message has an encoding")
}

/// Decodes a message. Returns `None` if the bytes are invalid.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}
