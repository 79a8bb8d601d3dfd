//! A register: read, write, compare-and-set.

use std::fmt;

use crate::check::linearizability::model::compiled_once;
use crate::check::linearizability::{Fits, Model};
use crate::history::{Invocation, Value, Vocabulary};

/// A register that is initially null. Each key is a separate register.
///
/// | operation | invocation value | `ok` value |
/// |---|---|---|
/// | `read` | null | the value read |
/// | `write` | the new value | null, or the value written |
/// | `cas` | `[old, new]` | null, true or `[old, new]` if swapped; false if the value was not `old` |
#[derive(Debug, Clone, Copy, Default)]
pub struct Register;

/// An operation on a register.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RegisterCall {
    /// Reads the value.
    Read,
    /// Writes a value.
    Write(Value),
    /// Compare-and-set.
    Cas {
        /// The expected value.
        old: Value,
        /// The new value.
        new: Value,
    },
}

/// The result of a register operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RegisterAnswer {
    /// The value read.
    Value(Value),
    /// The write or swap succeeded.
    Done,
    /// The swap failed because the value differed.
    Differed,
}

impl fmt::Display for RegisterCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Write(value) => write!(f, "write {value}"),
            Self::Cas { old, new } => write!(f, "cas {old} to {new}"),
        }
    }
}

impl fmt::Display for RegisterAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(value) => value.fmt(f),
            Self::Done => f.write_str("done"),
            Self::Differed => f.write_str("differed"),
        }
    }
}

impl Vocabulary for Register {
    type Call = RegisterCall;
    type Answer = RegisterAnswer;

    fn op(&self, call: &RegisterCall) -> &str {
        match call {
            RegisterCall::Read => "read",
            RegisterCall::Write(_) => "write",
            RegisterCall::Cas { .. } => "cas",
        }
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<RegisterCall, String> {
        match invocation.op {
            "read" if invocation.value.is_null() => Ok(RegisterCall::Read),
            "read" => Err(format!("a read takes no value, not {}", invocation.value)),
            "write" => Ok(RegisterCall::Write(invocation.value.clone())),
            "cas" => match invocation.value.pair() {
                Some((old, new)) => Ok(RegisterCall::Cas {
                    old: old.clone(),
                    new: new.clone(),
                }),
                None => Err(format!("a cas takes [old new], not {}", invocation.value)),
            },
            op => Err(format!(
                "unknown register operation {op:?}: expected read, write or cas"
            )),
        }
    }

    fn answer(&self, call: &RegisterCall, value: &Value) -> Result<RegisterAnswer, String> {
        let confirmed = match call {
            RegisterCall::Read => return Ok(RegisterAnswer::Value(value.clone())),
            RegisterCall::Write(written) => value.is_null() || value == written,
            RegisterCall::Cas { .. } if *value == Value::Bool(false) => {
                return Ok(RegisterAnswer::Differed);
            }
            RegisterCall::Cas { old, new } => {
                matches!(value, Value::Null | Value::Bool(true)) || value.pair() == Some((old, new))
            }
        };
        if confirmed {
            Ok(RegisterAnswer::Done)
        } else {
            Err(format!("{value} is not a valid result of {call}"))
        }
    }
}

impl Model for Register {
    type State = Value;

    compiled_once!();

    fn initial(&self) -> Value {
        Value::Null
    }

    fn step(
        &self,
        state: &Value,
        call: &RegisterCall,
        answer: Option<&RegisterAnswer>,
    ) -> Option<Value> {
        match (call, answer) {
            (RegisterCall::Read, Some(RegisterAnswer::Value(value))) => {
                (value == state).then(|| state.clone())
            }
            (RegisterCall::Read, None) => Some(state.clone()),
            (RegisterCall::Write(value), None | Some(RegisterAnswer::Done)) => Some(value.clone()),
            (RegisterCall::Cas { old, .. }, Some(RegisterAnswer::Differed)) => {
                (old != state).then(|| state.clone())
            }
            (RegisterCall::Cas { old, new }, None | Some(RegisterAnswer::Done)) => {
                (old == state).then(|| new.clone())
            }
            (RegisterCall::Read, Some(RegisterAnswer::Done | RegisterAnswer::Differed))
            | (RegisterCall::Write(_), Some(RegisterAnswer::Value(_) | RegisterAnswer::Differed))
            | (RegisterCall::Cas { .. }, Some(RegisterAnswer::Value(_))) => None,
        }
    }

    fn observes_only(&self, call: &RegisterCall, answer: Option<&RegisterAnswer>) -> bool {
        match call {
            RegisterCall::Read => true,
            RegisterCall::Write(_) => false,
            RegisterCall::Cas { .. } => answer == Some(&RegisterAnswer::Differed),
        }
    }

    fn overwrites(&self, call: &RegisterCall, answer: Option<&RegisterAnswer>) -> bool {
        matches!(call, RegisterCall::Write(_))
            && matches!(answer, None | Some(RegisterAnswer::Done))
    }

    fn heap_bytes(&self, state: &Value) -> usize {
        state.heap_bytes()
    }

    fn fits(&self, call: &RegisterCall, answer: Option<&RegisterAnswer>) -> Fits<Value> {
        match (call, answer) {
            (RegisterCall::Read, Some(RegisterAnswer::Value(value))) => Fits::Only(value.clone()),
            (RegisterCall::Read, None)
            | (RegisterCall::Write(_), None | Some(RegisterAnswer::Done)) => Fits::Everywhere,
            (RegisterCall::Cas { old, .. }, None | Some(RegisterAnswer::Done)) => {
                Fits::Only(old.clone())
            }
            _ => Fits::Somewhere,
        }
    }

    fn serves(&self, call: &RegisterCall, to: &Value) -> bool {
        match call {
            RegisterCall::Read => false,
            RegisterCall::Write(value) | RegisterCall::Cas { new: value, .. } => value == to,
        }
    }
}
