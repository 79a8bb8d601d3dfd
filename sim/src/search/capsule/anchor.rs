//! Ties the start of a timed fault to the events before it, which move with the program.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast_base::runtime::NodeId;

use crate::fault::{Start, Target};
use crate::record::PlannedRun;
use crate::trace::{DiskEvent, EventKind, FaultEvent, NetEvent, Record, TraceEvent};

/// The maximum number of faults with anchors. They are the last ones before the failure.
const FAULTS_MAX: usize = 3;

/// The maximum number of anchors of one fault.
const ANCHORS_MAX: usize = 3;

/// The maximum number of characters that identify a note or a file.
const PATTERN_CHARS_MAX: usize = 60;

/// An event that preceded a fault in the recorded run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Anchor {
    /// The start of the fault in the plan.
    pub(crate) fault_at: Duration,
    /// The node whose events count, or `None` for all.
    pub(crate) node: Option<NodeId>,
    pub(crate) event: String,
    /// The number of such events before the fault.
    count: usize,
    /// The time from the last of them to the fault.
    delay: Duration,
}

impl Anchor {
    /// Returns the anchors of the timed faults of a run with its trace.
    pub(crate) fn of_run(PlannedRun { plan, run }: &PlannedRun) -> Vec<Self> {
        let anchors = |(position, record): (usize, &Record)| {
            let TraceEvent::Fault(FaultEvent::Fired {
                episode, target, ..
            }) = &record.event
            else {
                return None;
            };
            let index = *episode as usize;
            let Start::At(at) = &plan.episodes.get(index)?.start else {
                return None;
            };
            let node = if let Target::Node(node) = target {
                Some(*node)
            } else {
                None
            };
            let is_effective = run.report.episodes.get(index)?.effective;
            is_effective.then(|| Self::before(&run.trace[..position], record.time, *at, node))
        };
        let faults = run.trace.iter().enumerate().rev().filter_map(anchors);
        faults.take(FAULTS_MAX).flatten().collect()
    }

    /// Returns the last event, and then ever rarer ones, because a frequent one may be a heartbeat.
    fn before(trace: &[Record], fired: u64, fault_at: Duration, node: Option<NodeId>) -> Vec<Self> {
        let events = Vec::from_iter(events(trace, node));
        let mut counts = BTreeMap::<&str, usize>::new();
        for (event, _) in &events {
            *counts.entry(event).or_default() += 1;
        }
        let mut anchors = Vec::<Self>::new();
        for (event, time) in events.iter().rev() {
            let count = counts.get(event.as_str()).copied().unwrap_or_default();
            if anchors.len() < ANCHORS_MAX
                && anchors.last().is_none_or(|last| 2 * count <= last.count)
            {
                let delay = Duration::from_nanos(fired - time);
                anchors.push(Self {
                    fault_at,
                    node,
                    event: event.clone(),
                    count,
                    delay,
                });
            }
        }
        anchors
    }

    /// Returns the start of the fault in another run. `skip` selects a later or earlier occurrence
    /// of the event, because a change can add or remove some.
    pub(crate) fn start_in(&self, trace: &[Record], skip: isize) -> Option<Duration> {
        let mut matching = events(trace, self.node).filter(|(event, _)| *event == self.event);
        let (_, time) = matching.nth(self.count.checked_add_signed(skip - 1)?)?;
        // The times of a plan count from this record.
        let armed = trace
            .iter()
            .find(|record| matches!(record.event, TraceEvent::Fault(FaultEvent::Armed { .. })))?;
        Duration::from_nanos(time)
            .checked_add(self.delay)?
            .checked_sub(Duration::from_nanos(armed.time))
    }
}

/// Returns the names and times of the events of a node.
fn events(trace: &[Record], node: Option<NodeId>) -> impl Iterator<Item = (String, u64)> {
    let records = trace
        .iter()
        .filter(move |record| record.node.is_some() && (node.is_none() || record.node == node));
    records.map(|record| {
        let kind = EventKind::of(&record.event).name();
        let name = if let TraceEvent::Net(NetEvent::Sent { len, .. }) = &record.event {
            format!("{kind} of {len} bytes")
        } else if let TraceEvent::Disk(DiskEvent::Done { file, .. }) = &record.event {
            format!("{kind} {}", pattern(file))
        } else if let Some(text) = record.note() {
            format!("{kind} {}", pattern(text))
        } else {
            kind.to_owned()
        };
        (name, record.time)
    })
}

/// Returns the start of a text with `#` in place of each number.
pub(super) fn pattern(text: &str) -> String {
    let mask = |char: char| if char.is_ascii_digit() { '#' } else { char };
    let mut chars: Vec<_> = text.chars().map(mask).collect();
    chars.dedup_by(|next, last| (*next, *last) == ('#', '#'));
    chars.into_iter().take(PATTERN_CHARS_MAX).collect()
}
