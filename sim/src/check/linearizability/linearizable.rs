//! A linearizability checker for runs that record a history.

use super::bounds::Bounds;
use super::check::check;
use super::model::Model;
use super::recorded::Recorded;
use super::verdict::Verdict;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::Record;

invariants! {
    LINEARIZABLE = "linearizable": "linearizable";
    WITHIN_LIMITS = "judged": "the linearizability check finishes within its limits";
}

/// Checks, at the end of a run, the history that the run
/// [records](crate::history::HistoryRecorder) under one name. The invariants are:
///
/// - `linearizable`: the history is linearizable. The violation detail is the witness,
///   whose positions are trace record indices.
/// - `judged`: the check finished within its bounds. An unknown verdict never passes.
/// - `readable`: every recorded event is valid for the model.
/// - `recorded`: there is at least one operation. Otherwise the check would pass vacuously.
///
/// If a process invokes an operation while another is pending, the outcome of the earlier
/// one stays unknown.
pub struct Linearizable<M: Model> {
    recorded: Recorded<M>,
    model: M,
    bounds: Bounds,
}

impl<M: Model> Linearizable<M> {
    /// Creates a checker for the history with the given name, which is also the checker's
    /// name.
    #[must_use]
    pub fn new(name: &'static str, model: M) -> Self {
        Self {
            recorded: Recorded::new(name),
            model,
            bounds: Bounds::default(),
        }
    }

    /// Sets the resource limits.
    #[must_use]
    pub fn bounds(mut self, bounds: Bounds) -> Self {
        self.bounds = bounds;
        self
    }
}

impl<M: Model + Send> Checker for Linearizable<M>
where
    M::Call: Send,
    M::Answer: Send,
{
    checker_metadata!(name: self.recorded.name, reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        self.recorded.observe(&self.model, record, findings);
    }

    fn finish(&mut self, findings: &mut Findings) {
        let Some(history) = self.recorded.finish(findings) else {
            return;
        };
        let verdict = check(&self.model, history, self.bounds).verdict;
        report(verdict, "", findings);
    }
}

/// Reports a verdict unless it is linearizable. `caveat` precedes the text of a witness.
pub(crate) fn report(verdict: Verdict, caveat: &str, findings: &mut Findings) {
    match verdict {
        Verdict::Linearizable => {}
        Verdict::Illegal(witness) => {
            findings.violated(LINEARIZABLE, format!("{caveat}{}", witness.text("record")));
        }
        Verdict::Unknown(reason) => findings.violated(WITHIN_LIMITS, reason.to_string()),
    }
}
