//! Macros that convert events into `tracing` events.

use std::time::Duration;

use crate::runtime::{AnyRuntime, Identity as _, Incarnation, NodeId};

/// The node and incarnation that emitted an event.
#[derive(Clone, Copy)]
pub(super) struct Source(pub(super) NodeId, pub(super) Incarnation);

impl Source {
    pub(super) fn of(runtime: &AnyRuntime) -> Self {
        Self(runtime.node(), runtime.incarnation())
    }
}

/// Formats the rows of the event table as Markdown.
macro_rules! markdown {
    ($($name:literal $level:literal $($fields:literal)?;)*) => {
        concat!("| `event` | level | fields |\n|---|---|---|",
            $("\n| `", $name, "` | ", $level, " | ", $("`", $fields, "` ",)? "|",)*)
    };
}

/// Defines `documented!` with one rule for each row of the event table. An event without a row
/// matches no rule, and a row without an event is an unused rule. Both are compile errors.
macro_rules! define_documented {
    ($($name:tt $($column:literal)+;)*) => {
        // Some events exist only with these features.
        #[cfg_attr(all(unix, feature = "control", feature = "raft"), deny(unused_macro_rules))]
        macro_rules! documented {
            $(($name) => { $name };)*
        }
    };
}

super::table::event_table!(define_documented);

/// Emits one event of a node, with fields as for [`log_escaped`](crate::runtime::log_escaped).
macro_rules! emit {
    ($source:ident $level:ident $name:tt $($fields:tt)*) => {
        $crate::runtime::log_escaped!($level
            [target: "steadfast", event = $crate::telemetry::emit::documented!($name),
                node = %$source.0, incarnation = $source.1.0,]
            $($fields)*)
    };
}

/// Defines an exhaustive mapping from events to `tracing` events.
macro_rules! log_events {
    ($source:ident, $event:expr; $($pattern:pat => $level:ident $name:tt ($($fields:tt)*);)*) => {
        match $event { $($pattern => emit!($source $level $name $($fields)*),)* }
    };
}

pub(super) use {documented, emit, log_events, markdown};

pub(super) fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
