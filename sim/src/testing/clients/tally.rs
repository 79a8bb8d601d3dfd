//! Counts of client operations across all runs of a test.
//!
//! Each run has its own process and returns only a report, which has no field for these
//! counts. Each run therefore appends them to a shared list.

use std::collections::BTreeMap;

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
    pub(in crate::testing) fn add(&mut self, other: Self) {
        self.invoked += other.invoked;
        self.ok += other.ok;
        self.error = other.error.or(self.error.take());
    }
}

/// The counts of each operation, by its name.
pub(in crate::testing) type CountsByName = BTreeMap<String, OperationCounts>;

/// Totals accumulated across processes.
pub(in crate::testing) struct Tally(SharedList<Vec<(String, OperationCounts)>>);

impl Tally {
    /// Creates an empty tally, or returns `None` if the file cannot be created.
    pub(super) fn new() -> Option<Self> {
        SharedList::new().ok().map(Self)
    }

    /// Adds the counts of the clients of one run.
    pub(super) fn add(&self, clients: Vec<CountsByName>) {
        let mut counts: Vec<_> = clients.into_iter().flatten().collect();
        for (_, counts) in &mut counts {
            if let Some(error) = &mut counts.error {
                let line = error.replace(char::is_control, " ");
                *error = line.chars().take(ERROR_MAX).collect();
            }
        }
        // A failed write only makes the summary incomplete.
        drop(self.0.push(&counts));
    }

    /// Returns the totals so far.
    pub(in crate::testing) fn totals(&self) -> CountsByName {
        let mut totals = CountsByName::new();
        for (name, counts) in self.0.read().unwrap_or_default().into_iter().flatten() {
            totals.entry(name).or_default().add(counts);
        }
        totals
    }
}
