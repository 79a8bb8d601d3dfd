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
//!
//! # Streams
//!
//! For each end of a connection between two hosts, the seed chooses a segment size of 1,448,
//! 8,948 or 16,384 bytes. It also chooses whether one read in four returns only part of the
//! available data. Otherwise, data within one segment arrives together, unless
//! `Fault::SplitSegments` splits it. A swarm draws that fault's `delay_max` from 50 to 500 ms,
//! and shrinking lowers it. The receiver still reads every byte once and in order, and a read
//! never stops short of data that `peek` has returned. Connections within one host have
//! 16,384-byte segments and no short reads.
//!
//! The retransmission timeout starts at 200 ms and doubles, up to a limit of 1 or 120 seconds
//! that the seed chooses. With the latter, which is Linux's default, a stream can stay idle for
//! as long again as a partition lasted: after a partition of 60 seconds it resumes at second
//! 102.
//!
//! Keepalive probes have Linux's default timing: the first is sent after two hours, and there
//! are nine in total, at intervals of 75 seconds. `socket2` can change that timing.
//!
//! A crash that closes its connections resets one instead if it has unread data, has not been
//! accepted, or has a zero linger duration. A program that returns from its main function
//! closes its connections in the same way.
//!
//! # Bandwidth
//!
//! Links have unlimited bandwidth unless a fault limits it. `Fault::LinkBandwidth` gives each
//! directed link a queue, and `Fault::UplinkBandwidth` gives a node one queue for everything
//! that it sends to other hosts. Both apply to sockets and to the messages of the Steadfast
//! runtime alike. A queue transmits one message at a time, in order, and the link's latency is
//! added afterwards.
//!
//! Only payload bytes count. Headers, lost messages, duplicates and traffic within a host are
//! free. If several limits apply to a link, the slowest determines the arrival. When its last
//! limit ends, the queued messages are delivered at once. A link holds at most 4,096 messages:
//! beyond that, `send` fails with `QueueFull` and socket packets are dropped.
//!
//! # Addresses and ports
//!
//! `localhost` resolves to `127.0.0.1`. The only IPv6 address of a host is `::1`, unless the
//! test calls [`SocketSettings::ipv6`].
//!
//! | Bound address | Receives | Conflicts on the same port with |
//! |---|---|---|
//! | `0.0.0.0` | IPv4 | Every IPv4 address, and `[::]` |
//! | `[::]` | IPv4 and IPv6. IPv4 peers appear as `::ffff:10.0.0.1`. | Every address |
//! | Any other | That address | Itself, and the wildcards that cover it |
//!
//! A listener queues one connection more than its backlog, which is 128 for tokio's
//! `TcpListener::bind`. While the queue is full, no handshake completes, so further clients
//! wait for a retransmission.
//!
//! A closed connection stays in `TIME_WAIT` for 60 seconds, even if a crash has closed it.
//! During that time, binding its port needs `SO_REUSEADDR`. Sockets with `SO_REUSEPORT` share a
//! port, and the seed assigns each peer to one of them.
//!
//! # Multicast and broadcast
//!
//! All hosts are on one network, whose broadcast addresses are `255.255.255.255` and
//! `10.255.255.255`. A datagram for a group crosses each link separately, so a fault can keep
//! it from some members only.
//!
//! As on Linux, a broadcast needs `set_broadcast(true)`, and a multicast reaches a host while
//! any of its sockets has joined the group. All clients share one host, so they need
//! `SO_REUSEADDR` to receive on one port.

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
