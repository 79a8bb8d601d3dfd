//! Starts the episodes that are aimed at the system calls of process hosts, or at the steps of any node.

use std::fmt::Arguments;

use steadfast_base::runtime::NodeId;

use crate::run::injector::{Moment, Starts, Subject, generalize, peer};
use crate::run::runtime::{QueuedEvent, SimRuntime, State};
use crate::trace::render::without_numbers;
use crate::trace::{DiskEvent, EventKind, NodeEvent, TraceEvent};

/// Returns whether faults can be aimed at the node. The node of the clients has no moments.
#[must_use]
pub fn has_moments(runtime: &SimRuntime) -> bool {
    runtime.0.node != runtime.0.shared.lock().workload_host()
}

/// Reports a moment of a node that [has them](has_moments). Its program must not continue while
/// [`is_fault_due`].
pub fn reach_moment(runtime: &SimRuntime, moment: &Moment) {
    let instance = &runtime.0;
    let node = instance.node;
    let now = instance.shared.now();
    let mut state = instance.shared.lock();
    if !instance.is_alive() || state.journal.is_closed() {
        return;
    }
    let name = state.program_name(node);
    let subject = Subject {
        node,
        name: &name,
        incarnation: instance.incarnation.0,
    };
    // The closure below borrows the whole state.
    let mut moments = std::mem::take(&mut state.injector.moments);
    let started = moments.reach(now, subject, moment, |address| {
        let peer = state
            .ids()
            .find(|id| state.sockets.address_of(*id) == address);
        peer.map_or_else(
            || address.to_string(),
            |id| state.program_name(id).to_string(),
        )
    });
    state.injector.moments = moments;
    if let Some(started) = started {
        state.note_moment(now, node, started.kind.name());
        state.start_aimed(now, node, None, started);
    }
}

impl State {
    /// Reports a step of a node, with the other node that it concerns.
    #[inline]
    pub(crate) fn step(
        &mut self,
        now: u64,
        node: NodeId,
        peer: Option<NodeId>,
        name: Arguments<'_>,
    ) {
        if self.injector.moments.counts_steps() {
            self.count_step(now, node, peer, name.to_string());
        }
    }

    /// Reports a step of a socket. Its name ends with the peer's, because most ports are random.
    #[inline]
    pub(crate) fn socket_step(&mut self, now: u64, node: NodeId, peer: NodeId, name: &str) {
        if self.injector.moments.counts_steps() {
            let name = format!("{name} {}", without_numbers(&self.program_name(peer)));
            self.count_step(now, node, Some(peer), name);
        }
    }

    /// Returns the name and the peer of the step that an event is, if steps are counted.
    pub(crate) fn step_of(
        &self,
        node: NodeId,
        event: &TraceEvent,
    ) -> Option<(String, Option<NodeId>)> {
        if !self.injector.moments.counts_steps() {
            return None;
        }
        let kind = EventKind::of(event).name();
        let name = match event {
            TraceEvent::Disk(DiskEvent::Done { file, .. }) => {
                format!("{kind} of {}", generalize(file))
            }
            TraceEvent::Core(_) | TraceEvent::Node(NodeEvent::Stopping { .. }) => kind.to_owned(),
            // These are the simulator's own actions, or have steps with better names.
            TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => return None,
        };
        Some((name, peer(node, event)))
    }

    pub(crate) fn count_step(
        &mut self,
        now: u64,
        node: NodeId,
        peer: Option<NodeId>,
        name: String,
    ) {
        // No fault applies to the workload's host.
        let is_node = |node: &NodeId| self.find(*node).is_some();
        let peer = peer.filter(is_node).filter(|peer| *peer != node);
        if !is_node(&node) || self.journal.is_closed() {
            return;
        }
        let Some(stepped) = self.injector.moments.step(now, node, name) else {
            return;
        };
        let wakers = self.event_waits.observe_step(node, stepped.weight);
        self.release(wakers);
        if let Some(starts) = stepped.starts {
            self.start_aimed(now, node, peer, starts);
        }
    }

    /// Notes the step of an episode that is due, if it has one. A note at the step itself could separate
    /// the events of one poll, which checkers expect together.
    pub(super) fn note_step(&mut self, now: u64, episode: u32) {
        if let Some((node, kind)) = self.injector.step_of(episode) {
            self.note_moment(now, node, &kind);
        }
    }

    fn note_moment(&mut self, now: u64, node: NodeId, kind: &str) {
        let text = format!("a fault starts after {kind}").into();
        self.record_note(now, Some(node), text);
    }

    fn start_aimed(&mut self, now: u64, node: NodeId, peer: Option<NodeId>, starts: Starts) {
        for episode in starts.episodes {
            self.injector.place(episode, node, peer);
            self.event_queue
                .push(now, now, QueuedEvent::EpisodeStart(episode));
        }
        self.injector.is_start_due = true;
        self.event_queue.wake_pump();
    }
}

/// Returns whether a moment has started an episode that has yet to take effect. It does so once
/// the caller has yielded to the director.
#[must_use]
pub fn is_fault_due(runtime: &SimRuntime) -> bool {
    runtime.0.shared.lock().injector.is_start_due
}
