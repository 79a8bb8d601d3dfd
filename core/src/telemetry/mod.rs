//! Logs every event through `tracing`, with stable names.
//!
//! Each event becomes one `tracing` event with the target `steadfast`. The field `event`
//! identifies its kind, and `node` and `incarnation` its source. The other fields are those
//! of the [`Event`](crate::event::Event), flattened and with the same names. Ids, names and
//! reasons are text, counts are numbers, and durations are milliseconds in a field ending
//! in `_ms`. Fields without a value are omitted. Control characters in text are escaped, as
//! in `\n` and `\u{1b}`, so that an event is always one line.
//!
#![doc = table::event_table!(emit::markdown)]
//!
//! Every component that sends to an unreachable peer detects the outage repeatedly, so
//! these incidents are deduplicated. The log has one line when the outage begins and one
//! when it ends: `member.down` and `member.up` for a member, `failure.incident` and
//! `peer.back` for any other peer. `away_ms` is the length of the outage, and `suppressed`
//! is the number of incidents omitted. A reminder is logged every ten minutes. If a member
//! recovers before it is declared dead, only `peer.back` is logged. An
//! [`Observer`](crate::runtime::Observer) receives all incidents.
//!
//! `openraft`, the replicated store's consensus engine, has verbose logging of its own. The
//! events above cover what operators need, so its output is suppressed unless the
//! subscriber enables the target `openraft` at `debug`.
//!
//! # Without a subscriber
//!
//! An incident is written to standard error, as one line, unless a subscriber enables the target
//! `steadfast` at its level: `warn` or `error`. So are an error in a reply without a caller, and the
//! error of a process that is neither supervised nor awaited. Other events then cost a few
//! comparisons. A simulation writes nothing.
//!
//! # Process failures
//!
//! A failed process produces one `process.exited` event with its path and exit reason, and one
//! `child.restart_scheduled` event if it will be restarted. For a panic, the `place` field holds
//! the source location. Rust also prints its usual panic message to standard error.
//!
//! A child that exceeds its shutdown timeout produces a `child.killed` event and an incident. There
//! is one exception, when a supervisor stops more than 256 children at once. Children that its exit
//! signal has terminated, and that only wait for the executor, are then not killed. They produce
//! one `failure.incident` warning together.
//!
//! # Spans
//!
//! Spans have the level `debug` and the target `steadfast::span`.
//!
//! - `process` lasts from the start of a process to its exit. Its fields are `otel.name` (the
//!   process path) and `steadfast.process`.
//! - `call` lasts from a call to its reply. Its fields are `rpc.system.name`, `rpc.method` and
//!   `limit_ms`. A call to an actor has the actor's type as the method, and also
//!   `steadfast.actor.key` and `steadfast.call`.
//! - `handle` lasts from the start of an actor's handler to the end of its checkpoint. It has the
//!   fields of its call, without `limit_ms`. On the same node, it is a child of that span.
//! - `store` lasts from a store request to its response. Its fields are `db.system.name`,
//!   `db.operation.name` and `steadfast.engine`.
//! - `acquire` lasts from a request for a lock or leadership to the grant. Its fields are
//!   `steadfast.lock` and `steadfast.session`.
//! - `hold` lasts from the grant to the release or loss. It has the fields of `acquire`, and
//!   `steadfast.token`.
//!
//! Each supervised process starts a new trace. Tasks that run on behalf of a caller belong to the
//! caller's trace.

// `reporter` is the entry point of a node. It logs through `events` and `emit`, deduplicates
// outages with `peers`, and feeds `incidents`, `metrics` and `actors`. `fallback` writes what no
// subscriber takes. `system` logs the node's lifecycle, `spans` creates spans, and `engine_log`
// filters the output of openraft. `table` lists the events.

mod actors;
mod emit;
#[cfg(feature = "raft")]
mod engine_log;
mod events;
mod fallback;
pub(crate) mod incidents;
#[cfg(feature = "http")]
mod metrics;
mod peers;
mod reporter;
pub(crate) mod spans;
pub(crate) mod system;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use actors::CallOutcome;
#[cfg(feature = "raft")]
pub(crate) use engine_log::without_engine_log;
pub(crate) use events::{is_debug_enabled, is_enabled};
#[cfg(feature = "http")]
pub(crate) use metrics::Metrics;
pub(crate) use peers::{PeerView, Presence};
pub(crate) use reporter::{ChildChange, Reporter};
