//! Registry keys, causes of unregistration, and conflict resolution rules.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::ProcessId;
use crate::label::Label;

/// The reason a registration was removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// The name was explicitly unregistered.
    Unregistered,
    /// The holder exited.
    Exited,
    /// The holder's node is down or has left, in this node's view. The name is restored if
    /// that turns out to be wrong.
    NodeGone,
    /// Two partitioned nodes registered the same name, and the other holder won, in this
    /// node's view. The loss is final once the loser's own node emits
    /// [`ConflictLost`](crate::event::RegistryEvent::ConflictLost).
    Conflict {
        /// The new holder.
        winner: ProcessId,
        /// The rule that decided the conflict.
        rule: Rule,
    },
    /// The scope was closed or cleared.
    ScopeClosed,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unregistered => f.write_str("unregistered"),
            Self::Exited => f.write_str("exited"),
            Self::NodeGone => f.write_str("node gone"),
            Self::Conflict { winner, rule } => write!(f, "lost to {winner} by {rule}"),
            Self::ScopeClosed => f.write_str("scope closed"),
        }
    }
}

/// The rule that decided a name conflict.
///
/// All nodes reach the same decision: each rule except the last is a total order on values
/// fixed at registration, and the last is decided centrally.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// The user's resolver ranked the winner higher.
    Resolver,
    /// The winner was registered with a higher priority.
    Priority,
    /// The winner was registered first, in the order of logical clocks.
    Earlier,
    /// Neither was first, and the winner has the lower id.
    Identity,
    /// The winner holds the name in a store, which never displaces a holder.
    Store,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Resolver => "resolver",
            Self::Priority => "priority",
            Self::Earlier => "earlier registration",
            Self::Identity => "identity",
            Self::Store => "store",
        })
    }
}

/// Whether the names of a scope are held by one process or by many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keys {
    /// A name has at most one holder.
    Unique,
    /// A name is a group: any number of processes join it, each any number of times.
    Duplicate,
}

impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unique => "unique",
            Self::Duplicate => "duplicate",
        })
    }
}

/// A name inside a scope. Displayed as `agents:planner`.
///
/// Equal names in different scopes are unrelated. No character is special, except that a
/// name cannot end with [`Key::SEPARATOR`], so a prefix that ends with it is never itself a
/// name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Key {
    /// The scope.
    pub scope: Label,
    /// The name.
    pub name: Label,
}

impl Key {
    /// The character that can end a prefix but not a name.
    pub const SEPARATOR: char = '/';

    /// The maximum length of a scope or name, in bytes.
    pub const LEN_MAX: usize = 512;

    /// Creates a key without validating it.
    pub fn new(scope: impl Into<Label>, name: impl Into<Label>) -> Self {
        Self {
            scope: scope.into(),
            name: name.into(),
        }
    }
}

#[doc(hidden)]
impl Key {
    /// Returns `SCOPE/NAME`, which is the end of the path of a cluster child's process.
    pub fn path(&self) -> String {
        format!("{}/{}", self.scope, self.name)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.scope, self.name)
    }
}
