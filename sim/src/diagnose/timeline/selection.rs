//! Selects the entries of a timeline that led to a failure.
//!
//! Each entry belongs to a class, by its type or by [its objects](super::calls). Within a class, entries
//! are ordered by their distance from an *anchor*: the failure, a record that it refers to, an effective
//! fault, or a change of its objects. Repetitions count as more distant, and losses are first ordered by
//! their [effect](super::losses). Classes then take turns, in proportion to their weights.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::event::{Event, FailureEvent, StoreEvent};
use steadfast_base::label::Label;
use steadfast_base::types::Severity;

use super::application::{Step, user_message};
use super::calls::Calls;
use super::dropped::resumed_streams;
use super::exits::fatal_errors;
use super::faults::rank_faults;
use super::losses::{Effect, rank_losses};
use super::order::{Candidate, Class, Lane, kind, line_kind, order};
use super::output::{mentions_leader, severity};
use super::retries::{Retry, retries};
use super::unsaved::unsaved_replies;
use super::waits::{is_wait, rank_waits, without_directories};
use super::{Entry, Timeline, line};
use crate::diagnose::explain::{self, Explanation, explain_named};
use crate::record::Outcome;
use crate::trace::annotation::{Annotation, Level, ProgramEvent, Source, TaskChange};
use crate::trace::render::{Domains, Options, Renderer};
use crate::trace::{Phase, Record, RunEvent, TraceEvent};

/// The number of the most relevant fault events that are anchors.
const FAULT_ANCHORS_MAX: usize = 6;

/// The number of the most relevant calls of one class that are anchors.
const CALL_ANCHORS_MAX: usize = 4;

/// The number of lines for calls on other objects than those that the failure names.
const UNRELATED_MAX: usize = 3;

/// The length of a line with a remark, which leaves room for a report's indentation.
const REMARKED_MAX: usize = 155;

/// The lanes of each class.
type Members<'a> = BTreeMap<Class, BTreeMap<usize, Lane<'a>>>;

/// The parts of a run that a failure is about.
struct Focus {
    /// The position from which no entry is relevant.
    end: usize,
    anchors: Vec<usize>,
    task: Option<u64>,
    /// The keys of the conflicting operations.
    keys: BTreeSet<Label>,
    /// The clients of the conflicting operations.
    clients: BTreeSet<String>,
}

/// Returns the positions of at most `max` relevant entries, in order.
pub(crate) fn relevant_entries(
    timeline: &Timeline<'_>,
    outcome: &Outcome,
    max: usize,
) -> Vec<usize> {
    let explanation = explanation(timeline, outcome);
    let Some(steps) = timeline.program_steps(outcome) else {
        return explanation
            .records()
            .iter()
            .filter_map(|index| timeline.position(*index))
            .collect();
    };
    let selected = select(timeline, &steps, outcome, &explanation, max);
    selected
        .iter()
        .map(|candidate| candidate.position)
        .collect()
}

/// Returns at most `max` lines: the relevant entries in order, and the number of the others.
pub(crate) fn relevant_lines(
    timeline: &Timeline<'_>,
    steps: &[Step<'_>],
    outcome: &Outcome,
    max: usize,
) -> Vec<String> {
    let explanation = explanation(timeline, outcome);
    if max == 0 {
        return explanation.lines(max);
    }
    let explained: BTreeMap<_, _> = explanation
        .ranked()
        .map(|(index, line, _)| (index, line))
        .collect();
    let mut selected = select(timeline, steps, outcome, &explanation, max - 1)
        .into_iter()
        .peekable();
    let mut renderer = Renderer::new(Options::STORY.only(Domains::ALL))
        .quoted()
        .with_programs(&timeline.names);
    let mut omitted = BTreeSet::new();
    let mut lines = Vec::new();
    for (position, entry) in timeline.entries.iter().enumerate() {
        match (entry, selected.next_if(|next| next.position == position)) {
            (Entry::Record(record), None) => renderer.learn(record),
            (Entry::Record(record), Some(_)) => {
                let plain = explain::line(&mut renderer, record)
                    .map(|line| format!("{:>6} {line}", record.index));
                let ranked = explained.get(&record.index).map(ToString::to_string);
                if let Some(line) = ranked.or(plain) {
                    lines.push(with_remark(line, timeline.remark(position)));
                }
            }
            (Entry::Annotation(annotation), None) => {
                omitted.insert(kind(annotation));
            }
            (
                Entry::Annotation(annotation),
                Some(Candidate {
                    count, is_repeat, ..
                }),
            ) => {
                let repeats = if count > 1 {
                    format!("(first of {count}) ")
                } else if is_repeat {
                    "(repeated) ".to_owned()
                } else {
                    String::new()
                };
                let text = format!("{repeats}{annotation}{}", timeline.remark(position));
                let follows_omitted = omitted.remove(&kind(annotation));
                let gap = if follows_omitted { "…" } else { "" };
                let mut line = format!("{gap:>6} {}", line(annotation, &text));
                if line.len() > REMARKED_MAX && is_wait(&annotation.event) {
                    line = without_directories(&line);
                }
                lines.push(line);
            }
        }
    }
    lines.push(format!(
        "… {} other events",
        timeline.entries.len() - lines.len()
    ));
    lines
}

/// Appends a remark. A report truncates long lines, which must not remove it.
fn with_remark(mut line: String, remark: &str) -> String {
    let end = line.floor_char_boundary(REMARKED_MAX - remark.len());
    if !remark.is_empty() && end < line.len() {
        line.replace_range(end.., "…");
    }
    line + remark
}

/// Explains a failure by its records, except the notes and tasks that annotations replace.
fn explanation(timeline: &Timeline<'_>, outcome: &Outcome) -> Explanation {
    if timeline.annotations.is_empty() {
        return explain_named(timeline.records, outcome, &timeline.names);
    }
    let is_kept = |record: &&Record| {
        let entry = timeline
            .position(record.index)
            .map(|position| timeline.entries[position]);
        matches!(entry, Some(Entry::Record(_))) || matches!(record.event, TraceEvent::Disk(_))
    };
    let records: Vec<Record> = timeline.records.iter().filter(is_kept).cloned().collect();
    explain_named(&records, outcome, &timeline.names)
}

fn select(
    timeline: &Timeline<'_>,
    steps: &[Step<'_>],
    outcome: &Outcome,
    explanation: &Explanation,
    max: usize,
) -> Vec<Candidate> {
    let mut focus = Focus::new(timeline, outcome, explanation);
    let steps = &steps[..steps.partition_point(|step| step.position < focus.end)];
    let message = message(outcome);
    let calls = Calls::new(timeline, steps, focus.end, &message, &focus.keys);
    let faults = rank_faults(&timeline.entries[..focus.end], &focus.anchors, &calls.hosts);
    let has_calls = calls
        .classes
        .values()
        .any(|(class, _)| *class != Class::Write);
    let hides_library = has_calls && user_message(outcome).is_some();
    let retried = order_retries(retries(timeline, focus.end), &focus.anchors, max);
    let fatal = fatal_errors(&timeline.entries[..focus.end]);
    let subjects = focus.anchors.clone();
    focus.anchors.extend(faults.iter().take(FAULT_ANCHORS_MAX));
    let mut classes = explained(timeline, explanation, &calls, hides_library);
    for records in classes.values_mut() {
        records.retain(|record| record.position < focus.end && !faults.contains(&record.position));
    }
    classes.insert(
        Class::Fault,
        faults.iter().copied().map(Candidate::single).collect(),
    );
    let taken = retried
        .iter()
        .chain(&fatal)
        .map(|candidate| candidate.position)
        .collect();
    let members = focus.members(timeline, steps, &calls, &taken);
    let turns = call_anchors(&members, &calls, &focus.anchors);
    focus.anchors.extend(&turns);
    classes.insert(Class::Retry, retried);
    classes.insert(Class::Fatal, fatal);
    let unsaved = unsaved_replies(&timeline.entries[..focus.end], &calls);
    classes.insert(Class::Unsaved, unsaved);
    for (class, members) in members {
        // The library's writes have few lines, which belong next to the changes.
        let is_near_turns = class == Class::Write && !turns.is_empty();
        let anchors = if is_near_turns {
            &turns
        } else {
            &focus.anchors
        };
        let mut ordered = order(class, &members, anchors);
        if class == Class::Loss {
            let unread = order_losses(&timeline.entries[..focus.end], &subjects, &mut ordered);
            classes.insert(Class::UnreadLoss, unread);
        } else if class == Class::Unrelated {
            ordered.truncate(UNRELATED_MAX);
        }
        classes.entry(class).or_default().extend(ordered);
    }
    if focus.task.is_none() {
        for (class, wait) in rank_waits(&timeline.entries, outcome) {
            classes.entry(class).or_default().push(wait);
        }
    }
    let mut selected = take_turns(classes, max);
    for candidate in &mut selected {
        candidate.is_repeat |= calls.repeats.contains(&candidate.position);
    }
    selected
}

/// Returns the records of the explanation by their class, most relevant first.
fn explained<'a>(
    timeline: &Timeline<'a>,
    explanation: &Explanation,
    calls: &Calls<'a>,
    hides_library: bool,
) -> BTreeMap<Class, Vec<Candidate>> {
    let mut classes = BTreeMap::<_, Vec<_>>::new();
    for (index, _, is_subject) in explanation.ranked() {
        if let Some(position) = timeline.position(index)
            && (is_subject || is_unclassified(timeline.entries[position], hides_library))
        {
            let class = if is_subject {
                Class::Subject
            } else if calls.is_named(timeline.entries[position]) {
                Class::NamedRecord
            } else {
                Class::Record
            };
            classes
                .entry(class)
                .or_default()
                .push(Candidate::single(position));
        }
    }
    classes
}

/// Returns the text in which a failure may name objects.
fn message(outcome: &Outcome) -> Cow<'_, str> {
    if let Outcome::Violated(violation) = outcome {
        violation.detail_with_subjects()
    } else {
        user_message(outcome).unwrap_or_default().into()
    }
}

/// Returns the calls whose neighbours are relevant too, and that are nearest to the other `anchors`.
fn call_anchors(members: &Members<'_>, calls: &Calls<'_>, anchors: &[usize]) -> Vec<usize> {
    let nearest = |class| {
        let ordered = members
            .get(&class)
            .map(|lanes| order(class, lanes, anchors));
        let positions = ordered.into_iter().flatten().map(|call| call.position);
        positions
            .filter(|position| calls.anchors.contains(position))
            .take(CALL_ANCHORS_MAX)
    };
    [Class::Change, Class::Failure, Class::Named]
        .into_iter()
        .flat_map(nearest)
        .collect()
}

/// Returns the `max` candidates with the highest scores, in the order of the timeline.
fn take_turns(classes: BTreeMap<Class, Vec<Candidate>>, max: usize) -> Vec<Candidate> {
    let mut scored = Vec::new();
    for (class, candidates) in classes {
        let ranked = candidates.into_iter().take(max).enumerate();
        scored.extend(ranked.map(|(rank, candidate)| (class.score(rank), candidate)));
    }
    scored.sort_by_key(|(score, _)| Reverse(*score));
    // A record can be both a step and a part of the explanation.
    let mut positions = BTreeSet::new();
    let mut selected: Vec<_> = scored
        .into_iter()
        .filter(|(_, candidate)| positions.insert(candidate.position))
        .take(max)
        .map(|(_, candidate)| candidate)
        .collect();
    selected.sort_by_key(|candidate| candidate.position);
    selected
}

/// Sorts losses by their effect, and removes and returns the unread ones. The first crash after a
/// subject precedes the others, because only that one can find the subject's data unsynced.
fn order_losses(
    entries: &[Entry<'_>],
    subjects: &[usize],
    losses: &mut Vec<Candidate>,
) -> Vec<Candidate> {
    let effects = rank_losses(entries);
    let next_crash = |subject: &usize| Some(entries[*effects.range(*subject..).next()?.0].time());
    let next_crashes: Vec<u64> = subjects.iter().filter_map(next_crash).collect();
    let effect = |loss: &Candidate| effects.get(&loss.position).copied();
    let is_unread = |loss: &mut Candidate| effect(loss) == Some(Effect::Unread);
    let unread = losses.extract_if(.., is_unread).collect();
    losses.sort_by_key(|loss| {
        let is_next = next_crashes.contains(&entries[loss.position].time());
        (!is_next, effect(loss))
    });
    unread
}

const fn is_unclassified(entry: Entry<'_>, hides_library: bool) -> bool {
    let Entry::Record(record) = entry else {
        return false;
    };
    !matches!(
        (&record.event, hides_library),
        (TraceEvent::Fault(_), _) | (TraceEvent::Core(_), true)
    )
}

/// Returns the positions of the store calls that equal both the previous and the next call on their
/// key, as those of a polling loop do.
fn polls(entries: &[Entry<'_>]) -> BTreeSet<usize> {
    let mut last_calls = BTreeMap::new();
    let mut polls = BTreeSet::new();
    for (position, entry) in entries.iter().enumerate() {
        if let Entry::Annotation(annotation) = entry
            && let ProgramEvent::StoreCall(call) = &annotation.event
            && !call.is_error
        {
            let object = (&call.callee, call.keys.first());
            let series = (annotation.source.node, &call.caller, object);
            match last_calls.get_mut(&series) {
                Some((last, repeat)) if *last == call => {
                    polls.extend(Option::replace(repeat, position));
                }
                Some(_) | None => {
                    last_calls.insert(series, (call, None));
                }
            }
        }
    }
    polls
}

impl Focus {
    fn new(timeline: &Timeline<'_>, outcome: &Outcome, explanation: &Explanation) -> Self {
        let mut focus = Self {
            end: timeline.entries.len(),
            anchors: Vec::new(),
            task: reported_task(timeline),
            keys: BTreeSet::new(),
            clients: BTreeSet::new(),
        };
        for (index, ..) in explanation.ranked().filter(|(.., is_subject)| *is_subject) {
            if let Some(position) = timeline.position(index)
                && let Entry::Record(record) = timeline.entries[position]
                && let Some((_, operation)) = record.history_entry()
            {
                focus.anchors.push(position);
                focus.keys.extend(operation.key);
                focus.clients.insert(operation.process.to_string());
            }
        }
        if let Some(last) = focus.anchors.iter().max()
            && matches!(outcome, Outcome::Violated(_))
        {
            focus.end = last + 1;
        }
        match focus.task {
            Some(_) => focus.follow_task(timeline),
            None => focus.anchors.push(focus.end),
        }
        focus
    }

    /// Returns the steps and annotations of each class in order, except those that are `taken`.
    fn members<'a>(
        &self,
        timeline: &Timeline<'a>,
        steps: &[Step<'a>],
        calls: &Calls<'_>,
        taken: &BTreeSet<usize>,
    ) -> Members<'a> {
        let polls = polls(&timeline.entries[..self.end]);
        let dropped_reads = resumed_streams(&timeline.entries[..self.end]);
        let mut steps = steps.iter().peekable();
        let mut members = Members::new();
        let mut add = |(class, lane), position, kind| {
            let lanes = members.entry(class).or_default();
            lanes.entry(lane).or_default().push((position, kind));
        };
        for (position, entry) in timeline.entries.iter().enumerate() {
            let call = calls.classes.get(&position).copied();
            if let Some(step) = steps.next_if(|step| step.position == position) {
                if let Some(class) = classify_step(step.record).map(|class| (class, 0)).or(call) {
                    add(class, position, line_kind(&step.line));
                }
            } else if let Entry::Annotation(annotation) = *entry
                && let Some(class) = self
                    .classify(annotation, calls)
                    .or_else(|| {
                        dropped_reads
                            .contains(&position)
                            .then_some(Class::DroppedRead)
                    })
                    .map(|class| (class, 0))
                    .or(call)
                && (position < self.end || class.0 == Class::Subject)
                && !taken.contains(&position)
                && !polls.contains(&position)
            {
                add(class, position, kind(annotation));
            }
        }
        members
    }

    /// Returns whether the source is a client without a conflicting operation, such as a readiness probe.
    fn is_bystander(&self, source: &Source) -> bool {
        source.node.is_none()
            && !self.clients.is_empty()
            && !self.clients.contains(source.name.as_str())
    }

    /// Moves the focus to the events of the task, which is reported long after them.
    fn follow_task(&mut self, timeline: &Timeline<'_>) {
        for (position, entry) in timeline.entries.iter().enumerate() {
            if let Entry::Annotation(annotation) = entry
                && let ProgramEvent::Task(change) = &annotation.event
                && task(annotation) == self.task
            {
                match change {
                    TaskChange::Spawned => self.anchors.push(position),
                    TaskChange::Failed(_) | TaskChange::Panicked(_) | TaskChange::Abandoned => {
                        self.anchors.push(position);
                        self.end = position + 1;
                    }
                    TaskChange::Returned
                    | TaskChange::Dropped
                    | TaskChange::Waiting(_)
                    | TaskChange::Blocked(_)
                    | TaskChange::Unpolled(_)
                    | TaskChange::Reported
                    | TaskChange::Preempted => {}
                }
            } else if let Entry::Record(record) = entry
                && record.event == TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop })
            {
                self.end = self.end.min(position);
            }
        }
    }

    /// Returns the class of an annotation, unless it has none or its objects decide.
    fn classify(&self, annotation: &Annotation, calls: &Calls<'_>) -> Option<Class> {
        let is_subject = self.task.is_some() && task(annotation) == self.task;
        Some(match &annotation.event {
            ProgramEvent::Task(TaskChange::Reported)
            | ProgramEvent::Read { .. }
            | ProgramEvent::DroppedRead { .. }
            | ProgramEvent::Crashed(_)
            | ProgramEvent::Count { .. }
            | ProgramEvent::Snapshot(_)
            | ProgramEvent::ActorType { .. }
            | ProgramEvent::Started => return None,
            _ if is_subject => Class::Subject,
            ProgramEvent::Truncated(_) => Class::Subject,
            ProgramEvent::DroppedReceive { .. } => Class::DroppedRead,
            ProgramEvent::Log(log) => match log.level {
                Level::Error | Level::Warn => Class::Warning,
                Level::Info if mentions_leader(&log.fields.to_string()) => Class::Leader,
                Level::Info | Level::Debug if calls.is_mentioned(&log.fields.to_string()) => {
                    Class::Related
                }
                Level::Info => Class::Info,
                Level::Debug => Class::Debug,
                Level::Trace => return None,
            },
            ProgramEvent::Output { line } if severity(line).is_some() => Class::Warning,
            // An indented line usually continues a stack trace.
            ProgramEvent::Output { line } if line.starts_with(' ') => Class::Debug,
            ProgramEvent::Output { line } if mentions_leader(line) => Class::Leader,
            ProgramEvent::Output { .. } => Class::Info,
            ProgramEvent::Connection { is_error: true, .. }
                if self.is_bystander(&annotation.source) =>
            {
                return None;
            }
            ProgramEvent::Connection { is_error: true, .. }
            | ProgramEvent::TimedOut { .. }
            | ProgramEvent::Task(
                TaskChange::Failed(_) | TaskChange::Panicked(_) | TaskChange::Abandoned,
            ) => Class::Warning,
            ProgramEvent::Wrote { .. } if annotation.source.node.is_none() => Class::Request,
            ProgramEvent::Wrote { .. } | ProgramEvent::Datagram { .. } => Class::Traffic,
            ProgramEvent::Survived { .. } | ProgramEvent::Task(TaskChange::Preempted) => {
                Class::Info
            }
            // No program expects these files to survive a crash.
            ProgramEvent::Lost { path, .. } if path.starts_with("/dev/shm/") => return None,
            ProgramEvent::Lost { path, .. } if path.starts_with("/tmp/") => Class::Debug,
            ProgramEvent::Lost { .. } | ProgramEvent::Undone(_) => Class::Loss,
            ProgramEvent::DiskFailed { .. } => Class::DiskFailure,
            ProgramEvent::Connection { .. }
            | ProgramEvent::Task(_)
            | ProgramEvent::Actor { .. }
            | ProgramEvent::StoreCall(_) => return None,
        })
    }
}

/// Returns the class of a step, unless its objects decide.
const fn classify_step(record: &Record) -> Option<Class> {
    if let TraceEvent::Core(Event::Store(StoreEvent::Led { .. })) = record.event {
        Some(Class::Leader)
    } else if let TraceEvent::Core(
        Event::Membership(_)
        | Event::Failure(FailureEvent::Incident {
            severity: Severity::Warning,
            ..
        }),
    ) = record.event
    {
        // Every crash and partition causes several of these.
        Some(Class::Debug)
    } else {
        None
    }
}

/// Returns the number of the task that the failure is about.
fn reported_task(timeline: &Timeline<'_>) -> Option<u64> {
    let reported = ProgramEvent::Task(TaskChange::Reported);
    let mut annotations = timeline.annotations.iter();
    task(annotations.rfind(|annotation| annotation.event == reported)?)
}

/// Returns the last time at which the task that the failure is about was spawned, failed or was
/// abandoned.
pub(crate) fn cause_time(timeline: &Timeline<'_>) -> Option<u64> {
    let reported = reported_task(timeline)?;
    let cause = timeline.annotations.iter().copied().rfind(|annotation| {
        let is_cause = matches!(
            annotation.event,
            ProgramEvent::Task(
                TaskChange::Spawned
                    | TaskChange::Failed(_)
                    | TaskChange::Panicked(_)
                    | TaskChange::Abandoned
            )
        );
        is_cause && task(annotation) == Some(reported)
    });
    cause.map(|annotation| annotation.time)
}

fn task(annotation: &Annotation) -> Option<u64> {
    annotation.source.task.as_ref().map(|(number, _)| *number)
}

/// Returns the writes of the retries that are nearest to an anchor, within a third of `max` lines.
fn order_retries(mut retries: Vec<Retry>, anchors: &[usize], max: usize) -> Vec<Candidate> {
    retries.sort_by_key(|retry| {
        let distance = |anchor: &usize| anchor.abs_diff(retry.repeat);
        anchors.iter().map(distance).min()
    });
    let mut writes: Vec<Candidate> = Vec::new();
    for retry in &retries {
        let own = [Some(retry.first), Some(retry.repeat), retry.response];
        let is_new = |position: &usize| writes.iter().all(|write| write.position != *position);
        let new: Vec<_> = own.into_iter().flatten().filter(is_new).collect();
        if !writes.is_empty() && writes.len() + new.len() > max / 3 {
            break;
        }
        writes.extend(new.into_iter().map(|position| Candidate {
            is_repeat: retries.iter().any(|retry| retry.repeat == position),
            ..Candidate::single(position)
        }));
    }
    writes
}
