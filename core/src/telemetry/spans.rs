//! `tracing` spans for processes, requests and held locks.
//!
//! All spans have the level `debug` and a separate target, so they are opt-in. When
//! disabled, each costs one comparison.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use tracing::field::Empty;
use tracing::{Span, debug_span};

use super::emit::milliseconds;
use super::is_debug_enabled;
use crate::label::Label;
use crate::runtime::{AnyRuntime, Field as _, Identity as _, OneLine};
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

/// Returns a span for a call to an actor, from send to reply.
pub(crate) fn actor_call(actor_type: &str, key: &str, limit: std::time::Duration) -> Option<Span> {
    if !is_debug_enabled() {
        return None;
    }
    let span = debug_span!(target: "steadfast::span", "call", otel.kind = "client",
        rpc.system.name = "steadfast", rpc.method = actor_type.escaped(),
        steadfast.actor.key = key.escaped(), limit_ms = milliseconds(limit),
        steadfast.call = Empty);
    (!span.is_disabled()).then_some(span)
}

/// The link from a call to an actor to its handler.
pub(crate) struct CallTrace {
    /// The call's span, unless it is on another node.
    span: Option<Span>,
    /// The text that identifies that span.
    pub(crate) context: Label,
}

impl CallTrace {
    /// Returns a link without a text, for a call whose node is not yet known.
    pub(crate) fn local(span: &Span) -> Arc<Self> {
        Arc::new(Self {
            span: Some(span.clone()),
            context: "".into(),
        })
    }

    pub(crate) fn remote(context: Label) -> Arc<Self> {
        Arc::new(Self {
            span: None,
            context,
        })
    }
}

/// The functions that convert a span to text, and make such a text the parent of a span.
pub(crate) type Propagator = (fn(&Span) -> String, fn(&Span, &str));

/// Connects the spans of a node's calls and handlers to those of other nodes.
#[derive(Default)]
pub(crate) struct Tracer {
    pub(crate) propagator: OnceLock<Propagator>,
    last_call: AtomicU64,
}

impl Tracer {
    /// The length from which the text of a propagator is not sent.
    const CONTEXT_LEN_MAX: usize = 512;

    /// Returns the link to a span from [`actor_call`], and records it in that span.
    pub(crate) fn link(&self, runtime: &AnyRuntime, span: &Span) -> Arc<CallTrace> {
        let exported = self.propagator.get().map(|(export, _)| export(span));
        let exported = exported.filter(|text| (1..=Self::CONTEXT_LEN_MAX).contains(&text.len()));
        let context = exported.unwrap_or_else(|| {
            let number = self.last_call.fetch_add(1, Ordering::Relaxed) + 1;
            format!("{}.{}.{number}", runtime.node(), runtime.incarnation().0)
        });
        span.record("steadfast.call", context.as_str().escaped());
        Arc::new(CallTrace {
            span: Some(span.clone()),
            context: context.into(),
        })
    }

    /// Returns a span for the handler of a call, including its checkpoint.
    pub(crate) fn handle(&self, actor_type: &str, key: &str, trace: &CallTrace) -> Span {
        let parent = trace.span.as_ref().and_then(Span::id);
        let span = debug_span!(target: "steadfast::span", parent: parent, "handle",
            otel.kind = "server", rpc.system.name = "steadfast", rpc.method = actor_type.escaped(),
            steadfast.actor.key = key.escaped(), steadfast.call = (*trace.context).escaped());
        if let (None, Some((_, import))) = (&trace.span, self.propagator.get()) {
            import(&span, &trace.context);
        }
        span
    }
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
