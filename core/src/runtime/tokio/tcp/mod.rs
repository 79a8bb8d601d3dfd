//! The TCP network between nodes.
//!
//! Each node listens on one address, and keeps one outbound connection to each peer that it
//! sends to. On that connection it writes a hello that identifies it, then one frame per
//! message, interleaved with heartbeats. The peer sends only heartbeat responses.
//!
//! With TLS, both ends authenticate their node id with certificates, and a valid certificate admits
//! a node. Without TLS, traffic is unencrypted and the hello is trusted, so a node is admitted only
//! if it is listed; see `Peers::is_listed`.
//!
//! | file | contents |
//! |---|---|
//! | `network.rs`, `limits.rs`, `link.rs` | the configuration, and the tasks of one node |
//! | `frame.rs`, `control.rs`, `response.rs` | the wire format: messages, control messages and responses |
//! | `identity.rs`, `rejection.rs` | peer admission and rejection reasons |
//! | `fallback.rs` | warnings without a `tracing` subscriber |
//! | `address.rs`, `peers.rs` | peer addresses |
//! | `outbox.rs` | the send queue and reachability state of one peer |
//! | `dialer.rs` | the task that connects to one peer and writes |
//! | `listener.rs`, `incoming.rs`, `connections.rs` | the tasks that accept and read |
//! | `tls/`, `without_tls.rs` | TLS, and its stub when the feature is disabled |

mod address;
mod connections;
mod control;
mod dialer;
mod fallback;
mod frame;
mod identity;
mod incoming;
mod limits;
mod link;
mod listener;
mod network;
mod outbox;
mod peers;
mod rejection;
mod response;
#[cfg_attr(not(feature = "tls"), path = "without_tls.rs")]
mod tls;

#[cfg(test)]
mod tests;

use tokio::io::{AsyncRead, AsyncWrite};

pub use address::AddressError;
#[cfg(fuzzing)]
pub(crate) use frame::{classify, read_header, read_hello, read_payload};
pub(super) use link::{CertificateState, LinkError, TcpLink};
pub use network::TcpNetwork;
pub use peers::{PeerState, Peers};
#[cfg(all(test, feature = "tls"))]
pub(super) use tests::Authority;

/// A connection, with or without TLS.
trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

type Stream = Box<dyn Duplex>;
