//! Clearing a scope: stopping its processes, then closing it.

use std::collections::BTreeSet;
use std::time::Duration;

use super::shared::Shared;
use crate::label::Label;
use crate::process::reply::ReplyReceiver;
use crate::process::{ExitReason, Node, ProcessId};
use crate::registry::backend::Answer;
use crate::registry::data::{Query, RegistryError};
use crate::runtime::{BoxFuture, Clock, Timestamp, timeout};

/// Timeout for a killed process to exit. Only a process that never yields to its executor
/// exceeds it.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Counts of the processes and registrations removed by clearing a scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Cleared {
    /// Processes that shut down gracefully.
    pub stopped: usize,
    /// Processes that had to be killed.
    pub killed: usize,
    /// Registrations that were removed.
    pub entries: usize,
}

/// The contents of a scope, and the result of closing it if it was closed.
struct ScopeContents {
    holders: BTreeSet<ProcessId>,
    entries: usize,
    closed: Option<Answer<Result<usize, RegistryError>>>,
}

/// See [`Registry::clear_scope`](super::Registry::clear_scope).
pub(super) fn clear_scope(
    shared: &Shared,
    scope: Label,
    limit: Duration,
    close_timeout: Duration,
) -> BoxFuture<'_, Result<Cleared, RegistryError>> {
    Box::pin(async move {
        let clock = shared.clock();
        let deadline = clock.now() + limit;
        let mut cleared = Cleared::default();
        let mut outcome = Ok(());
        loop {
            let close = outcome.is_err() || clock.now() >= deadline;
            let found = find_and_close(shared, &scope, close)?;
            let stopped = stop_all(&shared.node, &found.holders, deadline, &mut cleared).await;
            outcome = outcome.and(stopped);
            cleared.entries += found.entries;
            if let Some(closing) = found.closed {
                let limit = close_timeout;
                let result = timeout(clock, limit, closing).await;
                result.unwrap_or(Err(RegistryError::DeadlineExceeded { limit }))?;
                return outcome.map(|()| cleared);
            }
        }
    })
}

/// Returns the local holders in the scope. Atomically closes the scope if there are none,
/// or if `close` is set.
fn find_and_close(
    shared: &Shared,
    scope: &Label,
    close: bool,
) -> Result<ScopeContents, RegistryError> {
    shared.exclusive(|backend| {
        let entries = backend.select(scope, &Query::all())?;
        let local = entries.iter().map(|entry| entry.process);
        let local: Vec<_> = local
            .filter(|process| shared.host.is_local(*process))
            .collect();
        let close = close || local.is_empty();
        let entries = if close { entries.len() } else { local.len() };
        let holders = local.into_iter().collect();
        Ok(ScopeContents {
            entries,
            closed: close.then(|| backend.close_scope(scope)),
            holders,
        })
    })
}

/// Sends a shutdown signal to the processes, and kills those still running at the deadline.
async fn stop_all(
    node: &Node,
    processes: &BTreeSet<ProcessId>,
    deadline: Timestamp,
    cleared: &mut Cleared,
) -> Result<(), RegistryError> {
    let signaled: Vec<_> = processes
        .iter()
        .map(|process| {
            let exit = node.watch_exit(*process);
            node.exit(*process, &ExitReason::SHUTDOWN);
            (*process, exit)
        })
        .collect();
    let running = wait_for(node, signaled, deadline).await;
    cleared.stopped += processes.len() - running.len();
    cleared.killed += running.len();
    for (process, _) in &running {
        node.kill(*process);
    }
    let kill_deadline = node.runtime().now() + KILL_TIMEOUT;
    if wait_for(node, running, kill_deadline).await.is_empty() {
        Ok(())
    } else {
        let limit = KILL_TIMEOUT;
        Err(RegistryError::DeadlineExceeded { limit })
    }
}

/// Waits for the processes to exit. Returns those still running at the deadline.
async fn wait_for(node: &Node, watched: Vec<Watched>, deadline: Timestamp) -> Vec<Watched> {
    let clock = node.runtime();
    let mut running = Vec::new();
    for (process, mut exit) in watched {
        let remaining = deadline.since(clock.now());
        if timeout(clock, remaining, &mut exit).await.is_err() {
            running.push((process, exit));
        }
    }
    running
}

/// A process and the receiver of its exit reason.
type Watched = (ProcessId, ReplyReceiver<ExitReason>);
