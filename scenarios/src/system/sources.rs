//! A checker that follows failures from the programs that cause them, so that it does not depend
//! on the library's own evidence.

use steadfast::collections::{SortedMap, SortedSet};
use steadfast::event::{Event, FailureEvent, ProcessEvent};
use steadfast::process::{ExitReason, ProcessId};
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::trace::{NodeEvent, Record, RunEvent, TraceEvent};

/// Separates the ID of a process from its error in a note.
pub(super) const RETURNS: &str = " returns the error: ";
/// Follows the ID of a task that has a handle.
pub(super) const IS_A_TASK: &str = " is a task";
/// Precedes a result that a caller has received.
pub(super) const READS: &str = "the caller reads ";

#[derive(Default)]
pub(super) struct Sources {
    /// The errors of the processes that have yet to exit, by process ID.
    errors: SortedMap<String, String>,
    tasks: SortedSet<String>,
    /// The panics of tasks that have neither been read nor reported.
    panics: SortedMap<ProcessId, String>,
}

impl Sources {
    fn note(&mut self, text: &str) {
        if let Some((process, error)) = text.split_once(RETURNS) {
            self.errors.insert(process.to_owned(), error.to_owned());
        } else if let Some(task) = text.strip_suffix(IS_A_TASK) {
            self.tasks.insert(task.to_owned());
        } else if let Some(result) = text.strip_prefix(READS) {
            self.panics.retain(|_, panic| !result.contains(&**panic));
        }
    }

    fn exited(&mut self, process: ProcessId, reason: &ExitReason, findings: &mut Findings) {
        let id = process.to_string();
        if let Some(error) = self.errors.remove(&id)
            && !reason.to_string().contains(&error)
        {
            let detail = format!("{process} exited with `{reason}` after it returned: {error}");
            let subjects = [Subject::Process(process)];
            findings.violated_by("a_returned_error_is_the_exit_reason", detail, subjects);
        }
        if self.tasks.remove(&id)
            && let ExitReason::Panic(text) = reason
            && text.contains(&id)
        {
            self.panics.insert(process, text.to_string());
        }
    }
}

impl Checker for Sources {
    fn name(&self) -> &'static str {
        "whole_system"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let is_local = |task: &ProcessId, _: &mut String| Some(task.node) == record.node;
        match &record.event {
            TraceEvent::Run(RunEvent::Note { text }) => self.note(text),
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
                    findings.violated_by("a_panic_of_a_task_is_seen", detail, subjects);
                }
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
