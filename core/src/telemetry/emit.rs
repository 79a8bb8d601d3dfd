//! Macros that convert events into `tracing` events.

use std::fmt::Display;
use std::time::Duration;

use tracing::Value;
use tracing::field::{DisplayValue, display};

use crate::runtime::{AnyRuntime, Identity as _, Incarnation, NodeId, OneLine};

/// The node and incarnation that emitted an event.
#[derive(Clone, Copy)]
pub(super) struct Source(pub(super) NodeId, pub(super) Incarnation);

impl Source {
    pub(super) fn of(runtime: &AnyRuntime) -> Self {
        Self(runtime.node(), runtime.incarnation())
    }
}

/// A value that can be logged as a field. Text has its control characters escaped.
pub(super) trait Field {
    fn escaped(&self) -> impl Value;
}

macro_rules! without_text {
    ($($kind:ty)*) => {$(
        impl Field for $kind {
            fn escaped(&self) -> impl Value {
                *self
            }
        }
    )*};
}

without_text!(bool u8 u16 u32 u64 usize i64 f64);

impl Field for str {
    fn escaped(&self) -> impl Value {
        OneLine(self).to_string()
    }
}

impl Field for String {
    fn escaped(&self) -> impl Value {
        self.as_str().escaped()
    }
}

impl<T: Display> Field for DisplayValue<T> {
    fn escaped(&self) -> impl Value {
        display(OneLine(self))
    }
}

impl<T: Field> Field for Option<T> {
    fn escaped(&self) -> impl Value {
        self.as_ref().map(T::escaped)
    }
}

impl<T: Field + ?Sized> Field for &T {
    fn escaped(&self) -> impl Value {
        T::escaped(self)
    }
}

/// Emits one `tracing` event. Fields are written as for `tracing`: `name`, `%name`,
/// `name = value` or `name = %value`. Each is escaped as a [`Field`].
macro_rules! emit {
    ($source:ident $level:ident $name:literal $($fields:tt)*) => {
        emit!(@ $level [event = $name, node = %$source.0, incarnation = $source.1.0,] $($fields)*)
    };
    (@ $level:ident [$($done:tt)*]) => {
        tracing::$level!(target: "steadfast", $($done)*)
    };
    (@ $level:ident $done:tt $field:ident = %$value:expr $(, $($rest:tt)*)?) => {
        emit!(@ $level $done $field = tracing::field::display(&$value) $(, $($rest)*)?)
    };
    (@ $level:ident [$($done:tt)*] $field:ident = $value:expr $(, $($rest:tt)*)?) => {
        emit!(@ $level
            [$($done)* $field = $crate::telemetry::emit::Field::escaped(&$value),] $($($rest)*)?)
    };
    (@ $level:ident $done:tt %$field:ident $(, $($rest:tt)*)?) => {
        emit!(@ $level $done $field = %$field $(, $($rest)*)?)
    };
    (@ $level:ident $done:tt $field:ident $(, $($rest:tt)*)?) => {
        emit!(@ $level $done $field = $field $(, $($rest)*)?)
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
