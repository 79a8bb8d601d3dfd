//! The trace records that coordination checkers use.

use steadfast::event::{CoordinationEvent, Event};
use steadfast::runtime::NodeId;

use crate::trace::{NodeEvent, Record, TraceEvent};

/// A record that is relevant to coordination.
pub(super) enum Input<'a> {
    /// A node emitted a coordination event.
    Event(NodeId, &'a CoordinationEvent),
    /// A node crashed or restarted, which discards everything that it held or observed.
    NodeReset(NodeId),
}

impl<'a> Input<'a> {
    /// Converts a record. Returns `None` if it is unrelated to coordination.
    pub(super) fn of(record: &'a Record) -> Option<Self> {
        let node = record.node?;
        match &record.event {
            TraceEvent::Core(Event::Coordination(event)) => Some(Self::Event(node, event)),
            TraceEvent::Node(NodeEvent::Crashed { .. } | NodeEvent::Started { .. }) => {
                Some(Self::NodeReset(node))
            }
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => None,
        }
    }
}
