//! Stops the processes that still hold a lost lock or leadership.
//!
//! All steps fall within the session's delay, after which the store may grant the lock to another.
//! Their timers run in the holder's own task, so they do not depend on the session's process.

use std::sync::Arc;
use std::time::Duration;

use steadfast_base::__private::Outage;

use super::hold::Hold;
use super::holders::Holders;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{ExitReason, Held, Node};
use crate::runtime::audit::Concern;
use crate::runtime::{Clock as _, Timestamp};
use crate::sync::{Either, either};
use crate::types::{LossCause, ProcessId, SessionEnd};

/// The longest grace period after a loss that the expiry of the lease does not follow. A close of the
/// session waits for it, and after a revocation the next holder is already running.
pub(crate) const GRACE_MAX: Duration = Duration::from_secs(1);

/// The shortest grace period, so that a holder can react even if its session has no delay.
const GRACE_MIN: Duration = Duration::from_millis(10);

/// Returns the time after a loss within which all holders are stopped.
pub(super) fn grace_period(delay: Duration, cause: LossCause) -> Duration {
    match cause {
        LossCause::Session(SessionEnd::Lapsed | SessionEnd::Orphaned) => delay.max(GRACE_MIN),
        LossCause::Session(SessionEnd::Closed | SessionEnd::Gone) | LossCause::Removed => {
            delay.clamp(GRACE_MIN, GRACE_MAX)
        }
    }
}

/// Stops each process that keeps a guard of a hold that has just been lost.
pub(super) fn expel_holders(node: &Node, hold: &Hold, cause: LossCause, delay: Duration) {
    let (processes, is_observed) = hold.holders.lose();
    if processes.is_empty() {
        return;
    }
    let now = node.runtime().now();
    let grace = grace_period(delay, cause);
    for process in processes {
        let expulsion = Expulsion {
            node: node.clone(),
            holders: hold.holders.clone(),
            process,
            lock: hold.resource().name(),
            cause,
        };
        // A holder that has never checked will not release the guard, so waiting for it would only
        // use up the margin for clock drift.
        if !is_observed {
            expulsion.signal();
        }
        let signal_at = is_observed.then_some(now + grace / 2);
        let kill_at = now + grace / 4 * 3;
        node.add_watchdog(process, Box::pin(expulsion.run(signal_at, kill_at)));
    }
}

/// The incident for a holder that receives the exit signal.
#[derive(Debug, thiserror::Error)]
#[error("{process} ({path}) receives an exit signal, because it {detail}")]
struct Signalled {
    process: ProcessId,
    path: Label,
    detail: Label,
}

/// The incident for a holder that has trapped the signal, and is killed.
#[derive(Debug, thiserror::Error)]
#[error(
    "{process} ({path}) is killed, because it has kept the guard of {lock} after the exit signal: \
     drop the guard before any slow cleanup"
)]
struct Killed {
    process: ProcessId,
    path: Label,
    lock: Label,
}

/// The steps that stop one holder.
struct Expulsion {
    node: Node,
    holders: Arc<Holders>,
    process: ProcessId,
    lock: Label,
    cause: LossCause,
}

impl Expulsion {
    /// Takes the remaining steps. `signal_at` is `None` if the signal has been sent.
    async fn run(self, signal_at: Option<Timestamp>, kill_at: Timestamp) {
        if let Some(signal_at) = signal_at {
            if self.is_released_by(signal_at).await {
                return;
            }
            self.signal();
        }
        if !self.is_released_by(kill_at).await {
            self.kill();
            // The process holds its guards until its task drops this future.
            std::future::pending::<()>().await;
        }
    }

    async fn is_released_by(&self, deadline: Timestamp) -> bool {
        let released = self.holders.released_by(self.process);
        let due = self.node.runtime().sleep_until(deadline);
        matches!(either(released, due).await, Either::Left(()))
    }

    /// Returns the path of the process, unless its body will never be polled again.
    fn running_path(&self) -> Option<Label> {
        let (node, process) = (&self.node, self.process);
        let is_running = node.is_live_process(process) && !node.is_terminated(process);
        node.path(process).filter(|_| is_running)
    }

    fn signal(&self) {
        let Some(path) = self.running_path() else {
            return;
        };
        let (node, process) = (&self.node, self.process);
        let detail = Label::from(format!("no longer holds {} ({})", self.lock, self.cause));
        // The stop of a node closes its sessions, and would stop this process next.
        if self.cause == LossCause::Session(SessionEnd::Closed) && node.stopping().is_final() {
            node.exit(process, &ExitReason::Shutdown(Some(detail)));
            return;
        }
        node.record_loss(process, Held::Lock(self.lock.clone()));
        node.exit_for_loss(process, Outage::LockLost, &detail);
        self.warn(Signalled {
            process,
            path,
            detail,
        });
    }

    fn kill(&self) {
        let Some(path) = self.running_path() else {
            return;
        };
        self.node.kill_for_loss(self.process);
        self.warn(Killed {
            process: self.process,
            path,
            lock: self.lock.clone(),
        });
    }

    fn warn(&self, incident: impl std::error::Error + 'static) {
        self.node
            .failure(incident)
            .about([Concern::Process(self.process)])
            .report(Severity::Warning);
    }
}

impl Drop for Expulsion {
    fn drop(&mut self) {
        // A shared guard outlives the process, which a closing session must not wait for.
        self.holders.remove(self.process);
    }
}
