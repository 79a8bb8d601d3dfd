//! A linearizability checker for runs that record a history.

use steadfast::Label;

use super::bounds::Bounds;
use super::check::check;
use super::model::Model;
use super::verdict::Verdict;
use crate::check::framework::{Checker, Findings, note_text};
use crate::history::{History, HistoryOf, Moment, add_event, event_of_note};
use crate::trace::Record;

/// Maximum number of operations in a run.
const OPERATIONS_MAX: usize = 100_000;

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
    name: &'static str,
    history: HistoryOf<M>,
    model: M,
    bounds: Bounds,
    is_unreadable: bool,
}

impl<M: Model> Linearizable<M> {
    /// Creates a checker for the history with the given name, which is also the checker's
    /// name.
    #[must_use]
    pub fn new(name: &'static str, model: M) -> Self {
        Self {
            name,
            history: History::new(OPERATIONS_MAX),
            model,
            bounds: Bounds::default(),
            is_unreadable: false,
        }
    }

    /// Sets the resource limits.
    #[must_use]
    pub fn bounds(mut self, bounds: Bounds) -> Self {
        self.bounds = bounds;
        self
    }

    fn add_note(&mut self, record: &Record, note: &str) -> Result<(), String> {
        let Some(entry) = event_of_note(note, self.name) else {
            return Ok(());
        };
        let entry = entry?;
        let moment = Moment {
            position: record.index,
            time: Some(record.time),
        };
        if entry.is_invocation() {
            self.history.abandon(&entry.process);
        }
        add_event(&entry, moment, &self.model, &mut self.history).map_err(|error| error.to_string())
    }
}

impl<M: Model + Send> Checker for Linearizable<M>
where
    M::Call: Send,
    M::Answer: Send,
{
    fn name(&self) -> &'static str {
        self.name
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let Some(text) = note_text(record)
            && !self.is_unreadable
            && let Err(reason) = self.add_note(record, text)
        {
            self.is_unreadable = true;
            findings.violated("readable", format!("{text}: {reason}"));
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if self.is_unreadable {
            return;
        }
        if self.history.operations().is_empty() {
            let name = Label::from(self.name);
            findings.violated("recorded", format!("history {name} has no operations"));
            return;
        }
        match check(&self.model, &self.history, self.bounds).verdict {
            Verdict::Linearizable => {}
            Verdict::Illegal(witness) => findings.violated("linearizable", witness.text("record")),
            Verdict::Unknown(reason) => findings.violated("judged", reason.to_string()),
        }
    }
}
