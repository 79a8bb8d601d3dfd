//! The bounded log of this node's changes.

use std::collections::VecDeque;

use super::row::Step;

/// The most recent steps of one owner, in order. It serves as the send queue for all peers.
/// A peer that needs an evicted step must fetch a snapshot.
#[derive(Debug)]
pub(super) struct Log {
    /// The number of the oldest retained step, or of the next step if the log is empty.
    first: u64,
    steps: VecDeque<(Step, usize)>,
    bytes: usize,
    steps_max: usize,
    bytes_max: usize,
}

impl Log {
    pub(super) const fn new(steps_max: usize, bytes_max: usize) -> Self {
        Self {
            first: 1,
            steps: VecDeque::new(),
            bytes: 0,
            steps_max,
            bytes_max,
        }
    }

    /// Returns the number of the last step, or 0 if there has been none.
    pub(super) fn last(&self) -> u64 {
        self.first + self.steps.len() as u64 - 1
    }

    /// Appends a step and evicts the oldest steps that exceed the limits.
    pub(super) fn push(&mut self, step: Step) {
        let weight = weight(&step);
        self.bytes += weight;
        self.steps.push_back((step, weight));
        while self.steps.len() > self.steps_max || self.bytes > self.bytes_max {
            let Some((_, weight)) = self.steps.pop_front() else {
                return;
            };
            self.bytes -= weight;
            self.first += 1;
        }
    }

    /// Returns `true` if all steps after `number` are retained.
    pub(super) const fn retains_after(&self, number: u64) -> bool {
        number + 1 >= self.first
    }

    /// Returns the retained steps after `number`.
    pub(super) fn after(&self, number: u64) -> impl Iterator<Item = &Step> {
        let skipped = (number + 1).saturating_sub(self.first);
        let skipped = usize::try_from(skipped).unwrap_or(usize::MAX);
        self.steps.iter().skip(skipped).map(|(step, _)| step)
    }
}

/// Returns the approximate size of a step, in bytes.
fn weight(step: &Step) -> usize {
    const FIXED: usize = 64;
    FIXED
        + match step {
            Step::ScopeOpened { scope, .. } | Step::ScopeClosed { scope } => scope.len(),
            Step::Registered(row) => {
                row.claim.key.scope.len() + row.claim.key.name.len() + row.metadata.weight()
            }
            Step::Updated { metadata, .. } => metadata.weight(),
            Step::Removed { .. } => 0,
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::data::Cause;

    fn removed(row: u64) -> Step {
        let cause = Cause::Exited;
        Step::Removed { row, cause }
    }

    fn rows(log: &Log, after: u64) -> Vec<u64> {
        let rows = log.after(after).map(|step| {
            let Step::Removed { row, .. } = step else {
                panic!("{step:?}");
            };
            *row
        });
        rows.collect()
    }

    #[test]
    fn steps_are_numbered_from_one() {
        let mut log = Log::new(10, 10_000);
        assert_eq!((log.last(), log.retains_after(0)), (0, true));
        for row in 1..=3 {
            log.push(removed(row));
        }
        assert_eq!(log.last(), 3);
        assert_eq!(rows(&log, 0), [1, 2, 3]);
        assert_eq!(rows(&log, 2), [3]);
        assert!(rows(&log, 3).is_empty());
    }

    #[test]
    fn oldest_steps_are_evicted_at_either_limit() {
        for mut log in [Log::new(2, 10_000), Log::new(10, 130)] {
            for row in 1..=5 {
                log.push(removed(row));
            }
            assert_eq!(log.last(), 5);
            assert!(log.retains_after(3) && !log.retains_after(2));
            assert_eq!(rows(&log, 3), [4, 5]);
        }
    }
}
