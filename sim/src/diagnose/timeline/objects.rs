//! The objects of a run, such as actors, locks and store keys, and the events that concern them.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::__private::audit::Callee;
use steadfast_base::event::{
    CoordinationEvent, CounterEvent, ElectionEvent, Event, LockEvent, ProcessEvent, RegistryEvent,
    SupervisionEvent,
};
use steadfast_base::types::{Cause, LockKind, ProcessId};

use super::spelling::{Spelling, Text};
use super::{Entry, Timeline};
use crate::diagnose::explain::{Kind, Subject, subjects};
use crate::trace::TraceEvent;
use crate::trace::annotation::{Action, ProgramEvent};
use crate::trace::conventions::{CLUSTER_CHILDREN, user_path};

/// The coordination primitives, with the words for them in store keys and in messages.
const PRIMITIVES: [(Kind, [&str; 3]); 5] = [
    (Kind::Lock, ["lock", "mutex", "semaphore"]),
    (Kind::Election, ["election"; 3]),
    (Kind::Barrier, ["barrier"; 3]),
    (Kind::Counter, ["counter"; 3]),
    (Kind::Consensus, ["consensus"; 3]),
];

/// A thing that a failure's message can name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Object<'a> {
    /// An actor or a cluster child, by its type and key. A local actor has an empty key.
    Child(&'a str, &'a str),
    /// One of the [`PRIMITIVES`].
    Primitive(Kind, &'a str),
    /// A registered name or a group, by its scope and name.
    Name(&'a str, &'a str),
    /// A key of the store that belongs to no other object.
    Key(&'a str),
    /// The processes with this path.
    Process(&'a str),
}

impl<'a> Object<'a> {
    /// Returns whether its holder may act on other objects.
    pub(super) const fn is_guard(self) -> bool {
        matches!(self, Self::Primitive(Kind::Lock | Kind::Election, _))
    }

    pub(super) fn of_path(path: &'a str) -> Self {
        let child = path.strip_prefix(CLUSTER_CHILDREN).and_then(Self::of_child);
        child.unwrap_or(Self::Process(path))
    }

    fn of_child(text: &'a str) -> Option<Self> {
        let (child_type, key) = text.split_once('/')?;
        Some(Self::Child(child_type, key))
    }

    fn of_callee(callee: &'a Callee) -> Option<Self> {
        match callee {
            Callee::Name(key) => Some(Self::Name(&key.scope, &key.name)),
            Callee::Election(name) => Some(Self::Primitive(Kind::Election, name)),
            _ => None,
        }
    }

    /// Returns the owner of a store key. The library's layouts are stored formats.
    fn of_key(key: &'a [u8]) -> Option<Self> {
        if let Some(rest) = key.strip_prefix(b"steadfast/registry/") {
            let (tag, rest) = take_part(rest)?.1.split_first()?;
            let (scope, rest) = take_part(rest)?;
            return match tag {
                b'n' => Some(Self::Name(scope, str::from_utf8(rest).ok()?)),
                b'g' => Some(Self::Name(scope, take_part(rest)?.0)),
                _ => None,
            };
        }
        let key = str::from_utf8(key).ok()?;
        match key.split_once('/') {
            Some(("steadfast-actors", child)) => Self::of_child(child),
            Some(("steadfast-cluster", rest)) => Self::of_child(rest.split_once('/')?.1),
            Some(("steadfast", rest)) => {
                let (recipe, rest) = rest.split_once('/')?;
                let (len, rest) = rest.split_once(':')?;
                let is_recipe = |word: &&str| recipe.contains(word);
                let mut primitives = PRIMITIVES.iter();
                let (kind, _) = primitives.find(|(_, words)| words.iter().any(is_recipe))?;
                Some(Self::Primitive(*kind, rest.get(..len.parse().ok()?)?))
            }
            Some(_) | None => Some(Self::Key(key)),
        }
    }
}

/// Splits off a string that follows its length.
fn take_part(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let (len, rest) = bytes.split_first_chunk()?;
    let (part, rest) = rest.split_at_checked(u16::from_be_bytes(*len).into())?;
    Some((str::from_utf8(part).ok()?, rest))
}

/// The objects that the entries of a timeline refer to indirectly.
pub(super) struct Catalog<'a> {
    paths: BTreeMap<ProcessId, &'a str>,
    /// The `NAME` of each cluster actor, by its Rust type.
    actor_types: &'a BTreeMap<&'a str, &'a str>,
}

impl<'a> Catalog<'a> {
    pub(super) fn new(timeline: &'a Timeline<'a>) -> Self {
        let mut paths = BTreeMap::new();
        for record in timeline.records {
            if let TraceEvent::Core(Event::Process(event)) = &record.event
                && let ProcessEvent::Spawned { process, path, .. } = event
            {
                paths.insert(*process, &**path);
            }
        }
        Self {
            paths,
            actor_types: &timeline.actor_types,
        }
    }

    /// Returns the objects that an entry concerns, starting with that of its [`action`].
    pub(super) fn objects(&self, entry: Entry<'a>) -> Vec<Object<'a>> {
        let mut objects = Vec::new();
        match entry {
            Entry::Record(record) => subjects(record, |subject| {
                // The event concerns the child, not the supervisor before it.
                if let Subject::Child(..) = subject {
                    objects.clear();
                }
                objects.extend(self.of_subject(subject));
            }),
            Entry::Annotation(annotation) => {
                if let ProgramEvent::Actor {
                    name, key, caller, ..
                } = &annotation.event
                {
                    let child_type = self.actor_types.get(&**name).copied().unwrap_or(name);
                    objects.extend([Object::Child(child_type, key), Object::of_path(caller)]);
                } else if let ProgramEvent::StoreCall(call) = &annotation.event {
                    objects.extend(call.callee.as_ref().and_then(Object::of_callee));
                    objects.extend(call.keys.iter().filter_map(|key| Object::of_key(key)));
                    objects.extend(call.is_from_user.then(|| Object::of_path(&call.caller)));
                }
            }
        }
        objects
    }

    fn of_subject(&self, subject: Subject<'a>) -> Option<Object<'a>> {
        if let Subject::Named(kind, name) = subject {
            let is_primitive = PRIMITIVES.iter().any(|(other, _)| *other == kind);
            is_primitive.then_some(Object::Primitive(kind, name))
        } else if let Subject::Key(key) = subject {
            Some(Object::Name(&key.scope, &key.name))
        } else if let Subject::Process(process) = subject {
            Some(Object::of_path(self.paths.get(&process)?))
        } else {
            None
        }
    }

    pub(super) fn spelling(&self, object: Object<'a>) -> Spelling<'a> {
        let (qualifiers, name) = match object {
            Object::Child(child_type, "") => (["actor", ""], child_type),
            Object::Child(child_type, key) => {
                let rust_type = self
                    .actor_types
                    .iter()
                    .find(|(_, name)| **name == child_type);
                (
                    [
                        child_type,
                        rust_type.map_or("", |(rust_type, _)| *rust_type),
                    ],
                    key,
                )
            }
            Object::Primitive(kind, name) => {
                let primitive = PRIMITIVES.iter().find(|(other, _)| *other == kind);
                ([primitive.map_or("", |(_, words)| words[0]), ""], name)
            }
            Object::Name(scope, name) => ([scope, ""], name),
            Object::Key(key) => (["key", ""], key),
            Object::Process(path) => (["process", ""], user_path(path).unwrap_or(path)),
        };
        Spelling { qualifiers, name }
    }

    /// Returns those of the `objects` that a message names, also by the ID of a process.
    pub(super) fn named(
        &self,
        objects: &BTreeSet<Object<'a>>,
        message: &Text<'_>,
    ) -> BTreeSet<Object<'a>> {
        let spellings = objects
            .iter()
            .map(|object| (*object, self.spelling(*object)));
        let paths = self.paths.iter();
        let processes = paths.filter(|(process, _)| message.text.contains(&process.to_string()));
        let processes = processes.map(|(_, path)| Object::of_path(path));
        processes.chain(message.select(spellings)).collect()
    }
}

/// Returns the meaning of an entry for its first object.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "most events change no holder"
)]
pub(super) fn action(entry: Entry<'_>) -> Action {
    use CoordinationEvent::{Counter, Election, Lock};
    let event = match entry {
        Entry::Annotation(annotation) => {
            return match &annotation.event {
                ProgramEvent::Actor { action, .. } => *action,
                ProgramEvent::StoreCall(call) if call.is_error => Action::Fail,
                _ => Action::Other,
            };
        }
        Entry::Record(record) => match &record.event {
            TraceEvent::Core(event) => event,
            _ => return Action::Other,
        },
    };
    match event {
        Event::Coordination(
            Lock(LockEvent::Granted {
                kind: LockKind::Mutex | LockKind::Write,
                ..
            })
            | Election(ElectionEvent::Elected { .. }),
        )
        | Event::Registry(RegistryEvent::NameRegistered { .. })
        | Event::Supervision(SupervisionEvent::ChildStarted { .. }) => Action::Acquire,
        Event::Coordination(Lock(LockEvent::Released { .. } | LockEvent::Downgraded { .. }))
        | Event::Registry(RegistryEvent::NameUnregistered {
            cause: Cause::Unregistered,
            ..
        }) => Action::Release,
        Event::Coordination(
            Lock(LockEvent::Lost { .. }) | Election(ElectionEvent::Lost { .. }),
        )
        | Event::Registry(
            RegistryEvent::NameUnregistered { .. } | RegistryEvent::ConflictLost { .. },
        )
        | Event::Supervision(SupervisionEvent::ChildExited {
            expected: false, ..
        }) => Action::Lose,
        Event::Coordination(Counter(CounterEvent::Unknown { .. })) => Action::Fail,
        _ => Action::Other,
    }
}
