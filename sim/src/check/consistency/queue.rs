//! Compares the messages that were enqueued with those that were delivered.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::anomaly::{
    Anomaly, DUPLICATE_MESSAGE, HIDDEN_LOSS, LOST_MESSAGE, REUSED_VALUE, UNDRAINED_QUEUE,
    UNEXPECTED_MESSAGE, abbreviate, is_ok, operation_line, precedes,
};
use crate::history::{Invocation, Operation, Outcome, Value, Vocabulary};

/// The number of messages, and of operations, that an anomaly lists.
const MESSAGES_MAX: usize = 10;
const OPERATIONS_MAX: usize = 4;

/// The guarantee of a queue for each acknowledged message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Delivery {
    /// It is delivered, perhaps repeatedly.
    AtLeastOnce,
    /// It is delivered, and no message is delivered twice.
    ExactlyOnce,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Call {
    Enqueue(Value),
    /// Has the message if the client knows it beforehand, and otherwise null.
    Dequeue(Value),
    Drain,
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Enqueue(message) => write!(f, "enqueue {message}"),
            Self::Dequeue(Value::Null) => f.write_str("dequeue"),
            Self::Dequeue(message) => write!(f, "dequeue {message}"),
            Self::Drain => f.write_str("drain"),
        }
    }
}

/// The vocabulary of queues. Each result is the list of the delivered messages.
pub(super) struct Messages;

impl Vocabulary for Messages {
    type Call = Call;
    type Answer = Value;

    fn op(&self, call: &Call) -> &str {
        match call {
            Call::Enqueue(_) => "enqueue",
            Call::Dequeue(_) => "dequeue",
            Call::Drain => "drain",
        }
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<Call, String> {
        match invocation.op {
            "enqueue" if invocation.value.is_null() => Err("enqueue needs a value".to_owned()),
            "enqueue" => Ok(Call::Enqueue(invocation.value.clone())),
            "dequeue" => Ok(Call::Dequeue(invocation.value.clone())),
            "drain" => Ok(Call::Drain),
            op => Err(format!(
                "a queue has the operations enqueue, dequeue and drain, not {op:?}"
            )),
        }
    }

    fn answer(&self, call: &Call, value: &Value) -> Result<Value, String> {
        match (call, value) {
            (Call::Enqueue(_), _) | (Call::Dequeue(Value::Null), Value::Null) => {
                Ok(Value::List(Vec::new()))
            }
            (Call::Dequeue(Value::Null), message) | (Call::Dequeue(message), Value::Null) => {
                Ok(Value::List(vec![message.clone()]))
            }
            (Call::Dequeue(message), _) if message == value => Ok(Value::List(vec![value.clone()])),
            (Call::Dequeue(_), _) => Err(format!("{call} cannot return {value}")),
            (Call::Drain, Value::List(_)) => Ok(value.clone()),
            (Call::Drain, _) => Err(format!("drain returns a list, not {value}")),
        }
    }

    fn returns_list(&self, call: &Call) -> bool {
        *call == Call::Drain
    }
}

type QueueOperation = Operation<Call, Value>;

/// The operations on one message.
#[derive(Default)]
struct Message<'a> {
    enqueues: Vec<&'a QueueOperation>,
    /// The operations that have removed it from the queue.
    deliveries: Vec<&'a QueueOperation>,
    /// Those that have returned it, but left it there until its acknowledgement.
    receipts: Vec<&'a QueueOperation>,
    /// Whether an indeterminate dequeue names it.
    may_be_removed: bool,
}

impl Message<'_> {
    fn is_acknowledged(&self) -> bool {
        self.enqueues.iter().any(|enqueue| is_ok(enqueue))
    }

    fn is_unexpected(&self) -> bool {
        self.deliveries
            .iter()
            .chain(&self.receipts)
            .any(|delivery| {
                // Buffered output can reorder the events of different processes.
                let is_later = |enqueue: &QueueOperation| {
                    enqueue.process == delivery.process && precedes(delivery, enqueue)
                };
                (self.enqueues.iter()).all(|call| call.outcome == Outcome::Failed || is_later(call))
            })
    }

    fn is_missing(&self) -> bool {
        self.is_acknowledged() && self.deliveries.is_empty() && !self.may_be_removed
    }
}

/// The operations on one queue.
#[derive(Default)]
struct Contents<'a> {
    messages: BTreeMap<&'a Value, Message<'a>>,
    /// The last successful drain that counts as final.
    drain: Option<&'a QueueOperation>,
    /// The indeterminate operations that may have removed unknown messages.
    blind_removals: Vec<&'a QueueOperation>,
}

/// Returns the anomalies of all queues, the most certain first. If there is a `final_reader`, only
/// its drains are final.
pub(super) fn check(
    operations: &[QueueOperation],
    delivery: Delivery,
    final_reader: Option<&str>,
) -> Vec<Anomaly> {
    let mut queues = BTreeMap::<&str, Contents<'_>>::new();
    // A program that acknowledges messages, with a `dequeue` that names one, only receives them with
    // its other dequeues.
    let acknowledgers: BTreeSet<_> = operations
        .iter()
        .filter(|operation| matches!(&operation.call, Call::Dequeue(message) if !message.is_null()))
        .map(|operation| (&operation.key, program(operation)))
        .collect();
    for operation in operations {
        let queue = queues.entry(&operation.key).or_default();
        let only_receives = operation.call == Call::Dequeue(Value::Null)
            && acknowledgers.contains(&(&operation.key, program(operation)));
        if !only_receives {
            queue.add(operation, final_reader);
        } else if let Outcome::Ok(Value::List(messages)) = &operation.outcome {
            for message in messages {
                queue.message(message).receipts.push(operation);
            }
        }
    }
    let mut anomalies = Vec::<Anomaly>::new();
    for anomaly in queues.values().flat_map(|queue| queue.anomalies(delivery)) {
        let is_same_kind = |known: &Anomaly| known.invariant == anomaly.invariant;
        if !anomalies.iter().any(is_same_kind) {
            anomalies.push(anomaly);
        }
    }
    // A reused value puts all other anomalies in doubt, and a hidden loss is only a possibility.
    let rank = |invariant: &str| (invariant != REUSED_VALUE, invariant == HIDDEN_LOSS);
    anomalies.sort_by_key(|anomaly| rank(anomaly.invariant));
    anomalies
}

/// Returns the program of an operation, whose threads may get new names at each of its starts.
fn program(operation: &QueueOperation) -> &str {
    let process = &*operation.process;
    process.split_once('/').map_or(process, |(name, _)| name)
}

/// Returns the reason why a history could not show a loss, if there is one.
pub(super) fn weakness(operations: &[QueueOperation]) -> Option<&'static str> {
    let is_acknowledged = |op: &QueueOperation| matches!(op.call, Call::Enqueue(_)) && is_ok(op);
    (!operations.iter().any(is_acknowledged)).then_some("no enqueue was acknowledged")
}

impl<'a> Contents<'a> {
    fn add(&mut self, operation: &'a QueueOperation, final_reader: Option<&str>) {
        match (&operation.call, &operation.outcome) {
            (Call::Enqueue(message), _) => self.message(message).enqueues.push(operation),
            (call, Outcome::Ok(Value::List(messages))) => {
                for message in messages {
                    self.message(message).deliveries.push(operation);
                }
                if *call == Call::Drain && final_reader.is_none_or(|name| operation.is_by(name)) {
                    self.drain = Some(operation);
                }
            }
            (Call::Dequeue(Value::Null) | Call::Drain, Outcome::Unknown) => {
                self.blind_removals.push(operation);
            }
            (Call::Dequeue(message), Outcome::Unknown) => {
                self.message(message).may_be_removed = true;
            }
            (_, Outcome::Ok(_) | Outcome::Failed) => {}
        }
    }

    fn message(&mut self, message: &'a Value) -> &mut Message<'a> {
        self.messages.entry(message).or_default()
    }

    fn anomalies(&self, delivery: Delivery) -> Vec<Anomaly> {
        let text = "values were enqueued twice, which would hide a loss; use a new one for each \
                    `enqueue`, also after `fail`";
        if let Some(reused) = self.find(REUSED_VALUE, text, |message| message.enqueues.len() > 1) {
            return vec![reused];
        }
        let text = "unexpected messages, which were not enqueued or whose enqueue failed";
        let unexpected = self.find(UNEXPECTED_MESSAGE, text, Message::is_unexpected);
        let is_duplicated =
            |entry: &Message<'_>| delivery == Delivery::ExactlyOnce && entry.deliveries.len() > 1;
        let duplicated = self.find(DUPLICATE_MESSAGE, "duplicated messages", is_duplicated);
        let found = [unexpected, duplicated, self.loss()];
        found.into_iter().flatten().collect()
    }

    fn loss(&self) -> Option<Anomaly> {
        let is_undrained = |message: &Message<'_>| {
            let is_drained = |drain| message.enqueues.iter().all(|call| precedes(call, drain));
            message.is_acknowledged() && !self.drain.is_some_and(is_drained)
        };
        let text = "no final `drain` succeeded after these messages, so a loss would go unnoticed";
        if let Some(undrained) = self.find(UNDRAINED_QUEUE, text, is_undrained) {
            return Some(undrained);
        }
        let messages = self.messages.values();
        let missing = messages.filter(|message| message.is_missing()).count();
        let removals = &self.blind_removals;
        // An indeterminate dequeue explains at most one missing message, and a drain any number.
        let is_certain =
            missing > removals.len() && removals.iter().all(|removal| removal.call != Call::Drain);
        let (invariant, text) = match (is_certain, removals.len()) {
            (true, 0) => (LOST_MESSAGE, "lost messages".to_owned()),
            (true, count) => (
                LOST_MESSAGE,
                format!("lost messages, of which indeterminate dequeues explain at most {count}"),
            ),
            (false, _) => (
                HIDDEN_LOSS,
                "missing messages, which an indeterminate dequeue or drain may have removed"
                    .to_owned(),
            ),
        };
        let mut anomaly = self.find(invariant, &text, Message::is_missing)?;
        let context = removals.first().copied().into_iter().chain(self.drain);
        anomaly.evidence.extend(context.map(describe));
        Some(anomaly)
    }

    /// Returns an anomaly that lists the selected messages and explains the first, if there is one.
    fn find(
        &self,
        invariant: &'static str,
        text: &str,
        is_selected: impl Fn(&Message<'a>) -> bool,
    ) -> Option<Anomaly> {
        let messages = self.messages.iter();
        let selected: Vec<_> = messages.filter(|(_, entry)| is_selected(entry)).collect();
        let (_, first) = selected.first()?;
        let listed = selected.iter().take(MESSAGES_MAX);
        let mut words: Vec<String> = listed.map(|(value, _)| value.to_string()).collect();
        words.extend(selected.get(MESSAGES_MAX).map(|_| "…".to_owned()));
        let (count, total) = (selected.len(), self.messages.len());
        let operations = first.enqueues.iter().chain(&first.deliveries);
        let operations = operations.chain(&first.receipts).copied();
        Some(Anomaly {
            invariant,
            summary: format!("{text}: {} ({count} of {total})", words.join(", ")),
            evidence: operations.take(OPERATIONS_MAX).map(describe).collect(),
        })
    }
}

fn describe(operation: &QueueOperation) -> String {
    let mut text = operation.call.to_string();
    if !operation.key.is_empty() {
        text += &format!(" of {:?}", &*operation.key);
    }
    if let (Call::Dequeue(Value::Null) | Call::Drain, Outcome::Ok(Value::List(messages))) =
        (&operation.call, &operation.outcome)
    {
        text += &format!(" -> {}", abbreviate(messages));
    }
    operation_line(operation, &text)
}
