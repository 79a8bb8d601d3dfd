//! Macros that convert events into `tracing` events.

use crate::runtime::{Incarnation, NodeId};

/// The node and incarnation that emitted an event.
#[derive(Clone, Copy)]
pub(super) struct Source(pub(super) NodeId, pub(super) Incarnation);

/// Emits one `tracing` event.
macro_rules! emit {
    ($source:ident $level:ident $name:literal $($fields:tt)*) => {
        tracing::$level!(
            target: "steadfast",
            event = $name,
            node = %$source.0,
            incarnation = $source.1.0,
            $($fields)*
        )
    };
}

/// Defines an exhaustive mapping from events to `tracing` events.
macro_rules! facts {
    ($source:ident, $event:expr; $($fact:pat => $level:ident $name:literal ($($fields:tt)*);)*) => {
        match $event { $($fact => emit!($source $level $name $($fields)*),)* }
    };
}

pub(super) use {emit, facts};
