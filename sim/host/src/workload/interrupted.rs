//! Runs the clients that have their own machines, on which faults interrupt them.

use std::pin::pin;
use std::sync::Arc;

use futures_util::future::select;
use steadfast_sim::__private::host;
use steadfast_sim::SimRuntime;

use super::history::Role;
use super::phases::{POLL_INTERVAL, current, finish_step, until};
use super::progress::{Progress, incarnation};
use super::{census, repetition};
use crate::{Process, platform};

/// The variable that counts the starts of a client.
const INCARNATION: &str = "STEADFAST_INCARNATION";

/// Runs one incarnation of a client.
pub(super) async fn run_client(name: &'static str, process: Arc<Process>) -> Result<(), String> {
    let runtime = current()?;
    let has_finished = Progress::with(&runtime, |progress| {
        progress.nodes.insert(name, host::node(&runtime));
        progress.client_starts.entry(name).or_default();
        progress.finished.contains(name)
    });
    if !has_finished {
        until(&runtime, |progress| progress.released.contains(name)).await;
        if let Some(reader) = &process.reader {
            reader.abandon_operations(&runtime, name);
        }
        let result = platform::run(name, next_start(&runtime, name, &process)).await;
        if is_interrupted(&runtime, name) {
            return Ok(());
        }
        finish_step(&runtime, name, Role::Client, &process, result);
    }
    // A repetition needs this machine's files and address.
    while await_repetition(&runtime, name, true).await {
        let ended = pin!(await_repetition(&runtime, name, false));
        select(ended, pin!(repetition::run_again(&runtime, name, &process))).await;
        repetition::with(&runtime, |repetition| repetition.due.remove(name));
    }
    if !is_interrupted(&runtime, name) {
        select(
            pin!(census::serve(&runtime, name, &process)),
            pin!(host::asked_to_end(&runtime)),
        )
        .await;
    }
    Ok(())
}

/// Waits until the client must be repeated, or must not. Returns `false` if its node stops or a
/// census begins first.
async fn await_repetition(runtime: &SimRuntime, name: &'static str, is_wanted: bool) -> bool {
    while !is_interrupted(runtime, name) && !host::is_repeating(runtime) {
        let is_due = repetition::with(runtime, |repetition| repetition.due.contains(name));
        if is_due.unwrap_or(false) == is_wanted {
            return true;
        }
        host::world(runtime).sleep(POLL_INTERVAL).await;
    }
    false
}

/// Returns the process for the next start of any client.
pub(super) fn next_start(
    runtime: &SimRuntime,
    name: &'static str,
    process: &Arc<Process>,
) -> Arc<Process> {
    let start = Progress::with(runtime, |progress| {
        let starts = progress.client_starts.entry(name).or_default();
        *starts += 1;
        *starts
    });
    Arc::new(Process::clone(process).env(INCARNATION, start.to_string()))
}

/// Returns whether the program `name` has been killed, or is a client that is being stopped.
pub(super) fn is_interrupted(runtime: &SimRuntime, name: &str) -> bool {
    let is_on_own_machine = |progress: &mut Progress| {
        progress.client_starts.contains_key(name)
            && progress.nodes.get(name) == Some(&host::node(runtime))
    };
    !host::is_alive(runtime)
        || Progress::with(runtime, is_on_own_machine) && incarnation(runtime, name).is_none()
}
