//! Finds where two traces diverge, with context before and after.

use super::explanation::line;
use crate::trace::render::{Domain, Domains, Options, Renderer, domain};
use crate::trace::{DiskEvent, FaultEvent, Record, TraceEvent};

/// Number of records shown before and after the divergence.
const BEFORE_MAX: usize = 3;
const AFTER_MAX: usize = 6;

/// The first event that differs between two traces, with its context.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Divergence {
    /// The index of the first record that differs.
    pub index: u64,
    /// The last lines that the traces have in common.
    pub both: Vec<String>,
    /// The following lines of the first trace, starting with the differing record.
    pub left: Vec<String>,
    /// The following lines of the second trace.
    pub right: Vec<String>,
}

/// Finds where two traces diverge. Returns `None` if they are identical.
#[must_use]
pub fn parting(left: &[Record], right: &[Record]) -> Option<Divergence> {
    let pairs = left.iter().zip(right);
    let same = pairs.take_while(|(left, right)| left == right).count();
    let index = left.get(same).or(right.get(same))?.index;
    let is_reported = |record: &Record| {
        let armed = matches!(record.event, TraceEvent::Fault(FaultEvent::Armed { .. }));
        !armed
            && !matches!(record.event, TraceEvent::Disk(DiskEvent::Done { .. }))
            && !matches!(
                domain(&record.event),
                Domain::Task | Domain::Net | Domain::Store
            )
    };
    let mut both: Vec<usize> = (0..same)
        .rev()
        .filter(|position| is_reported(&left[*position]))
        .take(BEFORE_MAX)
        .collect();
    both.reverse();
    let after = |records: &[Record]| -> Vec<usize> {
        let rest = (same + 1..records.len()).filter(|position| is_reported(&records[*position]));
        let first = (same < records.len()).then_some(same);
        first.into_iter().chain(rest).take(AFTER_MAX).collect()
    };
    Some(Divergence {
        index,
        both: lines(left, &both),
        left: lines(left, &after(left)),
        right: lines(right, &after(right)),
    })
}

/// Renders the records at the given positions, each prefixed with its index.
pub(super) fn lines(records: &[Record], positions: &[usize]) -> Vec<String> {
    let options = Options::STORY.only(Domains::ALL);
    let mut renderer = Renderer::new(options).quoted();
    let mut wanted = positions.iter().copied().peekable();
    let mut lines = Vec::with_capacity(positions.len());
    for (position, record) in records.iter().enumerate() {
        if wanted.peek().is_none() {
            break;
        }
        if wanted.next_if_eq(&position).is_none() {
            renderer.learn(record);
        } else if let Some(line) = line(&mut renderer, record) {
            lines.push(format!("{:>6} {line}", record.index));
        }
    }
    lines
}

/// Renders the high-level events between two simulated times, given in nanoseconds. Returns
/// at most `max` lines.
#[must_use]
pub fn story_between(records: &[Record], from: u64, to: u64, max: usize) -> Vec<String> {
    let start = records.partition_point(|record| record.time < from);
    let end = records.partition_point(|record| record.time <= to);
    let is_reported = |position: &usize| {
        let record = &records[*position];
        !matches!(
            domain(&record.event),
            Domain::Task | Domain::Net | Domain::Store | Domain::Failure | Domain::Disk
        )
    };
    let positions: Vec<usize> = (start..end).filter(is_reported).take(max).collect();
    lines(records, &positions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::fixture::notes;

    #[test]
    fn traces_diverge_at_their_first_difference() {
        let left = notes(&["a", "b", "c", "d", "e", "left", "f"]);
        let right = notes(&["a", "b", "c", "d", "e"]);
        assert_eq!(parting(&left, &left), None);
        let parting = parting(&left, &right).unwrap();
        assert_eq!(parting.index, 5);
        assert_eq!(parting.both.len(), BEFORE_MAX);
        assert!(parting.left[0].contains("left") && parting.right.is_empty());
    }
}
