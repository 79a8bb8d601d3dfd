//! Counts of client operations across all runs of a test.
//!
//! Each run has its own process and returns only a report, which has no field for these
//! counts. Each run therefore appends them to a shared list.

use serde::{Deserialize, Serialize};

use crate::run::SharedList;

/// The maximum length of a stored error, in characters.
const ERROR_MAX: usize = 200;

/// Counts of client operations and their results.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::testing) struct OperationCounts {
    /// The number of operations invoked.
    pub(in crate::testing) invoked: u64,
    /// The number of operations that succeeded.
    pub(in crate::testing) ok: u64,
    /// The most recent error.
    pub(in crate::testing) error: Option<String>,
}

impl OperationCounts {
    pub(super) fn add(&mut self, other: Self) {
        self.invoked += other.invoked;
        self.ok += other.ok;
        self.error = other.error.or(self.error.take());
    }
}

/// Totals accumulated across processes.
pub(in crate::testing) struct Tally(SharedList<OperationCounts>);

impl Tally {
    /// Creates an empty tally, or returns `None` if the file cannot be created.
    pub(super) fn new() -> Option<Self> {
        SharedList::new().ok().map(Self)
    }

    /// Adds the counts of one run.
    pub(super) fn add(&self, counts: &OperationCounts) {
        let shorten = |error: &String| {
            error
                .replace(char::is_control, " ")
                .chars()
                .take(ERROR_MAX)
                .collect()
        };
        let counts = OperationCounts {
            error: counts.error.as_ref().map(shorten),
            ..*counts
        };
        // A failed write only makes the summary incomplete.
        drop(self.0.push(&counts));
    }

    /// Returns the totals so far.
    pub(in crate::testing) fn totals(&self) -> OperationCounts {
        let mut totals = OperationCounts::default();
        for counts in self.0.read().unwrap_or_default() {
            totals.add(counts);
        }
        totals
    }
}
