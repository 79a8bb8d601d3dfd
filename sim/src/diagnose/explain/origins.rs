//! Finds records that a failure does not mention but that caused what it mentions.

use super::mentions::Mentions;
use super::subject::Subject;
use crate::history::{Entry, Kind, Value, event_of_note, history_of};
use crate::trace::{Record, RunEvent, TaskEvent, TraceEvent};

/// Returns the positions of such records up to `end`, each with a remark.
pub(super) fn origins(records: &[Record], end: usize, mentions: &Mentions) -> Vec<(usize, String)> {
    let records = &records[..records.len().min(end + 1)];
    let mut found = ends_of_owners(records, mentions);
    if !mentions.records.is_empty() {
        found.extend(write_of_result(records).into_iter().flatten());
    }
    found
}

/// Finds the exit records of the owners of the tasks that the failure mentions.
fn ends_of_owners(records: &[Record], mentions: &Mentions) -> Vec<(usize, String)> {
    let mut owned = Vec::new();
    let mut ends = Vec::new();
    for (position, record) in records.iter().enumerate() {
        let TraceEvent::Task(event) = &record.event else {
            continue;
        };
        match event {
            TaskEvent::Spawned {
                task,
                owner: Some(owner),
                ..
            } if mentions.relevance(&Subject::Task(*task)) > 0 => owned.push((task, owner)),
            TaskEvent::Ended { task, .. } => {
                let owned = owned.iter().find(|(_, owner)| *owner == task);
                ends.extend(owned.map(|(task, _)| (position, format!("the owner of {task}"))));
            }
            TaskEvent::Spawned { .. } | TaskEvent::Foreign { .. } => {}
        }
    }
    ends
}

/// If the last record completes an operation with a value, finds the latest operation on
/// the same key that has this value as its last argument, and that operation's completion.
fn write_of_result(records: &[Record]) -> Option<Vec<(usize, String)>> {
    let history = history_of(note(records.last()?)?)?;
    let entry = |position: usize| {
        Some((
            position,
            event_of_note(note(&records[position])?, history)?.ok()?,
        ))
    };
    let earlier = || (0..records.len()).rev().filter_map(entry);
    let (_, completion) = earlier()
        .next()
        .filter(|(_, entry)| entry.kind == Kind::Ok && !entry.value.is_null())?;
    let invocations = || earlier().filter(|(_, entry)| entry.is_invocation());
    let (read_position, read) =
        invocations().find(|(_, entry)| entry.process == completion.process)?;
    let writes_it = |entry: &Entry| {
        entry.key == read.key
            && (entry.value == completion.value
                || matches!(&entry.value, Value::List(all) if all.last() == Some(&completion.value)))
    };
    let (invoked, write) =
        invocations().find(|(position, entry)| *position != read_position && writes_it(entry))?;
    let completed = (invoked + 1..records.len())
        .filter_map(entry)
        .find(|(_, entry)| entry.process == write.process);
    let mut found = vec![(
        invoked,
        "the last call with the incorrectly returned value".to_owned(),
    )];
    found.extend(completed.map(|(position, _)| {
        (
            position,
            format!("the response to record {}", records[invoked].index),
        )
    }));
    Some(found)
}

pub(super) fn note(record: &Record) -> Option<&str> {
    let TraceEvent::Run(RunEvent::Note { text }) = &record.event else {
        return None;
    };
    Some(text)
}
