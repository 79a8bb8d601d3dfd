//! TCP and UDP sockets for simulated hosts, carried over the same links as messages.
//!
//! Each node has an [`address`] that is the same for all its incarnations, and the workload
//! has one too. Link and node faults affect sockets as they would real ones:
//!
//! - A stream over a cut link stalls, and resumes with the next retransmission after the
//!   link heals. Retransmissions back off exponentially.
//! - A stream between two hosts may be split anywhere: reads do not preserve the boundaries
//!   of writes.
//! - The operating system of a paused node keeps running until the buffers are full.
//! - The seed chooses whether a crash is a killed process, whose connections are closed, or
//!   a power failure, after which the host is silent until it restarts.
//! - Loopback connections are not subject to faults.
//!
//! The trace records which task connected, accepted or closed each connection, and why a
//! connection was aborted. Socket traffic between nodes is traced like messages.
//!
//! The types provide the `poll`-style primitives that an async runtime's sockets need.
//! tokio programs use them through `steadfast-tokio`.

mod contacts;
mod driver;
mod inspect;
mod names;
pub(crate) mod socket;
mod tcp;
#[cfg(test)]
mod tests;
mod udp;

pub use crate::run::runtime::network::stack::address::address;
pub use crate::run::runtime::network::stack::settings::SocketSettings;
pub(crate) use contacts::{ACCEPTS, RESPONDS};
pub(crate) use inspect::{connection_peer, socket_waits};
pub use names::lookup;
pub(crate) use names::name_host;
pub use tcp::{PortReservation, TcpListener, TcpStream};
pub use udp::UdpSocket;
