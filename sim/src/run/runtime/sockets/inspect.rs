//! Describes sockets and their use, for reports and for the detection of orphans.

use std::task::Waker;

use steadfast::runtime::NodeId;

use crate::check::ownership::{ConnectionStatus, Link};
use crate::run::net::kernel::{Endpoint, Sockets};
use crate::run::net::packet::EndpointId;
use crate::run::runtime::State;
use crate::run::runtime::annotate::annotate_as;
use crate::run::runtime::ownership::{current_task, is_repeated_use, source};
use crate::trace::annotation::ProgramEvent;

/// The number of bytes of a write that its annotation keeps.
const SHOWN_BYTES_MAX: usize = 1_024;

impl Sockets {
    fn get(&self, id: EndpointId) -> Option<&Endpoint> {
        self.ends
            .get(id.slot as usize)
            .filter(|end| end.number == id.number)
    }

    pub(crate) fn status(&self, id: EndpointId) -> ConnectionStatus {
        let Some(end) = self.get(id).filter(|end| !end.connection.is_released()) else {
            return ConnectionStatus::default();
        };
        let peer = end.peer.and_then(|peer| self.get(peer));
        let has_peer =
            peer.is_some_and(|peer| !peer.connection.is_released() && !peer.connection.is_broken());
        ConnectionStatus {
            is_held: true,
            is_accepted: !end.owns_port,
            is_connected: has_peer && !end.connection.is_broken(),
            is_half_open: !has_peer && !end.connection.readiness().read_closed,
            will_time_out: !has_peer && end.connection.deadline().is_some(),
            awaits_reply: end.awaits_reply,
            owes_reply: peer.is_some_and(|peer| peer.awaits_reply),
        }
    }

    /// Returns the connections that a host holds.
    pub(crate) fn connections(&self, host: NodeId) -> Vec<ConnectionStatus> {
        let ends = self.ends.iter().filter(|(_, end)| end.host == host);
        let ids = ends.map(|(slot, end)| EndpointId {
            slot: slot as u32,
            number: end.number,
        });
        ids.map(|id| self.status(id))
            .filter(|it| it.is_held)
            .collect()
    }

    /// Returns `true` if a task is waiting for a connection or a datagram.
    pub(crate) fn is_listening(&self, is_task: &dyn Fn(&Waker) -> bool) -> bool {
        self.hosts.iter().any(|host| {
            host.listeners
                .values()
                .any(|listener| listener.waiting.any(is_task))
                || host.udp.iter().any(|(binding, socket)| {
                    !Self::PORTS.contains(&binding.port) && socket.readers.any(is_task)
                })
        })
    }

    /// Returns a name that a host has registered.
    pub(crate) fn name_of(&self, host: NodeId) -> Option<String> {
        let entry = self.names.iter().find(|(_, named)| **named == host);
        entry.map(|(name, _)| name.clone())
    }
}

/// Returns the program and the port at the other end of a connection.
fn peer_name(state: &State, end: &Endpoint) -> String {
    let peer = end.peer.and_then(|peer| state.sockets.get(peer));
    let program = peer.and_then(|peer| peer.program.clone());
    let name = program.unwrap_or_else(|| state.program_name(end.peer_host));
    format!("{name}:{}", end.remote.port())
}

pub(crate) fn connection_peer(state: &State, id: EndpointId) -> Option<String> {
    state.sockets.get(id).map(|end| peer_name(state, end))
}

/// Describes the socket events that a task is waiting for.
pub(crate) fn socket_waits(state: &State, is_task: &dyn Fn(&Waker) -> bool) -> Vec<String> {
    let mut waits = Vec::new();
    for (_, end) in state.sockets.ends.iter() {
        if end.connection.is_released() {
            continue;
        }
        if end.readers.any(is_task) {
            waits.push(format!("data from {}", peer_name(state, end)));
        }
        if end.writers.any(is_task) {
            let peer = peer_name(state, end);
            waits.push(if end.connection.is_open() {
                format!("{peer} to read")
            } else {
                format!("a connection to {peer}")
            });
        }
    }
    for host in &state.sockets.hosts {
        let tcp = host
            .listeners
            .iter()
            .filter(|(_, listener)| listener.waiting.any(is_task));
        waits.extend(tcp.map(|(binding, _)| format!("a connection on port {}", binding.port)));
        let udp = host
            .udp
            .iter()
            .filter(|(_, socket)| socket.readers.any(is_task));
        waits.extend(udp.map(|(binding, _)| format!("a datagram on port {}", binding.port)));
    }
    waits
}

/// Records that the running task has used a connection.
#[inline]
pub(crate) fn on_use(state: &mut State, now: u64, id: EndpointId) {
    if !is_repeated_use(id) {
        record_use(state, now, id);
    }
}

fn record_use(state: &mut State, now: u64, id: EndpointId) {
    if let Some(end) = state.sockets.get(id) {
        let link = Link {
            end: id,
            is_accepted: !end.owns_port,
            is_with_client: end.peer_host == state.workload_host(),
            remote: end.remote,
            opened_at: end.opened_at,
        };
        (state.journal.ownership.tasks).used(now, end.host, current_task(), link);
    }
}

/// Records that the program has written the first `len` bytes of `parts`.
pub(crate) fn on_write(state: &mut State, now: u64, id: EndpointId, parts: &[&[u8]], len: usize) {
    annotate_endpoint(state, now, id, |end, peer| {
        let bytes = parts.iter().copied().flatten();
        ProgramEvent::Wrote {
            endpoint: id.number,
            is_accepted: !end.owns_port,
            peer,
            len: len as u64,
            start: bytes.take(len.min(SHOWN_BYTES_MAX)).copied().collect(),
        }
    });
}

/// Records that the program has read `len` bytes.
#[inline]
pub(crate) fn on_read(state: &mut State, now: u64, id: EndpointId, len: usize) {
    annotate_endpoint(state, now, id, |end, peer| ProgramEvent::Read {
        endpoint: id.number,
        sender: end.peer.map_or(0, |sender| sender.number),
        peer,
        len: len as u64,
    });
}

/// Adds an annotation for the program that owns an endpoint. `event` receives the name of the peer.
#[inline]
pub(crate) fn annotate_endpoint(
    state: &mut State,
    now: u64,
    id: EndpointId,
    event: impl FnOnce(&Endpoint, String) -> ProgramEvent,
) {
    if state.annotator.is_some()
        && !state.journal.is_closed()
        && let Some(end) = state.sockets.get(id)
    {
        let mut source = source(state, end.host, current_task());
        source.name = end.program.clone().unwrap_or(source.name);
        let event = event(end, peer_name(state, end));
        annotate_as(state, now, source, event);
    }
}
