//! Conformance cases, restated from the test suites of comparable systems such as
//! Erlang/OTP and etcd.
//!
//! A case is an async function over `AnyRuntime`. [`cases!`] runs it twice: on tokio with
//! paused time, and in simulation under several schedules with all standard checkers. Cases
//! therefore wait for events, never for real time. Some also run on several threads
//! ([`cases_on_threads!`]). A case that no macro lists is reported as dead code.

mod backoff;
mod boot;
mod cluster;
mod cluster_processes;
mod coordination;
mod dynamic;
mod exit_signals;
mod harness;
mod hooks;
mod intensity;
mod introspection;
mod membership;
mod membership_handle;
mod membership_incarnations;
mod membership_on_tokio;
mod membership_partitions;
mod membership_traffic;
mod messages;
mod nesting;
mod process;
mod registry;
mod requests;
mod restarts;
mod scale;
mod shutdown;
mod significance;
mod specs;
mod starts;
mod strategies;
mod task_streams;
mod task_waits;
mod tasks;
mod termination;
mod upgrades;

use harness::{Bench, cases, cases_on_threads};
