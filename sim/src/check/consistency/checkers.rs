//! The checkers of the histories that a run records.

use super::anomaly::Anomaly;
use super::list_append::{self, Isolation, Transactions};
use super::queue::{self, Delivery, Messages};
use crate::check::framework::{Checker, Findings, checker_metadata};
use crate::check::linearizability::Recorded;
use crate::trace::Record;

/// Checks the transactions that a run [records](crate::history::HistoryRecorder) under one name
/// against an isolation level.
///
/// The only operation is `txn`, without a key. Its value is a list of steps, `["append", key, value]`
/// and `["r", key, null]`. Its result repeats them, with the list that each read has returned. No
/// value may be appended to a key twice. The checker rejects an invalid or empty history.
pub struct ListAppend {
    recorded: Recorded<Transactions>,
    isolation: Isolation,
    final_reader: Option<&'static str>,
}

impl ListAppend {
    /// Creates a checker for the history with the given name, which is also the checker's name.
    #[must_use]
    pub const fn new(name: &'static str, isolation: Isolation) -> Self {
        Self {
            recorded: Recorded::new(name),
            isolation,
            final_reader: None,
        }
    }

    /// Requires `process` to read each key after its last acknowledged append, and to see all
    /// appends that have committed before. Its threads are named `process/THREAD`.
    ///
    /// Without this, a level below [`Isolation::StrictSerializable`] can mistake the loss of the
    /// last appends for a stale read.
    #[must_use]
    pub const fn final_reader(mut self, process: &'static str) -> Self {
        self.final_reader = Some(process);
        self
    }
}

impl Checker for ListAppend {
    checker_metadata!(name: self.recorded.name, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.recorded.observe(&Transactions, record, findings);
    }

    fn finish(&mut self, findings: &mut Findings) {
        if let Some(history) = self.recorded.finish(findings) {
            let found = list_append::check(history.operations(), self.isolation, self.final_reader);
            report(&found, findings);
        }
    }
}

/// Checks the messages that a run [records](crate::history::HistoryRecorder) under one name against
/// a delivery guarantee.
///
/// The operations are `enqueue` (message → null), `dequeue` (null → message or null; or message →
/// null, to acknowledge it) and `drain` (null → list). Each key is a queue of its own, whose
/// messages must be unique. A drain must follow its last acknowledged `enqueue`. The checker rejects
/// an invalid or empty history.
pub struct Queue {
    recorded: Recorded<Messages>,
    delivery: Delivery,
    final_reader: Option<&'static str>,
}

impl Queue {
    /// Creates a checker for the history with the given name, which is also the checker's name.
    #[must_use]
    pub const fn new(name: &'static str, delivery: Delivery) -> Self {
        Self {
            recorded: Recorded::new(name),
            delivery,
            final_reader: None,
        }
    }

    /// Requires the final drain to come from `process`, whose threads are named `process/THREAD`.
    #[must_use]
    pub const fn final_reader(mut self, process: &'static str) -> Self {
        self.final_reader = Some(process);
        self
    }
}

impl Checker for Queue {
    checker_metadata!(name: self.recorded.name, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.recorded.observe(&Messages, record, findings);
    }

    fn finish(&mut self, findings: &mut Findings) {
        if let Some(history) = self.recorded.finish(findings) {
            let found = queue::check(history.operations(), self.delivery, self.final_reader);
            report(&found, findings);
        }
    }
}

fn report(anomalies: &[Anomaly], findings: &mut Findings) {
    for anomaly in anomalies {
        findings.violated(anomaly.invariant, anomaly.text("record"));
    }
}
