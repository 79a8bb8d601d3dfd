//! A key-value store of strings.

use std::fmt;

use steadfast_base::label::Label;

use crate::check::linearizability::model::compiled_once;
use crate::check::linearizability::{Fits, Model};
use crate::history::{HistoryOf, Invocation, Outcome, Value, Vocabulary};

/// A key-value store of strings, initially empty. Each key is a separate object, and every
/// invocation must have a key. Integers are treated as their decimal strings.
///
/// | operation | invocation value | `ok` value |
/// |---|---|---|
/// | `get` | null | the string; null if missing; an empty string means missing or empty |
/// | `put` | the string | null, or the string |
/// | `append` | the string to append | null, or the string |
/// | `delete` | null | null |
/// | `cas` | `[old, new]`, with null for missing | null, true or `[old, new]` if swapped; false if the value was not `old` |
///
/// For a store that distinguishes a missing key from an empty string, [`ExactKv`] is
/// stricter.
#[derive(Debug, Clone, Copy, Default)]
pub struct Kv;

/// A [`Kv`] that distinguishes a missing key from an empty string: reading an empty string
/// means that the key exists.
#[derive(Debug, Clone, Copy, Default)]
pub struct ExactKv;

/// An operation on one key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum KvCall {
    /// Reads the value.
    Get,
    /// Sets the value.
    Put(Label),
    /// Appends to the value.
    Append(Label),
    /// Deletes the key.
    Delete,
    /// Compare-and-set.
    Cas {
        /// The expected value.
        old: Option<Label>,
        /// The new value.
        new: Option<Label>,
    },
}

/// The result of a key-value operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KvAnswer {
    /// The value read, or `None` if the key is missing.
    Text(Option<Label>),
    /// The operation succeeded.
    Done,
    /// The swap failed because the value differed.
    Differed,
}

/// The value of a key, or `None` if it is missing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct KvState(pub Option<Label>);

/// Displays a value that may be missing.
struct DisplayValue<'a>(&'a Option<Label>);

impl fmt::Display for DisplayValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(text) => write!(f, "{:?}", text.as_str()),
            None => f.write_str("missing"),
        }
    }
}

impl fmt::Display for KvState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        DisplayValue(&self.0).fmt(f)
    }
}

impl fmt::Display for KvCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Get => f.write_str("get"),
            Self::Put(text) => write!(f, "put {:?}", text.as_str()),
            Self::Append(text) => write!(f, "append {:?}", text.as_str()),
            Self::Delete => f.write_str("delete"),
            Self::Cas { old, new } => {
                write!(f, "cas {} to {}", DisplayValue(old), DisplayValue(new))
            }
        }
    }
}

impl fmt::Display for KvAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => DisplayValue(text).fmt(f),
            Self::Done => f.write_str("done"),
            Self::Differed => f.write_str("differed"),
        }
    }
}

impl ExactKv {
    /// Returns whether the history refers to a missing key anywhere, which shows that the
    /// store distinguishes it from an empty string.
    #[must_use]
    pub fn is_meant(history: &HistoryOf<Kv>) -> bool {
        let operations = history.operations().iter();
        operations
            .map(|operation| (&operation.call, &operation.outcome))
            .any(|(call, outcome)| match call {
                KvCall::Get => *outcome == Outcome::Ok(KvAnswer::Text(None)),
                KvCall::Delete => true,
                KvCall::Cas { old, new } => old.is_none() || new.is_none(),
                KvCall::Put(_) | KvCall::Append(_) => false,
            })
    }
}

/// Converts a value to a string, or to `None` for null.
fn text(value: &Value) -> Result<Option<Label>, String> {
    match value.name() {
        None if value.is_null() => Ok(None),
        Some(text) => Ok(Some(text)),
        None => Err(format!("a value must be a string, not {value}")),
    }
}

fn some_text(op: &str, value: &Value) -> Result<Label, String> {
    text(value)?.ok_or_else(|| format!("{op} takes a string, not null"))
}

impl Vocabulary for Kv {
    type Call = KvCall;
    type Answer = KvAnswer;

    fn op(&self, call: &KvCall) -> &str {
        match call {
            KvCall::Get => "get",
            KvCall::Put(_) => "put",
            KvCall::Append(_) => "append",
            KvCall::Delete => "delete",
            KvCall::Cas { .. } => "cas",
        }
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<KvCall, String> {
        let Invocation { op, value, .. } = invocation;
        let call = match op {
            "get" | "delete" if !value.is_null() => {
                return Err(format!("{op} takes no value, not {value}"));
            }
            "get" => KvCall::Get,
            "delete" => KvCall::Delete,
            "put" => KvCall::Put(some_text(op, value)?),
            "append" => KvCall::Append(some_text(op, value)?),
            "cas" => match value.pair() {
                Some((old, new)) => KvCall::Cas {
                    old: text(old)?,
                    new: text(new)?,
                },
                None => return Err(format!("a cas takes [old new], not {value}")),
            },
            _ => {
                return Err(format!(
                    "unknown operation {op:?}: expected get, put, append, delete or cas"
                ));
            }
        };
        match invocation.key {
            Some(_) => Ok(call),
            None => Err(format!("{op} requires a key")),
        }
    }

    fn answer(&self, call: &KvCall, value: &Value) -> Result<KvAnswer, String> {
        let confirmed = match call {
            KvCall::Get => return Ok(KvAnswer::Text(text(value)?)),
            KvCall::Put(written) | KvCall::Append(written) => {
                value.is_null() || value.name().as_ref() == Some(written)
            }
            KvCall::Delete => value.is_null(),
            KvCall::Cas { .. } if *value == Value::Bool(false) => return Ok(KvAnswer::Differed),
            KvCall::Cas { old, new } => {
                matches!(value, Value::Null | Value::Bool(true))
                    || value
                        .pair()
                        .is_some_and(|(from, to)| from.name() == *old && to.name() == *new)
            }
        };
        if confirmed {
            Ok(KvAnswer::Done)
        } else {
            Err(format!("{value} is not a valid result of {call}"))
        }
    }
}

impl Model for Kv {
    type State = KvState;

    compiled_once!();

    fn initial(&self) -> KvState {
        KvState(None)
    }

    fn step(&self, state: &KvState, call: &KvCall, answer: Option<&KvAnswer>) -> Option<KvState> {
        let KvState(current) = state;
        let next = match (call, answer) {
            (KvCall::Get, None) => current.clone(),
            (KvCall::Get, Some(KvAnswer::Text(seen))) => {
                let empty = |text: &Option<Label>| text.as_ref().is_none_or(|text| text.is_empty());
                let fits = seen == current || (seen.is_some() && empty(seen) && empty(current));
                return fits.then(|| state.clone());
            }
            (KvCall::Put(text), None | Some(KvAnswer::Done)) => Some(text.clone()),
            (KvCall::Append(text), None | Some(KvAnswer::Done)) => {
                let before = current.as_deref().unwrap_or_default();
                Some(Label::from(format!("{before}{text}")))
            }
            (KvCall::Delete, None | Some(KvAnswer::Done)) => None,
            (KvCall::Cas { old, .. }, Some(KvAnswer::Differed)) => {
                return (old != current).then(|| state.clone());
            }
            (KvCall::Cas { old, new }, None | Some(KvAnswer::Done)) => {
                return (old == current).then(|| KvState(new.clone()));
            }
            (KvCall::Get, Some(KvAnswer::Done | KvAnswer::Differed))
            | (
                KvCall::Put(_) | KvCall::Append(_) | KvCall::Delete,
                Some(KvAnswer::Text(_) | KvAnswer::Differed),
            )
            | (KvCall::Cas { .. }, Some(KvAnswer::Text(_))) => return None,
        };
        Some(KvState(next))
    }

    fn observes_only(&self, call: &KvCall, answer: Option<&KvAnswer>) -> bool {
        match call {
            KvCall::Get => true,
            KvCall::Put(_) | KvCall::Append(_) | KvCall::Delete => false,
            KvCall::Cas { .. } => answer == Some(&KvAnswer::Differed),
        }
    }

    fn overwrites(&self, call: &KvCall, answer: Option<&KvAnswer>) -> bool {
        matches!(call, KvCall::Put(_) | KvCall::Delete)
            && matches!(answer, None | Some(KvAnswer::Done))
    }

    fn heap_bytes(&self, state: &KvState) -> usize {
        state.0.as_ref().map_or(0, |text| text.len())
    }

    fn fits(&self, call: &KvCall, answer: Option<&KvAnswer>) -> Fits<KvState> {
        match (call, answer) {
            // An empty string may mean that the key is missing.
            (KvCall::Get, Some(KvAnswer::Text(Some(text)))) if text.is_empty() => Fits::Somewhere,
            _ => ExactKv.fits(call, answer),
        }
    }

    fn serves(&self, call: &KvCall, to: &KvState) -> bool {
        ExactKv.serves(call, to)
    }

    fn leads(&self, from: &KvState, to: &KvState) -> bool {
        ExactKv.leads(from, to)
    }
}

impl Vocabulary for ExactKv {
    type Call = KvCall;
    type Answer = KvAnswer;

    fn op(&self, call: &KvCall) -> &str {
        Kv.op(call)
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<KvCall, String> {
        Kv.call(invocation)
    }

    fn answer(&self, call: &KvCall, value: &Value) -> Result<KvAnswer, String> {
        Kv.answer(call, value)
    }
}

impl Model for ExactKv {
    type State = KvState;

    compiled_once!();

    fn initial(&self) -> KvState {
        Kv.initial()
    }

    fn step(&self, state: &KvState, call: &KvCall, answer: Option<&KvAnswer>) -> Option<KvState> {
        match answer {
            Some(KvAnswer::Text(seen)) if *seen != state.0 => None,
            _ => Kv.step(state, call, answer),
        }
    }

    fn observes_only(&self, call: &KvCall, answer: Option<&KvAnswer>) -> bool {
        Kv.observes_only(call, answer)
    }

    fn overwrites(&self, call: &KvCall, answer: Option<&KvAnswer>) -> bool {
        Kv.overwrites(call, answer)
    }

    fn heap_bytes(&self, state: &KvState) -> usize {
        Kv.heap_bytes(state)
    }

    fn fits(&self, call: &KvCall, answer: Option<&KvAnswer>) -> Fits<KvState> {
        match (call, answer) {
            (KvCall::Get, Some(KvAnswer::Text(text))) => Fits::Only(KvState(text.clone())),
            (KvCall::Cas { old, .. }, None | Some(KvAnswer::Done)) => {
                Fits::Only(KvState(old.clone()))
            }
            (KvCall::Get, None)
            | (KvCall::Put(_) | KvCall::Append(_) | KvCall::Delete, None | Some(KvAnswer::Done)) => {
                Fits::Everywhere
            }
            _ => Fits::Somewhere,
        }
    }

    fn serves(&self, call: &KvCall, KvState(to): &KvState) -> bool {
        match (call, to) {
            (KvCall::Get, _) => false,
            // Appends to a missing key can produce any string.
            (KvCall::Delete | KvCall::Cas { new: None, .. }, _) => true,
            (
                KvCall::Put(text)
                | KvCall::Cas {
                    new: Some(text), ..
                },
                Some(to),
            ) => to.starts_with(&**text),
            (KvCall::Append(text), Some(to)) => to.contains(&**text),
            (KvCall::Put(_) | KvCall::Append(_) | KvCall::Cas { .. }, None) => false,
        }
    }

    /// Only appends lead from one state to another without overwriting.
    fn leads(&self, KvState(from): &KvState, KvState(to): &KvState) -> bool {
        match (from, to) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(from), Some(to)) => to.starts_with(&**from),
        }
    }
}
