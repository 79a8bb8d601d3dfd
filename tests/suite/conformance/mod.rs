//! Conformance cases, restated from the test suites of comparable systems such as
//! Erlang/OTP and etcd.
//!
//! A case is an async function over `AnyRuntime`. `cases!` runs it twice: on tokio with
//! paused time, and in simulation under several schedules with all standard checkers. Cases
//! therefore wait for events, never for real time. Some also run on several threads
//! (`cases_on_threads!`). A case that no macro lists is reported as dead code.
//!
//! Each module covers the module of `steadfast` with the same name, except that `tasks`,
//! `distributed_registry`, `cluster_moves`, `successor_names`, `encodings`, `layouts` and
//! `shared_etcd` cover parts of `supervision`, `registry`, `cluster` and `system`. `lifecycle` covers
//! starts, handovers and stops across them. `harness` runs the cases.

mod actor_budgets;
mod actor_databases;
mod actor_gate;
mod actor_helpers;
mod actor_load;
mod actor_reminders;
mod actor_replies;
mod actor_sends;
mod actor_states;
mod actor_stops;
mod actors;
mod boot;
mod cluster;
mod cluster_moves;
mod coordination;
mod distributed_registry;
mod encodings;
mod harness;
mod layouts;
mod lifecycle;
mod lost_locks;
mod membership;
mod process;
mod registry;
mod shared_etcd;
mod successor_names;
mod supervision;
mod tasks;
