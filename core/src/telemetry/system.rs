//! Logs node lifecycle events that do not belong to a single component.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use super::emit::{Source, emit, milliseconds};
use super::fallback;
use crate::label::Label;
use crate::runtime::AnyRuntime;
use crate::types::Severity;

/// The configuration that a node started with.
pub(crate) struct Start<'a> {
    pub(crate) cluster: &'a Label,
    /// The address at which other nodes reach it.
    pub(crate) address: Option<&'a str>,
    pub(crate) data: Option<&'a Path>,
    /// The enabled components.
    pub(crate) parts: &'a str,
    pub(crate) took: Duration,
}

/// Logs that all components of the node are ready.
pub(crate) fn started(runtime: &AnyRuntime, start: &Start<'_>) {
    let source = Source::of(runtime);
    emit!(source info "system.started" cluster = %start.cluster, address = start.address,
        data = start.data.map(Path::display).map(tracing::field::display), parts = start.parts,
        version = env!("CARGO_PKG_VERSION"), took_ms = milliseconds(start.took));
}

/// Logs that the node runs cluster actors on an in-memory store.
pub(crate) fn checkpoints_in_memory(runtime: &AnyRuntime) {
    let source = Source::of(runtime);
    emit!(source warn "system.checkpoints_in_memory"
        what = "the store is in memory, so a restart loses the checkpoints of actors, and resets \
                the fencing tokens that a `CheckpointStore` compares: set a data \
                directory, or use etcd");
}

/// Logs that the store keeps nothing in the node's data directory.
pub(crate) fn data_unused(runtime: &AnyRuntime, data: &Path, engine: &str) {
    let source = Source::of(runtime);
    emit!(source warn "system.data_unused" data = %data.display(), engine,
        what = "the store keeps nothing in the data directory: only Raft does, which `.raft()` \
                selects");
}

/// Logs that etcd has denied a request for its size.
pub(crate) fn store_usage_unknown(runtime: &AnyRuntime, error: &str) {
    let source = Source::of(runtime);
    emit!(source warn "system.store_usage_unknown" error,
        what = "this node cannot warn before etcd is full: monitor etcd's own metrics");
}

/// Logs that an actor has replied with an error to a message without a caller.
pub(crate) fn reply_dropped(runtime: &AnyRuntime, path: &str, error: &str, count: u64) {
    let what = format_args!("`{path}` replied with an error that has no caller: {error}");
    fallback::print(runtime, Severity::Warning, what);
    let source = Source::of(runtime);
    emit!(source warn "actor.error_dropped" path, error, count);
}

/// Logs that the node is stopping.
pub(crate) fn stopping(runtime: &AnyRuntime) {
    let source = Source::of(runtime);
    emit!(source info "system.stopping");
}

/// Logs that the node has stopped. `orderly` is `true` if all components stopped in time.
pub(crate) fn stopped(runtime: &AnyRuntime, orderly: bool, took: Duration) {
    let source = Source::of(runtime);
    let took_ms = milliseconds(took);
    if orderly {
        emit!(source info "system.stopped" orderly, took_ms);
    } else {
        emit!(source warn "system.stopped" orderly, took_ms);
    }
}

/// Logs that the status server is listening.
#[cfg_attr(
    not(feature = "http"),
    expect(dead_code, reason = "only the status server calls it")
)]
pub(crate) fn http_started(runtime: &AnyRuntime, address: SocketAddr) {
    let source = Source::of(runtime);
    emit!(source info "http.started" url = %format_args!("http://{address}/"));
    if !address.ip().is_loopback() {
        emit!(source warn "http.exposed" %address,
            what = "any client that can reach this address can read the node's probes and metrics");
    }
}

/// The audit log of the control socket.
#[cfg(all(unix, feature = "control"))]
pub(crate) mod control {
    use super::{AnyRuntime, Path, Source, emit};

    /// The operating-system process of a client.
    #[derive(Clone, Copy)]
    pub(crate) struct Caller {
        pub(crate) uid: u32,
        pub(crate) pid: Option<i64>,
    }

    pub(crate) fn started(runtime: &AnyRuntime, path: &Path) {
        let source = Source::of(runtime);
        emit!(source info "control.started" path = %path.display());
    }

    pub(crate) fn denied(runtime: &AnyRuntime, Caller { uid, pid }: Caller) {
        let source = Source::of(runtime);
        emit!(source warn "control.denied" uid, pid);
    }

    pub(crate) fn requested(runtime: &AnyRuntime, Caller { uid, pid }: Caller, operation: &str) {
        let source = Source::of(runtime);
        emit!(source info "control.requested" uid, pid, operation);
    }

    /// Logs the description of an operation's outcome or error.
    pub(crate) fn completed(
        runtime: &AnyRuntime,
        Caller { uid, pid }: Caller,
        operation: &str,
        result: Result<&str, &str>,
    ) {
        let source = Source::of(runtime);
        match result {
            Ok(outcome) => emit!(source info "control.completed" uid, pid, operation, outcome),
            Err(error) => emit!(source warn "control.failed" uid, pid, operation, error),
        }
    }
}
