//! Logs every event through `tracing`, with stable names.
//!
//! Each event becomes one `tracing` event with the target `steadfast`. The field `event`
//! identifies its kind, and `node` and `incarnation` its source. The other fields are those
//! of the [`Event`](crate::event::Event), flattened and with the same names. Ids, names and
//! reasons are text, counts are numbers, and durations are milliseconds in a field ending
//! in `_ms`. Fields without a value are omitted. Control characters in text are escaped, as
//! in `\n` and `\u{1b}`, so that an event is always one line.
//!
//! | `event` | level | fields |
//! |---|---|---|
//! | `process.spawned` | debug | `process parent path` |
//! | `process.exited` | debug; warn for an error or a panic | `process path reason place` |
//! | `process.message_discarded` | warn | `process discarded` |
//! | `supervisor.started` | debug | `supervisor strategy intensity period_ms auto_shutdown dynamic` |
//! | `supervisor.reconfigured` | info | `supervisor strategy intensity period_ms auto_shutdown` |
//! | `supervisor.intensity_exceeded` | error | `supervisor child in_window` |
//! | `supervisor.auto_shutdown` | info | `supervisor child` |
//! | `supervisor.stopping` | debug | `supervisor reason` |
//! | `supervisor.stopped` | debug | `supervisor` |
//! | `child.added` | debug | `supervisor child index restart shutdown significant` |
//! | `child.removed` | debug | `supervisor child` |
//! | `child.started` | debug | `supervisor child process starts` |
//! | `child.start_failed` | warn | `supervisor child reason` |
//! | `child.ignored` | debug | `supervisor child` |
//! | `child.exited` | debug | `supervisor child process reason expected` |
//! | `child.restart_scheduled` | warn | `supervisor child delay_ms in_window` |
//! | `child.restart_cancelled` | info | `supervisor child` |
//! | `child.stopping` | debug | `supervisor child process shutdown` |
//! | `child.killed` | warn | `supervisor child process` |
//! | `child.limit_exceeded` | error | `supervisor child in_window` |
//! | `boot.planned` | debug | `order` |
//! | `boot.phase_started` | info | `phase` |
//! | `boot.service_started` | info | `service process` |
//! | `boot.service_stopped` | info | `service` |
//! | `boot.dependent_restarted` | warn | `service dependency` |
//! | `boot.health_changed` | info to healthy, else warn | `service from to detail` |
//! | `boot.completed` | info | |
//! | `boot.failed` | error | `service reason` |
//! | `member.up` | info | `member away_ms suppressed` |
//! | `member.suspected` | debug | `member` |
//! | `member.refuted` | debug | `member` |
//! | `member.down` | warn | `member` |
//! | `member.left` | info | `member` |
//! | `membership.identity_renewed` | warn | `member generation` |
//! | `membership.departed` | info | `member` |
//! | `membership.foreign_cluster` | warn | `peer` |
//! | `registry.started` | info | `registry backend` |
//! | `registry.scope_opened` | debug | `registry scope keys` |
//! | `registry.scope_closed` | debug | `registry scope` |
//! | `registry.registered` | debug | `registry scope name process metadata revision` |
//! | `registry.updated` | debug | `registry scope name process metadata revision` |
//! | `registry.unregistered` | debug | `registry scope name process revision cause` |
//! | `registry.refused` | debug | `registry scope name process holder` |
//! | `registry.conflict_lost` | warn | `registry scope name winner loser rule` |
//! | `registry.resolver_failed` | error | `registry scope name what` |
//! | `registry.peer_synced` | debug | `registry peer peer_incarnation entries` |
//! | `registry.peer_dropped` | debug | `registry peer peer_incarnation entries` |
//! | `registry.watcher_resynced` | warn | `registry missed` |
//! | `registry.backend_switched` | info | `registry from to entries` |
//! | `registry.switch_refused` | error | `registry from to why` |
//! | `registry.health_changed` | info to healthy, else warn | `registry backend from to detail` |
//! | `coordination.session.opened` | debug | `session process coordinator ttl_ms` |
//! | `coordination.session.ended` | debug if it was closed, else warn | `session end` |
//! | `coordination.session.removed` | debug | `session` |
//! | `coordination.lock.request` | debug | `lock kind session` |
//! | `coordination.lock.queued` | debug | `lock kind session token ahead` |
//! | `coordination.lock.acquired` | debug | `lock kind session token acquire_duration_ms queue_length` |
//! | `coordination.lock.errors` | debug | `lock kind session why` |
//! | `coordination.lock.withdrawn` | debug | `lock kind session token` |
//! | `coordination.lock.downgraded` | debug | `lock kind session token` |
//! | `coordination.lock.revocation_requested` | info | `lock kind session token` |
//! | `coordination.lock.released` | debug | `lock kind session token hold_ms` |
//! | `coordination.lock.lost` | warn | `lock kind session token hold_ms cause` |
//! | `coordination.lock.removed` | debug | `lock session token` |
//! | `coordination.election.start` | debug | `election session term ahead` |
//! | `coordination.election.elected` | info | `election session term duration_ms` |
//! | `coordination.election.resumed` | info | `election session term` |
//! | `coordination.election.proclaimed` | debug | `election session term` |
//! | `coordination.election.errors` | debug | `election session why` |
//! | `coordination.election.withdrawn` | debug | `election session term` |
//! | `coordination.election.resigned` | info | `election session term led_ms` |
//! | `coordination.election.lost` | warn | `election session term led_ms cause` |
//! | `coordination.election.removed` | debug | `election session term` |
//! | `coordination.election.leader_changed` | debug | `election observer term revision` |
//! | `coordination.barrier.held` | debug | `barrier session generation` |
//! | `coordination.barrier.lifted` | debug | `barrier generation` |
//! | `coordination.barrier.wait` | debug | `barrier session generation arrived expected` |
//! | `coordination.barrier.passed` | debug | `barrier session generation` |
//! | `coordination.barrier.left` | debug | `barrier session generation` |
//! | `coordination.barrier.withdrawn` | debug | `barrier session generation` |
//! | `coordination.barrier.reset` | info | `barrier generation` |
//! | `coordination.barrier.errors` | info | `barrier session why` |
//! | `coordination.counter.increment` | debug | `counter by value revision` |
//! | `coordination.counter.stored` | debug | `counter from to revision` |
//! | `coordination.counter.loaded` | debug | `counter value revision` |
//! | `coordination.counter.unknown` | warn | `counter by` |
//! | `coordination.counter.errors` | info | `counter why` |
//! | `coordination.consensus.start` | debug | `instance value` |
//! | `coordination.consensus.committed` | info | `instance value index duration_ms` |
//! | `coordination.consensus.errors` | info | `instance value why` |
//! | `coordination.consensus.timed_out` | info | `instance value pending waited_ms` |
//! | `store.opened` | info | `store term snapshot entries` |
//! | `store.voted` | debug | `store term candidate` |
//! | `store.led` | info | `store term` |
//! | `store.follows` | info | `store leader term` |
//! | `store.stored` | trace | `store entries index` |
//! | `store.truncated` | warn | `store since` |
//! | `store.installed` | info | `store term leader index` |
//! | `store.receiving` | info | `store bytes total_bytes` |
//! | `store.applied` | trace | `store since term leader index` |
//! | `actor.error_dropped` | warn, when `count` for the type reaches a power of two | `path error count` |
//! | `system.started` | info | `cluster address data parts version took_ms` |
//! | `system.checkpoints_in_memory` | warn | `what` |
//! | `system.store_not_shared` | warn | `what` |
//! | `system.data_unused` | warn | `data engine what` |
//! | `system.store_usage_unknown` | warn | `error what` |
//! | `system.stopping` | info | |
//! | `system.stopped` | info; warn if a part was killed | `orderly took_ms` |
//! | `http.started` | info | `url` |
//! | `http.exposed` | warn | `address what` |
//! | `control.started` | info | `path` |
//! | `control.denied` | warn | `uid pid` |
//! | `control.requested` | info | `uid pid operation` |
//! | `control.completed` | info | `uid pid operation outcome` |
//! | `control.failed` | warn | `uid pid operation error` |
//! | `failure.delivered` | debug | `failure process what` |
//! | `failure.settled` | debug | `failure how` |
//! | `failure.dropped` | error | `failure what` |
//! | `failure.incident` | warn or error, as its severity | `failure what peer suppressed` |
//! | `peer.back` | info; debug below a second | `peer away_ms suppressed` |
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
//! Without a subscriber, an event costs one comparison.

// `reporter` is the entry point of a node. It logs through `events` and `emit`, deduplicates
// outages with `peers`, and feeds `incidents`, `metrics` and `actors`. `system` logs the node's
// lifecycle, `spans` creates spans, and `engine_log` filters the output of openraft.

mod actors;
mod emit;
#[cfg(feature = "raft")]
mod engine_log;
mod events;
mod incidents;
#[cfg(feature = "http")]
mod metrics;
mod peers;
mod reporter;
pub(crate) mod spans;
pub(crate) mod system;
#[cfg(test)]
mod tests;

pub(crate) use actors::CallOutcome;
#[cfg(feature = "raft")]
pub(crate) use engine_log::without_engine_log;
pub(crate) use events::{is_debug_enabled, is_enabled};
/// For the simulator; not public API.
#[doc(hidden)]
pub use incidents::describe as describe_incident;
#[cfg(feature = "http")]
pub(crate) use metrics::Metrics;
pub(crate) use peers::{PeerView, Presence};
pub(crate) use reporter::{ChildChange, Reporter};
