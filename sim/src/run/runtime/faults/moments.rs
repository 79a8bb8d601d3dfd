//! Starts the episodes that are aimed at the moments of process hosts.

use crate::run::injector::{Moment, Subject};
use crate::run::runtime::{QueuedEvent, SimRuntime};
use crate::trace::{RunEvent, TraceEvent};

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
    let Some(started) = started else {
        return;
    };
    let text = format!("a fault starts after {}", started.kind.name()).into();
    state.record(now, Some(node), TraceEvent::Run(RunEvent::Note { text }));
    for episode in started.episodes {
        let start = QueuedEvent::EpisodeStart(episode);
        state.event_queue.push(now, now, start);
    }
    state.injector.is_start_due = true;
    state.event_queue.wake_pump();
}

/// Returns whether a moment has started an episode that has yet to take effect. It does so once
/// the caller has yielded to the director.
#[must_use]
pub fn is_fault_due(runtime: &SimRuntime) -> bool {
    runtime.0.shared.lock().injector.is_start_due
}
