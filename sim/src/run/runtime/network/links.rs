//! The links between nodes and the messages in flight on them.

use std::time::Duration;

use slab::Slab;
use steadfast_base::runtime::{NodeId, Port};

use super::bandwidth::Bandwidth;
use crate::plan::{Key, Plan};
use crate::run::injector::{Injector, LinkFault};
use crate::run::runtime::event_queue::slot_of;
use crate::run::runtime::network::stack::packet::SocketPacket;
use crate::trace::MessageId;

/// A directed link between two nodes.
#[derive(Debug, Clone)]
struct Link {
    /// The number of messages submitted so far, including rejected ones.
    ordinal: u64,
    in_flight: u32,
    /// The key for fault-free delays, to be combined with the ordinal.
    delay: Key,
    /// The active faults, as of `generation` of the injector.
    faults: Vec<LinkFault>,
    generation: u64,
}

impl Link {
    #[inline]
    fn refresh(&mut self, from: NodeId, to: NodeId, injector: &Injector) {
        if self.generation != injector.generation() {
            self.generation = injector.generation();
            self.faults = injector.link_faults(from, to);
        }
    }
}

/// A submitted message and the state of its link.
pub(crate) struct Submission<'a> {
    pub(crate) id: MessageId,
    /// Whether the link is at capacity.
    pub(crate) is_full: bool,
    /// The fault-free delay of the message, in nanoseconds.
    pub(crate) delay: u64,
    /// The active faults on the link.
    pub(crate) faults: &'a [LinkFault],
}

/// The unit of transmission on a link.
#[derive(Debug, Clone)]
pub(crate) enum Packet {
    /// A message of the Steadfast runtime.
    Message { port: Port, payload: Vec<u8> },
    /// A packet from a socket.
    Socket(Box<SocketPacket>),
}

impl Packet {
    /// Returns the length of the payload, in bytes.
    pub(crate) fn payload_len(&self) -> u64 {
        match self {
            Self::Message { payload, .. } => payload.len() as u64,
            Self::Socket(packet) => packet.content().map_or(0, |(_, bytes)| bytes.len() as u64),
        }
    }
}

/// A message in flight.
#[derive(Debug)]
pub(crate) struct InFlight {
    pub(crate) id: MessageId,
    pub(crate) packet: Packet,
    pub(crate) copy: u8,
    /// The sequence number of its arrival entry in the event queue.
    pub(crate) sequence: u64,
    /// The episode that holds it back.
    pub(crate) held: Option<u32>,
    /// Whether a bandwidth limit determined its arrival time.
    pub(crate) is_throttled: bool,
}

impl InFlight {
    pub(crate) const fn new(id: MessageId, packet: Packet, copy: u8, held: Option<u32>) -> Self {
        Self {
            id,
            packet,
            copy,
            sequence: 0,
            held,
            is_throttled: false,
        }
    }
}

/// All links. A node's row is allocated when it first sends.
pub(crate) struct Links {
    rows: Vec<Vec<Link>>,
    messages: Slab<InFlight>,
    delay_key: Key,
    delay_min: u64,
    /// The number of distinct fault-free delays.
    delay_span: u64,
    /// The number of messages delivered.
    pub(crate) delivered: u64,
    pub(super) bandwidth: Bandwidth,
}

impl Links {
    /// The maximum number of messages in flight on one directed link.
    pub(crate) const IN_FLIGHT_MAX: u32 = 4_096;

    /// The maximum payload size, in bytes.
    pub(crate) const PAYLOAD_LEN_MAX: usize = 1 << 22;

    pub(crate) fn new(plan: &Plan) -> Self {
        let nanoseconds = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(0);
        let min = plan.topology.delay_min;
        let max = plan.topology.delay_max;
        Self {
            // The last row belongs to the workload's host.
            rows: vec![Vec::new(); plan.topology.nodes as usize + 1],
            messages: Slab::new(),
            delay_key: Key::new(plan.seed, "delay"),
            delay_min: nanoseconds(min),
            delay_span: nanoseconds(max.saturating_sub(min)) + 1,
            delivered: 0,
            bandwidth: Bandwidth::default(),
        }
    }

    /// Switches to another seed for subsequent delays.
    pub(crate) fn reseed(&mut self, seed: u64) {
        self.delay_key = Key::new(seed, "delay");
        for (from, row) in (1..).zip(&mut self.rows) {
            let delay = self.delay_key.with(from);
            for (to, link) in (1..).zip(row) {
                link.delay = delay.with(to);
            }
        }
    }

    /// Assigns the next message id on a link and returns the link's state. Both nodes must
    /// exist.
    #[inline]
    pub(crate) fn next(&mut self, from: NodeId, to: NodeId, injector: &Injector) -> Submission<'_> {
        let delay_min = self.delay_min;
        let delay_span = self.delay_span;
        let link = self.link(from, to);
        link.ordinal += 1;
        let ordinal = link.ordinal;
        link.refresh(from, to, injector);
        Submission {
            id: MessageId { from, to, ordinal },
            is_full: link.in_flight >= Self::IN_FLIGHT_MAX,
            delay: delay_min + link.delay.with(ordinal).below(delay_span),
            faults: &link.faults,
        }
    }

    /// Returns the id that the next message on a link will get.
    pub(super) fn next_id(&mut self, from: NodeId, to: NodeId) -> MessageId {
        let ordinal = self.link(from, to).ordinal + 1;
        MessageId { from, to, ordinal }
    }

    /// Returns the maximum delay of a duplicate after its original, in nanoseconds.
    pub(crate) fn copy_delay_max(&self) -> u64 {
        (self.delay_min + self.delay_span).max(1_000_000)
    }

    /// Returns the active faults on a message's link.
    pub(crate) fn faults(&mut self, id: MessageId, injector: &Injector) -> &[LinkFault] {
        let link = self.link(id.from, id.to);
        link.refresh(id.from, id.to, injector);
        &link.faults
    }

    /// Puts a message in flight and returns its slot. Unless the message is held, the
    /// caller must add an event queue entry and register it with
    /// [`set_arrival`](Self::set_arrival).
    #[inline]
    pub(crate) fn put(&mut self, message: InFlight) -> u32 {
        self.link(message.id.from, message.id.to).in_flight += 1;
        slot_of(self.messages.insert(message))
    }

    /// Associates the message in this slot with its arrival entry in the event queue.
    pub(crate) fn set_arrival(&mut self, slot: u32, sequence: u64, is_throttled: bool) {
        if let Some(message) = self.messages.get_mut(slot as usize) {
            message.sequence = sequence;
            message.held = None;
            message.is_throttled = is_throttled;
        }
    }

    /// Returns the payload length of the message in this slot.
    pub(crate) fn payload_len(&self, slot: u32) -> u64 {
        let message = self.messages.get(slot as usize);
        message.map_or(0, |message| message.packet.payload_len())
    }

    /// Marks the message in this slot as held by `episode`, and cancels its arrival.
    pub(crate) fn hold(&mut self, slot: u32, episode: u32) {
        if let Some(message) = self.messages.get_mut(slot as usize) {
            message.held = Some(episode);
            message.sequence = 0;
            message.is_throttled = false;
        }
    }

    /// Removes and returns the message for this arrival entry, or `None` if it is gone.
    #[inline]
    pub(crate) fn take_arrival(&mut self, slot: u32, sequence: u64) -> Option<InFlight> {
        if self.messages.get(slot as usize)?.sequence != sequence {
            return None;
        }
        self.take(slot)
    }

    /// Removes a message from its link.
    #[inline]
    pub(crate) fn take(&mut self, slot: u32) -> Option<InFlight> {
        let message = self.messages.try_remove(slot as usize)?;
        self.link(message.id.from, message.id.to).in_flight -= 1;
        Some(message)
    }

    /// Returns the slots of matching messages, sorted by link and send order.
    pub(crate) fn select(&self, matches: impl Fn(&InFlight) -> bool) -> Vec<(MessageId, u32)> {
        let matching = self.messages.iter().filter(|(_, message)| matches(message));
        let mut found: Vec<_> = matching
            .map(|(key, message)| (message.id, message.copy, slot_of(key)))
            .collect();
        found.sort();
        found.into_iter().map(|(id, _, slot)| (id, slot)).collect()
    }

    #[inline]
    fn link(&mut self, from: NodeId, to: NodeId) -> &mut Link {
        if self.rows[from.0 as usize - 1].is_empty() {
            self.make_row(from);
        }
        &mut self.rows[from.0 as usize - 1][to.0 as usize - 1]
    }

    #[cold]
    fn make_row(&mut self, from: NodeId) {
        let nodes = self.rows.len() as u32;
        let delay = self.delay_key.with(u64::from(from.0));
        let links = (1..=nodes).map(|to| Link {
            ordinal: 0,
            in_flight: 0,
            delay: delay.with(u64::from(to)),
            faults: Vec::new(),
            generation: 0,
        });
        self.rows[from.0 as usize - 1].extend(links);
    }
}
