//! The effects of socket operations on the rest of the world.

use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::packet::{EndpointId, SocketPacket};
use crate::trace::annotation::CrashKind;

/// An effect that the caller of the socket layer must apply. Traces depend on their order.
pub(crate) enum SocketEvent {
    /// A packet that may overtake earlier ones.
    Packet {
        from: NodeId,
        to: NodeId,
        packet: Box<SocketPacket>,
    },
    /// A segment, which stays behind the earlier ones of its `sender` on a healthy link.
    Segment {
        from: NodeId,
        to: NodeId,
        packet: Box<SocketPacket>,
        sender: EndpointId,
        /// The sender's last arrival time, in case this is its final segment.
        arrival: u64,
    },
    /// An endpoint needs a call of `Kernel::tick`.
    Timer {
        end: EndpointId,
        due: u64,
    },
    Connection(Box<Description>, ConnectionEvent),
    Crashed(NodeId, CrashKind),
    /// The episode with this index has had an effect.
    Effective(u32),
}

/// The facts about an endpoint that traces and reports show. The endpoint may be gone by then.
pub(crate) struct Description {
    pub(crate) host: NodeId,
    pub(crate) peer_host: NodeId,
    pub(crate) port: u16,
    pub(crate) peer_port: u16,
    pub(crate) task: Label,
    pub(crate) program: Option<Label>,
    pub(crate) peer_program: Option<Label>,
    pub(crate) is_broken: bool,
}

/// An event of a connection that the trace records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectionEvent {
    Connected,
    Accepted,
    Refused,
    TimedOut,
    Reset,
    ResetByFault,
    Closed { written: u64, received: u64 },
}

impl ConnectionEvent {
    /// Returns the text for the trace, on which digests depend.
    pub(crate) fn text(self) -> String {
        match self {
            Self::Connected => "connected".to_owned(),
            Self::Accepted => "accepted".to_owned(),
            Self::Refused => "refused".to_owned(),
            Self::TimedOut => "timed out".to_owned(),
            Self::Reset => "reset by the other end".to_owned(),
            Self::ResetByFault => "reset by a fault".to_owned(),
            Self::Closed { written, received } => {
                format!("closed after {written} bytes sent and {received} received")
            }
        }
    }
}
