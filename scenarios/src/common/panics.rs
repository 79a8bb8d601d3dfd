//! Intended panics, and a checker for others, which a supervisor's restart would hide.

use steadfast::event::{Event, ProcessEvent};
use steadfast::process::ExitReason;
use steadfast_sim::ScenarioBuilder;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, TraceEvent};

use crate::common::{bare_builder, checker_metadata, invariants};

invariants! {
    NO_UNINTENDED_PANIC = "no_unintended_panic": "no process panics unintentionally";
}

/// Every intentional panic message contains this string.
const INTENDED: &str = "injected panic";

/// Returns a scenario builder with the standard checkers and a check for unintended panics.
pub(crate) fn builder(name: &'static str, description: &'static str) -> ScenarioBuilder {
    bare_builder(name, description).checker(|| UnintendedPanics)
}

/// A value whose destructor panics while it is armed.
pub(crate) struct PanicOnDrop(bool);

impl PanicOnDrop {
    pub(crate) const fn armed_if(is_armed: bool) -> Self {
        Self(is_armed)
    }

    pub(crate) const fn disarm(&mut self) {
        self.0 = false;
    }
}

impl Drop for PanicOnDrop {
    fn drop(&mut self) {
        // A second panic would abort the program.
        assert!(
            !self.0 || std::thread::panicking(),
            "injected panic in a destructor"
        );
    }
}

struct UnintendedPanics;

impl Checker for UnintendedPanics {
    checker_metadata!(name: "panics", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Core(Event::Process(event)) = &record.event
            && let ProcessEvent::Exited { process, reason } = event
            && let ExitReason::Panic(text) = reason
            && !text.contains(INTENDED)
        {
            findings.violated(NO_UNINTENDED_PANIC, format!("{process} panicked: {text}"));
        }
    }
}
