//! Ranks the tasks that were still waiting at the end of a run.

use super::Entry;
use super::order::{Candidate, Class};
use crate::record::Outcome;
use crate::trace::annotation::{ProgramEvent, TaskChange};

/// The number of lines for tasks that may only be idle, unless the run has stalled.
const IDLE_MAX: usize = 3;

/// Returns the waits with their classes. The simulator has annotated the most relevant ones first.
pub(super) fn rank_waits(entries: &[Entry<'_>], outcome: &Outcome) -> Vec<(Class, Candidate)> {
    let waits = entries.iter().enumerate().filter_map(|(position, entry)| {
        let Entry::Annotation(annotation) = entry else {
            return None;
        };
        let class = if let ProgramEvent::Task(TaskChange::Blocked(_) | TaskChange::Unpolled(_)) =
            annotation.event
        {
            Class::Blocked
        } else if let ProgramEvent::Task(TaskChange::Waiting(_)) = annotation.event {
            Class::Idle
        } else {
            return None;
        };
        Some((annotation.time, class, Candidate::single(position)))
    });
    let waits = Vec::from_iter(waits);
    // The search for orphans may have listed the same tasks earlier.
    let last_time = waits.last().map(|(time, ..)| *time);
    let latest = waits
        .into_iter()
        .filter(|(time, ..)| Some(*time) == last_time);
    if matches!(outcome, Outcome::Stalled { .. }) {
        return latest.map(|(.., wait)| (Class::Subject, wait)).collect();
    }
    let (mut blocked, idle): (Vec<_>, Vec<_>) = latest
        .map(|(_, class, wait)| (class, wait))
        .partition(|(class, _)| *class == Class::Blocked);
    blocked.extend(idle.into_iter().take(IDLE_MAX));
    blocked
}

/// Returns `true` for an event that describes a waiting task.
pub(super) const fn is_wait(event: &ProgramEvent) -> bool {
    use TaskChange::{Blocked, Unpolled, Waiting};
    matches!(
        event,
        ProgramEvent::Task(Waiting(_) | Blocked(_) | Unpolled(_))
    )
}

/// Shortens the source locations in a line. A report truncates long lines, and a wait ends with its `await`.
pub(super) fn without_directories(line: &str) -> String {
    let words = line.split(' ').map(|word| match word.rsplit_once('/') {
        Some((_, file)) if file.contains(".rs:") => file,
        Some(_) | None => word,
    });
    Vec::from_iter(words).join(" ")
}
