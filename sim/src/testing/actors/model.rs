//! The sequential specification that an actor's own handler defines.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use serde::Serialize;
use steadfast::__private::{replayed, values_of};
use steadfast::Label;
use steadfast::actor::ClusterActor;

use super::handling_order::{HandlingOrder, Position};
use super::requests::{OPERATION, Replayed, Requests};
use crate::check::linearizability::Model;
use crate::history::{Invocation, Value, Vocabulary};

type Handler = dyn Fn(&Call, Option<&[u8]>) -> Option<Replayed> + Send + Sync;

/// The model is not generic, so that the search is compiled once, with this crate's optimizations.
#[derive(Clone)]
pub(super) struct ActorModel {
    call: Arc<dyn Fn(Label, u64) -> Call + Send + Sync>,
    handler: Arc<Handler>,
    initial: State,
    /// If set, calls are valid only in this order.
    order: Option<HandlingOrder>,
}

impl ActorModel {
    pub(super) fn new<A: ClusterActor>(requests: Arc<dyn Requests<A>>) -> Self {
        let messages = requests.clone();
        Self {
            call: Arc::new(move |key, number| {
                let message = messages.message(number);
                Call {
                    key,
                    // A message that cannot be serialized equals no other.
                    digest: values_of(&message).unwrap_or(number),
                    text: json(&message),
                    identity: Some(number),
                    number: Uncompared(number),
                }
            }),
            handler: Arc::new(move |call, state| {
                requests.replay(call.key.clone(), state, call.number.0)
            }),
            initial: State {
                encoded: None,
                positions: Vec::new(),
                show: Uncompared(|state| json(&state.map_or_else(|| Some(A::default()), replayed))),
            },
            order: None,
        }
    }

    /// Returns the model that accepts one actor's calls only in this order.
    pub(super) fn restricted_to(&self, order: HandlingOrder) -> Self {
        Self {
            order: Some(order),
            ..self.clone()
        }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Call {
    key: Label,
    text: String,
    pub(super) digest: u64,
    /// Distinguishes calls whose messages serialize equally, but may differ in a skipped field.
    identity: Option<u64>,
    /// The number from which the message is built.
    number: Uncompared<u64>,
}

impl Call {
    /// Returns a copy that equals those of all calls with the same serialized message. A search then
    /// does not try each of their orders, and may miss the only valid one.
    pub(super) fn interchangeable(&self) -> Self {
        Self {
            identity: None,
            ..self.clone()
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{OPERATION} {}", self.text)
    }
}

type Show = fn(Option<&[u8]>) -> String;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct State {
    /// `None` if the actor is new or deleted.
    encoded: Option<Vec<u8>>,
    /// The progress in the model's order, if it has one.
    positions: Vec<Position>,
    show: Uncompared<Show>,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.show.0(self.encoded.as_deref()))
    }
}

/// A field that derived comparisons ignore.
#[derive(Clone, Copy)]
struct Uncompared<T>(T);

impl<T> PartialEq for Uncompared<T> {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl<T> Eq for Uncompared<T> {}

impl<T> PartialOrd for Uncompared<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Uncompared<T> {
    fn cmp(&self, _other: &Self) -> Ordering {
        Ordering::Equal
    }
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_else(|error| format!("<{error}>"))
}

impl Vocabulary for ActorModel {
    type Call = Call;
    type Answer = String;

    fn op(&self, _call: &Call) -> &str {
        OPERATION
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<Call, String> {
        let (Some(key), Value::Int(number)) = (invocation.key, invocation.value) else {
            let value = invocation.value;
            return Err(format!("a call takes a key and a number, not {value}"));
        };
        Ok((self.call)(key.clone(), number.unsigned_abs()))
    }

    fn answer(&self, _call: &Call, value: &Value) -> Result<String, String> {
        match value {
            Value::Text(text) => Ok(text.to_string()),
            // Clients record the text of an integer as an integer.
            Value::Int(number) => Ok(number.to_string()),
            Value::Null | Value::Bool(_) | Value::List(_) => {
                Err(format!("a reply is a text or a number, not {value}"))
            }
        }
    }
}

impl Model for ActorModel {
    type State = State;

    fn initial(&self) -> State {
        self.initial.clone()
    }

    fn step(&self, state: &State, call: &Call, answer: Option<&String>) -> Option<State> {
        let positions = match &self.order {
            Some(order) => order.advance(&state.positions, call.digest)?,
            None => Vec::new(),
        };
        let (encoded, reply) = (self.handler)(call, state.encoded.as_deref())?;
        let next = State {
            encoded,
            positions,
            show: state.show,
        };
        answer.is_none_or(|answer| *answer == reply).then_some(next)
    }

    fn observes_only(&self, _call: &Call, _answer: Option<&String>) -> bool {
        false
    }

    fn overwrites(&self, _call: &Call, _answer: Option<&String>) -> bool {
        false
    }

    fn heap_bytes(&self, state: &State) -> usize {
        state.encoded.as_ref().map_or(0, Vec::len) + size_of_val(&*state.positions)
    }
}
