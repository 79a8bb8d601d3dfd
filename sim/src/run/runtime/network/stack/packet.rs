//! The packets that sockets send over links.

use std::net::SocketAddr;

use super::connection::Segment;
use super::options::Interface;
pub(crate) use crate::check::ownership::EndpointId;

/// A packet sent by a socket.
#[derive(Debug, Clone)]
pub(crate) enum SocketPacket {
    /// A TCP segment.
    Tcp(TcpPacket),
    /// A UDP datagram.
    Udp(Datagram),
    /// A notification that a datagram's destination port is not bound.
    Unreachable {
        /// The source of the datagram.
        from: SocketAddr,
        /// The destination of the datagram.
        to: SocketAddr,
    },
}

impl SocketPacket {
    /// Returns the destination port and payload, if the packet carries application data.
    pub(crate) fn content(&self) -> Option<(u16, &[u8])> {
        match self {
            Self::Tcp(packet) => {
                let bytes = &packet.segment.bytes;
                (!bytes.is_empty()).then_some((packet.port, bytes))
            }
            Self::Udp(datagram) => Some((datagram.to.port(), &datagram.bytes)),
            Self::Unreachable { .. } => None,
        }
    }
}

/// A segment with its addresses.
#[derive(Debug, Clone)]
pub(crate) struct TcpPacket {
    pub(crate) from: EndpointId,
    pub(crate) to: Destination,
    pub(crate) port: u16,
    pub(crate) segment: Segment,
}

/// The destination of a segment.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Destination {
    /// The peer endpoint of a connection.
    Endpoint(EndpointId),
    /// The listener on a port.
    Port { from: SocketAddr, to: SocketAddr },
}

/// A datagram with its addresses.
#[derive(Debug, Clone)]
pub(crate) struct Datagram {
    pub(crate) from: SocketAddr,
    pub(crate) to: SocketAddr,
    pub(crate) bytes: Vec<u8>,
    /// The interface of a multicast or broadcast.
    pub(super) group_on: Option<Interface>,
}
