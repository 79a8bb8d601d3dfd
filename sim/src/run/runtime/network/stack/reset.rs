//! The effect of [`Reset`](crate::fault::Fault::Reset) on connections.

use steadfast_base::runtime::NodeId;

use super::connection::Segment;
use super::event::SocketEvent;
use super::kernel::Kernel;
use super::packet::{Destination, EndpointId, TcpPacket};

impl Kernel<'_> {
    /// Resets the connections that use a covered link.
    pub(crate) fn reset_links(&mut self, episode: u32, covers: impl Fn(NodeId, NodeId) -> bool) {
        for id in self.select(|end| end.host != end.peer_host && covers(end.host, end.peer_host)) {
            self.reset_both_ends(episode, id);
        }
    }

    /// Resets the connection on which a segment is about to arrive.
    pub(crate) fn reset_receiver(&mut self, episode: u32, packet: &TcpPacket) {
        if let Destination::Endpoint(id) = packet.to {
            self.reset_both_ends(episode, id);
        }
    }

    fn reset_both_ends(&mut self, episode: u32, id: EndpointId) {
        let end = self.sockets.end(id);
        let Some(end) = end.filter(|end| end.connection.is_open() && !end.connection.is_released())
        else {
            return;
        };
        let ends = [Some(id), end.peer];
        self.emit(SocketEvent::Effective(episode));
        for id in ends.into_iter().flatten() {
            if let Some(end) = self.sockets.end(id) {
                end.is_reset_by_fault = true;
            }
            self.change(id, |connection, now| {
                connection.receive(now, &mut Segment::reset(now));
            });
        }
    }
}
