//! Client operation counts and resource usage of a run.

use std::time::Duration;

use serde::Serialize;

use crate::history::{Kind, event_of_note, history_of};
use crate::trace::{RunEvent, TraceEvent};

/// Counts of the operations that clients recorded in histories.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Operations {
    /// The number of operations invoked.
    pub attempted: u64,
    /// The number of operations that succeeded.
    pub acknowledged: u64,
    /// The number of operations that definitely failed.
    pub refused: u64,
}

impl Operations {
    /// Returns the number of indeterminate operations, which received no response.
    #[must_use]
    pub const fn unknown(&self) -> u64 {
        self.attempted
            .saturating_sub(self.acknowledged + self.refused)
    }

    pub(super) fn take(&mut self, event: &TraceEvent) {
        let TraceEvent::Run(RunEvent::Note { text }) = event else {
            return;
        };
        let entry = history_of(text).and_then(|name| event_of_note(text, name));
        match entry.and_then(Result::ok).map(|entry| entry.kind) {
            Some(Kind::Invoke) => self.attempted += 1,
            Some(Kind::Ok) => self.acknowledged += 1,
            Some(Kind::Fail) => self.refused += 1,
            Some(Kind::Info) | None => {}
        }
    }
}

/// The resource usage of a process: a sample or a peak.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Resources {
    /// The resident memory, in bytes.
    pub memory: u64,
    /// The number of open files and sockets.
    pub descriptors: u64,
}

/// The statistics of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Figures {
    /// The client operation counts.
    pub operations: Operations,
    /// The peak usage of any process in each quarter of the run.
    pub resources: [Resources; 4],
    /// The number of processes started.
    pub processes: u64,
    /// The number of processes that still existed after the run.
    pub left: u64,
    /// The duration of the run.
    pub time: Duration,
    /// The names of the plan's faults that were omitted because real processes do not
    /// support them.
    pub left_out: Vec<String>,
}

impl Figures {
    pub(super) fn sample(&mut self, sample: Resources, now: Duration, length: Duration) {
        let quarter = now.as_secs_f64() / length.as_secs_f64().max(1.0) * 4.0;
        let resources = &mut self.resources[(quarter as usize).min(3)];
        resources.memory = resources.memory.max(sample.memory);
        resources.descriptors = resources.descriptors.max(sample.descriptors);
    }
}
