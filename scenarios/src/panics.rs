//! A checker for panics that a supervisor would hide by a restart.

use steadfast::event::{Event, ProcessEvent};
use steadfast::process::ExitReason;
use steadfast_sim::ScenarioBuilder;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Record, TraceEvent};

/// The text of each panic that a scenario causes on purpose has one of these.
const INTENDED: [&str; 2] = ["told to panic", "told not to start"];

/// A scenario with the standard checkers, in which the library must not panic.
pub(crate) fn builder(name: &'static str, story: &'static str) -> ScenarioBuilder {
    ScenarioBuilder::new(name, story).checker(|| Panics)
}

struct Panics;

impl Checker for Panics {
    fn name(&self) -> &'static str {
        "panics"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Core(Event::Process(event)) = &record.event
            && let ProcessEvent::Exited { process, reason } = event
            && let ExitReason::Panic(text) = reason
            && !INTENDED.iter().any(|words| text.contains(words))
        {
            findings.violated("no_unintended_panic", format!("{process} panicked: {text}"));
        }
    }
}
