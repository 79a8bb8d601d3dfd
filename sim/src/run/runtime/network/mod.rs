//! The simulated network. This file sends and delivers messages and socket packets.
//!
//! | module | contents |
//! |---|---|
//! | `links` | the messages in flight |
//! | `message_faults`, `bandwidth` | the effect of faults on them |
//! | `stack` | the state of TCP and UDP, without side effects or access to the rest of the runtime |
//! | `sockets` | the interface to TCP and UDP, which applies the events of `stack` |

mod bandwidth;
mod links;
mod message_faults;
pub mod sockets;
pub(crate) mod stack;

use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

use steadfast_base::__private::enqueue;
use steadfast_base::runtime::{
    BindError, Inbox, InboxSender, Message, NodeId, Offer, Port, SendError,
};
use xxhash_rust::xxh3::xxh3_64;

use self::bandwidth::throttle;
use self::links::{InFlight, Packet};
use self::message_faults::{MessageEffect, decide, resetting, splitting};
use self::stack::packet::{SocketPacket, TcpPacket};
use super::event_queue::QueuedEvent;
use super::node::NodeInstance;
use super::ownership::current_task;
use super::state::State;
use crate::fault::Fault;
use crate::trace::{DropCause, MessageId, NetEvent};

pub(crate) use bandwidth::{release_throttled, transfer_time};
pub(crate) use links::Links;
pub(crate) use message_faults::delay_time;

/// Whether the runs of this process note the socket payloads that a trace otherwise omits.
pub(super) static NOTES_PAYLOADS: AtomicBool = AtomicBool::new(false);

/// Runs `work` such that its runs note every socket payload in their traces, so that their
/// digests cover it. The setting is inherited by forks, and the process must not run other
/// tests meanwhile.
pub(crate) fn noting_payloads<T>(work: impl FnOnce() -> T) -> T {
    NOTES_PAYLOADS.store(true, Ordering::Relaxed);
    let result = work();
    NOTES_PAYLOADS.store(false, Ordering::Relaxed);
    result
}

/// Binds a port of a simulated node.
pub(super) fn bind(
    instance: &NodeInstance,
    port: Port,
    capacity: usize,
) -> Result<Inbox, BindError> {
    let node = instance.node;
    if capacity == 0 {
        return Err(BindError::NoCapacity);
    }
    let mut state = instance.shared.lock();
    if !instance.is_alive() {
        return Err(BindError::Closed { node });
    }
    let ports = &mut state.node_mut(node).ports;
    if ports.get(&port).is_some_and(InboxSender::is_open) {
        return Err(BindError::InUse { node, port });
    }
    let (sender, inbox) = Inbox::new(capacity);
    ports.insert(port, sender);
    Ok(inbox)
}

/// Closes the ports of a simulated node while its tasks and timers continue, as the shutdown of the
/// tokio adapter does for a caller outside the node.
pub(crate) fn close_ports(runtime: &super::SimRuntime) {
    let instance = &runtime.0;
    let ports = std::mem::take(&mut instance.shared.lock().node_mut(instance.node).ports);
    ports.values().for_each(InboxSender::close);
}

/// Sends a message from a simulated node.
pub(super) fn send(
    instance: &NodeInstance,
    to: NodeId,
    port: Port,
    payload: Vec<u8>,
) -> Result<(), SendError> {
    let now = instance.shared.now();
    let mut state = instance.shared.lock();
    if !instance.is_alive() {
        return Err(SendError::Closed {
            node: instance.node,
        });
    }
    state.send(now, instance.node, to, port, payload)
}

/// A message that an inbox has taken.
pub(super) struct Enqueued {
    pub(super) id: MessageId,
    pub(super) copy: u8,
    pub(super) receiver: Option<Waker>,
}

impl State {
    /// Sends a message from a live node.
    fn send(
        &mut self,
        now: u64,
        from: NodeId,
        to: NodeId,
        port: Port,
        payload: Vec<u8>,
    ) -> Result<(), SendError> {
        let (Some(_), Some(receiver)) = (self.find(from), self.find(to)) else {
            // There is no link to an unknown node or from the workload's host, so there is
            // nothing to record.
            return Err(SendError::Unreachable { peer: to });
        };
        let is_down = receiver.instance.is_none();
        let copy_delay_max = self.links.copy_delay_max();
        let submission = self.links.next(from, to, &self.injector);
        let id = submission.id;
        let is_full = submission.is_full;
        let delay = submission.delay;
        let effect = (!submission.faults.is_empty()).then(|| {
            decide(
                self.seed,
                id,
                Some(port.0),
                submission.faults,
                copy_delay_max,
            )
        });
        let len_max = Links::PAYLOAD_LEN_MAX;
        if payload.len() > len_max {
            self.record_refused(now, id);
            let len = payload.len();
            return Err(SendError::TooLong { len, len_max });
        }
        if is_full {
            self.record_refused(now, id);
            return Err(SendError::QueueFull { peer: to });
        }
        let is_cut = effect
            .as_ref()
            .is_some_and(|effect| effect.lost == Some(DropCause::Cut));
        // A sender behind a cut cannot observe that the receiver is down.
        if is_down && !is_cut {
            self.record_refused(now, id);
            return Err(SendError::Unreachable { peer: to });
        }
        let event = NetEvent::Sent {
            message: id,
            port,
            len: payload.len() as u32,
            hash: xxh3_64(&payload),
        };
        self.record_message(now, from, event);
        let due = now.saturating_add(self.slowed(now, from, delay));
        self.injector.traffic.count(from, to);
        self.step(
            now,
            from,
            Some(to),
            format_args!("a message to port {}", port.0),
        );
        self.depart(now, due, id, Packet::Message { port, payload }, effect);
        Ok(())
    }

    /// Sends a socket packet. It arrives no earlier than `not_before`, although a fault may
    /// reorder it. Returns its fault-free arrival time.
    pub(crate) fn transmit(
        &mut self,
        now: u64,
        from: NodeId,
        to: NodeId,
        mut packet: Box<SocketPacket>,
        not_before: u64,
    ) -> u64 {
        if packet.content().is_some() {
            self.journal.ownership.tasks.sent(current_task());
            self.injector.traffic.count(from, to);
            self.socket_step(now, from, to, "data to");
        }
        if self.progress.is_stopping && from != to {
            self.node_mut(to).program.depends_on_peers = true;
        }
        let tail = self.split_segment(now, from, to, &mut packet);
        let due = self.submit(now, from, to, packet, not_before);
        if let Some((tail, delay)) = tail {
            // Later segments do not wait for the tail, or the delays would add up.
            self.submit(now, from, to, tail, due.saturating_add(delay));
        }
        due
    }

    /// Removes the tail of a segment if a fault splits it. Returns the tail and its delay.
    fn split_segment(
        &mut self,
        now: u64,
        from: NodeId,
        to: NodeId,
        packet: &mut SocketPacket,
    ) -> Option<(Box<SocketPacket>, u64)> {
        let SocketPacket::Tcp(head) = packet else {
            return None;
        };
        if from == to {
            return None;
        }
        let id = self.links.next_id(from, to);
        let faults = self.links.faults(id, &self.injector);
        let split = splitting(self.seed, id, head.segment.bytes.len(), faults)?;
        self.mark_effective(now, split.episode);
        let tail = TcpPacket {
            segment: head.segment.split_off(split.head_len),
            ..*head
        };
        Some((Box::new(SocketPacket::Tcp(tail)), split.delay))
    }

    /// Puts one packet on its link, and returns its fault-free arrival time.
    fn submit(
        &mut self,
        now: u64,
        from: NodeId,
        to: NodeId,
        packet: Box<SocketPacket>,
        not_before: u64,
    ) -> u64 {
        /// The loopback latency, in nanoseconds.
        const LOOPBACK_DELAY: u64 = 20_000;
        let copy_delay_max = self.links.copy_delay_max();
        let submission = self.links.next(from, to, &self.injector);
        let id = submission.id;
        let is_full = submission.is_full;
        let delay = submission.delay;
        let (delay, effect) = if from == to {
            (LOOPBACK_DELAY, None)
        } else {
            let is_healthy = submission.faults.is_empty();
            let port = packet.content().map(|(port, _)| port);
            let effect = (!is_healthy)
                .then(|| decide(self.seed, id, port, submission.faults, copy_delay_max));
            (delay, effect)
        };
        if is_full {
            // Drop the packet, like a router with a full queue.
            return not_before;
        }
        if let Some((port, bytes)) = self.traced_content(id, &packet) {
            let event = NetEvent::Sent {
                message: id,
                port: Port(port),
                len: bytes.len() as u32,
                hash: xxh3_64(bytes),
            };
            self.record_message(now, from, event);
        } else if NOTES_PAYLOADS.load(Ordering::Relaxed)
            && let Some((port, bytes)) = packet.content()
        {
            let from = self.host_name(from);
            let to = self.host_name(to);
            let len = bytes.len();
            let hash = xxh3_64(bytes);
            let text = format!("{from} sent {len} bytes to {to}:{port}, hash {hash:016x}").into();
            self.record_note(now, None, text);
        }
        let due = now
            .saturating_add(self.slowed(now, from, delay))
            .max(not_before);
        self.depart(now, due, id, Packet::Socket(packet), effect);
        due
    }

    /// Returns the name of a host in traces.
    pub(crate) fn host_name(&self, host: NodeId) -> String {
        if host == self.workload_host() {
            "workload".to_owned()
        } else {
            host.to_string()
        }
    }

    /// Scales a send delay by the node's slowdown factor.
    #[inline]
    fn slowed(&mut self, now: u64, from: NodeId, delay: u64) -> u64 {
        // The factor is in thousandths.
        let slow = self.node(from).clock.slow();
        if slow <= 1_000 {
            return delay;
        }
        self.mark_effective_on(now, from, |faults| &faults.slow);
        (u128::from(delay) * u128::from(slow) / 1_000) as u64
    }

    /// Puts a packet in flight to arrive at `due`, subject to the effect of faults.
    fn depart(
        &mut self,
        now: u64,
        due: u64,
        id: MessageId,
        packet: Packet,
        effect: Option<MessageEffect>,
    ) {
        let Some(effect) = effect else {
            self.dispatch(now, due, InFlight::new(id, packet, 0, None), false);
            return;
        };
        for episode in &effect.effective {
            self.mark_effective(now, *episode);
        }
        if let Some(cause) = effect.lost {
            self.record_lost(now, id.from, id, &packet, cause);
            return;
        }
        // A held message is queued when it is released.
        let throttled = match effect.held {
            Some(_) => None,
            None => throttle(self, now, due, id, packet.payload_len()),
        };
        let due = throttled.unwrap_or(due).saturating_add(effect.extra);
        if let Some(behind) = effect.copy {
            let copy = InFlight::new(id, packet.clone(), 1, effect.held);
            self.dispatch(now, due.saturating_add(behind), copy, throttled.is_some());
        }
        let original = InFlight::new(id, packet, 0, effect.held);
        self.dispatch(now, due, original, throttled.is_some());
    }

    /// Returns the port and payload of a packet if it is traced. Loopback traffic and
    /// traffic of the workload's host are not.
    fn traced_content<'a>(
        &self,
        id: MessageId,
        packet: &'a SocketPacket,
    ) -> Option<(u16, &'a [u8])> {
        let workload = self.workload_host();
        let is_traced = id.from != id.to && id.from != workload && id.to != workload;
        if is_traced { packet.content() } else { None }
    }

    /// Delivers a message that has arrived. If an inbox takes it, the caller wakes the receiver,
    /// and then calls [`record_delivery`](Self::record_delivery).
    pub(super) fn deliver(
        &mut self,
        now: u64,
        message: InFlight,
        wakers: &mut Vec<Waker>,
    ) -> Option<Enqueued> {
        let InFlight {
            id, copy, packet, ..
        } = message;
        let receiver = self.node(id.to);
        let is_crashed = receiver.faults.is_machine_down;
        let os_responds = || {
            matches!(packet, Packet::Socket(_)) && self.sockets.outlive_program(id.to, is_crashed)
        };
        if receiver.instance.is_none() && !os_responds() {
            self.record_lost(now, id.to, id, &packet, DropCause::NodeDown);
            return None;
        }
        let (port, payload) = match packet {
            Packet::Message { port, payload } => (port, payload),
            Packet::Socket(packet) => {
                self.deliver_to_socket(now, id, copy, packet, wakers);
                return None;
            }
        };
        let Some(inbox) = receiver.ports.get(&port) else {
            self.drop_message(now, id.to, id, DropCause::PortClosed);
            return None;
        };
        let from = id.from;
        let (offer, receiver) = enqueue(inbox, Message { from, payload });
        let cause = match offer {
            Offer::Taken => {
                self.step(
                    now,
                    id.to,
                    Some(from),
                    format_args!("a message on port {}", port.0),
                );
                return Some(Enqueued { id, copy, receiver });
            }
            Offer::Full => DropCause::InboxFull,
            Offer::Closed => DropCause::PortClosed,
        };
        self.drop_message(now, id.to, id, cause);
        None
    }

    pub(super) fn record_delivery(&mut self, now: u64, message: MessageId, copy: u8) {
        self.links.delivered += 1;
        self.record_message(now, message.to, NetEvent::Delivered { message, copy });
        self.note_runnable(now, message.to);
    }

    fn deliver_to_socket(
        &mut self,
        now: u64,
        message: MessageId,
        copy: u8,
        mut packet: Box<SocketPacket>,
        wakers: &mut Vec<Waker>,
    ) {
        let MessageId { from, to, .. } = message;
        let is_traced = self.traced_content(message, &packet).is_some();
        // Traffic between the workload's clients and the nodes is counted too.
        let has_data = packet.content().is_some();
        let is_counted = from != to && has_data;
        let delivered = NetEvent::Delivered { message, copy };
        let woken = wakers.len();
        match *packet {
            SocketPacket::Tcp(ref mut segment) => {
                if is_counted
                    && let Some(episode) = resetting(
                        self.seed,
                        message,
                        self.links.faults(message, &self.injector),
                    )
                {
                    // The endpoint then discards the segment.
                    self.with_kernel(now, wakers, |kernel| {
                        kernel.reset_receiver(episode, segment);
                    });
                }
                self.links.delivered += u64::from(is_counted);
                if is_traced {
                    self.record_message(now, to, delivered);
                }
                self.with_kernel(now, wakers, |kernel| kernel.receive(from, to, segment));
            }
            SocketPacket::Udp(datagram) => {
                let taken = self.with_kernel(now, wakers, |kernel| {
                    kernel.receive_datagram(from, to, datagram)
                });
                self.links.delivered += u64::from(is_counted && taken.is_ok());
                match taken {
                    _ if !is_traced => {}
                    Ok(()) => self.record_message(now, to, delivered),
                    Err(cause) => self.drop_message(now, to, message, cause),
                }
            }
            SocketPacket::Unreachable { from, to: peer } => {
                self.with_kernel(now, wakers, |kernel| {
                    kernel.receive_unreachable(to, from, peer);
                });
            }
        }
        if wakers.len() > woken {
            self.note_runnable(now, to);
            let step = if has_data {
                "data from"
            } else {
                "a change of a connection to"
            };
            self.socket_step(now, to, from, step);
        }
    }

    /// Drops the messages in flight on the links of a new cut. Returns whether there were
    /// any.
    pub(crate) fn lose_in_flight(
        &mut self,
        now: u64,
        covers: impl Fn(NodeId, NodeId) -> bool,
    ) -> bool {
        let lost = self
            .links
            .select(|message| covers(message.id.from, message.id.to));
        for (id, slot) in &lost {
            if let Some(message) = self.links.take(*slot) {
                self.record_lost(now, id.to, *id, &message.packet, DropCause::CutInFlight);
            }
        }
        !lost.is_empty()
    }

    /// Holds the messages in flight on the links of a new episode.
    pub(crate) fn hold_in_flight(
        &mut self,
        now: u64,
        episode: u32,
        covers: impl Fn(NodeId, NodeId) -> bool,
    ) {
        let is_covered = |message: &InFlight| covers(message.id.from, message.id.to);
        for (_, slot) in self.links.select(is_covered) {
            self.links.hold(slot, episode);
            self.mark_effective(now, episode);
        }
    }

    /// Delivers held messages that no episode holds any more, in send order.
    pub(crate) fn release_held(&mut self, now: u64) {
        for (id, slot) in self.links.select(|message| message.held.is_some()) {
            let faults = self.links.faults(id, &self.injector);
            let holding = faults
                .iter()
                .find(|fault| matches!(fault.fault, Fault::Hold))
                .map(|fault| fault.episode);
            match holding {
                Some(episode) => {
                    self.links.hold(slot, episode);
                    self.mark_effective(now, episode);
                }
                None => {
                    let len = self.links.payload_len(slot);
                    let throttled = throttle(self, now, now, id, len);
                    let due = throttled.unwrap_or(now);
                    let sequence = self.event_queue.push(now, due, QueuedEvent::Message(slot));
                    self.links.set_arrival(slot, sequence, throttled.is_some());
                }
            }
        }
    }

    #[inline]
    fn dispatch(&mut self, now: u64, due: u64, message: InFlight, is_throttled: bool) {
        let is_held = message.held.is_some();
        let slot = self.links.put(message);
        if !is_held {
            let sequence = self.event_queue.push(now, due, QueuedEvent::Message(slot));
            self.links.set_arrival(slot, sequence, is_throttled);
        }
    }

    fn record_refused(&mut self, now: u64, message: MessageId) {
        self.record_message(now, message.from, NetEvent::Refused { message });
    }

    /// Records a lost message on the node that could have observed it, if the message is
    /// traced.
    fn record_lost(
        &mut self,
        now: u64,
        node: NodeId,
        message: MessageId,
        packet: &Packet,
        cause: DropCause,
    ) {
        let is_traced = match packet {
            Packet::Message { .. } => true,
            Packet::Socket(packet) => self.traced_content(message, packet).is_some(),
        };
        if is_traced {
            self.drop_message(now, node, message, cause);
        }
    }

    fn drop_message(&mut self, now: u64, node: NodeId, message: MessageId, cause: DropCause) {
        self.record_message(now, node, NetEvent::Dropped { message, cause });
    }
}
