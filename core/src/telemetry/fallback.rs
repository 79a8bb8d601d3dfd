//! Writes the incidents that no `tracing` subscriber takes to standard error.

use std::fmt::Display;
use std::io::{self, Write as _};

use tracing::Level;

use crate::runtime::{AnyRuntime, Identity as _, Observer as _, OneLine};
use crate::types::Severity;

/// Writes one line, unless a subscriber takes this crate's events of that severity.
///
/// Call this before the event is logged. A subscriber's per-layer filters keep the result of the
/// check until the next event, which should be one with the same result.
pub(super) fn print(runtime: &AnyRuntime, severity: Severity, what: impl Display) {
    if !runtime.prints_incidents() || is_taken(severity) {
        return;
    }
    let level = match severity {
        Severity::Warning => "warning",
        Severity::Error => "error",
    };
    let node = runtime.node();
    // One write keeps the lines of several threads and programs apart.
    let line = format!("steadfast: {level} on {node}: {}\n", OneLine(what));
    // There is no other place to report that the stream is closed. `eprintln!` would panic.
    drop(io::stderr().write_all(line.as_bytes()));
}

fn is_taken(severity: Severity) -> bool {
    match severity {
        Severity::Warning => tracing::event_enabled!(target: "steadfast", Level::WARN),
        Severity::Error => tracing::event_enabled!(target: "steadfast", Level::ERROR),
    }
}
