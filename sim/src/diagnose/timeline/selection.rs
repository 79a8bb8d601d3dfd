//! Selects the entries of a timeline that led to a failure.
//!
//! Each entry belongs to a class, by its type. Within a class, entries are ordered by their distance
//! from an *anchor*: the failure, a record that it refers to, or an effective fault. Repetitions count
//! as more distant, and losses are first ordered by their [effect](super::losses). Classes then take
//! turns, in proportion to their weights.

use std::cmp::Reverse;

use steadfast::__private::collections::{CompactSort, SortedMap, SortedSet};
use steadfast::Label;
use steadfast::event::{Event, FailureEvent, StoreEvent};
use steadfast::failure::Severity;

use super::application::{Step, user_message};
use super::faults::rank_faults;
use super::losses::{Effect, rank_losses};
use super::output::{mentions_leader, severity};
use super::retries::{Retry, retries};
use super::{Entry, Timeline, line};
use crate::diagnose::explain::{self, Explanation, explain_named, has_name, names_in};
use crate::record::Outcome;
use crate::trace::annotation::{Annotation, Level, ProgramEvent, Source, TaskChange};
use crate::trace::render::{Domains, Options, Renderer};
use crate::trace::{NodeEvent, Phase, Record, RunEvent, TraceEvent};

/// The number of the most relevant fault events that are anchors.
const FAULT_ANCHORS_MAX: usize = 6;

/// The number of occurrences up to which an event counts as rare.
const RARE_MAX: usize = 2;

/// The time before its exit, in nanoseconds, in which a host's errors count as the cause.
const EXIT_WINDOW: u64 = 1_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    /// A record that the failure refers to, or an event of the task that it is about.
    Subject,
    /// An error that a host printed just before it exited and stayed down.
    Fatal,
    Fault,
    /// A change of leader, or a line that may announce one.
    Leader,
    /// A write of a [`Retry`].
    Retry,
    Warning,
    Loss,
    /// A loss that the program does not seem to have noticed.
    UnreadLoss,
    /// A call that a disk fault has failed.
    DiskFailure,
    /// A step of an actor that the failure is about.
    Actor,
    OtherActor,
    /// A store call or a [`Step`] on an object that the failure is about.
    Call,
    OtherCall,
    Info,
    /// Any other record of the [`Explanation`].
    Record,
    /// A TCP write of a client.
    Request,
    Traffic,
    Debug,
}

impl Class {
    /// Returns the score of the entry with this rank in the class. It falls hyperbolically from that
    /// of the first entry, so that a large class cannot displace the first entries of the others.
    const fn score(self, rank: usize) -> usize {
        let (first, halved_at) = match self {
            Self::Subject => (1_000, 8),
            Self::Fatal => (980, 4),
            Self::Fault => (950, 6),
            Self::Leader => (910, 4),
            Self::Call => (760, 10),
            Self::OtherCall => (640, 12),
            Self::Retry => (920, 6),
            Self::Warning => (900, 5),
            Self::Loss => (940, 6),
            Self::UnreadLoss => (600, 2),
            Self::DiskFailure => (940, 4),
            Self::Actor => (700, 12),
            Self::OtherActor => (520, 8),
            Self::Info => (650, 10),
            Self::Record => (550, 6),
            Self::Request => (680, 4),
            Self::Traffic => (480, 8),
            Self::Debug => (480, 5),
        };
        first * halved_at / (halved_at + rank)
    }
}

/// An entry that may be selected.
#[derive(Clone, Copy)]
struct Candidate {
    position: usize,
    /// The number of similar entries that it stands for, including itself.
    count: usize,
    /// Whether it is the second request of a [`Retry`].
    is_repeat: bool,
}

impl Candidate {
    const fn single(position: usize) -> Self {
        Self {
            position,
            count: 1,
            is_repeat: false,
        }
    }
}

/// The parts of a run that a failure is about.
struct Focus {
    /// The position from which no entry is relevant.
    end: usize,
    anchors: Vec<usize>,
    task: Option<u64>,
    /// The keys of the conflicting operations, or else those that [`Focus::infer_keys`] finds.
    keys: SortedSet<Label>,
    /// The clients of the conflicting operations.
    clients: SortedSet<String>,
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
    let explained: SortedMap<_, _> = explanation
        .ranked()
        .map(|(index, line, _)| (index, line))
        .collect();
    let mut selected = select(timeline, steps, outcome, &explanation, max - 1)
        .into_iter()
        .peekable();
    let mut renderer = Renderer::new(Options::STORY.only(Domains::ALL))
        .quoted()
        .with_programs(&timeline.names);
    let mut omitted = SortedSet::new();
    let mut lines = Vec::new();
    for (position, entry) in timeline.entries.iter().enumerate() {
        match (entry, selected.next_if(|next| next.position == position)) {
            (Entry::Record(record), None) => renderer.learn(record),
            (Entry::Record(record), Some(_)) => {
                let plain = explain::line(&mut renderer, record)
                    .map(|line| format!("{:>6} {line}", record.index));
                lines.extend(
                    explained
                        .get(&record.index)
                        .map(ToString::to_string)
                        .or(plain)
                        .map(|line| line + timeline.remark(position)),
                );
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
                lines.push(format!("{gap:>6} {}", line(annotation, &text)));
            }
        }
    }
    lines.push(format!(
        "… {} other events",
        timeline.entries.len() - lines.len()
    ));
    lines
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
    let single = Candidate::single;
    let mut focus = Focus::new(timeline, outcome, explanation);
    let faults = rank_faults(&timeline.entries[..focus.end], &focus.anchors, &focus.keys);
    let steps = &steps[..steps.partition_point(|step| step.position < focus.end)];
    let has_calls = !steps.is_empty() || timeline.annotations.iter().any(|it| key(it).is_some());
    let hides_library = has_calls && user_message(outcome).is_some();
    let retried = order_retries(retries(timeline, focus.end), &focus.anchors, max);
    let fatal = fatal_errors(&timeline.entries[..focus.end]);
    let subjects = focus.anchors.clone();
    focus.anchors.extend(faults.iter().take(FAULT_ANCHORS_MAX));
    let mut classes = SortedMap::<Class, Vec<Candidate>>::new();
    classes.insert(Class::Fault, faults.iter().copied().map(single).collect());
    for (index, _, is_subject) in explanation.ranked() {
        if let Some(position) = timeline.position(index)
            && position < focus.end
            && !faults.contains(&position)
            && (is_subject || is_unclassified(timeline.entries[position], hides_library))
        {
            let class = if is_subject {
                Class::Subject
            } else {
                Class::Record
            };
            classes.entry(class).or_default().push(single(position));
        }
    }
    let taken = retried.iter().chain(&fatal).map(|it| it.position).collect();
    let members = focus.members(timeline, steps, &taken);
    classes.insert(Class::Retry, retried);
    classes.insert(Class::Fatal, fatal);
    for (class, members) in members {
        let mut ordered = order(class, &members, &focus.anchors);
        if class == Class::Loss {
            let unread = order_losses(&timeline.entries[..focus.end], &subjects, &mut ordered);
            classes.insert(Class::UnreadLoss, unread);
        }
        classes.entry(class).or_default().extend(ordered);
    }
    let mut scored = Vec::new();
    for (class, candidates) in classes {
        let ranked = candidates.into_iter().take(max).enumerate();
        scored.extend(ranked.map(|(rank, candidate)| (class.score(rank), candidate)));
    }
    scored.compact_sort_by_key(|(score, _)| Reverse(*score));
    // A record can be both a step and a part of the explanation.
    let mut positions = SortedSet::new();
    let mut selected: Vec<_> = scored
        .into_iter()
        .filter(|(_, candidate)| positions.insert(candidate.position))
        .take(max)
        .map(|(_, candidate)| candidate)
        .collect();
    selected.compact_sort_by_key(|candidate| candidate.position);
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
    losses.compact_sort_by_key(|loss| {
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

/// Returns the key of an actor or of a store call.
const fn key(annotation: &Annotation) -> Option<&Label> {
    if let ProgramEvent::Actor { key, .. } | ProgramEvent::StoreCall { key, .. } = &annotation.event
    {
        Some(key)
    } else {
        None
    }
}

/// Returns the positions of the store calls that equal both the previous and the next call on their
/// key, as those of a polling loop do.
fn polls(entries: &[Entry<'_>]) -> SortedSet<usize> {
    let mut last_calls = SortedMap::new();
    let mut polls = SortedSet::new();
    for (position, entry) in entries.iter().enumerate() {
        if let Entry::Annotation(annotation) = entry
            && let ProgramEvent::StoreCall {
                caller,
                key,
                text,
                is_error: false,
            } = &annotation.event
        {
            let series = (annotation.source.node, caller, key);
            match last_calls.get_mut(&series) {
                Some((last, repeat)) if *last == text => {
                    polls.extend(Option::replace(repeat, position));
                }
                Some(_) | None => {
                    last_calls.insert(series, (text, None));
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
            keys: SortedSet::new(),
            clients: SortedSet::new(),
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
        if focus.keys.is_empty() {
            focus.infer_keys(timeline, user_message(outcome).unwrap_or_default());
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

    /// Takes the names in the user's message, and the keys of the last actor, store call and failed
    /// store call, because an assertion usually checks the result of the call before it.
    fn infer_keys(&mut self, timeline: &Timeline<'_>, message: &str) {
        let names = names_in(message);
        self.keys
            .extend(names.iter().map(|name| Label::from((*name).to_owned())));
        let kinds: [fn(&ProgramEvent) -> bool; 3] = [
            |event| matches!(event, ProgramEvent::Actor { .. }),
            |event| matches!(event, ProgramEvent::StoreCall { .. }),
            |event| matches!(event, ProgramEvent::StoreCall { is_error: true, .. }),
        ];
        for is_kind in kinds {
            let last = timeline
                .annotations
                .iter()
                .copied()
                .rfind(|it| is_kind(&it.event));
            self.keys.extend(last.and_then(key).cloned());
        }
    }

    /// Returns the steps and annotations of each class in order, except those that are `taken`.
    fn members<'a>(
        &self,
        timeline: &Timeline<'a>,
        steps: &[Step<'a>],
        taken: &SortedSet<usize>,
    ) -> SortedMap<Class, Vec<(usize, Kind<'a>)>> {
        let polls = polls(&timeline.entries[..self.end]);
        let mut steps = steps.iter().peekable();
        let mut members = SortedMap::<Class, Vec<_>>::new();
        for (position, entry) in timeline.entries.iter().enumerate() {
            if let Some(step) = steps.next_if(|step| step.position == position) {
                let kind = Kind {
                    program: None,
                    text: without_values(&step.line),
                    line: None,
                };
                members
                    .entry(self.classify_step(step.record))
                    .or_default()
                    .push((position, kind));
            } else if let Entry::Annotation(annotation) = *entry
                && let Some(class) = self.classify(annotation)
                && (position < self.end || class == Class::Subject)
                && !taken.contains(&position)
                && !polls.contains(&position)
            {
                members
                    .entry(class)
                    .or_default()
                    .push((position, kind(annotation)));
            }
        }
        members
    }

    fn classify_step(&self, record: &Record) -> Class {
        if matches!(
            record.event,
            TraceEvent::Core(Event::Store(StoreEvent::Led { .. }))
        ) {
            Class::Leader
        } else if let TraceEvent::Core(
            Event::Membership(_)
            | Event::Failure(FailureEvent::Incident {
                severity: Severity::Warning,
                ..
            }),
        ) = record.event
        {
            // Every crash and partition causes several of these.
            Class::Debug
        } else if has_name(record, |name| self.keys.contains(name)) {
            Class::Call
        } else {
            Class::OtherCall
        }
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
                    | TaskChange::Reported => {}
                }
            } else if let Entry::Record(record) = entry
                && record.event == TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop })
            {
                self.end = self.end.min(position);
            }
        }
    }

    fn classify(&self, annotation: &Annotation) -> Option<Class> {
        let is_subject = self.task.is_some() && task(annotation) == self.task;
        Some(match &annotation.event {
            ProgramEvent::Task(TaskChange::Reported)
            | ProgramEvent::Read { .. }
            | ProgramEvent::Crashed(_)
            | ProgramEvent::Count { .. }
            | ProgramEvent::Caller(_)
            | ProgramEvent::Rebalancing { .. }
            | ProgramEvent::ActorStep(_)
            | ProgramEvent::Started => return None,
            _ if is_subject => Class::Subject,
            ProgramEvent::Truncated(_) => Class::Subject,
            ProgramEvent::Task(TaskChange::Waiting(_)) if self.task.is_none() => Class::Subject,
            ProgramEvent::Log(log) => match log.level {
                Level::Error | Level::Warn => Class::Warning,
                Level::Info if mentions_leader(&log.fields.to_string()) => Class::Leader,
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
            ProgramEvent::StoreCall { key, is_error, .. }
                if *is_error || self.keys.contains(key) =>
            {
                Class::Call
            }
            ProgramEvent::StoreCall { .. } => Class::OtherCall,
            ProgramEvent::Connection { is_error: true, .. }
            | ProgramEvent::TimedOut { .. }
            | ProgramEvent::Task(
                TaskChange::Failed(_) | TaskChange::Panicked(_) | TaskChange::Abandoned,
            ) => Class::Warning,
            ProgramEvent::Wrote { .. } if annotation.source.node.is_none() => Class::Request,
            ProgramEvent::Wrote { .. } | ProgramEvent::Datagram { .. } => Class::Traffic,
            ProgramEvent::Survived { .. } => Class::Info,
            ProgramEvent::Actor { key, .. } if self.keys.contains(key) => Class::Actor,
            ProgramEvent::Actor { .. } => Class::OtherActor,
            // No program expects these files to survive a crash.
            ProgramEvent::Lost { path, .. } if path.starts_with("/dev/shm/") => return None,
            ProgramEvent::Lost { path, .. } if path.starts_with("/tmp/") => Class::Debug,
            ProgramEvent::Lost { .. } | ProgramEvent::Undone(_) => Class::Loss,
            ProgramEvent::DiskFailed { .. } => Class::DiskFailure,
            ProgramEvent::Connection { .. } | ProgramEvent::Task(_) => return None,
        })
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

/// Returns the distinct errors that the last host to exit and stay down printed just before that.
///
/// Their distance from an anchor does not rank them: a server usually names the cause first, and
/// then each layer that fails because of it. So the first leads, followed by the last and the rest.
fn fatal_errors(entries: &[Entry<'_>]) -> Vec<Candidate> {
    let Some(exit) = last_exit(entries) else {
        return Vec::new();
    };
    let start =
        entries.partition_point(|entry| entry.time() < exit.time.saturating_sub(EXIT_WINDOW));
    let mut kinds = SortedSet::new();
    let mut errors = Vec::new();
    for (position, entry) in entries.iter().enumerate().skip(start) {
        if let Entry::Record(record) = entry
            && let TraceEvent::Node(NodeEvent::Started { .. }) = record.event
            && record.node == exit.node
        {
            // The errors of an earlier incarnation did not end this one.
            kinds = SortedSet::new();
            errors.clear();
        } else if let Entry::Annotation(annotation) = entry
            && let ProgramEvent::Output { line } = &annotation.event
            && annotation.source.node == exit.node
            && severity(line) == Some(Level::Error)
        {
            let is_new = kinds.insert(kind(annotation));
            errors.extend(is_new.then_some(Candidate::single(position)));
        }
    }
    if errors.len() > 1 {
        errors[1..].rotate_right(1);
    }
    errors
}

/// Returns the last record of a node that has stopped before the stop phase, and not started again.
fn last_exit<'a>(entries: &[Entry<'a>]) -> Option<&'a Record> {
    let mut exits: Vec<&Record> = Vec::new();
    for entry in entries {
        let Entry::Record(record) = *entry else {
            continue;
        };
        if record.event == TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop }) {
            break;
        } else if let TraceEvent::Node(NodeEvent::Stopped { .. }) = record.event {
            exits.push(record);
        } else if let TraceEvent::Node(NodeEvent::Started { .. }) = record.event {
            exits.retain(|exit| exit.node != record.node);
        }
    }
    exits.pop()
}

/// Returns the writes of the retries that are nearest to an anchor, within a third of `max` lines.
fn order_retries(mut retries: Vec<Retry>, anchors: &[usize], max: usize) -> Vec<Candidate> {
    retries.compact_sort_by_key(|retry| {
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

/// A member of a class, with its distance from the nearest anchor.
#[derive(Clone, Copy)]
struct Member {
    /// Counted in half steps between the members of the class, because an anchor lies between two.
    distance: usize,
    position: usize,
}

/// Orders the members of a class, most relevant first.
///
/// The cost of an entry is its distance. A rare event or a series of warnings can explain a failure
/// from far away, and costs only the square root of that.
fn order(class: Class, members: &[(usize, Kind<'_>)], anchors: &[usize]) -> Vec<Candidate> {
    let splits: Vec<usize> = anchors
        .iter()
        .map(|anchor| members.partition_point(|(position, _)| position < anchor))
        .collect();
    let mut kinds = SortedMap::<_, Vec<Member>>::new();
    for (number, (position, kind)) in members.iter().enumerate() {
        let distances = splits
            .iter()
            .map(|split| (2 * number + 1).abs_diff(2 * split));
        let distance = distances.min().unwrap_or(0);
        kinds.entry(kind).or_default().push(Member {
            distance,
            position: *position,
        });
    }
    // The messages of a start are all rare.
    let first_anchor = anchors.iter().min().copied().unwrap_or(0);
    let mut ordered = Vec::new();
    for mut similar in kinds.into_values() {
        let count = similar.len();
        let first = similar[0].position;
        let last = similar[count - 1].position;
        similar.compact_sort_by_key(|it| (it.distance, Reverse(it.position)));
        let nearest = similar[0].distance;
        if matches!(class, Class::Warning | Class::DiskFailure) && count > RARE_MAX {
            // The first stands for the series. The last is shown only if there is room.
            ordered.push((
                nearest.isqrt(),
                Candidate {
                    count,
                    ..Candidate::single(first)
                },
            ));
            ordered.push((usize::MAX, Candidate::single(last)));
            continue;
        }
        for (repeats, Member { distance, position }) in similar.into_iter().enumerate() {
            let cost = if count <= RARE_MAX
                && (position > first_anchor
                    || matches!(
                        class,
                        Class::Warning
                            | Class::Call
                            | Class::OtherCall
                            | Class::Request
                            | Class::Traffic
                    )) {
                distance.isqrt()
            } else {
                distance
            };
            ordered.push((cost + repeats, Candidate::single(position)));
        }
    }
    ordered.compact_sort_by_key(|(cost, candidate)| (*cost, Reverse(candidate.position)));
    ordered
        .into_iter()
        .map(|(_, candidate)| candidate)
        .collect()
}

/// A key that is equal for the repetitions of an event.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Kind<'a> {
    /// The source of an annotation.
    program: Option<&'a Label>,
    /// The target of a log, or else the text without numbers.
    text: String,
    /// The line of a log's macro call.
    line: Option<u32>,
}

fn without_values(text: &str) -> String {
    text.replace(
        |character: char| !character.is_alphabetic() || character.is_ascii_hexdigit(),
        "",
    )
}

fn kind(annotation: &Annotation) -> Kind<'_> {
    let program = Some(&annotation.source.name);
    if let ProgramEvent::Log(log) = &annotation.event {
        return Kind {
            program,
            text: log.target.clone(),
            line: log.line,
        };
    }
    let mut text = annotation.to_string();
    // The line number in the text of a timeout identifies it.
    if !matches!(annotation.event, ProgramEvent::TimedOut { .. }) {
        text = without_values(&text);
    }
    Kind {
        program,
        text,
        line: None,
    }
}
