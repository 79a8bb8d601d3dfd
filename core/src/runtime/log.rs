//! Logging through `tracing`, with the text of every field escaped.

use std::fmt::Display;
use std::io::{self, Write as _};

use tracing::Value;
use tracing::field::{DisplayValue, display};

use super::{NodeId, OneLine};
use crate::types::Severity;

/// Writes a problem that no `tracing` subscriber takes to standard error, as one line.
pub(crate) fn print_problem(node: NodeId, severity: Severity, what: impl Display) {
    let level = match severity {
        Severity::Warning => "warning",
        Severity::Error => "error",
    };
    // One write keeps the lines of several threads and programs apart.
    let line = format!("steadfast: {level} on {node}: {}\n", OneLine(what));
    // There is no other place to report that the stream is closed. `eprintln!` would panic.
    drop(io::stderr().write_all(line.as_bytes()));
}

/// Evaluates to `true` if a subscriber takes the events with this target and severity. The target of
/// an event must be a constant, so this is no function.
///
/// Use this before the event is logged. A subscriber's per-layer filters keep the result of the
/// check until the next event, which should be one with the same result.
macro_rules! is_logged {
    ($target:literal, $severity:expr) => {
        match $severity {
            Severity::Warning => tracing::event_enabled!(target: $target, tracing::Level::WARN),
            Severity::Error => tracing::event_enabled!(target: $target, tracing::Level::ERROR),
        }
    };
}
pub(crate) use is_logged;

/// A value that can be logged as a field. Text has its control characters escaped.
pub(crate) trait Field {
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

/// Emits one `tracing` event. The arguments in brackets are passed on unchanged. The fields after
/// them are written as for `tracing`: `name`, `%name`, `name = value` or `name = %value`. Each is
/// escaped as a [`Field`]. A message may follow, whose arguments are not escaped.
macro_rules! log_escaped {
    ($level:ident [$($done:tt)*] $($message:literal $($arguments:tt)*)?) => {
        tracing::$level!($($done)* $($message $($arguments)*)?)
    };
    ($level:ident $done:tt $field:ident = %$value:expr $(, $($rest:tt)*)?) => {
        $crate::runtime::log_escaped!($level $done
            $field = tracing::field::display(&$value) $(, $($rest)*)?)
    };
    ($level:ident [$($done:tt)*] $field:ident = $value:expr $(, $($rest:tt)*)?) => {
        $crate::runtime::log_escaped!($level
            [$($done)* $field = $crate::runtime::Field::escaped(&$value),] $($($rest)*)?)
    };
    ($level:ident $done:tt %$field:ident $($rest:tt)*) => {
        $crate::runtime::log_escaped!($level $done $field = %$field $($rest)*)
    };
    ($level:ident $done:tt $field:ident $(, $($rest:tt)*)?) => {
        $crate::runtime::log_escaped!($level $done $field = $field $(, $($rest)*)?)
    };
}

pub(crate) use log_escaped;
