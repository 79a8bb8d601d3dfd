//! The trace records that the Raft checkers use.

use std::collections::BTreeSet;

use steadfast::Label;
use steadfast::event::{Event, StoreEvent};
use steadfast::runtime::NodeId;

use crate::fault::{Fault, Target};
use crate::trace::{FaultEvent, NodeEvent, Record, TraceEvent};

/// The voter sets. A quorum requires a majority of each.
pub(super) type Voters = Vec<BTreeSet<NodeId>>;

/// A record that is relevant to Raft.
pub(super) enum Input<'a> {
    /// A node emitted a store event.
    Event(NodeId, &'a StoreEvent),
    /// These nodes lost their disks.
    Wiped(Target),
    /// The files of these nodes were corrupted, which shows when they are next opened.
    Corrupted(&'a Target),
}

impl<'a> Input<'a> {
    /// Converts a record. Returns `None` if it is unrelated to Raft.
    pub(super) fn from_record(record: &'a Record) -> Option<Self> {
        match &record.event {
            TraceEvent::Core(Event::Store(event)) => Some(Self::Event(record.node?, event)),
            TraceEvent::Node(NodeEvent::Crashed { wiped: true, .. }) => {
                Some(Self::Wiped(Target::Node(record.node?)))
            }
            // A node that is already down loses its disk without another crash.
            TraceEvent::Fault(FaultEvent::Fired {
                fault: Fault::Crash { wipe_disk: true },
                target,
                ..
            }) => Some(Self::Wiped(target.clone())),
            TraceEvent::Fault(FaultEvent::Fired { fault, target, .. }) if fault.corrupts() => {
                Some(Self::Corrupted(target))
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

/// Returns the store that an event refers to.
pub(super) const fn store_name(event: &StoreEvent) -> &Label {
    use StoreEvent as E;
    let (E::Opened { store, .. }
    | E::Voted { store, .. }
    | E::Led { store, .. }
    | E::Stored { store, .. }
    | E::Truncated { store, .. }
    | E::Installed { store, .. }
    | E::Applied { store, .. }) = event;
    store
}
