//! The arguments passed to client closures.

#[cfg(feature = "library")]
use steadfast::System;
#[cfg(feature = "library")]
use steadfast::process::Node;
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use crate::history::Value;
use crate::run::World;

/// A client connected to one node.
#[derive(Debug, Clone)]
pub struct Client {
    pub(super) name: Label,
    pub(super) number: u16,
    #[cfg(feature = "library")]
    pub(super) node: Node,
    pub(in crate::testing) id: NodeId,
    pub(super) world: World,
}

impl Client {
    /// Returns the client's name in the history: `c1`, `c2`, …
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the client's number, starting at 1. It is unique, so it can be used to
    /// derive a port.
    #[must_use]
    pub const fn number(&self) -> u16 {
        self.number
    }

    /// Returns the node that the client is connected to. Work started through it runs as
    /// code of that node.
    #[must_use]
    #[cfg(feature = "library")]
    pub const fn node(&self) -> &Node {
        &self.node
    }

    /// Waits until the node's system has started and returns it. Requires
    /// [`Test::system`](crate::Test::system).
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no effect.
    #[cfg(feature = "library")]
    pub async fn system(&self) -> System {
        self.world.system(self.id).await
    }

    /// Returns the simulated world.
    #[must_use]
    pub const fn world(&self) -> &World {
        &self.world
    }
}

/// An operation for a client to perform.
#[derive(Debug, Clone)]
pub struct ClientCall {
    pub(super) key: Option<Label>,
    pub(super) number: i64,
    pub(super) text: Label,
    pub(super) old: Option<i64>,
}

impl ClientCall {
    /// Returns the key of the operation, or an empty string if the model has a single
    /// object.
    #[must_use]
    pub fn key(&self) -> &str {
        self.key.as_deref().unwrap_or_default()
    }

    /// Returns the value to write or add. It is unique among the operations of the run.
    #[must_use]
    pub const fn number(&self) -> i64 {
        self.number
    }

    /// Returns the value to write or add as a string.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the expected value of a `cas`: the last value that this client observed for
    /// the key, or `None` if there was none.
    #[must_use]
    pub const fn old(&self) -> Option<i64> {
        self.old
    }
}

/// An error for an operation that definitely had no effect and never will. Any other client
/// error makes the operation indeterminate.
///
/// ```
/// # use steadfast_sim::{NotDone, TestError};
/// fn refused() -> Result<(), TestError> {
///     Err(NotDone::new("this node is not the leader").into())
/// }
/// # assert!(refused().is_err());
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct NotDone {
    reason: String,
}

impl NotDone {
    /// Creates the error with a human-readable reason.
    #[must_use]
    pub fn new(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
        }
    }
}

/// Returns the value as an integer if it is one, or is the canonical text of one.
pub(super) fn number_of(value: &Value) -> Option<i64> {
    match value {
        Value::Int(number) => Some(*number),
        Value::Text(text) => {
            let number = text.parse::<i64>().ok()?;
            (number.to_string() == text.as_str()).then_some(number)
        }
        Value::Null | Value::Bool(_) | Value::List(_) => None,
    }
}

/// Returns the text that an `append` with this number adds.
pub(super) fn appended(number: i64) -> Label {
    format!("{number} ").into()
}
