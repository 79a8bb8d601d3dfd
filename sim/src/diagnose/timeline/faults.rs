//! Orders the faults of a run by their relevance to a failure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::runtime::NodeId;

use super::Entry;
use super::objects::Object;
use crate::fault::Fault;
use crate::trace::{FaultEvent, NodeEvent, TraceEvent};

/// The factor by which the end of a fault counts as more distant than a start.
const END_PENALTY: usize = 3;

/// Returns the positions of the starts and ends of effective faults. Those that hit one of the
/// `hosts` come first, and then those with the fewest other faults between them and an anchor.
pub(super) fn rank_faults(
    entries: &[Entry<'_>],
    anchors: &[usize],
    hosts: &BTreeMap<usize, (Object<'_>, NodeId)>,
) -> Vec<usize> {
    let faults = faults(entries);
    let interruptions = interruptions(entries, &faults, hosts);
    let mut ranked = Vec::new();
    for (number, position) in faults.iter().enumerate() {
        // An anchor lies between two faults, so distances are counted in half steps.
        let distance =
            |anchor| (2 * number + 1).abs_diff(2 * faults.partition_point(|fault| fault < anchor));
        let distance = anchors.iter().map(distance).min().unwrap_or(0);
        let cost = if interruptions.contains(position) {
            0
        } else if is_end(entries[*position]) {
            END_PENALTY * distance
        } else {
            distance
        };
        ranked.push((cost, Reverse(*position)));
    }
    ranked.sort();
    ranked.into_iter().map(|(_, position)| position.0).collect()
}

const fn is_end(entry: Entry<'_>) -> bool {
    let Entry::Record(record) = entry else {
        return false;
    };
    matches!(
        record.event,
        TraceEvent::Fault(FaultEvent::Healed { .. })
            | TraceEvent::Node(NodeEvent::Started { .. } | NodeEvent::Resumed)
    )
}

/// Returns the `faults` that hit the node on which an object had its last call.
fn interruptions(
    entries: &[Entry<'_>],
    faults: &[usize],
    hosts: &BTreeMap<usize, (Object<'_>, NodeId)>,
) -> BTreeSet<usize> {
    let mut calls = hosts.iter().peekable();
    let mut current = BTreeMap::new();
    let mut positions = BTreeSet::new();
    for position in faults {
        while let Some((_, (object, node))) = calls.next_if(|(call, _)| *call < position) {
            current.insert(object, node);
        }
        let Entry::Record(record) = entries[*position] else {
            continue;
        };
        if let TraceEvent::Node(NodeEvent::Crashed { .. } | NodeEvent::Paused) = record.event {
            let before = current.len();
            current.retain(|_, node| Some(**node) != record.node);
            positions.extend((current.len() < before).then_some(*position));
        } else if let TraceEvent::Fault(FaultEvent::Fired { target, .. }) = &record.event
            && current.values().any(|node| target.nodes().contains(node))
        {
            positions.insert(*position);
        }
    }
    positions
}

/// Returns the positions at which effective faults start and end.
fn faults(entries: &[Entry<'_>]) -> Vec<usize> {
    let mut starts = BTreeMap::new();
    let mut shown = BTreeSet::new();
    let mut positions = Vec::new();
    for (position, entry) in entries.iter().enumerate() {
        let Entry::Record(record) = entry else {
            continue;
        };
        if let TraceEvent::Fault(event) = &record.event {
            match event {
                // The node's own records show these faults.
                FaultEvent::Fired {
                    fault: Fault::Crash { .. } | Fault::Pause,
                    ..
                }
                | FaultEvent::Armed { .. } => {}
                FaultEvent::Fired { episode, .. } => {
                    starts.insert(episode, position);
                }
                FaultEvent::Effective { episode } => {
                    if let Some(start) = starts.get(&episode) {
                        positions.push(*start);
                        shown.insert(episode);
                    }
                }
                FaultEvent::Healed { episode, .. } => {
                    if shown.contains(&episode) {
                        positions.push(position);
                    }
                }
            }
        } else if let TraceEvent::Node(event) = &record.event {
            let is_fault = match event {
                NodeEvent::Crashed { .. } | NodeEvent::Paused | NodeEvent::Resumed => true,
                NodeEvent::Started { incarnation } => incarnation.0 > 1,
                NodeEvent::Stopping { .. } | NodeEvent::Stopped { .. } => false,
            };
            if is_fault {
                positions.push(position);
            }
        }
    }
    positions.sort();
    positions
}
