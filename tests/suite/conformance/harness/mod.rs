//! The test harness: a bench with one node, a journal of its events, and a control for
//! scripted children.

mod bench;
mod child_control;
mod cluster;
mod journal;
mod matching;
mod peer;
mod processes;
mod queries;
mod recording_runtime;
mod runners;
mod shared_log;
mod task;

pub(crate) use bench::{Bench, STEP};
pub(crate) use child_control::{Command, OnStart, OnStop};
pub(crate) use cluster::{Cluster, SCHEDULES};
pub(crate) use journal::{JournalEntry, Mark};
pub(crate) use matching::assert_matches;
pub(crate) use peer::{Peer, cases_with_a_peer, in_simulation_with_a_peer, on_tokio_with_a_peer};
pub(crate) use processes::{
    LONG, LONG_BACKOFF, NO_RESTARTS, SECOND, STOP_LIMIT, STRATEGIES, lenient, one_for_one,
    panicked, process_of,
};
pub(crate) use runners::{
    Case, boxed, cases, cases_in, cases_on, cases_on_threads, in_simulation, in_simulation_under,
    on_local_network, on_threads, on_tokio, on_tokio_counting,
};
pub(crate) use shared_log::SharedLog;

/// Returns `true` if the system has reported an incident that contains the text.
pub(crate) async fn has_incident(system: &steadfast::System, text: &str) -> bool {
    let mut incidents = system.status().await.incidents.into_iter();
    incidents.any(|incident| incident.what.contains(text))
}

/// Asserts that the text of a value contains `part`.
#[track_caller]
pub(crate) fn assert_contains(value: impl std::fmt::Display, part: &str) {
    assert!(value.to_string().contains(part), "{value}");
}
