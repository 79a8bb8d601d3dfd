//! The socket layer of the simulated hosts' operating systems.
//!
//! It keeps running while a node is paused, and after its program exits or is killed. It
//! stops when the node loses power.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::task::Waker;

use nix::errno::Errno;
use slab::Slab;
use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::Label;
use steadfast::runtime::NodeId;

use super::address::{address_of, host_at};
use super::binding::{Binding, bound_at, has_port, is_in_use, overlap, reported};
use super::connection::{Close, Connection, Segment, SegmentKind};
use super::packet::{Destination, EndpointId, SocketPacket, TcpPacket};
use super::readiness::{Readiness, Waiters};
use super::variation::TcpVariation;
use crate::plan::{Behaviors, Key};
use crate::run::runtime::annotate::annotate;
use crate::run::runtime::event_queue::slot_of;
use crate::run::runtime::ownership::current_task;
use crate::run::runtime::{QueuedEvent, SimRuntime, State};
use crate::sockets::inspect::{annotate_endpoint, on_use};
use crate::sockets::udp::BoundUdp;
use crate::trace::annotation::{CrashKind, ProgramEvent};
use crate::trace::{RunEvent, TraceEvent};

/// The sockets of all hosts.
pub(crate) struct Sockets {
    /// Hosts by registered name.
    pub(crate) names: SortedMap<String, NodeId>,
    pub(crate) hosts: Vec<HostSockets>,
    pub(crate) ends: Slab<Endpoint>,
    /// The number of sockets created, used to assign unique numbers.
    created: u64,
}

/// The way in which a program ends while its operating system keeps running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Orderly,
    Killed,
}

/// The state of a host's operating system while no program runs on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Vacancy {
    /// No program has ended since the start of the run or the last power failure.
    #[default]
    Silent,
    /// The program has ended, and the operating system refuses connections unless it has crashed.
    AfterExit,
    /// The last crash killed only the program, so the operating system runs while the crash lasts.
    AfterProgramCrash,
}

/// The address of a TCP socket that was bound explicitly.
pub(crate) struct Reservation {
    binding: Binding,
    /// Whether the socket has `SO_REUSEADDR`.
    reuses: bool,
}

/// The sockets bound on one host.
#[derive(Default)]
pub(crate) struct HostSockets {
    vacancy: Vacancy,
    /// The reservations by socket number.
    pub(crate) reserved: SortedMap<u64, Reservation>,
    pub(crate) listeners: SortedMap<Binding, Listener>,
    pub(crate) udp: SortedMap<Binding, BoundUdp>,
    /// The local ports of outgoing connections.
    ports: SortedSet<u16>,
    last_port: u16,
}

pub(crate) struct Listener {
    number: u64,
    backlog: usize,
    /// The number of handshakes in progress.
    opening: usize,
    /// Established connections waiting to be accepted.
    ready: VecDeque<EndpointId>,
    /// The number of connections that have been established.
    arrivals: u64,
    pub(crate) waiting: Waiters,
}

/// Identifies a listener on its host. The number distinguishes it from later ones at its address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ListenerId {
    bound: Binding,
    number: u64,
}

/// An entry in the event queue.
#[derive(Debug, Clone, Copy)]
struct Timer {
    due: u64,
    sequence: u64,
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
    fn text(self) -> String {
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

/// One endpoint of a connection, with its addresses and waiters.
pub(crate) struct Endpoint {
    pub(crate) number: u64,
    pub(crate) host: NodeId,
    pub(crate) peer_host: NodeId,
    /// The peer endpoint, once known.
    pub(crate) peer: Option<EndpointId>,
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
    pub(crate) connection: Connection,
    /// The task that opened or accepted the connection.
    task: Label,
    /// The program that opened the connection.
    pub(crate) program: Option<Label>,
    pub(crate) opened_at: u64,
    /// Whether the program has written since it last read data.
    pub(crate) awaits_reply: bool,
    /// Whether the port was allocated for this endpoint rather than shared with a listener.
    pub(crate) owns_port: bool,
    /// The effect of closing the socket, which `SO_LINGER` selects.
    pub(crate) on_close: Close,
    /// Whether the program was killed while it held the socket.
    is_orphan: bool,
    /// Whether a fault has reset it, and not its peer.
    pub(crate) is_reset_by_fault: bool,
    /// The listener that owns the endpoint until it is accepted.
    listener: Option<ListenerId>,
    pub(crate) readers: Waiters,
    pub(crate) writers: Waiters,
    /// The endpoint's pending entry in the event queue.
    timer: Option<Timer>,
    /// The arrival time of its last segment, which keeps segments in order on a healthy
    /// link.
    arrival: u64,
}

impl Sockets {
    /// The ephemeral port range, as on Linux.
    pub(crate) const PORTS: std::ops::RangeInclusive<u16> = 32_768..=60_999;

    pub(crate) fn new(hosts: usize) -> Self {
        Self {
            names: SortedMap::new(),
            hosts: std::iter::repeat_with(HostSockets::default)
                .take(hosts)
                .collect(),
            ends: Slab::new(),
            created: 0,
        }
    }

    pub(crate) fn host(&mut self, host: NodeId) -> &mut HostSockets {
        &mut self.hosts[host.0 as usize - 1]
    }

    /// Returns whether the operating system of a host without a running program handles
    /// packets.
    pub(crate) fn outlive_program(&self, host: NodeId, is_crashed: bool) -> bool {
        match self.hosts[host.0 as usize - 1].vacancy {
            Vacancy::Silent => false,
            Vacancy::AfterExit => !is_crashed,
            Vacancy::AfterProgramCrash => true,
        }
    }

    /// Returns the endpoint, if it still exists.
    pub(crate) fn end(&mut self, id: EndpointId) -> Option<&mut Endpoint> {
        let end = self.ends.get_mut(id.slot as usize);
        end.filter(|end| end.number == id.number)
    }

    pub(crate) fn next_number(&mut self) -> u64 {
        self.created += 1;
        self.created
    }

    /// Returns the binding of the listener that accepts connections to `to`.
    fn listener_at(&self, behaviors: Behaviors, host: NodeId, to: SocketAddr) -> Option<Binding> {
        bound_at(behaviors, &self.hosts[host.0 as usize - 1].listeners, to)
    }
}

impl HostSockets {
    /// Returns an unused ephemeral port.
    pub(crate) fn free_port(&mut self, is_taken: impl Fn(&Self, u16) -> bool) -> io::Result<u16> {
        for _ in Sockets::PORTS {
            let next = self.last_port.wrapping_add(1);
            let is_within = Sockets::PORTS.contains(&next);
            self.last_port = if is_within {
                next
            } else {
                *Sockets::PORTS.start()
            };
            if !is_taken(self, self.last_port) {
                return Ok(self.last_port);
            }
        }
        Err(Errno::EADDRNOTAVAIL.into())
    }

    fn is_tcp_port_taken(&self, port: u16) -> bool {
        self.ports.contains(&port) || has_port(&self.listeners, port) || self.is_reserved(port)
    }

    fn is_reserved(&self, port: u16) -> bool {
        self.reserved.values().any(|it| it.binding.port == port)
    }

    /// Chooses the port for binding a TCP socket, which has `SO_REUSEADDR` if `reuses` is set.
    fn tcp_port(&mut self, behaviors: Behaviors, new: Binding, reuses: bool) -> io::Result<u16> {
        if new.port == 0 {
            return self.free_port(Self::is_tcp_port_taken);
        }
        let conflicts = |other: &Reservation| {
            overlap(behaviors, other.binding, new) && !(reuses && other.reuses)
        };
        if is_in_use(behaviors, &self.listeners, new) || self.reserved.values().any(conflicts) {
            return Err(Errno::EADDRINUSE.into());
        }
        Ok(new.port)
    }
}

/// The socket layer at one instant. The collected wakers must be woken outside the world's
/// lock.
pub(crate) struct Kernel<'a> {
    pub(crate) state: &'a mut State,
    pub(crate) now: u64,
    pub(crate) wakers: &'a mut Vec<Waker>,
}

/// Runs `work` in the socket layer, then wakes the collected wakers.
pub(crate) fn with_kernel<T>(runtime: &SimRuntime, work: impl FnOnce(&mut Kernel<'_>) -> T) -> T {
    let shared = &runtime.0.shared;
    let now = shared.now();
    let mut wakers = Vec::new();
    let result = {
        let mut state = shared.lock();
        work(&mut Kernel::new(&mut state, now, &mut wakers))
    };
    for waker in wakers {
        waker.wake();
    }
    result
}

/// Returns the error for a socket whose host has crashed.
pub(crate) fn crashed() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the node has crashed")
}

impl<'a> Kernel<'a> {
    pub(crate) const fn new(state: &'a mut State, now: u64, wakers: &'a mut Vec<Waker>) -> Self {
        Self { state, now, wakers }
    }

    /// Checks that the host can bind to the address.
    pub(crate) fn check_bindable(&self, host: NodeId, address: SocketAddr) -> io::Result<IpAddr> {
        let ip = address.ip().to_canonical();
        let is_own = ip.is_unspecified() || ip.is_loopback() || ip == address_of(self.state, host);
        is_own
            .then_some(ip)
            .ok_or_else(|| Errno::EADDRNOTAVAIL.into())
    }

    /// Binds a TCP socket that neither listens nor is connected yet. Returns its address and
    /// number.
    pub(crate) fn reserve(
        &mut self,
        host: NodeId,
        address: SocketAddr,
        reuses: bool,
    ) -> io::Result<(SocketAddr, u64)> {
        let ip = self.check_bindable(host, address)?;
        let behaviors = self.state.behaviors;
        let number = self.state.sockets.next_number();
        let sockets = self.state.sockets.host(host);
        let port = sockets.tcp_port(behaviors, Binding::new(ip, address.port()), reuses)?;
        if behaviors.reserves_ports {
            // This includes closed connections in `TIME_WAIT`.
            let holds_port = |end: &Endpoint| {
                let local = Binding::new(end.local.ip().to_canonical(), end.local.port());
                end.host == host && overlap(behaviors, local, Binding::new(ip, address.port()))
            };
            if !reuses && !self.select(holds_port).is_empty() {
                return Err(Errno::EADDRINUSE.into());
            }
            let binding = Binding::new(ip, port);
            let reserved = &mut self.state.sockets.host(host).reserved;
            reserved.insert(number, Reservation { binding, reuses });
        }
        Ok((SocketAddr::new(address.ip(), port), number))
    }

    pub(crate) fn listen(
        &mut self,
        host: NodeId,
        address: SocketAddr,
        backlog: u32,
    ) -> io::Result<(SocketAddr, u64)> {
        let ip = self.check_bindable(host, address)?;
        let behaviors = self.state.behaviors;
        let number = self.state.sockets.next_number();
        let sockets = self.state.sockets.host(host);
        // The standard library and tokio set `SO_REUSEADDR` on their listeners.
        let reuses = true;
        let port = sockets.tcp_port(behaviors, Binding::new(ip, address.port()), reuses)?;
        let listener = Listener {
            number,
            backlog: backlog.max(1) as usize,
            opening: 0,
            ready: VecDeque::new(),
            arrivals: 0,
            waiting: Waiters::default(),
        };
        sockets.listeners.insert(Binding::new(ip, port), listener);
        Ok((SocketAddr::new(address.ip(), port), number))
    }

    /// Accepts the listener's next connection, or returns `None` if that would block.
    pub(crate) fn accept(
        &mut self,
        host: NodeId,
        bound: Binding,
        number: u64,
        waker: &Waker,
    ) -> Option<io::Result<(EndpointId, SocketAddr)>> {
        loop {
            let listeners = &mut self.state.sockets.host(host).listeners;
            let listener = listeners.get_mut(&bound);
            let Some(listener) = listener.filter(|listener| listener.number == number) else {
                return Some(Err(crashed()));
            };
            let Some(id) = listener.ready.pop_front() else {
                listener.waiting.add(waker, self.wakers);
                return None;
            };
            let task = self.state.polled_task(host);
            if let Some(end) = self.state.sockets.end(id) {
                end.listener = None;
                end.task = task;
                let remote = end.remote;
                self.note(id, ConnectionEvent::Accepted);
                on_use(self.state, self.now, id);
                return Some(Ok((id, remote)));
            }
        }
    }

    /// Returns a listener's readiness, and registers `waker` for the next connection.
    pub(crate) fn watch_listener(
        &mut self,
        host: NodeId,
        bound: Binding,
        number: u64,
        waker: &Waker,
    ) -> Readiness {
        let listener = self.state.sockets.host(host).listeners.get_mut(&bound);
        let Some(listener) = listener.filter(|listener| listener.number == number) else {
            return Readiness::default();
        };
        listener.waiting.add(waker, self.wakers);
        Readiness {
            readable: !listener.ready.is_empty(),
            arrivals: listener.arrivals,
            ..Readiness::default()
        }
    }

    pub(crate) fn stop_listening(&mut self, host: NodeId, bound: Binding, number: u64) {
        let listeners = &mut self.state.sockets.host(host).listeners;
        let is_same = |listener: &Listener| listener.number == number;
        if !listeners.get(&bound).is_some_and(is_same) {
            return;
        }
        if let Some(mut listener) = listeners.remove(&bound) {
            listener.waiting.wake(self.wakers);
        }
        let key = Some(ListenerId { bound, number });
        self.release_matching(Close::Reset, |end| end.listener == key);
    }

    /// Starts connecting.
    pub(crate) fn connect(
        &mut self,
        host: NodeId,
        from: Option<SocketAddr>,
        to: SocketAddr,
    ) -> io::Result<EndpointId> {
        let sockets = &self.state.sockets;
        let listens = |node| {
            sockets
                .listener_at(self.state.behaviors, node, to)
                .is_some()
        };
        let peer_host = host_at(self.state, host, to, listens)?;
        let ip = match from {
            Some(from) if !from.ip().is_unspecified() => {
                self.check_bindable(host, from)?;
                from.ip()
            }
            _ if to.ip().to_canonical().is_loopback() || to.ip().is_unspecified() => to.ip(),
            _ => address_of(self.state, host),
        };
        let number = self.state.sockets.next_number();
        let sockets = self.state.sockets.host(host);
        let port = match from.map_or(0, |from| from.port()) {
            0 => sockets.free_port(HostSockets::is_tcp_port_taken)?,
            port if sockets.is_reserved(port) => {
                // The port may be shared, but not by two open connections to one peer.
                let is_same = |end: &Endpoint| {
                    (end.host, end.local.port(), end.remote) == (host, port, to)
                        && !end.connection.is_released()
                };
                if !self.select(is_same).is_empty() {
                    return Err(Errno::EADDRNOTAVAIL.into());
                }
                port
            }
            port if sockets.is_tcp_port_taken(port) => return Err(Errno::EADDRINUSE.into()),
            port => port,
        };
        self.state.sockets.host(host).ports.insert(port);
        let variation = self.variation((host, port), (peer_host, to.port()));
        let id = self.insert(Endpoint {
            task: self.state.polled_task(host),
            program: (self.state.journal.ownership.tasks.get(current_task()))
                .and_then(|task| task.program.clone()),
            opened_at: self.now,
            awaits_reply: false,
            owns_port: true,
            on_close: Close::Graceful,
            is_reset_by_fault: false,
            is_orphan: false,
            number,
            host,
            peer_host,
            peer: None,
            local: SocketAddr::new(ip, port),
            remote: to,
            connection: Connection::connecting(self.now, variation),
            listener: None,
            readers: Waiters::default(),
            writers: Waiters::default(),
            timer: None,
            arrival: 0,
        });
        self.flush(id);
        Ok(id)
    }

    /// Chooses the behavior of an endpoint from the hosts and ports of its connection.
    fn variation(&self, local: (NodeId, u16), remote: (NodeId, u16)) -> TcpVariation {
        let (local_host, local_port) = local;
        let (remote_host, remote_port) = remote;
        if !self.state.behaviors.varies_streams || local_host == remote_host {
            return TcpVariation::NONE;
        }
        let coordinates = [
            local_host.0,
            local_port.into(),
            remote_host.0,
            remote_port.into(),
        ];
        let coordinates = coordinates.into_iter().map(u64::from);
        TcpVariation::choose(coordinates.fold(Key::new(self.state.seed, "tcp"), Key::with))
    }

    fn insert(&mut self, end: Endpoint) -> EndpointId {
        let number = end.number;
        let slot = slot_of(self.state.sockets.ends.insert(end));
        EndpointId { slot, number }
    }

    /// Sends the endpoint's pending segments and schedules its next timer.
    pub(crate) fn flush(&mut self, id: EndpointId) {
        let now = self.now;
        while let Some(end) = self.state.sockets.end(id)
            && let Some(segment) = end.connection.next_segment(now)
        {
            let to = match end.peer {
                Some(peer) => Destination::Endpoint(peer),
                None => Destination::Port {
                    from: end.local,
                    to: end.remote,
                },
            };
            let port = end.remote.port();
            let host = end.host;
            let peer_host = end.peer_host;
            let arrival = end.arrival;
            let packet = SocketPacket::Tcp(TcpPacket {
                from: id,
                to,
                port,
                segment,
            });
            let arrival = self.state.transmit(now, host, peer_host, packet, arrival);
            if let Some(end) = self.state.sockets.end(id) {
                end.arrival = arrival;
            }
        }
        let Some(end) = self.state.sockets.end(id) else {
            return;
        };
        if end.connection.is_finished(now) {
            self.remove_endpoint(id);
            return;
        }
        let Some(deadline) = end.connection.deadline() else {
            return;
        };
        // Keep an earlier entry: a spurious tick is cheaper than one entry per deadline.
        if end.timer.is_none_or(|timer| deadline < timer.due) {
            let due = QueuedEvent::Socket(id.slot);
            let sequence = self.state.event_queue.push(now, deadline, due);
            if let Some(end) = self.state.sockets.end(id) {
                end.timer = Some(Timer {
                    due: deadline,
                    sequence,
                });
            }
        }
    }

    fn remove_endpoint(&mut self, id: EndpointId) {
        if self.state.sockets.end(id).is_none() {
            return;
        }
        let mut end = self.state.sockets.ends.remove(id.slot as usize);
        end.readers.wake(self.wakers);
        end.writers.wake(self.wakers);
        if end.owns_port {
            let sockets = self.state.sockets.host(end.host);
            sockets.ports.remove(&end.local.port());
        }
    }

    /// Handles an endpoint's due entry in the event queue.
    pub(crate) fn tick(&mut self, slot: u32, sequence: u64) {
        let Some(end) = self.state.sockets.ends.get_mut(slot as usize) else {
            return;
        };
        let is_next = end.timer.is_some_and(|timer| timer.sequence == sequence);
        if !is_next {
            return;
        }
        end.timer = None;
        let id = EndpointId {
            slot,
            number: end.number,
        };
        self.change(id, Connection::tick);
    }

    /// Processes an incoming segment.
    pub(crate) fn receive(&mut self, from: NodeId, to: NodeId, packet: &TcpPacket) {
        let segment = &packet.segment;
        let id = match packet.to {
            Destination::Endpoint(id) => id,
            Destination::Port {
                from: remote,
                to: local,
            } => {
                self.receive_syn(from, to, packet.from, remote, local, segment);
                return;
            }
        };
        let end = self
            .state
            .sockets
            .end(id)
            .filter(|end| end.peer.is_none_or(|peer| peer == packet.from));
        let Some(end) = end else {
            if segment.kind != SegmentKind::Reset {
                self.send_reset(to, from, id, packet.from);
            }
            return;
        };
        if segment.kind == SegmentKind::SynAck {
            end.peer = Some(packet.from);
        }
        self.change(id, |connection, now| connection.receive(now, segment));
    }

    /// Applies `change` to a connection, then wakes waiters and sends the resulting
    /// segments.
    pub(crate) fn change(&mut self, id: EndpointId, change: impl FnOnce(&mut Connection, u64)) {
        let now = self.now;
        let Some(end) = self.state.sockets.end(id) else {
            return;
        };
        let was_open = end.connection.is_open();
        let was_broken = end.connection.is_broken();
        change(&mut end.connection, now);
        if end.connection.is_readable() {
            end.readers.wake(self.wakers);
        }
        if end.connection.is_writable() {
            end.writers.wake(self.wakers);
        }
        let opens = !was_open && end.connection.is_open();
        let breaks = !was_broken && end.connection.is_broken();
        let listener = end.listener;
        if breaks && (was_open || listener.is_none()) {
            self.note_abort(id);
        }
        if let Some(listener) = listener
            && (opens || breaks && !was_open)
        {
            self.on_handshake_end(id, listener);
        }
        self.flush(id);
    }

    /// Updates the listener after a handshake has completed or failed.
    fn on_handshake_end(&mut self, id: EndpointId, listener: ListenerId) {
        let ListenerId { bound, number } = listener;
        let Some(end) = self.state.sockets.end(id) else {
            return;
        };
        let host = end.host;
        let opens = end.connection.is_open();
        if !opens {
            end.connection.release(self.now, Close::Reset);
        }
        let listeners = &mut self.state.sockets.host(host).listeners;
        let listener = listeners.get_mut(&bound);
        if let Some(listener) = listener.filter(|listener| listener.number == number) {
            listener.opening = listener.opening.saturating_sub(1);
            if opens {
                listener.ready.push_back(id);
                listener.arrivals += 1;
                listener.waiting.wake(self.wakers);
            }
        }
    }

    /// Processes a connection request.
    fn receive_syn(
        &mut self,
        from: NodeId,
        host: NodeId,
        peer: EndpointId,
        remote: SocketAddr,
        local: SocketAddr,
        segment: &Segment,
    ) {
        let behaviors = self.state.behaviors;
        let Some(bound) = self.state.sockets.listener_at(behaviors, host, local) else {
            let no_endpoint = EndpointId {
                slot: u32::MAX,
                number: 0,
            };
            self.send_reset(host, from, no_endpoint, peer);
            return;
        };
        let number = self.state.sockets.next_number();
        let listeners = &mut self.state.sockets.host(host).listeners;
        let Some(listener) = listeners.get_mut(&bound) else {
            return;
        };
        if listener.opening + listener.ready.len() >= listener.backlog {
            // Drop the SYN, as Linux does. The client retransmits it.
            return;
        }
        listener.opening += 1;
        let listener = Some(ListenerId {
            bound,
            number: listener.number,
        });
        let variation = self.variation((host, local.port()), (from, remote.port()));
        let id = self.insert(Endpoint {
            task: Label::from(""),
            program: None,
            opened_at: self.now,
            awaits_reply: false,
            owns_port: false,
            on_close: Close::Graceful,
            is_reset_by_fault: false,
            is_orphan: false,
            number,
            host,
            peer_host: from,
            peer: Some(peer),
            local: reported(behaviors, bound, local),
            remote: reported(behaviors, bound, remote),
            connection: Connection::accepting(self.now, segment, variation),
            listener,
            readers: Waiters::default(),
            writers: Waiters::default(),
            timer: None,
            arrival: 0,
        });
        self.flush(id);
    }

    /// Sends a reset for a connection that does not exist.
    fn send_reset(&mut self, host: NodeId, to_host: NodeId, from: EndpointId, to: EndpointId) {
        let packet = TcpPacket {
            from,
            to: Destination::Endpoint(to),
            port: 0,
            segment: Segment::reset(self.now),
        };
        let packet = SocketPacket::Tcp(packet);
        self.state.transmit(self.now, host, to_host, packet, 0);
    }

    /// Handles a crash. The seed chooses between a killed process, whose sockets the
    /// operating system closes, and a power failure, which sends nothing. Under model V1,
    /// peers are sent resets.
    pub(crate) fn crash(&mut self, host: NodeId) {
        let key = Key::new(self.state.seed, "killed")
            .with(u64::from(host.0))
            .with(u64::from(self.state.node(host).incarnation));
        if !self.state.behaviors.varies_crashes {
            self.exit(host, Exit::Killed);
        } else if self.state.concluded.is_none() && key.chance(0.5) {
            self.exit(host, Exit::Killed);
            self.state.sockets.host(host).vacancy = Vacancy::AfterProgramCrash;
            return;
        } else {
            self.annotate_crash(host, CrashKind::PowerFailure);
            self.unbind(host);
        }
        let sockets = std::mem::take(self.state.sockets.host(host));
        self.state.sockets.host(host).last_port = sockets.last_port;
        for id in self.select(|end| end.host == host) {
            self.remove_endpoint(id);
        }
    }

    /// Closes the sockets that a program left open when it exited or was killed.
    pub(crate) fn exit(&mut self, host: NodeId, exit: Exit) {
        let is_killed = exit == Exit::Killed;
        if is_killed {
            self.annotate_crash(host, CrashKind::Killed);
        }
        self.unbind(host);
        self.state.sockets.host(host).vacancy = Vacancy::AfterExit;
        if self.state.concluded.is_some() {
            return;
        }
        // Reset the connections that were never accepted.
        self.release_matching(Close::Reset, |end| {
            end.host == host && end.listener.is_some()
        });
        if !self.state.behaviors.varies_crashes {
            let close = match exit {
                Exit::Orderly => Close::Graceful,
                Exit::Killed => Close::Reset,
            };
            self.release_matching(close, |end| end.host == host);
            return;
        }
        for id in self.select(|end| end.host == host && !end.connection.is_released()) {
            if let Some(end) = self.state.sockets.end(id) {
                end.is_orphan = is_killed;
                end.connection.release(self.now, end.on_close);
            }
            self.flush(id);
        }
    }

    /// Closes the connections that a host has opened at or after the time `since`.
    pub(crate) fn close_since(&mut self, host: NodeId, since: u64) {
        self.release_matching(Close::Graceful, |end| {
            end.host == host && end.opened_at >= since && !end.connection.is_released()
        });
    }

    /// Annotates the crash that is the last record.
    fn annotate_crash(&mut self, host: NodeId, kind: CrashKind) {
        let event = || ProgramEvent::Crashed(kind);
        annotate(self.state, self.now, host, event);
    }

    /// Removes the listeners, UDP sockets and reserved ports of a host.
    fn unbind(&mut self, host: NodeId) {
        let sockets = self.state.sockets.host(host);
        sockets.reserved.clear();
        for mut listener in std::mem::take(&mut sockets.listeners).into_values() {
            listener.waiting.wake(self.wakers);
        }
        for mut socket in std::mem::take(&mut sockets.udp).into_values() {
            socket.readers.wake(self.wakers);
        }
    }

    /// Closes the matching connections on behalf of the program.
    fn release_matching(&mut self, close: Close, predicate: impl Fn(&Endpoint) -> bool) {
        for id in self.select(predicate) {
            if let Some(end) = self.state.sockets.end(id) {
                end.connection.release(self.now, close);
            }
            self.flush(id);
        }
    }

    pub(crate) fn select(&self, predicate: impl Fn(&Endpoint) -> bool) -> Vec<EndpointId> {
        let selected = self
            .state
            .sockets
            .ends
            .iter()
            .filter(|(_, end)| predicate(end))
            .map(|(key, end)| EndpointId {
                slot: slot_of(key),
                number: end.number,
            });
        selected.collect()
    }

    /// Closes an endpoint at the program's request.
    pub(crate) fn close(&mut self, id: EndpointId) {
        // The simulator runs the destructors of a killed program, which must have no effect.
        let Some(end) = self.state.sockets.end(id).filter(|end| !end.is_orphan) else {
            return;
        };
        let connection = &mut end.connection;
        if !connection.is_broken() {
            let written = connection.written();
            let received = connection.received();
            self.note(id, ConnectionEvent::Closed { written, received });
        }
        if let Some(end) = self.state.sockets.end(id) {
            end.connection.release(self.now, end.on_close);
        }
        self.flush(id);
    }

    /// Records in the trace why a connection was aborted.
    fn note_abort(&mut self, id: EndpointId) {
        let Some(end) = self.state.sockets.end(id) else {
            return;
        };
        let event = match end.connection.error() {
            Some(_) if end.is_reset_by_fault => ConnectionEvent::ResetByFault,
            Some(Errno::ECONNREFUSED) => ConnectionEvent::Refused,
            Some(Errno::ETIMEDOUT) => ConnectionEvent::TimedOut,
            Some(_) => ConnectionEvent::Reset,
            None => return,
        };
        self.note(id, event);
    }

    /// Records a connection event in the trace.
    pub(crate) fn note(&mut self, id: EndpointId, event: ConnectionEvent) {
        let Some(end) = self.state.sockets.end(id) else {
            return;
        };
        let host = end.host;
        let peer_host = end.peer_host;
        let local = end.local.port();
        let remote = end.remote.port();
        let task = end.task.clone();
        let host_name = self.state.host_name(host);
        let peer_name = self.state.host_name(peer_host);
        let what = event.text();
        let text = format!("tcp {host_name}:{local} to {peer_name}:{remote} {what}, task {task}");
        annotate_endpoint(self.state, self.now, id, |end, peer| {
            ProgramEvent::Connection {
                peer,
                change: if event == ConnectionEvent::Connected {
                    "opened".to_owned()
                } else {
                    what
                },
                is_error: end.connection.is_broken(),
            }
        });
        let text = Label::from(text);
        let event = TraceEvent::Run(RunEvent::Note { text });
        self.state.record(self.now, Some(host), event);
    }
}
