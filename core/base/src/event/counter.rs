//! Counter events.

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::Revision;

/// The outcome of a counter operation. `counter` is the counter's name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CounterEvent {
    /// An addition definitely succeeded.
    Added {
        /// The counter.
        counter: Label,
        /// The amount added.
        by: i64,
        /// The new value.
        value: i64,
        /// The store revision after the change.
        revision: Revision,
    },
    /// The value was definitely replaced.
    Stored {
        /// The counter.
        counter: Label,
        /// The previous value, if any.
        from: Option<i64>,
        /// The new value.
        to: i64,
        /// The store revision after the change.
        revision: Revision,
    },
    /// The value was read.
    Loaded {
        /// The counter.
        counter: Label,
        /// The value.
        value: i64,
        /// The store revision of the read.
        revision: Revision,
    },
    /// The outcome of an addition or replacement is indeterminate. It may have been applied
    /// or may still be, at most once.
    Unknown {
        /// The counter.
        counter: Label,
        /// The amount that may have been added. For a replacement, the difference that it
        /// would make.
        by: i64,
    },
    /// An operation definitely failed.
    Refused {
        /// The counter.
        counter: Label,
        /// The reason.
        why: Label,
    },
}
