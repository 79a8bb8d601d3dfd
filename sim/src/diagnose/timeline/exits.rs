//! Finds the exits after which a host or a child stays down.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::event::{Event, SupervisionEvent};
use steadfast_base::types::Restart;

use super::Entry;
use super::order::{Candidate, kind};
use super::output::severity;
use crate::trace::annotation::{Level, ProgramEvent};
use crate::trace::subject::subject;
use crate::trace::{NodeEvent, Phase, Record, RunEvent, TraceEvent};

/// The time before its exit, in nanoseconds, in which a host's errors count as the cause.
const EXIT_WINDOW: u64 = 1_000_000_000;

/// Returns the distinct errors that the last host to exit and stay down printed just before that.
///
/// Their distance from an anchor does not rank them: a server usually names the cause first, and
/// then each layer that fails because of it. So the first leads, followed by the last and the rest.
pub(super) fn fatal_errors(entries: &[Entry<'_>]) -> Vec<Candidate> {
    let Some(exit) = last_exit(entries) else {
        return Vec::new();
    };
    let start =
        entries.partition_point(|entry| entry.time() < exit.time.saturating_sub(EXIT_WINDOW));
    let mut kinds = BTreeSet::new();
    let mut errors = Vec::new();
    for (position, entry) in entries.iter().enumerate().skip(start) {
        if let Entry::Record(record) = entry
            && let TraceEvent::Node(NodeEvent::Started { .. }) = record.event
            && record.node == exit.node
        {
            // The errors of an earlier incarnation did not end this one.
            kinds = BTreeSet::new();
            errors.clear();
        } else if let Entry::Annotation(annotation) = entry
            && let ProgramEvent::Output { line } = &annotation.event
            && annotation.source.node == exit.node
            && severity(line) == Some(Level::Error)
        {
            let is_new = kinds.insert(kind(annotation));
            errors.extend(is_new.then_some(Candidate::single(position)));
        }
    }
    if errors.len() > 1 {
        errors[1..].rotate_right(1);
    }
    errors
}

/// Returns the last record of a node that has stopped before the stop phase, and not started again.
fn last_exit<'a>(entries: &[Entry<'a>]) -> Option<&'a Record> {
    let mut exits: Vec<&Record> = Vec::new();
    for entry in entries {
        let Entry::Record(record) = *entry else {
            continue;
        };
        if record.event == TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop }) {
            break;
        } else if let TraceEvent::Node(NodeEvent::Stopped { .. }) = record.event {
            exits.push(record);
        } else if let TraceEvent::Node(NodeEvent::Started { .. }) = record.event {
            exits.retain(|exit| exit.node != record.node);
        }
    }
    exits.pop()
}

/// Returns a remark for each exit after which a child's restart type keeps it down, by the index of
/// its record. No event shows the absence of a restart.
pub(super) fn final_exits(records: &[Record]) -> BTreeMap<u64, &'static str> {
    use SupervisionEvent::{ChildAdded, ChildExited};
    let mut restarts = BTreeMap::new();
    let mut remarks = BTreeMap::new();
    for record in records {
        let TraceEvent::Core(Event::Supervision(event)) = &record.event else {
            continue;
        };
        if let ChildAdded { restart, .. } = event {
            restarts.insert(subject(event), *restart);
        } else if let ChildExited {
            reason,
            expected: false,
            ..
        } = event
        {
            let remark = match restarts.get(&subject(event)) {
                Some(Restart::Temporary) => "; it is temporary, and stays down",
                Some(Restart::Transient) if !reason.is_abnormal() => {
                    "; it is transient, and stays down"
                }
                Some(Restart::Transient | Restart::Permanent) | None => continue,
            };
            remarks.insert(record.index, remark);
        }
    }
    remarks
}
