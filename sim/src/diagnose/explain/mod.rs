//! Selects and renders the records that led to a failure.
//!
//! `mentions` finds the subjects of the failure, and `subject` those of each record.
//! `relevance` ranks the records by both, or `step` does if the failure names a workload step.
//! `pending`, `origins`, `last_sync` and `causal_past` add remarks, and `explanation` renders the
//! result.
//!
//! All of this is computed from the trace after the run, so it adds no cost to passing runs.

mod causal_past;
mod divergence;
mod explanation;
mod last_sync;
mod mentions;
mod origins;
mod pending;
mod relevance;
mod step;
mod subject;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use self::mentions::Mentions;
use crate::history::history_of;
use crate::record::Outcome;
use crate::trace::annotation::ProgramNames;
use crate::trace::{Record, TraceEvent};

pub use divergence::{Divergence, parting, story_between};
pub use explanation::Explanation;
pub(crate) use explanation::line;
pub(crate) use mentions::{COMMON, TEXT_MAX};
pub use step::objects;
pub(crate) use subject::{Kind, Subject, subjects};

/// Selects the records that led to the outcome of a run. The trace may be partial.
///
/// If the failure message contains `since record N`, the explanation concentrates on the
/// events from that record on.
#[must_use]
pub fn explain(records: &[Record], outcome: &Outcome) -> Explanation {
    explain_named(records, outcome, &ProgramNames::default())
}

/// Like [`explain`], with nodes under the names of their hosts.
pub(crate) fn explain_named(
    records: &[Record],
    outcome: &Outcome,
    names: &ProgramNames,
) -> Explanation {
    let mut mentions = Mentions::from_outcome(outcome);
    let position = |index: &u64| {
        records
            .binary_search_by_key(index, |record| record.index)
            .ok()
    };
    // A workload that checks its own history uses positions that are not trace indices.
    mentions.records.retain(|index| {
        let text = position(index).and_then(|position| records[position].note());
        text.and_then(history_of).is_some()
    });
    let named: Vec<usize> = mentions.records.iter().filter_map(position).collect();
    let last = records.len().saturating_sub(1);
    // Conflicting operations may have occurred long before the violation was detected.
    let end = match outcome {
        Outcome::Violated(violation) => named.last().copied().or(position(&violation.index)),
        Outcome::Passed
        | Outcome::Stalled { .. }
        | Outcome::Diverged { .. }
        | Outcome::Panicked { .. } => None,
    };
    let end = end.unwrap_or(last);
    let mut remarks: BTreeMap<usize, String> = BTreeMap::new();
    let ranked = if matches!(outcome, Outcome::Stalled { .. }) {
        let unfinished = pending::pending_operations(records);
        let ranked = relevance::rank(records, end, &mentions, unfinished.keys().copied());
        remarks.extend(unfinished);
        ranked
    } else {
        remarks.extend(origins::origins(records, end, &mentions));
        if !mentions.are_exact && named.is_empty() {
            remarks.extend(last_sync::remarks(&records[..records.len().min(end + 1)]));
        }
        let named = named.into_iter().chain(remarks.keys().copied());
        let ranked = relevance::rank(records, end, &mentions, named);
        match mentions.since.as_ref().and_then(position) {
            Some(start) if start <= end => step::rank(&records[..=end], start, &ranked),
            Some(_) | None => ranked,
        }
    };
    mark_invisible(records, end, &ranked, &mut remarks);
    // Show process IDs only if the failure message contains some.
    Explanation::new(records, ranked, &remarks, mentions.has_processes(), names)
}

/// Adds a remark to the records that cannot have influenced the one at `end`.
fn mark_invisible(
    records: &[Record],
    end: usize,
    ranked: &[relevance::Ranked],
    remarks: &mut BTreeMap<usize, String>,
) {
    let Some(node) = records.get(end).and_then(|record| record.node) else {
        return;
    };
    let past = causal_past::causal_past(records, end);
    for candidate in ranked.iter().filter(|ranked| ranked.is_direct) {
        let record = &records[candidate.position];
        let is_known = |on| past.get(&on) >= Some(&candidate.position);
        // Only library and workload events can propagate to other nodes through messages.
        let is_reported = matches!(record.event, TraceEvent::Core(_) | TraceEvent::Run(_));
        if is_reported && record.node.is_some_and(|on| !is_known(on)) {
            remarks
                .entry(candidate.position)
                .or_insert_with(|| format!("not yet visible to {node}"));
        }
    }
}
