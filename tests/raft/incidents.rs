//! A checker for the incidents of a run.

use steadfast::event::{Event, FailureEvent};
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, TraceEvent};

/// Checks which incidents are reported.
#[derive(Clone, Default)]
pub(crate) struct Incidents {
    /// The texts that no incident has contained yet, and that one must.
    missing: Vec<&'static str>,
    forbidden: Vec<&'static str>,
    /// The texts that are forbidden once an incident has contained them.
    unique: Vec<&'static str>,
}

impl Incidents {
    /// Requires an incident that contains `text`.
    pub(crate) fn with(mut self, text: &'static str) -> Self {
        self.missing.push(text);
        self
    }

    /// Requires exactly one incident that contains `text`.
    pub(crate) fn once(mut self, text: &'static str) -> Self {
        self.unique.push(text);
        self.with(text)
    }

    /// Forbids incidents that contain `text`.
    pub(crate) fn without(mut self, text: &'static str) -> Self {
        self.forbidden.push(text);
        self
    }
}

impl Checker for Incidents {
    fn name(&self) -> &'static str {
        "incidents"
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let TraceEvent::Core(Event::Failure(FailureEvent::Incident { what, .. })) = &record.event
        else {
            return;
        };
        self.missing.retain(|text| !what.contains(text));
        if self.forbidden.iter().any(|text| what.contains(text)) {
            findings.violated("no_false_report", what.to_string());
        }
        let seen = self.unique.iter().filter(|text| what.contains(**text));
        self.forbidden.extend(seen);
    }

    fn finish(&mut self, findings: &mut Findings) {
        for text in &self.missing {
            let message = format!("no incident contains `{text}`");
            findings.violated("problem_is_reported", message);
        }
    }
}
