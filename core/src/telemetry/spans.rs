//! `tracing` spans for processes, requests and held locks.
//!
//! All spans have the level `debug` and a separate target, so they are opt-in. When
//! disabled, each costs one comparison.

use tracing::{Span, debug_span};

use super::emit::{Field as _, milliseconds};
use super::is_debug_enabled;
use crate::runtime::OneLine;
use crate::types::{FencingToken, LeaseId, ProcessId};

/// Returns a span for the lifetime of a process. A process that works on behalf of a caller
/// joins the caller's trace. Any other starts a new trace.
pub(crate) fn process(process: ProcessId, path: &str, has_callers: bool) -> Option<Span> {
    if !is_debug_enabled() {
        return None;
    }
    let span = if has_callers {
        debug_span!(target: "steadfast::span", "process", otel.name = path.escaped(),
            steadfast.process = %process)
    } else {
        debug_span!(target: "steadfast::span", parent: None, "process",
            otel.name = path.escaped(),
            steadfast.process = %process)
    };
    (!span.is_disabled()).then_some(span)
}

/// Returns a span for a mailbox call, from send to reply.
pub(crate) fn call(message: &str, limit: std::time::Duration) -> Span {
    if !is_debug_enabled() {
        return Span::none();
    }
    debug_span!(target: "steadfast::span", "call", otel.kind = "client",
        rpc.system.name = "steadfast", rpc.method = message.escaped(),
        limit_ms = milliseconds(limit))
}

/// Returns a span for a store request.
pub(crate) fn store(operation: &'static str, engine: &'static str) -> Span {
    if !is_debug_enabled() {
        return Span::none();
    }
    debug_span!(target: "steadfast::span", "store", otel.name = operation, otel.kind = "client",
        db.system.name = "steadfast", db.operation.name = operation, steadfast.engine = engine)
}

/// Returns a span for the wait for a lock or leadership.
pub(crate) fn acquire(name: &str, session: LeaseId) -> Span {
    if !is_debug_enabled() {
        return Span::none();
    }
    debug_span!(target: "steadfast::span", "acquire",
        otel.name = format!("acquire {}", OneLine(name)),
        steadfast.lock = name.escaped(), steadfast.session = session.0)
}

/// Returns a span for the time that a lock or leadership is held.
pub(crate) fn hold(name: &str, session: LeaseId, token: FencingToken) -> Span {
    if !is_debug_enabled() {
        return Span::none();
    }
    debug_span!(target: "steadfast::span", "hold",
        otel.name = format!("hold {}", OneLine(name)),
        steadfast.lock = name.escaped(), steadfast.session = session.0,
        steadfast.token = token.0.0)
}
