//! The tables of sockets and ports, and the queries that reports and checks make of them.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::task::Waker;

use slab::Slab;
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::binding::Binding;
use super::connection::{Buffers, Close, Connection};
use super::event::{Description, SocketEvent};
use super::options::{Options, SocketOption};
use super::packet::EndpointId;
use super::readiness::Waiters;
use super::settings::SocketSettings;
use super::udp::BoundUdp;
use crate::check::ownership::ConnectionStatus;

/// The sockets of all hosts.
pub(crate) struct Sockets {
    /// Hosts by registered name.
    pub(crate) names: BTreeMap<String, NodeId>,
    pub(crate) hosts: Vec<HostSockets>,
    pub(crate) ends: Slab<Endpoint>,
    /// The number of sockets created, used to assign unique numbers.
    created: u64,
    pub(crate) settings: SocketSettings,
    /// Whether the run has concluded, after which the end of a program sends nothing.
    pub(crate) is_concluded: bool,
    /// The events that the caller has yet to take.
    pub(crate) events: VecDeque<SocketEvent>,
}

/// The state of a host's operating system while no program runs on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Vacancy {
    /// No program has ended since the start of the run or the last power failure.
    #[default]
    Silent,
    /// The program has ended, and the operating system refuses connections unless it has crashed.
    AfterExit,
    /// The last crash killed only the program, so the operating system runs while the crash lasts.
    AfterProgramCrash,
}

/// The sockets bound on one host.
#[derive(Default)]
pub(crate) struct HostSockets {
    pub(super) vacancy: Vacancy,
    /// The TCP sockets that were bound explicitly, and do not listen.
    pub(crate) reserved: BTreeMap<Binding, ()>,
    pub(crate) listeners: BTreeMap<Binding, Listener>,
    pub(crate) udp: BTreeMap<Binding, BoundUdp>,
    /// The peers of outgoing connections, by local port.
    pub(super) ports: BTreeMap<u16, Vec<SocketAddr>>,
    pub(super) last_port: u16,
}

pub(crate) struct Listener {
    /// The buffers of its connections.
    pub(super) buffers: Buffers,
    /// The capacity of `ready`. Handshakes in progress do not count, as with SYN cookies.
    pub(super) backlog: usize,
    /// Established connections waiting to be accepted.
    pub(super) ready: VecDeque<EndpointId>,
    /// The number of connections that have been established.
    pub(super) arrivals: u64,
    pub(crate) waiting: Waiters,
}

impl Listener {
    pub(super) fn is_full(&self) -> bool {
        self.ready.len() >= self.backlog
    }
}

/// An entry in the event queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timer {
    pub(super) due: u64,
    pub(super) sequence: u64,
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
    pub(crate) task: Label,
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
    pub(super) is_orphan: bool,
    /// Whether a fault has reset it, and not its peer.
    pub(crate) is_reset_by_fault: bool,
    /// The listener that owns the endpoint until it is accepted.
    pub(super) listener: Option<Binding>,
    pub(crate) readers: Waiters,
    pub(crate) writers: Waiters,
    /// The endpoint's pending entry in the event queue.
    pub(super) timer: Option<Timer>,
    /// The arrival time of its last segment, which keeps segments in order on a healthy
    /// link.
    pub(crate) arrival: u64,
}

impl Endpoint {
    /// Creates an endpoint that no task or listener owns yet. Each pair has the local side first.
    pub(super) fn new(
        number: u64,
        (host, peer_host): (NodeId, NodeId),
        (local, remote): (SocketAddr, SocketAddr),
        connection: Connection,
        now: u64,
    ) -> Self {
        Self {
            number,
            host,
            peer_host,
            peer: None,
            local,
            remote,
            connection,
            task: Label::from(""),
            program: None,
            opened_at: now,
            awaits_reply: false,
            owns_port: false,
            on_close: Close::Graceful,
            is_orphan: false,
            is_reset_by_fault: false,
            listener: None,
            readers: Waiters::default(),
            writers: Waiters::default(),
            timer: None,
            arrival: 0,
        }
    }
}

impl Sockets {
    pub(crate) fn new(hosts: usize) -> Self {
        Self {
            names: BTreeMap::new(),
            hosts: std::iter::repeat_with(HostSockets::default)
                .take(hosts)
                .collect(),
            ends: Slab::new(),
            created: 0,
            settings: SocketSettings::default(),
            is_concluded: false,
            events: VecDeque::new(),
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

    pub(super) fn of(&self, host: NodeId) -> &HostSockets {
        &self.hosts[host.0 as usize - 1]
    }

    /// Returns the buffers of a stream with these options.
    pub(super) fn buffers(&self, options: &Options) -> Buffers {
        let default = self.settings.tcp;
        Buffers {
            send: options.size_or(SocketOption::SendBuffer, default.send),
            receive: options.size_or(SocketOption::ReceiveBuffer, default.receive),
        }
    }

    /// Associates an endpoint's timer with the entry that the event queue has made for it.
    pub(crate) fn timer_is_set(&mut self, id: EndpointId, due: u64, sequence: u64) {
        if let Some(end) = self.end(id) {
            end.timer = Some(Timer { due, sequence });
        }
    }

    pub(crate) fn describe(&self, end: &Endpoint) -> Description {
        let peer = end.peer.and_then(|peer| self.get(peer));
        Description {
            host: end.host,
            peer_host: end.peer_host,
            port: end.local.port(),
            peer_port: end.remote.port(),
            task: end.task.clone(),
            program: end.program.clone(),
            peer_program: peer.and_then(|peer| peer.program.clone()),
            is_broken: end.connection.is_broken(),
        }
    }

    pub(crate) fn get(&self, id: EndpointId) -> Option<&Endpoint> {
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
            .filter(|status| status.is_held)
            .collect()
    }

    /// Returns `true` if a task is waiting for a connection or a datagram.
    pub(crate) fn is_listening(&self, is_task: &dyn Fn(&Waker) -> bool) -> bool {
        self.hosts.iter().any(|host| {
            host.listeners
                .values()
                .any(|listener| listener.waiting.any(is_task))
                || host.udp.iter().any(|(binding, socket)| {
                    !self.settings.ports.contains(&binding.port) && socket.readers.any(is_task)
                })
        })
    }

    /// Returns a name that a host has registered.
    pub(crate) fn name_of(&self, host: NodeId) -> Option<String> {
        let entry = self.names.iter().find(|(_, named)| **named == host);
        entry.map(|(name, _)| name.clone())
    }
}
