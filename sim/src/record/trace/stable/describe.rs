//! Describes one record without the fields that depend on the schedule.
//!
//! Events are read through their serialized form. Its variant and field names are a stored
//! format, so the text is as stable as trace files are.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value};
use steadfast_base::event::{Event, ProcessEvent};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;
use steadfast_base::types::{
    ExitReason, FailureId, Key as RegistryKey, Member, Metadata, ProcessId,
};

use crate::trace::render::OneLine;
use crate::trace::subject::{subject, without_counters};
use crate::trace::{Record, TraceEvent};

/// Fields whose values depend on timing, on randomness or on unrelated work, as
/// `(event family, field)`.
const UNSTABLE: &[(&str, &str)] = &[
    ("Lock", "ahead"),
    ("Lock", "held"),
    ("Lock", "queue"),
    ("Lock", "waited"),
    ("Election", "ahead"),
    ("Election", "led"),
    ("Election", "revision"),
    ("Election", "waited"),
    ("Barrier", "arrived"),
    ("Consensus", "took"),
    ("Consensus", "waited"),
    ("Session", "process"),
    ("Registry", "missed"),
    ("Registry", "revision"),
    ("Supervision", "delay"),
    ("Supervision", "in_window"),
    ("Supervision", "index"),
    ("Fault", "after"),
];

/// A family of events that has its own sections.
struct Family {
    /// The name of the serialized variant.
    name: &'static str,
    title: &'static str,
    /// The fields that name the object of an event.
    object_fields: &'static [&'static str],
}

impl Family {
    const fn new(
        name: &'static str,
        title: &'static str,
        object_fields: &'static [&'static str],
    ) -> Self {
        Self {
            name,
            title,
            object_fields,
        }
    }
}

/// The event families in the order of their sections. Other families follow, titled by their own
/// names.
const FAMILIES: &[Family] = &[
    Family::new("Lock", "lock", &["lock"]),
    Family::new("Election", "election", &["election"]),
    Family::new("Barrier", "barrier", &["barrier"]),
    Family::new("Counter", "counter", &["counter"]),
    Family::new("Consensus", "consensus", &["instance"]),
    Family::new("Session", "sessions", &[]),
    Family::new("Registry", "registry", &["registry", "key"]),
    Family::new("Supervision", "supervisor", &["supervisor"]),
    Family::new("Process", "process", &["process"]),
    Family::new("Failure", "failures", &[]),
];

/// The heading of the events about one object.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Section {
    rank: usize,
    title: String,
}

impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title)
    }
}

/// A sequence of events within a section and a node. Events of different threads are
/// treated as concurrent.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Thread {
    /// A lock request or a candidacy that has its fencing token.
    Request { token: u64, session: u64 },
    /// The events of a session that carry no token.
    Session(u64),
    /// One counter operation.
    Revision(u64),
    /// A process, failure, observer or member; empty for the node as a whole.
    Other(String),
}

impl Thread {
    pub(super) const fn token(&self) -> Option<u64> {
        match self {
            Self::Request { token, .. } => Some(*token),
            Self::Session(_) | Self::Revision(_) | Self::Other(_) => None,
        }
    }

    /// Returns the store revision that orders this thread among the others.
    pub(super) const fn order(&self) -> Option<u64> {
        match self {
            Self::Revision(revision) => Some(*revision),
            Self::Request { .. } | Self::Session(_) | Self::Other(_) => self.token(),
        }
    }

    fn from_fields(family: &str, fields: &Fields) -> Self {
        let number = |name: &str| fields.get(name).and_then(Value::as_u64);
        let token = number("token").or_else(|| number("term"));
        let field = match (family, number("session"), token, number("revision")) {
            (_, Some(session), Some(token), _) => return Self::Request { token, session },
            (_, Some(session), None, _) => return Self::Session(session),
            ("Counter", _, _, Some(revision)) => return Self::Revision(revision),
            ("Election", ..) => "observer",
            ("Failure", ..) => "failure",
            ("Membership", ..) => "member",
            ("Process", ..) => "process",
            ("Registry", ..) => "peer",
            _ => return Self::Other(String::new()),
        };
        Self::Other(fields.get(field).map(Value::to_string).unwrap_or_default())
    }
}

/// A boundary of the time during which a lock or a leadership is held.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Hold {
    Starts,
    Ends,
}

/// One event, with its identifiers not yet renumbered.
pub(super) struct Line {
    /// The position of the record in the trace.
    pub(super) position: usize,
    pub(super) node: Option<NodeId>,
    pub(super) thread: Thread,
    pub(super) hold: Option<Hold>,
    pub(super) text: String,
}

type Fields = BTreeMap<String, Value>;

/// Turns records into lines, naming processes by their paths.
pub(super) struct Describer<'a> {
    paths: BTreeMap<ProcessId, &'a Label>,
}

impl<'a> Describer<'a> {
    pub(super) fn new(records: &'a [Record]) -> Self {
        let mut paths = BTreeMap::new();
        for Record { event, .. } in records {
            if let TraceEvent::Core(Event::Process(ProcessEvent::Spawned {
                process, path, ..
            })) = event
            {
                paths.insert(*process, path);
            }
        }
        Self { paths }
    }

    /// Returns `true` for the events of the process that follows a cluster's registry backend, which
    /// the snapshots of earlier releases lack.
    pub(super) fn is_backend_agent(&self, record: &Record) -> bool {
        let is = |process, path| {
            self.paths
                .get(&process)
                .is_some_and(|known| known.as_str() == path)
        };
        if let TraceEvent::Core(Event::Supervision(event)) = &record.event {
            let (supervisor, child) = subject(event);
            is(supervisor, "system/names") && child.is_some_and(|child| child.as_str() == "backend")
        } else if let TraceEvent::Core(Event::Process(event)) = &record.event {
            let (ProcessEvent::Spawned { process, .. }
            | ProcessEvent::Exited { process, .. }
            | ProcessEvent::MessageDiscarded { process, .. }) = event;
            is(*process, "system/names/backend")
        } else {
            false
        }
    }

    pub(super) fn describe(&self, position: usize, record: &Record) -> (Section, Line) {
        let (family, variant, mut fields) = flatten(&record.event);
        let thread = Thread::from_fields(&family, &fields);
        let rank = FAMILIES.iter().position(|known| known.name == family);
        let (heading, object_fields) = match rank {
            Some(rank) => (
                FAMILIES[rank].title.to_owned(),
                FAMILIES[rank].object_fields,
            ),
            None => (words(&family), &[][..]),
        };
        let mut title = vec![heading];
        for name in object_fields {
            let value = fields.remove(*name);
            title.extend(value.map(|value| self.value(name, &value, record.node)));
        }
        let mut details = Vec::new();
        for (name, value) in &fields {
            let is_empty = value.is_null() || value.as_object().is_some_and(Map::is_empty);
            let repeats_title = family == "Process" && name == "path";
            let is_unstable = UNSTABLE.contains(&(family.as_str(), name.as_str()))
                || (variant == "PeerSynced" && name == "entries");
            if is_empty || repeats_title || is_unstable {
                continue;
            }
            let name = match (family.as_str(), name.as_str()) {
                ("Election", "term") => "token",
                ("Barrier", "generation") | ("Consensus", "index") => "revision",
                (_, name) => name,
            };
            let value = self.value(name, value, record.node);
            details.push(format!("{} {value}", name.replace('_', " ")));
        }
        let mut text = words(&variant);
        if !details.is_empty() {
            text = format!("{text}: {}", details.join(", "));
        }
        let section = Section {
            rank: rank.unwrap_or(FAMILIES.len()),
            title: OneLine(&title.join(" ")).to_string(),
        };
        let line = Line {
            position,
            node: record.node,
            thread,
            hold: match variant.as_str() {
                "Granted" | "Elected" | "Resumed" => Some(Hold::Starts),
                "Released" | "Resigned" | "Lost" => Some(Hold::Ends),
                _ => None,
            },
            text: OneLine(&text).to_string(),
        };
        (section, line)
    }

    /// Returns the text of the field `name` of an event on `node`.
    fn value(&self, name: &str, value: &Value, node: Option<NodeId>) -> String {
        if let Ok(process) = ProcessId::deserialize(value)
            && value.is_object()
        {
            return self.process(process, node);
        }
        let typed = match name {
            "candidate" | "peer" => display_as::<NodeId>(value),
            "failure" => display_as::<FailureId>(value),
            "key" => display_as::<RegistryKey>(value).map(|key| format!("\"{key}\"")),
            "member" => display_as::<Member>(value),
            "metadata" => display_as::<Metadata>(value),
            "reason" => display_as::<ExitReason>(value),
            _ => None,
        };
        let is_variant = |text: &str| {
            const NAMES: [&str; 12] = [
                "auto_shutdown",
                "cause",
                "end",
                "how",
                "keys",
                "kind",
                "phase",
                "restart",
                "rule",
                "severity",
                "shutdown",
                "strategy",
            ];
            (name.is_empty() || NAMES.contains(&name)) && text.starts_with(char::is_uppercase)
        };
        typed.unwrap_or_else(|| match value {
            Value::String(text) if is_variant(text) => words(text),
            Value::String(text) => format!("\"{text}\""),
            Value::Array(items) => {
                let items: Vec<_> = items
                    .iter()
                    .map(|item| self.value("", item, node))
                    .collect();
                format!("[{}]", items.join(", "))
            }
            Value::Object(fields) => match Duration::deserialize(value) {
                Ok(duration) => format!("{duration:?}"),
                Err(_) => {
                    // `serde_json` keeps insertion order if any crate enables that feature.
                    let sorted: BTreeMap<_, _> = fields.iter().collect();
                    let field = |(name, value): (&String, &Value)| {
                        let inner = if is_variant(name) { "" } else { name };
                        format!("{} {}", words(name), self.value(inner, value, node))
                    };
                    sorted.into_iter().map(field).collect::<Vec<_>>().join(" ")
                }
            },
            Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
        })
    }

    /// Returns the path of a process, without the counters in the names of dynamic children.
    fn process(&self, process: ProcessId, node: Option<NodeId>) -> String {
        let path = self.paths.get(&process).map_or("?", |path| path.as_str());
        let path = without_counters(path);
        if node == Some(process.node) {
            format!("\"{path}\"")
        } else {
            format!("\"{path}\" on {}", process.node)
        }
    }
}

fn display_as<'de, T: Deserialize<'de> + fmt::Display>(value: &'de Value) -> Option<String> {
    T::deserialize(value).ok().map(|typed| typed.to_string())
}

/// Returns the names of the two innermost enum variants of an event, and its fields.
fn flatten(event: &TraceEvent) -> (String, String, Fields) {
    let mut value = serde_json::to_value(event).expect("every event has a JSON form");
    let mut family = String::new();
    let mut variant = String::new();
    loop {
        let (name, inner) = match value {
            Value::String(unit) => (unit, Value::Null),
            Value::Object(map) if map.keys().any(|key| key.starts_with(char::is_uppercase)) => {
                map.into_iter().next().expect("a variant has one key")
            }
            Value::Object(map) => return (family, variant, map.into_iter().collect()),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => {
                return (family, variant, Fields::new());
            }
        };
        family = std::mem::replace(&mut variant, name);
        value = inner;
    }
}

/// Converts `ChildStarted` to `child started`.
fn words(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push(' ');
        }
        text.extend(letter.to_lowercase());
    }
    text
}
