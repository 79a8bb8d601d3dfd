//! Writes the incidents that no `tracing` subscriber takes to standard error.

use std::fmt::Display;

use crate::runtime::{AnyRuntime, Identity as _, Observer as _, is_logged, print_problem};
use crate::types::Severity;

/// Writes one line, unless a subscriber takes this crate's events of that severity.
///
/// Call this before the event is logged, for the reason given at [`is_logged`].
pub(super) fn print(runtime: &AnyRuntime, severity: Severity, what: impl Display) {
    if runtime.prints_incidents() && !is_logged!("steadfast", severity) {
        print_problem(runtime.node(), severity, what);
    }
}
