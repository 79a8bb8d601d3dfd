//! Tolerance for holders that detect the loss of a lock late.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast::runtime::NodeId;

use super::input::Input;
use crate::check::framework::{ClockTolerance, begins_real_time};
use crate::trace::Record;

/// Grants that were taken over before the previous holder emitted its loss.
///
/// On a real machine, a session's expiry timer may fire after the store has admitted the
/// next holder. Each loss is therefore awaited for the node's allowed lateness plus any
/// time spent paused. In simulation, no lateness is allowed.
#[derive(Debug)]
pub(super) struct LateLosses<K> {
    is_allowed: bool,
    clocks: ClockTolerance,
    expected: BTreeMap<K, Expected>,
}

#[derive(Debug)]
struct Expected {
    node: NodeId,
    since: u64,
    detail: String,
}

impl<K> Default for LateLosses<K> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K> LateLosses<K> {
    pub(super) const fn new() -> Self {
        Self {
            is_allowed: false,
            clocks: ClockTolerance::new(),
            expected: BTreeMap::new(),
        }
    }
}

impl<K: Ord + Clone> LateLosses<K> {
    /// Returns whether a loss may be reported late.
    pub(super) const fn is_allowed(&self) -> bool {
        self.is_allowed
    }

    /// Records a takeover from a holder. `detail` is reported if the loss event does not
    /// arrive.
    pub(super) fn expect(&mut self, key: K, node: NodeId, since: u64, detail: String) {
        let expected = Expected {
            node,
            since,
            detail,
        };
        self.expected.insert(key, expected);
    }

    /// Handles a loss event. Returns whether it was expected.
    pub(super) fn resolve(&mut self, key: &K) -> bool {
        self.expected.remove(key).is_some()
    }

    /// Processes a record. Returns the violation detail if a loss is overdue.
    pub(super) fn observe(&mut self, record: &Record) -> Option<String> {
        self.is_allowed |= begins_real_time(record);
        if !self.is_allowed {
            return None;
        }
        self.clocks.observe(record);
        if let Some(Input::NodeReset(node)) = Input::from_record(record) {
            self.expected.retain(|_, expected| expected.node != node);
        }
        let clocks = &self.clocks;
        let now = record.time;
        let is_late = |expected: &Expected| {
            now > clocks.latest(expected.node, expected.since, now, Duration::ZERO)
        };
        let late = self
            .expected
            .iter()
            .find(|(_, expected)| is_late(expected))
            .map(|(key, _)| key.clone())?;
        self.expected.remove(&late).map(|expected| expected.detail)
    }
}
