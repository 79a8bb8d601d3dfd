//! Causes of unregistration, and conflict resolution rules.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::ProcessId;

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
