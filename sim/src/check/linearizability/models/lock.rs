//! A lock with fencing tokens.

use std::fmt;

use steadfast_base::label::Label;

use crate::check::linearizability::Model;
use crate::check::linearizability::model::compiled_once;
use crate::history::{Invocation, Value, Vocabulary};

/// A lock that is initially free and is held by at most one process. Each key is a separate
/// lock. Lease expiry is recorded as a `release` by the holder, with unknown outcome if the
/// expiry was not observed.
///
/// | operation | invocation value | `ok` value |
/// |---|---|---|
/// | `acquire` | null | null or true: acquired; an integer: acquired with this fencing token, which must exceed all earlier ones; false: held by another process |
/// | `release` | null | null or true: released; false: not held by this process |
///
/// The lock is not reentrant.
#[derive(Debug, Clone, Copy, Default)]
pub struct Lock;

/// An operation on a lock.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockCall {
    /// The given process acquires the lock.
    Acquire(Label),
    /// The given process releases the lock.
    Release(Label),
}

/// The result of a lock operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockAnswer {
    /// Acquired or released.
    Done,
    /// Acquired with this fencing token.
    Token(i64),
    /// The lock is held by another process, or not held by the releasing one.
    Refused,
}

/// The state of a lock.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LockState {
    /// The holder.
    pub holder: Option<Label>,
    /// The last fencing token observed.
    pub token: Option<i64>,
}

impl fmt::Display for LockState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.holder {
            Some(holder) => write!(f, "held by {holder}")?,
            None => f.write_str("free")?,
        }
        match self.token {
            Some(token) => write!(f, " (token {token})"),
            None => Ok(()),
        }
    }
}

impl fmt::Display for LockCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Acquire(_) => "acquire",
            Self::Release(_) => "release",
        })
    }
}

impl fmt::Display for LockAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("done"),
            Self::Token(token) => write!(f, "token {token}"),
            Self::Refused => f.write_str("refused"),
        }
    }
}

impl Vocabulary for Lock {
    type Call = LockCall;
    type Answer = LockAnswer;

    fn op(&self, call: &LockCall) -> &str {
        match call {
            LockCall::Acquire(_) => "acquire",
            LockCall::Release(_) => "release",
        }
    }

    fn call(&self, invocation: Invocation<'_>) -> Result<LockCall, String> {
        let process = invocation.process.clone();
        match invocation.op {
            "acquire" | "release" if !invocation.value.is_null() => Err(format!(
                "{} takes no value, not {}",
                invocation.op, invocation.value
            )),
            "acquire" => Ok(LockCall::Acquire(process)),
            "release" => Ok(LockCall::Release(process)),
            op => Err(format!(
                "unknown operation {op:?}: expected acquire or release"
            )),
        }
    }

    fn answer(&self, call: &LockCall, value: &Value) -> Result<LockAnswer, String> {
        match (call, value) {
            (_, Value::Null | Value::Bool(true)) => Ok(LockAnswer::Done),
            (_, Value::Bool(false)) => Ok(LockAnswer::Refused),
            (LockCall::Acquire(_), Value::Int(token)) => Ok(LockAnswer::Token(*token)),
            (LockCall::Acquire(_) | LockCall::Release(_), _) => {
                Err(format!("{value} is not a valid result of {call}"))
            }
        }
    }
}

impl Model for Lock {
    type State = LockState;

    compiled_once!();

    fn initial(&self) -> LockState {
        LockState {
            holder: None,
            token: None,
        }
    }

    fn step(
        &self,
        state: &LockState,
        call: &LockCall,
        answer: Option<&LockAnswer>,
    ) -> Option<LockState> {
        let held = |token| LockState {
            holder: Some(match call {
                LockCall::Acquire(process) | LockCall::Release(process) => process.clone(),
            }),
            token,
        };
        match (call, answer) {
            (LockCall::Acquire(_), None | Some(LockAnswer::Done)) => {
                state.holder.is_none().then(|| held(state.token))
            }
            (LockCall::Acquire(_), Some(LockAnswer::Token(token))) => {
                let fresh = state.token.is_none_or(|last| *token > last);
                (state.holder.is_none() && fresh).then(|| held(Some(*token)))
            }
            (LockCall::Acquire(_), Some(LockAnswer::Refused)) => {
                state.holder.is_some().then(|| state.clone())
            }
            (LockCall::Release(process), None | Some(LockAnswer::Done)) => {
                let free = || LockState {
                    holder: None,
                    token: state.token,
                };
                (state.holder.as_ref() == Some(process)).then(free)
            }
            (LockCall::Release(process), Some(LockAnswer::Refused)) => {
                (state.holder.as_ref() != Some(process)).then(|| state.clone())
            }
            (LockCall::Release(_), Some(LockAnswer::Token(_))) => None,
        }
    }

    fn observes_only(&self, _call: &LockCall, answer: Option<&LockAnswer>) -> bool {
        answer == Some(&LockAnswer::Refused)
    }

    fn overwrites(&self, _call: &LockCall, _answer: Option<&LockAnswer>) -> bool {
        false
    }

    fn heap_bytes(&self, state: &LockState) -> usize {
        state.holder.as_ref().map_or(0, |holder| holder.len())
    }
}
