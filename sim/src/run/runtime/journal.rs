//! The events of a run, the checkers' findings, and the outcome.

use steadfast_base::__private::audit::Evidence;
use steadfast_base::runtime::NodeId;

#[cfg(feature = "library")]
use super::releases::ReleaseLog;
use super::unreadable::UnreadableStates;
use crate::check::framework::DiskChange;
use crate::check::ownership::Ownership;
use crate::check::{Checker, Findings, Ledger};
use crate::explain::explain;
use crate::record::{Outcome, Run, RunReport, Violation};
use crate::run::incident::Incidents;
use crate::run::panic::{Caught, catch};
use crate::trace::{Capture, NetEvent, OMIT_LOCATIONS, Recorder, RunEvent, TraceEvent};

/// The maximum number of explanation lines in a report.
const TAIL_MAX: usize = 30;

/// Records events, passes each to the checkers, and holds the outcome of the run.
///
/// Recording stops when the run ends, so a failure is the last thing in its trace.
pub(crate) struct Journal {
    recorder: Recorder,
    checkers: Vec<Box<dyn Checker>>,
    /// Whether any checker reads network and disk events.
    traffic_is_read: bool,
    /// Whether message records are neither captured nor read by a checker.
    messages_are_unseen: bool,
    pub(crate) findings: Findings,
    pub(crate) ownership: Ownership,
    pub(crate) incidents: Incidents,
    pub(crate) ledger: Ledger,
    pub(crate) unreadable: UnreadableStates,
    #[cfg(feature = "library")]
    pub(crate) releases: ReleaseLog,
    recorded_outcome: Option<Outcome>,
    stage: Stage,
}

/// The lifecycle of a journal, which never opens again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Open,
    Closed,
    /// It was closed at the record limit. Its owner, which knows the live tasks, sets the outcome.
    Full,
}

impl Journal {
    pub(crate) fn new(capture: Capture, records_max: u64, checkers: Vec<Box<dyn Checker>>) -> Self {
        let recorder = Recorder::new(capture, records_max);
        let traffic_is_read = checkers.iter().any(|checker| checker.reads_traffic());
        Self {
            messages_are_unseen: recorder.keeps_nothing() && !traffic_is_read,
            recorder,
            traffic_is_read,
            checkers,
            findings: Findings::new(),
            ownership: Ownership::default(),
            incidents: Incidents::default(),
            ledger: Ledger::new(),
            unreadable: UnreadableStates::default(),
            #[cfg(feature = "library")]
            releases: ReleaseLog::default(),
            recorded_outcome: None,
            stage: Stage::Open,
        }
    }

    /// Records an event and returns whether it ended the run.
    pub(crate) fn record(&mut self, time: u64, node: Option<NodeId>, event: TraceEvent) -> bool {
        if self.is_closed() {
            return false;
        }
        let traffic = matches!(event, TraceEvent::Net(_) | TraceEvent::Disk(_));
        let record = self.recorder.record(time, node, event);
        self.incidents.observe(record);
        if !traffic || self.traffic_is_read {
            // A checker's panic must not be attributed to the code under test.
            let checked = catch(|| {
                for checker in &mut self.checkers {
                    self.findings.about(checker.name(), Some(record));
                    checker.observe(record, &mut self.findings);
                }
                self.ledger.observe(record, &mut self.findings);
            });
            self.end_on_findings(checked);
            if self.is_closed() {
                return true;
            }
        }
        self.close_if_full()
    }

    /// Ends the run if an obligation is overdue, although no event may have shown that.
    pub(crate) fn check_obligations(&mut self, time: u64) {
        self.ledger.check(self.records(), time, &mut self.findings);
        self.end_on_findings(Ok(()));
    }

    /// Makes the digest independent of source locations. No checker or trigger sees that record.
    pub(crate) fn omit_locations(&mut self, time: u64) {
        self.recorder.record(time, None, OMIT_LOCATIONS);
    }

    /// Passes evidence to the checkers. It is not recorded, so it changes no trace or digest.
    pub(crate) fn audit(&mut self, time: u64, evidence: &Evidence) {
        if !self.is_closed() {
            self.findings.requests.audit(time, evidence);
            if let Evidence::Upgrade(evidence) = evidence {
                self.unreadable.audit(time, evidence);
                #[cfg(feature = "library")]
                self.releases.audit(time, evidence);
            }
            for checker in &mut self.checkers {
                checker.audit(time, evidence);
            }
        }
    }

    /// Passes a disk to the checkers, and returns whether that ended the run.
    pub(crate) fn inspect_disk(&mut self, time: u64, change: &DiskChange<'_>) -> bool {
        if self.is_closed() {
            return false;
        }
        // Violations refer to the record of the operation, which the checkers may have skipped.
        self.findings
            .move_to(self.records().saturating_sub(1), time);
        let checked = catch(|| {
            for checker in &mut self.checkers {
                self.findings.about(checker.name(), None);
                checker.inspect_disk(change, &mut self.findings);
            }
        });
        self.end_on_findings(checked);
        self.is_closed()
    }

    /// Records a network event, like [`record`](Self::record).
    #[inline]
    pub(crate) fn record_message(&mut self, time: u64, node: NodeId, event: NetEvent) -> bool {
        if !self.messages_are_unseen {
            return self.record(time, Some(node), TraceEvent::Net(event));
        }
        if self.is_closed() {
            return false;
        }
        self.recorder.hash_message(time, Some(node), &event);
        self.close_if_full()
    }

    /// Ends the run. Only the first outcome is kept.
    pub(crate) fn end(&mut self, outcome: Outcome) {
        self.close();
        if self.recorded_outcome.is_none() {
            self.recorded_outcome = Some(outcome);
        }
    }

    /// Ends the run because a check outside the checkers failed.
    pub(crate) fn violate(&mut self, time: u64, checker: &str, invariant: &str, detail: String) {
        self.end(Outcome::Violated(Violation {
            checker: checker.to_owned(),
            invariant: invariant.to_owned(),
            detail,
            subjects: None,
            index: self.recorder.records(),
            time,
        }));
    }

    /// Records the final event and, if the run finished normally, runs the checkers' final
    /// checks.
    pub(crate) fn conclude(&mut self, time: u64) {
        let finished = TraceEvent::Run(RunEvent::Finished);
        if self.is_closed() {
            self.recorder.record(time, None, finished);
            return;
        }
        self.record(time, None, finished);
        if self.is_closed() {
            return;
        }
        let checked = catch(|| {
            for checker in &mut self.checkers {
                self.findings.about(checker.name(), None);
                checker.finish(&mut self.findings);
            }
        });
        self.close();
        self.end_on_findings(checked);
    }

    /// Removes the checkers, whose rules do not hold for a workload that is repeated.
    pub(crate) fn stop_checking(&mut self) {
        self.checkers.clear();
        self.ledger = Ledger::new();
    }

    /// Returns the outcome, if the run has failed.
    pub(crate) const fn outcome(&self) -> Option<&Outcome> {
        self.recorded_outcome.as_ref()
    }

    /// Stops recording.
    pub(crate) const fn close(&mut self) {
        if matches!(self.stage, Stage::Open) {
            self.stage = Stage::Closed;
        }
    }

    /// Returns the number of records so far.
    pub(crate) const fn records(&self) -> u64 {
        self.recorder.records()
    }

    pub(crate) const fn is_closed(&self) -> bool {
        !matches!(self.stage, Stage::Open)
    }

    pub(crate) const fn is_full(&self) -> bool {
        matches!(self.stage, Stage::Full)
    }

    /// Returns the finished run, without its statistics. A `failure` outside the journal takes
    /// precedence over the recorded outcome.
    pub(crate) fn into_run(self, failure: Option<Outcome>) -> Run {
        let outcome = failure.or(self.recorded_outcome).unwrap_or(Outcome::Passed);
        let mut violations = self.findings.violations().to_vec();
        // A violation from outside the checkers is not among their findings.
        if violations.is_empty()
            && let Outcome::Violated(violation) = &outcome
        {
            violations.push(violation.clone());
        }
        let digest = self.recorder.digest();
        let records = self.recorder.records();
        let prefix_digests = self.recorder.prefix_digests().to_vec();
        let trace = self.recorder.into_trace();
        let tail = if outcome == Outcome::Passed {
            Vec::new()
        } else {
            explain(&trace, &outcome).lines(TAIL_MAX)
        };
        let report = RunReport {
            digest,
            records,
            violations,
            tail,
            ..RunReport::lost(outcome)
        };
        Run {
            report,
            trace,
            prefix_digests,
        }
    }

    fn close_if_full(&mut self) -> bool {
        if self.recorder.is_full() {
            self.stage = Stage::Full;
        }
        self.is_closed()
    }

    /// Ends the run if a checker panicked or reported a violation.
    fn end_on_findings(&mut self, checked: Result<(), Caught>) {
        if let Err(caught) = checked {
            self.end(caught.into());
        } else if let Some(violation) = self.findings.violations().first() {
            self.end(Outcome::Violated(violation.clone()));
        }
    }
}
