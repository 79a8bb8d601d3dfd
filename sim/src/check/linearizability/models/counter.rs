//! A counter: read, add, write, compare-and-set.

use std::fmt;

use crate::check::linearizability::Model;
use crate::check::linearizability::model::compiled_once;
use crate::history::{Invocation, Value, Vocabulary};

/// A 64-bit integer counter that starts at 0. Each key is a separate counter.
///
/// | operation | invocation value | `ok` value |
/// |---|---|---|
/// | `read` | null | the value read |
/// | `add` | the amount | null, or the sum |
/// | `write` | the new value | null, or the value written |
/// | `cas` | `[old, new]` | null, true or `[old, new]` if swapped; false if the value was not `old` |
///
/// An addition that overflows cannot succeed. In Jepsen histories, a successful addition
/// echoes its amount; see [`Vocabulary::done`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Counter;

/// An operation on a counter.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum CounterCall {
    /// Reads the value.
    Read,
    /// Adds an amount.
    Add(i64),
    /// Writes a value.
    Write(i64),
    /// Compare-and-set.
    Cas {
        /// The expected value.
        old: i64,
        /// The new value.
        new: i64,
    },
}

/// The result of a counter operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CounterAnswer {
    /// The value read, or the sum.
    Value(i64),
    /// The addition, write or swap succeeded.
    Done,
    /// The swap failed because the value differed.
    Differed,
}

impl fmt::Display for CounterCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Add(by) => write!(f, "add {by}"),
            Self::Write(value) => write!(f, "write {value}"),
            Self::Cas { old, new } => write!(f, "cas {old} to {new}"),
        }
    }
}

impl fmt::Display for CounterAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(value) => value.fmt(f),
            Self::Done => f.write_str("done"),
            Self::Differed => f.write_str("differed"),
        }
    }
}

fn number(value: &Value) -> Result<i64, String> {
    match value {
        Value::Int(number) => Ok(*number),
        Value::Null | Value::Bool(_) | Value::Text(_) | Value::List(_) => {
            Err(format!("a counter value must be an integer, not {value}"))
        }
    }
}

impl Vocabulary for Counter {
    type Call = CounterCall;
    type Answer = CounterAnswer;

    fn op(&self, call: &CounterCall) -> &str {
        match call {
            CounterCall::Read => "read",
            CounterCall::Add(_) => "add",
            CounterCall::Write(_) => "write",
            CounterCall::Cas { .. } => "cas",
        }
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<CounterCall, String> {
        match invocation.op {
            "read" if invocation.value.is_null() => Ok(CounterCall::Read),
            "read" => Err(format!("a read takes no value, not {}", invocation.value)),
            "add" => number(invocation.value).map(CounterCall::Add),
            "write" => number(invocation.value).map(CounterCall::Write),
            "cas" => match invocation.value.pair() {
                Some((old, new)) => Ok(CounterCall::Cas {
                    old: number(old)?,
                    new: number(new)?,
                }),
                None => Err(format!("a cas takes [old new], not {}", invocation.value)),
            },
            op => Err(format!(
                "unknown counter operation {op:?}: expected read, add, write or cas"
            )),
        }
    }

    fn answer(&self, call: &CounterCall, value: &Value) -> Result<CounterAnswer, String> {
        let confirmed = match call {
            CounterCall::Read => return number(value).map(CounterAnswer::Value),
            CounterCall::Add(_) if !value.is_null() => {
                return number(value).map(CounterAnswer::Value);
            }
            CounterCall::Add(_) => true,
            CounterCall::Write(written) => value.is_null() || *value == Value::Int(*written),
            CounterCall::Cas { .. } if *value == Value::Bool(false) => {
                return Ok(CounterAnswer::Differed);
            }
            CounterCall::Cas { old, new } => {
                let swapped = (Value::Int(*old), Value::Int(*new));
                matches!(value, Value::Null | Value::Bool(true))
                    || value.pair() == Some((&swapped.0, &swapped.1))
            }
        };
        if confirmed {
            Ok(CounterAnswer::Done)
        } else {
            Err(format!("{value} is not a valid result of {call}"))
        }
    }

    fn done(&self, call: &CounterCall) -> Option<CounterAnswer> {
        matches!(call, CounterCall::Add(_)).then_some(CounterAnswer::Done)
    }
}

impl Model for Counter {
    type State = i64;

    compiled_once!();

    fn initial(&self) -> i64 {
        0
    }

    fn step(&self, state: &i64, call: &CounterCall, answer: Option<&CounterAnswer>) -> Option<i64> {
        let state = *state;
        match (call, answer) {
            (CounterCall::Read, Some(CounterAnswer::Value(value))) => {
                (*value == state).then_some(state)
            }
            (CounterCall::Read, None) => Some(state),
            // An addition that overflows has no effect.
            (CounterCall::Add(by), None) => Some(state.checked_add(*by).unwrap_or(state)),
            (CounterCall::Add(by), Some(CounterAnswer::Done)) => state.checked_add(*by),
            (CounterCall::Add(by), Some(CounterAnswer::Value(sum))) => {
                state.checked_add(*by).filter(|now| now == sum)
            }
            (CounterCall::Write(value), None | Some(CounterAnswer::Done)) => Some(*value),
            (CounterCall::Cas { old, .. }, Some(CounterAnswer::Differed)) => {
                (*old != state).then_some(state)
            }
            (CounterCall::Cas { old, new }, None | Some(CounterAnswer::Done)) => {
                (*old == state).then_some(*new)
            }
            (CounterCall::Read, Some(CounterAnswer::Done | CounterAnswer::Differed))
            | (CounterCall::Add(_), Some(CounterAnswer::Differed))
            | (CounterCall::Write(_), Some(CounterAnswer::Value(_) | CounterAnswer::Differed))
            | (CounterCall::Cas { .. }, Some(CounterAnswer::Value(_))) => None,
        }
    }

    fn observes_only(&self, call: &CounterCall, answer: Option<&CounterAnswer>) -> bool {
        match call {
            CounterCall::Read => true,
            CounterCall::Add(by) => *by == 0,
            CounterCall::Write(_) => false,
            CounterCall::Cas { .. } => answer == Some(&CounterAnswer::Differed),
        }
    }

    fn overwrites(&self, call: &CounterCall, answer: Option<&CounterAnswer>) -> bool {
        matches!(call, CounterCall::Write(_)) && matches!(answer, None | Some(CounterAnswer::Done))
    }

    fn heap_bytes(&self, _state: &i64) -> usize {
        0
    }
}
