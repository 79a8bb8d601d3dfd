//! The trace records that the Raft checkers use.

use steadfast::event::{Event, StoreEvent};
use steadfast::runtime::NodeId;

use crate::trace::{NodeEvent, Record, TraceEvent};

/// A record that is relevant to Raft.
pub(super) enum Step<'a> {
    /// A node emitted a store event.
    Fact(NodeId, &'a StoreEvent),
    /// A node lost its disk.
    Wiped(NodeId),
}

impl<'a> Step<'a> {
    /// Converts a record. Returns `None` if it is unrelated to Raft.
    pub(super) fn of(record: &'a Record) -> Option<Self> {
        let node = record.node?;
        match &record.event {
            TraceEvent::Core(Event::Store(event)) => Some(Self::Fact(node, event)),
            TraceEvent::Node(NodeEvent::Crashed { wiped: true, .. }) => Some(Self::Wiped(node)),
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
