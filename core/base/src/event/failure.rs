//! Failure events.

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::{FailureId, ProcessId, Settlement, Severity};

/// Error accounting: every delivered failure must be settled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FailureEvent {
    /// The runtime delivered a failure to this crate's code.
    Delivered {
        /// The failure.
        failure: FailureId,
        /// The process that received it, if any.
        process: Option<ProcessId>,
        /// The error message, with its causes.
        what: Label,
    },
    /// The failure was settled.
    Settled {
        /// The failure.
        failure: FailureId,
        /// The kind of settlement.
        how: Settlement,
    },
    /// The failure was dropped without being settled: a swallowed error.
    Dropped {
        /// The failure.
        failure: FailureId,
        /// The error message, with its causes.
        what: Label,
    },
    /// An incident: a reported failure, or another condition that needs an operator's
    /// attention.
    Incident {
        /// The severity.
        severity: Severity,
        /// The underlying failure, if any.
        failure: Option<FailureId>,
        /// A description of the incident.
        what: Label,
    },
}
