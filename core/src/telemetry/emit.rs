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

/// Emits one event of a node, with fields as for [`log_escaped`](crate::runtime::log_escaped).
macro_rules! emit {
    ($source:ident $level:ident $name:literal $($fields:tt)*) => {
        $crate::runtime::log_escaped!($level
            [target: "steadfast", event = $name, node = %$source.0, incarnation = $source.1.0,]
            $($fields)*)
    };
}

/// Defines an exhaustive mapping from events to `tracing` events.
macro_rules! log_events {
    ($source:ident, $event:expr; $($pattern:pat => $level:ident $name:literal ($($fields:tt)*);)*) => {
        match $event { $($pattern => emit!($source $level $name $($fields)*),)* }
    };
}

pub(super) use {emit, log_events};

pub(super) fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
