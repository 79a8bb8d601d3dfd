//! Determines what a completed operation shows about the availability of the system.
//!
//! Not every `ok` shows that a system works: a read-only server can acknowledge a value that it has
//! already, or refuse a `cas`. Not every failure shows an outage: a correct one may reject both.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde_json::Value;

use super::history::{Event, EventType, Judgement, Pending, QUOTED_MAX, Role, steps};

/// A key, and a value that the clients write to it only once.
pub(super) type Member = (String, String);

/// A kind of operation that a system can stop serving independently of the others.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Named(String),
    /// A `dequeue` that asks for any message.
    Receive,
    /// A `dequeue` that names its message.
    Acknowledgement,
    ReadOnlyTransaction,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => write!(f, "{name:?} operations"),
            Self::Receive => f.write_str("\"dequeue\" operations"),
            Self::Acknowledgement => f.write_str("acknowledgements"),
            Self::ReadOnlyTransaction => f.write_str("read-only transactions"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Evidence {
    /// A success for which the system had to do the work of the operation.
    Served,
    /// A success for which it needed to change nothing.
    Answered,
    /// A failure that a correct system may cause, or a receive from an empty queue.
    Refused,
    /// Any other failure, with its error, or a receive that has missed a message.
    Denied(String),
}

impl Evidence {
    pub(super) const fn is_success(&self) -> bool {
        matches!(self, Self::Served | Self::Answered)
    }
}

/// A completed operation.
pub(super) struct Completion {
    pub(super) kind: Kind,
    /// Its key, if it has one and a model defines its meaning.
    pub(super) key: Option<String>,
    pub(super) invoked: Duration,
    pub(super) evidence: Evidence,
    /// The values that it has tried to write.
    pub(super) members: Vec<Member>,
    /// Whether it has succeeded with a value that the system had already.
    pub(super) is_resent: bool,
}

/// The state of the system, as far as the meaning of a completion depends on it.
#[derive(Default)]
pub(super) struct Classifier {
    acknowledged: BTreeSet<Member>,
    /// The values that the check has read, or a consumer has received.
    observed: BTreeSet<Member>,
    /// The values of the indeterminate operations that no read of the check has resolved.
    indeterminate: BTreeSet<Member>,
    /// The arguments that have succeeded twice, and so need not be unique.
    reusable: BTreeSet<Member>,
    /// The acknowledged messages of a queue that have not been received, each with the time of its
    /// acknowledgement.
    waiting: BTreeMap<Member, Duration>,
    /// Whether the clients print a refused `cas` or `acquire` as `ok`, and so not as `fail`.
    prints_refusals: bool,
    /// Whether the history has ended, so that the clients may send their values again.
    pub(super) is_repetition: bool,
}

impl Classifier {
    /// Returns whether the system has one of these values already.
    pub(super) fn has_any(&self, members: &[Member]) -> bool {
        members.iter().any(|member| {
            (self.acknowledged.contains(member) || self.observed.contains(member))
                && !self.reusable.contains(member)
        })
    }

    /// Classifies the completion `event` of an operation.
    pub(super) fn complete(
        &mut self,
        pending: &Pending,
        event: &Event<'_>,
        judgement: Judgement,
    ) -> Completion {
        let members = members(pending, judgement);
        let is_known = self.has_any(&members);
        let is_conditional = matches!(&*pending.operation, "cas" | "acquire" | "release");
        let evidence = match event.result() {
            Ok(()) if is_conditional && *event.value() == false => {
                self.prints_refusals = true;
                Evidence::Answered
            }
            Ok(()) if kind(pending, judgement) == Kind::Receive && event.value().is_null() => {
                if self
                    .waiting_since(&pending.key)
                    .any(|since| since <= pending.invoked)
                {
                    Evidence::Denied("no message, although one is waiting".to_owned())
                } else {
                    Evidence::Refused
                }
            }
            Ok(()) if is_known && self.is_repetition && has_unique_values(judgement) => {
                return Completion {
                    is_resent: true,
                    ..completion(pending, judgement, Evidence::Answered)
                };
            }
            Ok(()) => {
                self.add_success(pending, event, judgement, &members);
                Evidence::Served
            }
            Err(error) => {
                let is_certain = event.kind() == EventType::Fail;
                let may_exist = (members.iter()).any(|member| {
                    self.indeterminate.contains(member) && !self.reusable.contains(member)
                });
                if !is_certain && (self.is_repetition || !has_unique_values(judgement)) {
                    self.indeterminate.extend(members.iter().cloned());
                }
                let is_unmet_condition = is_conditional && !self.prints_refusals;
                let is_refusal = is_known || is_certain && (may_exist || is_unmet_condition);
                if is_refusal || self.may_block(pending, judgement) {
                    Evidence::Refused
                } else {
                    Evidence::Denied(error)
                }
            }
        };
        completion(pending, judgement, evidence)
    }

    /// Classifies an operation that has waited for its response for the whole of `timeout`.
    pub(super) fn abandon(&self, pending: &Pending, judgement: Judgement) -> Completion {
        let evidence = if self.may_block(pending, judgement) || pending.operation == "acquire" {
            Evidence::Refused
        } else {
            Evidence::Denied("no response".to_owned())
        };
        completion(pending, judgement, evidence)
    }

    /// Classifies an operation whose client has exited without its completion.
    pub(super) fn interrupt(&self, pending: &Pending, judgement: Judgement) -> Completion {
        let members = members(pending, judgement);
        let evidence = if members.is_empty() || self.has_any(&members) {
            Evidence::Refused
        } else {
            Evidence::Denied("the client exited".to_owned())
        };
        completion(pending, judgement, evidence)
    }

    /// Returns whether an operation is a receive from a queue that may be empty.
    fn may_block(&self, pending: &Pending, judgement: Judgement) -> bool {
        is_receive(pending, judgement) && self.waiting_since(&pending.key).next().is_none()
    }

    /// Returns the time of the acknowledgement of each message that waits in a queue.
    fn waiting_since(&self, queue: &str) -> impl Iterator<Item = Duration> {
        let messages = self.waiting.range((queue.to_owned(), String::new())..);
        messages.map_while(move |((key, _), time)| (key == queue).then_some(*time))
    }

    fn add_success(
        &mut self,
        pending: &Pending,
        event: &Event<'_>,
        judgement: Judgement,
        members: &[Member],
    ) {
        for member in members {
            if !self.acknowledged.insert(member.clone()) && !has_unique_values(judgement) {
                self.reusable.insert(member.clone());
            }
            if judgement == Judgement::Queue && !self.observed.contains(member) {
                self.waiting.insert(member.clone(), event.time);
            }
        }
        if event.role == Role::Check || judgement == Judgement::Queue {
            for member in returned(pending, event.value(), judgement) {
                self.waiting.remove(&member);
                self.observed.insert(member);
            }
        }
    }
}

fn kind(pending: &Pending, judgement: Judgement) -> Kind {
    match judgement {
        Judgement::Transactions { .. } if pending.is_read => Kind::ReadOnlyTransaction,
        Judgement::Queue if pending.is_read && !pending.argument.is_null() => Kind::Acknowledgement,
        Judgement::Queue if pending.operation == "dequeue" => Kind::Receive,
        Judgement::Set
        | Judgement::Linearizability
        | Judgement::Transactions { .. }
        | Judgement::Queue
        | Judgement::Custom => Kind::Named(pending.operation.chars().take(QUOTED_MAX).collect()),
    }
}

fn completion(pending: &Pending, judgement: Judgement, evidence: Evidence) -> Completion {
    let has_key = !pending.key.is_empty() && judgement != Judgement::Custom;
    Completion {
        kind: kind(pending, judgement),
        key: has_key.then(|| pending.key.clone()),
        invoked: pending.invoked,
        evidence,
        members: members(pending, judgement),
        is_resent: false,
    }
}

/// Returns whether a model requires every written value to be new, so that a second write of one
/// needs no effect.
const fn has_unique_values(judgement: Judgement) -> bool {
    !matches!(judgement, Judgement::Linearizability | Judgement::Custom)
}

fn is_receive(pending: &Pending, judgement: Judgement) -> bool {
    judgement == Judgement::Queue && pending.is_read && pending.argument.is_null()
}

/// Returns the values of an operation that a correct system need not write a second time.
pub(super) fn members(pending: &Pending, judgement: Judgement) -> Vec<Member> {
    let (key, argument) = (&pending.key, &pending.argument);
    match judgement {
        _ if pending.is_read || argument.is_null() => Vec::new(),
        Judgement::Set | Judgement::Queue => vec![(key.clone(), argument.to_string())],
        Judgement::Linearizability | Judgement::Custom => {
            vec![(key.clone(), format!("{} {argument}", pending.operation))]
        }
        Judgement::Transactions { .. } => steps(argument)
            .filter(|(name, ..)| *name == "append")
            .map(|(_, key, value)| (key.to_string(), value.to_string()))
            .collect(),
    }
}

/// Returns the values that the result of an operation shows to have been written.
fn returned(pending: &Pending, result: &Value, judgement: Judgement) -> Vec<Member> {
    let listed = |key: String, list: &Value| -> Vec<Member> {
        let values = list.as_array().into_iter().flatten();
        values.map(|item| (key.clone(), item.to_string())).collect()
    };
    match judgement {
        Judgement::Transactions { .. } => steps(result)
            .filter(|(name, ..)| *name == "r")
            .flat_map(|(_, key, list)| listed(key.to_string(), list))
            .collect(),
        Judgement::Queue if pending.operation == "dequeue" => [&pending.argument, result]
            .map(|message| (pending.key.clone(), message.to_string()))
            .into(),
        Judgement::Set | Judgement::Queue if pending.is_read => listed(pending.key.clone(), result),
        Judgement::Set | Judgement::Queue | Judgement::Linearizability | Judgement::Custom => {
            Vec::new()
        }
    }
}
