//! Writes the network's problems that no `tracing` subscriber takes to standard error.

use std::net::Ipv4Addr;

use super::rejection::RejectionLog;
use crate::runtime::tokio::clock::TokioClock;
use crate::runtime::{Clock as _, NodeId, is_logged, print_problem};
use crate::types::Severity;

/// The standard error of one node.
pub(super) struct Fallback {
    node: NodeId,
    clock: TokioClock,
    printed: RejectionLog,
}

impl Fallback {
    pub(super) fn new(node: NodeId, clock: TokioClock) -> Self {
        let printed = RejectionLog::default();
        Self {
            node,
            clock,
            printed,
        }
    }

    /// Writes one line, unless it repeats a recent one, or a subscriber takes that severity.
    ///
    /// Call this before the event is logged, for the reason given at [`is_logged`].
    pub(super) fn print(&self, severity: Severity, text: &str) {
        let is_taken = is_logged!("steadfast::tokio", severity);
        // The text includes the peer, if there is one.
        let from = Ipv4Addr::UNSPECIFIED.into();
        if !is_taken && self.printed.should_log(self.clock.now(), from, text) {
            print_problem(self.node, severity, text);
        }
    }

    pub(super) fn warn(&self, text: &str) {
        self.print(Severity::Warning, text);
    }
}
