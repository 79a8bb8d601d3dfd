//! Checks that the history that programs print can support a verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Map, Value};
use steadfast_sim::__private::host::OperationCounts;

use super::availability::Availability;
use super::evidence::{Classifier, Completion};
use super::export::Export;
use super::partial_outage::Streaks;

/// The number of characters of a program's output that a report quotes.
pub(super) const QUOTED_MAX: usize = 200;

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
    Transactions {
        is_strict: bool,
    },
    Queue,
    /// Only the user's checker knows the operations.
    Custom,
}

impl Judgement {
    /// Returns the error for a workload without a check, if the model needs one.
    pub(super) const fn describe_missing_check(self) -> Option<&'static str> {
        match self {
            Self::Set => Some("the set model needs a `check` that prints the final read"),
            Self::Transactions { .. } => {
                Some("the list-append model needs a `check` that reads every key")
            }
            Self::Queue => Some("the queue model needs a `check` that prints a `drain`"),
            Self::Linearizability | Self::Custom => None,
        }
    }

    /// Returns whether the order of the events of different processes may matter.
    const fn needs_real_time(self) -> bool {
        match self {
            Self::Linearizability | Self::Custom => true,
            Self::Transactions { is_strict } => is_strict,
            Self::Set | Self::Queue => false,
        }
    }
}

/// The `type` of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EventType {
    Invoke,
    Ok,
    /// The operation has certainly had no effect.
    Fail,
    /// The outcome is indeterminate.
    Info,
    /// A missing or unknown `type`.
    Invalid,
}

/// An operation without a completion.
pub(super) struct Pending {
    pub(super) operation: String,
    pub(super) key: String,
    pub(super) argument: Value,
    pub(super) is_read: bool,
    /// Whether its effect is independent of the key's previous state.
    overwrites: bool,
    pub(super) invoked: Duration,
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
    /// The roles with a successful read, or with a conditional write that was refused.
    pub(super) readers: BTreeSet<Role>,
    /// The roles with any other successful operation.
    pub(super) writers: BTreeSet<Role>,
    has_client_tried_to_write: bool,
    /// The role that last wrote each key, except for the check, which can only erase an entry.
    last_writers: BTreeMap<String, Role>,
    /// The roles of a reader, and of a writer whose effect its result has revealed.
    observations: BTreeSet<(Role, Role)>,
    /// The processes that have invoked the addition of each key and value to a set.
    adders: BTreeMap<(String, String), BTreeSet<String>>,
    /// The first process that has read each key and value of a set without a known addition.
    early_readers: BTreeMap<(String, String), String>,
    /// The keys and values of a set's acknowledged additions.
    added: BTreeSet<(String, String)>,
    pub(super) has_repeated_value: bool,
    /// For each key that the check has used: a success if it had one, or else its last error.
    checked: BTreeMap<String, Result<(), String>>,
    pub(super) counts: OperationCounts,
    pub(super) availability: Availability,
    pub(super) streaks: Streaks,
    pub(super) classifier: Classifier,
    /// `None` before the first event.
    judgement: Option<Judgement>,
    /// The names of the clients' operations on a queue or without a model, and whether each has
    /// succeeded.
    pub(super) names: BTreeMap<String, bool>,
    /// The events, if the user's checker needs them.
    pub(super) export: Option<Export>,
}

impl Pending {
    pub(super) fn new(event: &Event<'_>, judgement: Judgement) -> Self {
        let operation = event.text("op").or(event.text("f")).unwrap_or_default();
        Self {
            operation: operation.to_owned(),
            is_read: match judgement {
                Judgement::Transactions { .. } => {
                    steps(event.value()).all(|(name, ..)| name == "r")
                }
                Judgement::Queue => operation != "enqueue",
                Judgement::Set | Judgement::Linearizability | Judgement::Custom => {
                    matches!(operation, "read" | "get")
                }
            },
            key: match event.fields.get("key") {
                None | Some(Value::Null) => String::new(),
                Some(Value::String(key)) => key.clone(),
                Some(number) => number.to_string(),
            },
            argument: event.value().clone(),
            overwrites: matches!(event.text("op"), Some("delete" | "put" | "write")),
            invoked: event.time,
        }
    }
}

/// Returns the name, the key and the value of each step of a transaction.
pub(super) fn steps(transaction: &Value) -> impl Iterator<Item = (&Value, &Value, &Value)> {
    let steps = transaction.as_array().into_iter().flatten();
    steps.map(|step| (&step[0], &step[1], &step[2]))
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

impl Event<'_> {
    fn text(&self, name: &str) -> Option<&str> {
        self.fields.get(name).and_then(Value::as_str)
    }

    pub(super) fn kind(&self) -> EventType {
        match &*self.type_name() {
            "invoke" => EventType::Invoke,
            "ok" => EventType::Ok,
            "fail" => EventType::Fail,
            "info" => EventType::Info,
            _ => EventType::Invalid,
        }
    }

    /// Returns the `type` in lowercase.
    pub(super) fn type_name(&self) -> String {
        let kind = self.text("type").unwrap_or_default();
        kind.trim().to_ascii_lowercase()
    }

    /// Returns the error of a completion, unless it is `ok`.
    pub(super) fn result(&self) -> Result<(), String> {
        if self.kind() == EventType::Ok {
            return Ok(());
        }
        let type_name = self.type_name();
        let error = self.text("error").unwrap_or(&type_name);
        Err(error.chars().take(QUOTED_MAX).collect())
    }

    pub(super) fn value(&self) -> &Value {
        self.fields.get("value").unwrap_or(&Value::Null)
    }
}

impl Tally {
    /// Returns whether the meaning of the operations is unknown, so that any may be a read.
    fn is_opaque(&self) -> bool {
        self.judgement == Some(Judgement::Custom)
    }

    /// Returns a process whose last operation has no completion.
    pub(super) fn first_pending(&self) -> Option<&String> {
        self.pending.keys().next()
    }

    /// Returns all such processes.
    pub(super) fn pending_processes(&self) -> Vec<String> {
        self.pending.keys().cloned().collect()
    }

    /// Returns whether a write of the clients has succeeded, or of the setup if they only read.
    pub(super) fn has_written(&self) -> bool {
        self.writers.contains(&Role::Client)
            || !self.has_client_tried_to_write
                && (self.is_opaque() || self.writers.contains(&Role::Setup))
    }

    /// Returns whether `reader` has observed a write of the clients, or of the setup if they only
    /// read.
    pub(super) fn has_observed(&self, reader: Role) -> bool {
        let writer = if self.has_client_tried_to_write {
            Role::Client
        } else {
            Role::Setup
        };
        self.is_opaque() || self.observations.contains(&(reader, writer))
    }

    /// Describes a value that its only adder has read before the addition. The events of different
    /// processes are not compared, because buffered output can reorder them.
    pub(super) fn describe_early_read(&self) -> Option<String> {
        let ((_, value), process) = self.early_readers.iter().find(|(member, reader)| {
            let adders = self.adders.get(*member);
            adders.is_some_and(|adders| adders.iter().eq([*reader]))
        })?;
        Some(format!(
            "{process} read the value {value} before it invoked its `add`"
        ))
    }

    /// Describes the first key on which every operation of the check has failed.
    pub(super) fn describe_unavailability(&self) -> Option<String> {
        let mut results = self.checked.iter();
        let (key, error) = results.find_map(|(key, result)| Some((key, result.as_ref().err()?)))?;
        let subject = if key.is_empty() {
            "the system".to_owned()
        } else {
            format!("the key {key:?}")
        };
        Some(format!(
            "{subject} is unavailable after the faults: no operation of check completed with `ok`\n\
             the last result: {error}\nif recovery is only slow, retry in `check`"
        ))
    }

    /// Counts an event. The checker of the model rejects those that are invalid in themselves.
    pub(super) fn add(
        &mut self,
        event: Event<'_>,
        judgement: Judgement,
    ) -> Result<(), &'static str> {
        let kind = event.kind();
        self.judgement = Some(judgement);
        if self.is_opaque() {
            self.validate(&event)?;
        }
        if let Some(export) = &mut self.export {
            export.add(&event);
        }
        if kind == EventType::Invoke {
            let pending = Pending::new(&event, judgement);
            if judgement == Judgement::Set && !pending.is_read {
                let member = (pending.key.clone(), pending.argument.to_string());
                self.adders
                    .entry(member)
                    .or_default()
                    .insert(event.process.clone());
            }
            self.has_client_tried_to_write |= event.role == Role::Client && !pending.is_read;
            self.invokers.insert(event.program);
            if self.pending.insert(event.process, pending).is_some() {
                return Err(
                    "its previous operation has no completion: print `info` after a \
                            timeout, and give each thread a `process` of its own",
                );
            }
        } else if let Some(pending) = self.pending.remove(&event.process) {
            match kind {
                EventType::Ok => self.counts.ok += 1,
                EventType::Fail => self.counts.fail += 1,
                EventType::Invoke | EventType::Info | EventType::Invalid => self.counts.info += 1,
            }
            let completion = self.classifier.complete(&pending, &event, judgement);
            self.add_evidence(&completion, event.role);
            // The drain of the check would let consumers pass that never receive anything.
            if event.role == Role::Client && (self.is_opaque() || judgement == Judgement::Queue) {
                *self.names.entry(pending.operation.clone()).or_default() |=
                    completion.evidence.is_success();
            }
            if event.role == Role::Check && self.checked.get(&pending.key) != Some(&Ok(())) {
                self.checked.insert(pending.key.clone(), event.result());
            }
            if kind != EventType::Ok {
                return Ok(());
            }
            if pending.invoked == event.time && judgement.needs_real_time() {
                return Err(
                    "it was written together with its invocation, so the order of events \
                            is lost: flush standard output after each line",
                );
            }
            if let Judgement::Transactions { .. } = judgement {
                self.add_commit(&pending, &event);
            } else {
                self.add_success(pending, &event, judgement);
            }
        }
        Ok(())
    }

    /// Rejects an event that would be invalid for every model.
    fn validate(&self, event: &Event<'_>) -> Result<(), &'static str> {
        use EventType as T;
        match event.kind() {
            T::Invoke if event.text("op").or(event.text("f")).is_some() => Ok(()),
            T::Invoke => Err("an invocation needs an `op`"),
            T::Ok | T::Fail | T::Info if self.pending.contains_key(&event.process) => Ok(()),
            T::Ok | T::Fail | T::Info => Err("its process has no operation to complete"),
            T::Invalid => Err("`type` must be invoke, ok, fail or info"),
        }
    }

    fn add_evidence(&mut self, completion: &Completion, role: Role) {
        let counts = match role {
            Role::Client => true,
            // The clients could not repeat its failures, which `describe_unavailability` judges.
            Role::Check => completion.evidence.is_success(),
            // Clients that never succeed make the sweep inconclusive, whatever the setup has achieved.
            Role::Setup | Role::Host => false,
        };
        if counts {
            self.availability.add(completion);
        }
        // Only the clients run again, so the check's operations would be no reference.
        if role == Role::Client {
            self.streaks.add(completion);
        }
    }

    /// Counts a transaction of the list-append model.
    fn add_commit(&mut self, pending: &Pending, event: &Event<'_>) {
        let mut appended = BTreeMap::<String, usize>::new();
        let result = Some(event.value()).filter(|result| !result.is_null());
        for (name, key, value) in steps(result.unwrap_or(&pending.argument)) {
            let key = key.to_string();
            if name == "append" {
                *appended.entry(key).or_default() += 1;
                continue;
            }
            self.readers.insert(event.role);
            let own = appended.get(&key).copied().unwrap_or_default();
            if value.as_array().is_some_and(|list| list.len() > own)
                && let Some(writer) = self.last_writers.get(&key)
            {
                self.observations.insert((event.role, *writer));
            }
        }
        for key in appended.into_keys() {
            self.writers.insert(event.role);
            if event.role != Role::Check {
                self.last_writers.insert(key, event.role);
            }
        }
    }

    fn add_success(&mut self, pending: Pending, event: &Event<'_>, judgement: Judgement) {
        let result = event.value();
        let is_set = judgement == Judgement::Set;
        let is_conditional = matches!(&*pending.operation, "cas" | "acquire");
        let has_sum = !is_set
            && pending.operation == "add"
            && !result.is_null()
            && *result != pending.argument;
        let reveals_state = pending.is_read || is_conditional || has_sum;
        if reveals_state && let Some(writer) = self.last_writers.get(&pending.key) {
            self.observations.insert((event.role, *writer));
        }
        if is_set && pending.is_read {
            for value in result.as_array().into_iter().flatten() {
                let member = (pending.key.clone(), value.to_string());
                if !self.adders.contains_key(&member) {
                    let reader = self.early_readers.entry(member);
                    reader.or_insert_with(|| event.process.clone());
                }
            }
        }
        if pending.is_read || is_conditional && *result == false {
            self.readers.insert(event.role);
            if event.role == Role::Check {
                self.unchecked_keys.remove(&pending.key);
            }
            return;
        }
        if is_set {
            let addition = (pending.key.clone(), pending.argument.to_string());
            self.has_repeated_value |= !self.added.insert(addition);
        }
        if event.role != Role::Check {
            self.last_writers.insert(pending.key.clone(), event.role);
        } else if pending.overwrites {
            self.last_writers.remove(&pending.key);
        }
        self.writers.insert(event.role);
        self.unchecked_keys.insert(pending.key);
    }
}
