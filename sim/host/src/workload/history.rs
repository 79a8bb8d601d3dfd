//! Checks that the history that programs print can support a verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Map, Value};

/// The part that a program has in a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Host,
    Setup,
    Client,
    Check,
}

/// The way in which a history is judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Judgement {
    Set,
    Linearizability,
}

/// An operation without a completion.
struct Pending {
    is_read: bool,
    /// Whether its result depends on the state, like that of a read.
    is_conditional: bool,
    key: String,
    invoked: Duration,
}

/// The operations that the programs have printed so far.
#[derive(Default)]
pub(super) struct Tally {
    /// The operation in flight of each process.
    pending: BTreeMap<String, Pending>,
    /// The keys that have been written, and that the check has not read since.
    pub(super) unchecked_keys: BTreeSet<String>,
    /// The programs that have invoked an operation.
    pub(super) invokers: BTreeSet<&'static str>,
    /// The roles with a successful read.
    pub(super) readers: BTreeSet<Role>,
    /// The roles with any other successful operation.
    pub(super) writers: BTreeSet<Role>,
    /// Whether the result of a successful operation has revealed the state.
    pub(super) has_observed: bool,
}

/// Returns whether an object is evidently an event of a history.
pub(super) fn is_event(fields: &Map<String, Value>) -> bool {
    fields.get("type").is_some_and(|kind| kind == "invoke")
        && (fields.contains_key("op") || fields.contains_key("f"))
}

/// Makes the process of an event unique among all programs, and returns it.
pub(super) fn qualify_process(program: &str, event: &mut Map<String, Value>) -> String {
    let process = match event.get("process") {
        None => program.to_owned(),
        Some(Value::String(name)) if name == program => program.to_owned(),
        Some(Value::String(name)) => format!("{program}/{name}"),
        Some(number) => format!("{program}/{number}"),
    };
    event.insert("process".to_owned(), process.clone().into());
    process
}

/// An event, with its origin.
pub(super) struct Event<'a> {
    pub(super) program: &'static str,
    pub(super) role: Role,
    pub(super) process: String,
    pub(super) fields: &'a Map<String, Value>,
    pub(super) time: Duration,
}

impl Tally {
    /// Returns a process whose last operation has no completion.
    pub(super) fn first_pending(&self) -> Option<&String> {
        self.pending.keys().next()
    }

    /// Counts an event. The checker of the model rejects those that are invalid in themselves.
    pub(super) fn add(
        &mut self,
        event: Event<'_>,
        judgement: Judgement,
    ) -> Result<(), &'static str> {
        let text = |name: &str| event.fields.get(name).and_then(Value::as_str);
        let kind = text("type").unwrap_or_default().trim().to_ascii_lowercase();
        if kind == "invoke" {
            let key = match event.fields.get("key") {
                None | Some(Value::Null) => String::new(),
                Some(Value::String(key)) => key.clone(),
                Some(number) => number.to_string(),
            };
            let operation = text("op").or(text("f"));
            let pending = Pending {
                is_read: matches!(operation, Some("read" | "get")),
                is_conditional: matches!(operation, Some("cas" | "acquire")),
                key,
                invoked: event.time,
            };
            self.invokers.insert(event.program);
            if self.pending.insert(event.process, pending).is_some() {
                return Err(
                    "its previous operation has no completion: print `info` after a \
                            timeout, and give each thread a `process` of its own",
                );
            }
        } else if let Some(pending) = self.pending.remove(&event.process)
            && kind == "ok"
        {
            if pending.invoked == event.time && judgement == Judgement::Linearizability {
                return Err(
                    "it was written together with its invocation, so the order of events \
                            is lost: flush standard output after each line",
                );
            }
            self.has_observed |= pending.is_read || pending.is_conditional;
            if pending.is_read {
                self.readers.insert(event.role);
                if event.role == Role::Check {
                    self.unchecked_keys.remove(&pending.key);
                }
            } else {
                self.writers.insert(event.role);
                self.unchecked_keys.insert(pending.key);
            }
        }
        Ok(())
    }
}
