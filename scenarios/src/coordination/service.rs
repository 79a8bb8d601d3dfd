//! A checker for scenarios in which the store must stay available.

use std::time::Duration;

use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Phase, Record, RunEvent, TraceEvent};

/// The note that a node records when a write is acknowledged.
pub(super) const WROTE: &str = "wrote";

/// Checks that writes keep being acknowledged on some node, from the first write to the end
/// of the safety phase.
///
/// | invariant | violated when |
/// |---|---|
/// | `writes_go_on` | no write is acknowledged for longer than the limit |
pub(crate) struct Service {
    limit: Duration,
    last: Option<u64>,
}

impl Service {
    /// Creates a checker that allows at most `limit` between two writes.
    pub(crate) const fn new(limit: Duration) -> Self {
        Self { limit, last: None }
    }

    fn look(&mut self, now: u64, findings: &mut Findings) {
        let since = self.last.map_or(0, |last| now.saturating_sub(last));
        let since = Duration::from_nanos(since);
        if since > self.limit {
            findings.violated("writes_go_on", format!("no write for {since:?}"));
            // Report each gap once; the next write restarts the timer.
            self.last = None;
        }
    }
}

impl Checker for Service {
    fn name(&self) -> &'static str {
        "service"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        // Check at every record, not only at the next write, so that a gap is reported
        // before its consequences.
        self.look(record.time, findings);
        match &record.event {
            TraceEvent::Run(RunEvent::Note { text }) if text.as_str() == WROTE => {
                self.last = Some(record.time);
            }
            TraceEvent::Run(RunEvent::PhaseStarted {
                phase: Phase::Liveness,
            }) => {
                self.last = None;
                self.limit = Duration::MAX;
            }
            TraceEvent::Core(_)
            | TraceEvent::Run(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => {}
        }
    }
}
