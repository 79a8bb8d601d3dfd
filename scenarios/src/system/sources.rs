//! A checker that follows failures from the programs that cause them, so that it does not depend
//! on the library's own evidence.

use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::event::{Event, FailureEvent, ProcessEvent};
use steadfast::process::{ExitReason, ProcessId};
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::trace::{NodeEvent, Record, TraceEvent};

use super::notes::Note;
use crate::common::checker_metadata;

crate::common::invariants! {
    ERROR_IS_EXIT_REASON = "a_returned_error_is_the_exit_reason":
        "a returned error becomes the exit reason";
    PANIC_OBSERVED = "a_panic_of_a_task_is_seen": "a task's panic is read by a caller or reported";
}

#[derive(Default)]
pub(super) struct Sources {
    /// The errors of the processes that have yet to exit.
    errors: SortedMap<ProcessId, String>,
    tasks: SortedSet<ProcessId>,
    /// The panics of tasks that have neither been read nor reported.
    panics: SortedMap<ProcessId, String>,
}

impl Sources {
    fn note(&mut self, note: Option<Note>) {
        match note {
            Some(Note::Returns(process, error)) => self.errors.extend([(process, error)]),
            Some(Note::Task(task)) => self.tasks.extend([task]),
            Some(Note::Reads(result)) => self.panics.retain(|_, panic| !result.contains(&**panic)),
            Some(_) | None => {}
        }
    }

    fn exited(&mut self, process: ProcessId, reason: &ExitReason, findings: &mut Findings) {
        if let Some(error) = self.errors.remove(&process)
            && !reason.to_string().contains(&error)
        {
            let detail = format!("{process} exited with `{reason}` after it returned: {error}");
            let subjects = [Subject::Process(process)];
            findings.violated_by(ERROR_IS_EXIT_REASON, detail, subjects);
        }
        if self.tasks.remove(&process)
            && let ExitReason::Panic(text) = reason
            && text.contains(&process.to_string())
        {
            self.panics.insert(process, text.to_string());
        }
    }
}

impl Checker for Sources {
    checker_metadata!(name: "whole_system", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let is_local = |task: &ProcessId, _: &mut String| Some(task.node) == record.node;
        match &record.event {
            TraceEvent::Run(_) => self.note(findings.fact(record)),
            TraceEvent::Core(Event::Process(ProcessEvent::Exited { process, reason })) => {
                self.exited(*process, reason, findings);
            }
            TraceEvent::Core(Event::Failure(FailureEvent::Incident { what, .. })) => {
                self.panics.retain(|_, panic| !what.contains(&**panic));
            }
            TraceEvent::Node(NodeEvent::Crashed { .. }) => {
                self.panics.extract_if(.., is_local).for_each(drop);
            }
            TraceEvent::Node(NodeEvent::Stopped { .. }) => {
                for (task, panic) in self.panics.extract_if(.., is_local) {
                    let detail = format!("no caller read and no incident reported: {panic}");
                    let subjects = [Subject::Process(task)];
                    findings.violated_by(PANIC_OBSERVED, detail, subjects);
                }
            }
            TraceEvent::Core(_)
            | TraceEvent::Node(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_)
            | TraceEvent::Fault(_) => {}
        }
    }
}
