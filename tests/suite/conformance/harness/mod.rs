//! The test harness: a bench with one node, a journal of its events, and a control for
//! scripted children.

mod bench;
mod child_control;
mod cluster;
mod journal;
mod peer;
mod processes;
mod recording_runtime;
mod runners;
mod shared_log;
mod task;

pub(crate) use bench::Bench;
pub(crate) use child_control::{Command, OnStart, OnStop};
pub(crate) use cluster::{Cluster, SCHEDULES};
pub(crate) use journal::{JournalEntry, Mark};
pub(crate) use peer::{Peer, cases_with_a_peer, in_simulation_with_a_peer, on_tokio_with_a_peer};
pub(crate) use processes::{LONG, LONG_BACKOFF, STOP_LIMIT};
pub(crate) use runners::{
    Case, boxed, cases, cases_on_threads, in_simulation, in_simulation_under, on_threads, on_tokio,
    on_tokio_counting, paused_executor,
};
pub(crate) use shared_log::SharedLog;
