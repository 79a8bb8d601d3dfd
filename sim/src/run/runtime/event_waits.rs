//! The tasks of a workload that wait for an event, as triggered episodes do.

use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{Poll, Waker};

use steadfast::runtime::NodeId;

use crate::run::injector::EventPattern;
use crate::sync::Mutex;
use crate::trace::{EventKind, TraceEvent};

struct Wait {
    patterns: Vec<EventPattern>,
    node: Option<NodeId>,
    /// The number of matching events to ignore.
    skipped: u32,
    /// It is gone once the waiter has dropped its future.
    slot: Weak<Mutex<Slot>>,
}

#[derive(Default)]
struct Slot {
    occurred_on: Option<NodeId>,
    waker: Option<Waker>,
}

#[derive(Default)]
pub(crate) struct EventWaits(Vec<Wait>);

impl EventWaits {
    /// Ignores the next `skipped` of `events` on `node`, or on any node, and returns the node of the
    /// one after them. Events have the syntax of `Trigger::event`, and exclude those of messages.
    pub(crate) fn next_event(
        &mut self,
        events: &[&str],
        node: Option<NodeId>,
        skipped: u32,
    ) -> impl Future<Output = NodeId> + Send + use<> {
        let slot = Arc::<Mutex<Slot>>::default();
        self.0.push(Wait {
            patterns: events.iter().copied().map(EventPattern::named).collect(),
            node,
            skipped,
            slot: Arc::downgrade(&slot),
        });
        poll_fn(move |task| {
            let mut slot = slot.lock();
            slot.waker = Some(task.waker().clone());
            slot.occurred_on.map_or(Poll::Pending, Poll::Ready)
        })
    }

    /// Returns the wakers of the waits that an event completes.
    pub(super) fn observe(&mut self, node: NodeId, event: &TraceEvent) -> Vec<Waker> {
        let mut wakers = Vec::new();
        self.0.retain_mut(|wait| {
            let matches = |pattern: &EventPattern| {
                pattern.kinds.contains(EventKind::of(event))
                    && pattern.matches(Some(node), false, event)
            };
            if wait.node.is_some_and(|it| it != node) || !wait.patterns.iter().any(matches) {
                return wait.slot.strong_count() > 0;
            }
            if wait.skipped > 0 {
                wait.skipped -= 1;
                return true;
            }
            if let Some(slot) = wait.slot.upgrade() {
                let mut slot = slot.lock();
                slot.occurred_on = Some(node);
                wakers.extend(slot.waker.take());
            }
            false
        });
        wakers
    }
}
