//! Helpers for reading trace records.

use std::collections::BTreeMap;

use steadfast::event::{Event, ProcessEvent};
use steadfast::process::ProcessId;

use crate::trace::{NodeEvent, Record, RunEvent, TraceEvent};

/// Removes the processes that a record terminates: one that exits, or all processes of a
/// node that crashed or stopped.
pub(crate) fn remove_terminated<T>(processes: &mut BTreeMap<ProcessId, T>, record: &Record) {
    match &record.event {
        TraceEvent::Core(Event::Process(ProcessEvent::Exited { process, .. })) => {
            processes.remove(process);
        }
        TraceEvent::Node(
            NodeEvent::Crashed { incarnation, .. } | NodeEvent::Stopped { incarnation, .. },
        ) => processes.retain(|process, _| {
            Some(process.node) != record.node || process.incarnation > *incarnation
        }),
        TraceEvent::Core(_)
        | TraceEvent::Run(_)
        | TraceEvent::Node(_)
        | TraceEvent::Task(_)
        | TraceEvent::Net(_)
        | TraceEvent::Disk(_)
        | TraceEvent::Fault(_) => {}
    }
}

/// Returns the text of a note, or `None` for any other record.
pub(crate) fn note_text(record: &Record) -> Option<&str> {
    match &record.event {
        TraceEvent::Run(RunEvent::Note { text }) => Some(text),
        TraceEvent::Core(_)
        | TraceEvent::Run(_)
        | TraceEvent::Node(_)
        | TraceEvent::Task(_)
        | TraceEvent::Net(_)
        | TraceEvent::Disk(_)
        | TraceEvent::Fault(_) => None,
    }
}
