//! Checks that a run progresses through its phases.

use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::{Phase, Record, RunEvent, TraceEvent};

invariants! {
    pub(crate) CONVERGENCE_CHECK = "the healed core converges":
        "the healed nodes pass the convergence check";
    CONVERGES_IN_TIME = "the_healed_core_converges":
        "the healed nodes converge before the run ends";
    PHASE_ORDER = "phases_come_in_order": "the phases of a run start once each, in order";
}

/// Checks that the phases of a run occur in order and once each, and that a finished run
/// has left the liveness phase, which means that its healed quorum converged.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | the phases of a run start once each, in order | a phase starts twice, or after a later one | `phases_come_in_order` |
/// | the healed nodes converge before the run ends | the run ends in the liveness phase | `the_healed_core_converges` |
///
/// The driver of the run enforces the liveness timeout; see
/// [`Limits::liveness`](crate::Limits::liveness).
#[derive(Debug, Default)]
pub struct Liveness {
    phase: Option<Phase>,
}

impl Liveness {
    /// Creates the checker.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }
}

impl Checker for Liveness {
    checker_metadata!(name: "liveness", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Run(RunEvent::PhaseStarted { phase }) = &record.event {
            if let Some(before) = self.phase.filter(|before| before >= phase) {
                let detail = format!("phase {phase:?} begins after {before:?}");
                findings.violated(PHASE_ORDER, detail);
            }
            self.phase = Some(*phase);
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if self.phase == Some(Phase::Liveness) {
            let detail = "the run ended before the healed quorum converged";
            findings.violated(CONVERGES_IN_TIME, detail);
        }
    }
}
