//! Consensus events.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::Revision;

/// A state change of a proposal. `instance` is the name of the consensus instance. Values
/// are rendered as text and truncated if long.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConsensusEvent {
    /// A value was proposed.
    Proposed {
        /// The instance.
        instance: Label,
        /// The value.
        value: Label,
    },
    /// A proposer or reader observed the final decided value.
    Committed {
        /// The instance.
        instance: Label,
        /// The decided value, which may come from another proposer.
        value: Label,
        /// The value's position in the store's log.
        index: Revision,
        /// The duration of the operation.
        took: Duration,
    },
    /// A proposal definitely failed.
    Aborted {
        /// The instance.
        instance: Label,
        /// The value, which was not and will not be chosen by this proposal.
        value: Label,
        /// The reason.
        why: Label,
    },
    /// A proposer timed out.
    TimedOut {
        /// The instance.
        instance: Label,
        /// The value.
        value: Label,
        /// The time spent waiting.
        waited: Duration,
        /// Whether the outcome is indeterminate. If `false`, this proposal did not and will
        /// not choose the value.
        pending: bool,
    },
}
