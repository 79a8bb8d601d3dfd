//! Describes sockets and their use, for reports and for the detection of orphans.

use std::task::Waker;

use crate::check::ownership::{EndpointId, Link};
use crate::run::runtime::State;
use crate::run::runtime::annotate::annotate_as;
use crate::run::runtime::network::stack::event::{ConnectionEvent, Description};
use crate::run::runtime::network::stack::tables::Endpoint;
use crate::run::runtime::ownership::{current_task, is_repeated_use, source};
use crate::trace::annotation::ProgramEvent;

/// The number of bytes of a write that its annotation keeps.
const SHOWN_BYTES_MAX: usize = 1_024;

/// Returns the program and the port at the other end of a connection.
fn described_peer(state: &State, end: &Description) -> String {
    let name = end
        .peer_program
        .clone()
        .unwrap_or_else(|| state.program_name(end.peer_host));
    format!("{name}:{}", end.peer_port)
}

fn peer_name(state: &State, end: &Endpoint) -> String {
    described_peer(state, &state.sockets.describe(end))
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
pub(super) fn on_use(state: &mut State, now: u64, id: EndpointId) {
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
pub(super) fn on_write(state: &mut State, now: u64, id: EndpointId, parts: &[&[u8]], len: usize) {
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
pub(super) fn on_read(state: &mut State, now: u64, id: EndpointId, len: usize) {
    annotate_endpoint(state, now, id, |end, peer| ProgramEvent::Read {
        endpoint: id.number,
        sender: end.peer.map_or(0, |sender| sender.number),
        peer,
        len: len as u64,
    });
}

/// Adds an annotation for the program that owns an endpoint. `event` receives the name of the peer.
#[inline]
fn annotate_endpoint(
    state: &mut State,
    now: u64,
    id: EndpointId,
    event: impl FnOnce(&Endpoint, String) -> ProgramEvent,
) {
    if state.annotator.is_some()
        && let Some(end) = state.sockets.get(id)
    {
        let description = state.sockets.describe(end);
        let event = event(end, described_peer(state, &description));
        annotate_owner(state, now, &description, event);
    }
}

fn annotate_owner(state: &mut State, now: u64, end: &Description, event: ProgramEvent) {
    if state.journal.is_closed() {
        return;
    }
    let mut source = source(state, end.host, current_task());
    source.name = end.program.clone().unwrap_or(source.name);
    annotate_as(state, now, source, event);
}

/// Records an event of a connection in the trace.
pub(super) fn on_connection(
    state: &mut State,
    now: u64,
    end: &Description,
    event: ConnectionEvent,
) {
    let Description {
        port,
        peer_port,
        task,
        ..
    } = end;
    let host = state.host_name(end.host);
    let peer = state.host_name(end.peer_host);
    let change = event.text();
    let text = format!("tcp {host}:{port} to {peer}:{peer_port} {change}, task {task}").into();
    if state.annotator.is_some() {
        let opens = event == ConnectionEvent::Connected;
        let event = ProgramEvent::Connection {
            peer: described_peer(state, end),
            change: if opens { "opened".to_owned() } else { change },
            is_error: end.is_broken,
        };
        annotate_owner(state, now, end, event);
    }
    state.record_note(now, Some(end.host), text);
}
