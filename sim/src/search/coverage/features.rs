//! Trace features, used to detect runs with new coverage.

use std::collections::BTreeMap;

use steadfast::runtime::NodeId;

use crate::plan::Key;
use crate::trace::{EventKind, TraceEvent};

/// Size of the feature space.
pub(crate) const FEATURES: usize = 1 << 16;

/// Collects the features of one run: pairs of consecutive event kinds on a node, event
/// kinds by active faults, and the count of each kind, bucketed by powers of two.
pub(super) struct Features {
    /// A bit set of the observed features.
    seen: Vec<u64>,
    /// The index of the last event kind on each node.
    last: BTreeMap<NodeId, u64>,
    counts: BTreeMap<EventKind, u32>,
}

impl Features {
    pub(super) fn new() -> Self {
        Self {
            seen: vec![0; FEATURES / 64],
            last: BTreeMap::new(),
            counts: BTreeMap::new(),
        }
    }

    /// Processes an event. `faults` is the bit set of the node's active fault classes.
    pub(super) fn observe(&mut self, node: Option<NodeId>, event: &TraceEvent, faults: u64) {
        // Network and task events are so frequent and uniform that they would mask the
        // rest.
        if matches!(event, TraceEvent::Net(_) | TraceEvent::Task(_)) {
            return;
        }
        let kind = EventKind::of(event);
        let count = self.counts.entry(kind).or_default();
        *count += 1;
        if count.is_power_of_two() {
            let bucket = u64::from(count.ilog2());
            self.insert(Key::new(bucket, "count").with(kind.index() as u64));
        }
        if let Some(node) = node {
            let kind = kind.index() as u64;
            // Zero stands for the start of the node's events.
            let last = self.last.insert(node, kind).map_or(0, |last| last + 1);
            self.insert(Key::new(last, "pair").with(kind));
            self.insert(Key::new(faults, "faults").with(kind));
        }
    }

    fn insert(&mut self, key: Key) {
        let feature = key.below(FEATURES as u64) as usize;
        self.seen[feature / 64] |= 1 << (feature % 64);
    }

    /// Returns the observed features in ascending order.
    pub(super) fn into_list(self) -> Vec<u16> {
        let is_seen = |feature: &u16| {
            let feature = usize::from(*feature);
            self.seen[feature / 64] >> (feature % 64) & 1 == 1
        };
        (0..=u16::MAX).filter(is_seen).collect()
    }
}
