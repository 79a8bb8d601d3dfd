//! Failure ids, severities and settlements.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Incarnation, NodeId};

/// The id of a failure. Displayed as `n1.2!7`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FailureId {
    /// The node where it happened.
    pub node: NodeId,
    /// The incarnation of that node.
    pub incarnation: Incarnation,
    /// The failure's sequence number within that incarnation, starting at 1.
    pub ordinal: u64,
}

impl fmt::Display for FailureId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}!{}", self.node, self.incarnation, self.ordinal)
    }
}

/// The severity of an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Severity {
    /// Expected in operation, such as an unreachable peer.
    Warning,
    /// Not expected.
    Error,
}

/// The way in which a failure was settled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Settlement {
    /// Returned to the caller as an error value.
    Returned,
    /// Converted into an exit reason, which a supervisor sees.
    Escalated,
    /// Reported as an incident.
    Reported,
    /// The holder was terminated externally while it held the failure. The holder's exit
    /// accounts for it.
    EndedWithHolder,
}
