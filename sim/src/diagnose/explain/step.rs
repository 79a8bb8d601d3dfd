//! Explains a failure that is confined to one step of a sequential workload.
//!
//! The failure message marks the step with `since record N`. Record `N` is the workload's
//! note for the step, and the library events after it are the step's effects.

use steadfast_base::event::{Event, FailureEvent, StoreEvent};

use super::relevance::Ranked;
use super::subject::{Kind, Subject, subjects};
use crate::check::builtin::Claims;
use crate::trace::{FaultEvent, Record, RunEvent, TraceEvent};

/// Prefix of notes that state an expectation. They describe the test, not the system.
const EXPECTATION: &str = "expected: ";

/// Maximum number of significant events.
const SIGNIFICANT_MAX: usize = 12;

/// Maximum number of errors, of routine events, and of events before the step.
const CONTEXT_MAX: usize = 3;

/// Maximum number of objects that [`objects`] returns.
const OBJECTS_MAX: usize = 3;

/// Ranks the note at position `start`, the events from there to the end of `records`, and
/// then the best earlier events in `ranked`.
pub(super) fn rank(records: &[Record], start: usize, ranked: &[Ranked]) -> Vec<Ranked> {
    let latest = |role: Role, max: usize| {
        let positions = (start + 1..records.len()).rev();
        positions
            .filter(move |position| Role::from_event(&records[*position].event) == Some(role))
            .take(max)
    };
    let is_note = |position: &usize| {
        matches!(
            records[*position].event,
            TraceEvent::Run(RunEvent::Note { .. })
        )
    };
    let mut earlier: Vec<_> = ranked
        .iter()
        .map(|ranked| ranked.position)
        .filter(|position| *position < start && !is_note(position))
        .collect();
    // Faults, crashes and data loss come before library events.
    earlier.sort_by_key(|position| matches!(records[*position].event, TraceEvent::Core(_)));
    let positions = (Some(start).into_iter().filter(is_note))
        .chain(latest(Role::Significant, SIGNIFICANT_MAX))
        .chain(latest(Role::Error, CONTEXT_MAX))
        .chain(earlier.into_iter().take(CONTEXT_MAX))
        .chain(latest(Role::Routine, CONTEXT_MAX));
    let ranked = |(position, score)| Ranked {
        position,
        score,
        is_direct: false,
    };
    // The scores only preserve this order.
    positions.zip((0..u32::MAX).rev()).map(ranked).collect()
}

/// The significance of an event for a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Significant,
    /// An error delivered to a caller. Retries can produce hundreds.
    Error,
    /// Accompanies nearly every step.
    Routine,
}

impl Role {
    fn from_event(event: &TraceEvent) -> Option<Self> {
        match event {
            TraceEvent::Core(Event::Store(
                StoreEvent::Stored { .. } | StoreEvent::Applied { .. },
            )) => Some(Self::Routine),
            TraceEvent::Core(Event::Failure(FailureEvent::Delivered { .. })) => Some(Self::Error),
            TraceEvent::Run(RunEvent::Note { text }) => {
                let is_check = text.starts_with(EXPECTATION) || text.starts_with(Claims::PREFIX);
                (!is_check).then_some(Self::Significant)
            }
            TraceEvent::Core(Event::Failure(FailureEvent::Settled { .. }))
            | TraceEvent::Fault(FaultEvent::Armed { .. } | FaultEvent::Effective { .. })
            | TraceEvent::Run(_)
            | TraceEvent::Task(_)
            | TraceEvent::Net(_)
            | TraceEvent::Disk(_) => None,
            TraceEvent::Core(_) | TraceEvent::Node(_) | TraceEvent::Fault(_) => {
                Some(Self::Significant)
            }
        }
    }
}

/// The classes of object, starting with the one that identifies a step best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Specificity {
    /// An object that the caller has named, such as a lock.
    Named,
    Session,
    /// A store or a member.
    Infrastructure,
    Child,
    Process,
}

/// Returns the main objects of the library events in `records`, such as `lock "archive"`.
/// Specific objects come before those that only support them, and recent before older ones.
#[must_use]
pub fn objects(records: &[Record]) -> Vec<String> {
    let mut found: Vec<(Specificity, String)> = Vec::new();
    for record in records.iter().rev() {
        let TraceEvent::Core(event) = &record.event else {
            continue;
        };
        if let Event::Store(event) = event {
            found.push((
                Specificity::Infrastructure,
                format!("store {:?}", store(event)),
            ));
        }
        subjects(record, |subject| found.extend(object(subject)));
    }
    found.sort_by_key(|(order, _)| *order);
    let mut objects = Vec::new();
    for (_, object) in found {
        if objects.len() < OBJECTS_MAX && !objects.contains(&object) {
            objects.push(object);
        }
    }
    objects
}

/// Describes a subject that the caller of the library can name, with its sort order.
fn object(subject: Subject<'_>) -> Option<(Specificity, String)> {
    let named = |order, kind: &str, name: &str| Some((order, format!("{kind} {name:?}")));
    match subject {
        Subject::Named(Kind::Lock, name) => named(Specificity::Named, "lock", name),
        Subject::Named(Kind::Election, name) => named(Specificity::Named, "election", name),
        Subject::Named(Kind::Barrier, name) => named(Specificity::Named, "barrier", name),
        Subject::Named(Kind::Counter, name) => named(Specificity::Named, "counter", name),
        Subject::Named(Kind::Consensus, name) => named(Specificity::Named, "consensus", name),
        Subject::Named(Kind::Service, name) => named(Specificity::Named, "service", name),
        Subject::Key(key) => named(Specificity::Named, "name", &key.to_string()),
        Subject::Session(session) => Some((Specificity::Session, format!("session {session}"))),
        Subject::Node(node) => Some((Specificity::Infrastructure, format!("member {node}"))),
        Subject::Child(_, name) => named(Specificity::Child, "child", name),
        Subject::Named(Kind::Path, path) => named(Specificity::Process, "process", path),
        Subject::Named(Kind::File | Kind::History | Kind::Text, _)
        | Subject::Process(_)
        | Subject::Task(_)
        | Subject::Failure(_)
        | Subject::Token(..)
        | Subject::Generation(..)
        | Subject::Observer(_)
        | Subject::View(..)
        | Subject::Entry(_)
        | Subject::Scope(_) => None,
    }
}

fn store(event: &StoreEvent) -> &str {
    let (StoreEvent::Opened { store, .. }
    | StoreEvent::Voted { store, .. }
    | StoreEvent::Led { store, .. }
    | StoreEvent::Stored { store, .. }
    | StoreEvent::Truncated { store, .. }
    | StoreEvent::Installed { store, .. }
    | StoreEvent::Applied { store, .. }) = event;
    store
}
