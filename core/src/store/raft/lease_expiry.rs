//! The process that expires leases while its node is the leader.

use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use super::consensus::Batch;
use super::current_runtime::WithRuntime;
use super::running::Running;
use crate::process::ExitReason;
use crate::runtime::{Clock, Timestamp, timeout};
use crate::store::lease_clock::LeaseClock;
use crate::store::machine::Command;

/// The maximum number of leases expired by one log entry.
const EXPIRED_AT_ONCE_MAX: usize = 256;

/// The reason for a wake-up.
enum Wake {
    /// Leases are due.
    Due,
    /// Leadership may have changed.
    Changed,
    /// openraft has stopped.
    Stopped,
}

/// Tracks lease deadlines while this node is the leader, until openraft stops.
pub(super) async fn run(running: Running, pause: Duration) -> ExitReason {
    let host = running.host.clone();
    WithRuntime::new(host, async move { expire_leases(&running, pause).await }).await
}

async fn expire_leases(running: &Running, pause: Duration) -> ExitReason {
    let mut metrics = running.raft.server_metrics();
    let mut active_term: Option<u64> = None;
    loop {
        let vote = metrics.borrow_and_update().vote;
        let leads = running.leader() == Some(running.id());
        let term = leads.then_some(vote.leader_id.term);
        if term != active_term {
            running.shared.lock().clock = None;
            active_term = None;
            if term.is_some() {
                if begin(running, pause).await {
                    active_term = term;
                } else {
                    // The request itself changed the metrics. Without a delay, this would
                    // be a busy loop for as long as no node responds.
                    running.node.runtime().sleep(pause).await;
                }
            }
        }
        let wake = {
            let mut changed = pin!(metrics.changed());
            let mut timer = pin!(wait(running, active_term.is_some(), term.is_some()));
            std::future::poll_fn(|task| {
                if let Poll::Ready(changed) = changed.as_mut().poll(task) {
                    return Poll::Ready(changed.map_or(Wake::Stopped, |()| Wake::Changed));
                }
                timer.as_mut().poll(task)
            })
            .await
        };
        match wake {
            Wake::Stopped => return ExitReason::Normal,
            Wake::Changed => {}
            Wake::Due => expire(running, pause).await,
        }
    }
}

/// Resets every lease to its full TTL, once all entries committed before this node became
/// the leader are applied locally.
async fn begin(running: &Running, pause: Duration) -> bool {
    let runtime = running.node.runtime();
    let confirmed = async {
        match running.read_index().await {
            Ok(index) => running.shared.applied(index).await,
            Err(_) => false,
        }
    };
    if timeout(runtime, pause * 10, confirmed).await != Ok(true) {
        return false;
    }
    let mut state = running.shared.lock();
    state.clock = Some(LeaseClock::restarted(&state.machine, runtime.now()));
    true
}

/// Waits until leases are due or `begin` should be retried.
async fn wait(running: &Running, is_active: bool, leads: bool) -> Wake {
    let runtime = running.node.runtime();
    if !is_active {
        if leads {
            // The retry delay has already elapsed.
            return Wake::Changed;
        }
        return std::future::pending().await;
    }
    let mut timer = None;
    std::future::poll_fn(|task| {
        let deadline: Option<Timestamp> = {
            let mut state = running.shared.lock();
            state.expiry = Some(task.waker().clone());
            state.clock.as_ref().and_then(LeaseClock::next_deadline)
        };
        let Some(deadline) = deadline else {
            timer = None;
            return Poll::Pending;
        };
        let known = timer.take().filter(|(until, _)| *until == deadline);
        let (_, sleep) = timer.insert(known.unwrap_or_else(|| {
            let sleep = runtime.sleep_until(deadline);
            (deadline, Box::pin(sleep))
        }));
        sleep.as_mut().poll(task).map(|()| Wake::Due)
    })
    .await
}

/// Proposes the expiry of due leases. On failure, this node has lost leadership or retries
/// later.
async fn expire(running: &Running, pause: Duration) {
    let runtime = running.node.runtime();
    let (leases, grants) = {
        let state = running.shared.lock();
        let clock = state.clock.as_ref();
        let due = clock.map_or_else(Vec::new, |clock| {
            clock.due(runtime.now(), EXPIRED_AT_ONCE_MAX)
        });
        (due, state.machine.grants())
    };
    if leases.is_empty() {
        return;
    }
    if running.is_backlogged() {
        return runtime.sleep(pause).await;
    }
    let expire = Command::Expire { leases, grants };
    let proposed = running.raft.client_write(Batch(vec![expire.into()]));
    // Due leases cannot be renewed.
    if !matches!(timeout(runtime, pause * 10, proposed).await, Ok(Ok(_))) {
        runtime.sleep(pause).await;
    }
}
