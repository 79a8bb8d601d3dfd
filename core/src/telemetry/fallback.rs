//! Writes the incidents that no `tracing` subscriber takes to standard error.

use std::fmt::Display;

use tracing::Level;

use crate::runtime::{AnyRuntime, Identity as _, Observer as _, print_problem};
use crate::types::Severity;

/// Writes one line, unless a subscriber takes this crate's events of that severity.
///
/// Call this before the event is logged. A subscriber's per-layer filters keep the result of the
/// check until the next event, which should be one with the same result.
pub(super) fn print(runtime: &AnyRuntime, severity: Severity, what: impl Display) {
    if runtime.prints_incidents() && !is_taken(severity) {
        print_problem(runtime.node(), severity, what);
    }
}

fn is_taken(severity: Severity) -> bool {
    match severity {
        Severity::Warning => tracing::event_enabled!(target: "steadfast", Level::WARN),
        Severity::Error => tracing::event_enabled!(target: "steadfast", Level::ERROR),
    }
}
