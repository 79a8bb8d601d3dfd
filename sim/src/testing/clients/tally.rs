//! Counts of client operations across all runs of a test.
//!
//! Each run has its own process and returns only a report, which has no field for these
//! counts. Each run therefore appends a line to a shared, unlinked file.

use std::fs::File;
use std::io::{Read as _, Seek as _, Write as _};

use serde::{Deserialize, Serialize};

use crate::isolation::shared_file;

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
pub(in crate::testing) struct Tally(File);

impl Tally {
    /// Creates an empty tally, or returns `None` if the file cannot be created.
    pub(super) fn new() -> Option<Self> {
        shared_file().map(Self)
    }

    /// Adds the counts of one run.
    pub(super) fn add(&self, counts: &OperationCounts) {
        let error = counts.error.as_deref().unwrap_or_default();
        let clean = |c: char| if c.is_control() { ' ' } else { c };
        let error: String = error.chars().map(clean).take(ERROR_MAX).collect();
        let line = format!("{} {} {error}\n", counts.invoked, counts.ok);
        // A failed write only makes the summary incomplete.
        drop((&self.0).write_all(line.as_bytes()));
    }

    /// Returns the totals so far.
    pub(in crate::testing) fn totals(&self) -> OperationCounts {
        let mut text = String::new();
        let mut file = &self.0;
        let read = file.rewind().and_then(|()| file.read_to_string(&mut text));
        let mut totals = OperationCounts::default();
        for line in text.lines().filter(|_| read.is_ok()) {
            let mut parts = line.splitn(3, ' ');
            let mut number = || parts.next()?.parse().ok();
            let (invoked, ok) = (number().unwrap_or(0), number().unwrap_or(0));
            let error = parts.next().filter(|text| !text.is_empty());
            let error = error.map(str::to_owned);
            totals.add(OperationCounts { invoked, ok, error });
        }
        totals
    }
}
