//! Messages between nodes.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::identity::NodeId;
use super::inbox::Inbox;

/// The number of an inbox on a node. Displayed as `:7`.
///
/// This is not a TCP port, and needs no firewall rule. Binding a port that another inbox holds
/// fails with `BindError::InUse`, so avoid those of Steadfast, in production and in a simulation:
///
/// | Port | Used for | Setting |
/// |---|---|---|
/// | 700 and 701 | Raft requests and responses | `RaftOptions::port`, and the next port |
/// | 7946 | Membership | `MembershipConfig::port` |
/// | 7947 | The `replicated` registry backend | `ReplicatedConfig::port` |
/// | 7948 | Messages, monitors and tasks between nodes | Fixed |
/// | 65535 | Keepalives of the TCP transport | Fixed |
///
/// The configurable ports must be the same on all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Port(pub u16);

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, ":{}", self.0)
    }
}

/// One received message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The node that sent it.
    pub from: NodeId,
    /// The message contents.
    pub payload: Vec<u8>,
}

/// Sends and receives messages.
///
/// A message may be lost, delayed, reordered or duplicated, but never altered and
/// never attributed to another sender. A node may send to itself. Delivery is
/// bounded: an inbox that is full loses the message, and the adapter counts it.
pub trait Network {
    /// Returns the maximum payload length, in bytes, that [`send`](Self::send) accepts.
    fn payload_len_max(&self) -> usize;

    /// Opens the inbox for `port`, holding up to `capacity` messages that were not
    /// yet received. Dropping the inbox closes the port.
    ///
    /// # Errors
    ///
    /// See [`BindError`].
    fn bind(&self, port: Port, capacity: usize) -> Result<Inbox, BindError>;

    /// Sends a message without waiting.
    ///
    /// `Ok` does not guarantee delivery.
    ///
    /// # Errors
    ///
    /// See [`SendError`]. On error, the message is definitely not delivered.
    fn send(&self, to: NodeId, port: Port, payload: Vec<u8>) -> Result<(), SendError>;
}

/// An error opening an inbox. The call had no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BindError {
    /// Another inbox on this node holds the port. Retry after that inbox has been dropped.
    #[error("port {port} is already bound on {node}")]
    InUse {
        /// The node.
        node: NodeId,
        /// The requested port.
        port: Port,
    },
    /// The requested capacity is zero. Retrying will not help.
    #[error("an inbox needs a capacity of at least one message")]
    NoCapacity,
    /// The runtime is shutting down. Retrying will not help.
    #[error("the runtime of {node} is shutting down")]
    Closed {
        /// The node.
        node: NodeId,
    },
}

/// A local error sending a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The peer is known to be down, or no address is known for it. The message
    /// was dropped; a retry helps once the peer is back.
    #[error("{peer} is unreachable")]
    Unreachable {
        /// The peer.
        peer: NodeId,
    },
    /// The queue towards the peer is full. The message was dropped; a later retry
    /// may help.
    #[error("the send queue towards {peer} is full")]
    QueueFull {
        /// The peer.
        peer: NodeId,
    },
    /// The payload is too long. The message was dropped; a retry cannot help.
    #[error("a payload of {len} bytes is over the limit of {len_max}")]
    TooLong {
        /// The length of the payload, in bytes.
        len: usize,
        /// The limit, in bytes.
        len_max: usize,
    },
    /// The runtime is shutting down. The message was dropped; a retry cannot help.
    #[error("the runtime of {node} is shutting down")]
    Closed {
        /// The sending node.
        node: NodeId,
    },
}
