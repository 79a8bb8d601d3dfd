//! One operation of a history.

use steadfast_base::label::Label;

/// An instant in a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// The position that orders events. In a file, this is the line number starting at 1,
    /// or the event number if a line contains several events. In a trace, it is the record
    /// index starting at 0.
    pub position: u64,
    /// Nanoseconds since an arbitrary origin, if known. Informational only.
    pub time: Option<u64>,
}

impl Moment {
    /// Creates a moment without a timestamp.
    #[must_use]
    pub const fn at(position: u64) -> Self {
        Self {
            position,
            time: None,
        }
    }
}

/// The outcome of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome<A> {
    /// The operation took effect, with this result.
    Ok(A),
    /// The operation definitely never took effect.
    Failed,
    /// The operation may have taken effect, may do so at any later time, or may never.
    Unknown,
}

/// An operation with its process, call, timing and outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation<C, A> {
    /// The invoking process.
    pub process: Label,
    /// The target object; empty if there is only one.
    pub key: Label,
    /// The call.
    pub call: C,
    /// The outcome.
    pub outcome: Outcome<A>,
    /// The moment of the invocation.
    pub invoked: Moment,
    /// The moment at which the client received a result or gave up; `None` if still
    /// pending.
    pub completed: Option<Moment>,
}

impl<C, A> Operation<C, A> {
    /// Returns whether it belongs to the process `name`, or to one of its threads.
    pub(crate) fn is_by(&self, name: &str) -> bool {
        let rest = self.process.strip_prefix(name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}
