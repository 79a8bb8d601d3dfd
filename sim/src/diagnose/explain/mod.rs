//! Selects and renders the records that led to a failure.
//!
//! `mentions` parses the failure message and `subject` extracts what each record concerns.
//! `relevance` ranks the records by both, or `step` does if the failure names a workload step.
//! `pending`, `origins` and `causal_past` add remarks, and `explanation` renders the result.

mod causal_past;
mod divergence;
mod explanation;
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
use crate::trace::{Record, TraceEvent};

pub use divergence::{Divergence, parting, story_between};
pub use explanation::Explanation;
#[doc(hidden)]
pub use step::objects;

/// Selects the records that led to the outcome of a run. The trace may be partial.
///
/// If the failure message contains `since record N`, the explanation concentrates on the
/// events from that record on.
#[must_use]
pub fn explain(records: &[Record], outcome: &Outcome) -> Explanation {
    let mut mentions = Mentions::of(outcome);
    let place = |index: &u64| {
        records
            .binary_search_by_key(index, |record| record.index)
            .ok()
    };
    // A workload that checks its own history uses positions that are not trace indices.
    mentions.records.retain(|index| {
        let text = place(index).and_then(|place| origins::note(&records[place]));
        text.and_then(history_of).is_some()
    });
    let named: Vec<usize> = mentions.records.iter().filter_map(place).collect();
    let last = records.len().saturating_sub(1);
    // Conflicting operations may have occurred long before the violation was detected.
    let end = match outcome {
        Outcome::Violated(violation) => named.last().copied().or(place(&violation.index)),
        Outcome::Passed
        | Outcome::Stalled { .. }
        | Outcome::Diverged { .. }
        | Outcome::Panicked { .. } => None,
    };
    let end = end.unwrap_or(last);
    let mut remarks: BTreeMap<usize, String> = BTreeMap::new();
    let ranked = if matches!(outcome, Outcome::Stalled { .. }) {
        let waiting = pending::waiting(records);
        let ranked = relevance::rank(records, end, &mentions, waiting.keys().copied());
        remarks.extend(
            waiting
                .into_iter()
                .map(|(place, remark)| (place, remark.to_owned())),
        );
        ranked
    } else {
        remarks.extend(origins::origins(records, end, &mentions));
        let named = named.into_iter().chain(remarks.keys().copied());
        let ranked = relevance::rank(records, end, &mentions, named);
        match mentions.since.as_ref().and_then(place) {
            Some(start) if start <= end => step::rank(&records[..=end], start, &ranked),
            Some(_) | None => ranked,
        }
    };
    if let Some(node) = records.get(end).and_then(|record| record.node) {
        let heard = causal_past::heard(records, end);
        for fact in ranked.iter().filter(|ranked| ranked.is_fact) {
            let known = |on| heard.get(&on).is_some_and(|last| fact.place <= *last);
            // Only library and workload events can propagate to other nodes through
            // messages.
            let told = matches!(
                records[fact.place].event,
                TraceEvent::Core(_) | TraceEvent::Run(_)
            );
            if told && records[fact.place].node.is_some_and(|on| !known(on)) {
                remarks
                    .entry(fact.place)
                    .or_insert_with(|| format!("not yet visible to {node}"));
            }
        }
    }
    // Show process IDs only if the failure message contains some.
    Explanation::new(records, ranked, &remarks, mentions.has_processes())
}
