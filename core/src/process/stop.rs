//! The stop of a node, and the account of the work that it loses.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::node::Node;
use super::table::Watcher;
use crate::label::Label;
use crate::runtime::audit::{Concern, Evidence, LossEvidence};
use crate::runtime::{BoxFuture, Clock as _, Identity as _, Timestamp, timeout};
use crate::sync::Mutex;
use crate::types::{ExitReason, Member, ProcessId};

/// The number of processes that the incident of a timeout names.
const LISTED_MAX: usize = 8;

/// The shortest wait of an extended stop, which would spin with a limit of zero.
const EXTENSION_MIN: Duration = Duration::from_millis(100);

/// Accepted work that was neither done nor passed on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Loss {
    /// The cluster children with a change that was not stored.
    pub(crate) states: usize,
    /// The accepted messages that were not handled.
    pub(crate) messages: usize,
    /// The processes that failed or were killed before they had finished stopping.
    pub(crate) processes: usize,
}

impl Loss {
    pub(crate) const NONE: Self = Self::messages(0);
    pub(crate) const STATE: Self = Self {
        states: 1,
        ..Self::NONE
    };
    pub(crate) const PROCESS: Self = Self {
        processes: 1,
        ..Self::NONE
    };

    pub(crate) const fn messages(messages: usize) -> Self {
        Self {
            states: 0,
            messages,
            processes: 0,
        }
    }
}

/// The processes that a stop ends.
pub(crate) enum Extent {
    Node,
    /// These top-level processes, oldest first. The node stays usable.
    Trees(Vec<ProcessId>),
}

/// The way in which a stop has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Completion {
    InTime,
    /// A top-level process was killed.
    TimedOut,
    /// The next tree waits for the caller to exit, so the code that waits for that tree must
    /// complete the stop.
    Deferred,
}

/// The steps of a stop that do not follow the supervision trees.
pub(crate) trait StopHook: Send + Sync {
    /// Runs before a top-level process is stopped. It must bound its own duration. Returns the
    /// timeout for that process.
    fn before_stop(&self, root: ProcessId, limit: Duration) -> BoxFuture<'_, Duration>;
}

/// A top-level process that a stop has killed, with everything below it.
#[derive(Debug, thiserror::Error)]
#[error(
    "`{path}` did not stop within {limit:?}, and was killed with {remaining:?}: raise `stop_limit`, \
     or make its processes stop sooner"
)]
pub(crate) struct Overdue {
    path: Label,
    limit: Duration,
    /// The paths of some processes that it was waiting for, or had yet to stop.
    remaining: Vec<Label>,
}

/// Whether a node is stopping. Each stop has a timeout for its steps.
#[derive(Clone, Copy, Default)]
enum Stage {
    #[default]
    Running,
    /// A stop of [`Extent::Trees`], after which the node is running again.
    StoppingTrees { limit: Duration },
    /// A stop of [`Extent::Node`]. The node never leaves this stage.
    StoppingNode { limit: Duration },
}

impl Stage {
    const fn limit(self) -> Option<Duration> {
        match self {
            Self::Running => None,
            Self::StoppingTrees { limit } | Self::StoppingNode { limit } => Some(limit),
        }
    }
}

/// The progress of a stop, which overlapping callers share.
#[derive(Default)]
struct Progress {
    loss: Loss,
    /// The children that `loss.states` counts. Each may fail several times.
    lost_states: BTreeSet<Concern>,
    /// Whether the supervision trees have begun to stop.
    is_final: bool,
    /// Whether any caller has had to kill a top-level process.
    has_timed_out: bool,
}

/// The [`StopExtension`]s of a node.
#[derive(Default)]
struct Extensions {
    active: usize,
    /// Whether one has ended since the last timeout. The step then gets another full timeout, since
    /// the extension may have used up most of this one.
    has_ended: bool,
    /// The end of the last extended timeout, which overlapping callers share.
    deadline: Option<Timestamp>,
}

#[derive(Default)]
struct State {
    stage: Stage,
    progress: Progress,
    extensions: Extensions,
    /// The killed top-level processes that have yet to be reported.
    overdue: Vec<Overdue>,
    hook: Option<Weak<dyn StopHook>>,
}

/// The stop of one node.
#[derive(Default)]
pub(crate) struct Stop {
    state: Arc<Mutex<State>>,
}

impl Stop {
    pub(crate) fn set_hook(&self, hook: Weak<dyn StopHook>) {
        self.state.lock().hook = Some(hook);
    }

    /// Starts to count losses, and returns the hook.
    fn begin(&self, extent: &Extent, limit: Duration) -> Option<Arc<dyn StopHook>> {
        let mut state = self.state.lock();
        if matches!(state.stage, Stage::Running) {
            // An extension that ended before this stop must not prolong it.
            state.extensions.has_ended = false;
            state.extensions.deadline = None;
        }
        state.stage = match (extent, state.stage) {
            (Extent::Node, _) => Stage::StoppingNode { limit },
            (Extent::Trees(_), Stage::Running) => Stage::StoppingTrees { limit },
            (Extent::Trees(_), stopping) => stopping,
        };
        state.hook.as_ref()?.upgrade()
    }

    /// Returns the timeout of each step, if the stop has begun.
    pub(crate) fn limit(&self) -> Option<Duration> {
        self.state.lock().stage.limit()
    }

    /// Returns `true` once the supervision trees are stopping, so that they restart no process.
    pub(crate) fn is_final(&self) -> bool {
        self.state.lock().progress.is_final
    }

    /// Returns `true` if the stop has had to kill a top-level process.
    pub(crate) fn has_timed_out(&self) -> bool {
        self.state.lock().progress.has_timed_out
    }

    /// Returns the top-level processes that were killed since the last call.
    pub(crate) fn take_overdue(&self) -> Vec<Overdue> {
        std::mem::take(&mut self.state.lock().overdue)
    }

    /// Adds to the result of the stop, if that has begun.
    fn count(&self, subject: Concern, loss: Loss) {
        let mut state = self.state.lock();
        if matches!(state.stage, Stage::Running) {
            return;
        }
        let progress = &mut state.progress;
        if loss.states > 0 && progress.lost_states.insert(subject) {
            progress.loss.states += loss.states;
        }
        progress.loss.messages += loss.messages;
        progress.loss.processes += loss.processes;
    }

    /// Suspends the timeout of the current step, for work that bounds its own duration.
    pub(crate) fn extend(&self) -> StopExtension {
        self.state.lock().extensions.active += 1;
        StopExtension(self.state.clone())
    }

    /// Returns the time by which extensions prolong a step whose `limit` has elapsed, if they do.
    fn extension(&self, now: Timestamp, limit: Duration) -> Option<Duration> {
        let extensions = &mut self.state.lock().extensions;
        if std::mem::take(&mut extensions.has_ended) || extensions.active > 0 {
            extensions.deadline = Some(now + limit.max(EXTENSION_MIN));
        }
        let deadline = extensions.deadline.filter(|deadline| *deadline > now)?;
        Some(deadline.since(now))
    }

    fn record_timeout(&self, overdue: Option<Overdue>) {
        let mut state = self.state.lock();
        // A watchdog can outlive a cancelled stop of some trees, and must not affect the next one.
        state.progress.has_timed_out |= state.stage.limit().is_some();
        // Overlapping callers time out together.
        let overdue = overdue.filter(|new| state.overdue.iter().all(|old| old.path != new.path));
        state.overdue.extend(overdue);
    }
}

impl Node {
    /// Accounts for lost work. This is the only way into the result of a stop. The caller reports
    /// the cause as an incident.
    pub(crate) fn lose(&self, subject: Concern, loss: Loss) {
        if loss == Loss::NONE {
            return;
        }
        let runtime = self.runtime();
        runtime.attest(|| {
            Evidence::Loss(LossEvidence::Lost {
                by: Member {
                    node: runtime.node(),
                    incarnation: runtime.incarnation(),
                },
                subject: subject.clone(),
                states: loss.states,
                messages: loss.messages,
            })
        });
        self.stopping().count(subject, loss);
    }

    /// Stops top-level processes one at a time, newest first, and returns what was lost since the
    /// stop began.
    pub(crate) fn stop_extent(
        self,
        extent: Extent,
        limit: Duration,
    ) -> BoxFuture<'static, (Completion, Loss)> {
        Box::pin(async move {
            let stop = self.stopping();
            let hook = stop.begin(&extent, limit);
            let _resume = Resume(stop);
            let is_permanent = matches!(extent, Extent::Node);
            let roots = match extent {
                Extent::Node => {
                    // The table is closed first, so that no top-level process can start after the
                    // listing.
                    self.table().close();
                    self.table().roots()
                }
                Extent::Trees(roots) => roots,
            };
            for root in roots.into_iter().rev() {
                let mut limit = limit;
                if let Some(hook) = &hook {
                    let mut guard = ExitOnDrop {
                        node: &self,
                        root: self.current_process().map(|_| root),
                        limit,
                    };
                    limit = hook.before_stop(root, limit).await;
                    guard.root = None;
                }
                stop.state.lock().progress.is_final = true;
                let exited = self.watch(root, Watcher::Stop);
                if let Some(caller) = self.calling_descendant(root) {
                    self.stop_with_watchdog(root, limit);
                    // The exit signal ends any other caller. This one would wait for itself.
                    if caller.traps_exits {
                        return (Completion::Deferred, stop.state.lock().progress.loss);
                    }
                } else {
                    self.exit(root, &ExitReason::SHUTDOWN);
                }
                self.enforce(root, limit, exited).await;
            }
            if is_permanent {
                self.set_stopped();
            }
            let state = stop.state.lock();
            let completion = if state.progress.has_timed_out {
                Completion::TimedOut
            } else {
                Completion::InTime
            };
            (completion, state.progress.loss)
        })
    }

    /// Stops a top-level process for a caller that may not outlive it, and therefore cannot enforce
    /// the limit.
    fn stop_with_watchdog(&self, root: ProcessId, limit: Duration) {
        let node = self.clone();
        let watchdog = Box::pin(async move {
            node.enforce(root, limit, pending::<()>()).await;
        });
        self.add_watchdog(root, watchdog);
        self.exit(root, &ExitReason::SHUTDOWN);
    }

    /// Waits for the exit of a top-level process. Kills it at its limit, unless the stop is extended.
    async fn enforce(&self, root: ProcessId, limit: Duration, mut exited: impl Future + Unpin) {
        let stop = self.stopping();
        let mut wait = Some(limit);
        while let Some(duration) = wait {
            if timeout(self.runtime(), duration, &mut exited).await.is_ok() {
                return;
            }
            wait = stop.extension(self.runtime().now(), limit);
            if wait.is_some() {
                self.runtime().reached("steadfast.process.stop_is_extended");
            }
        }
        let remaining = self.table().leaves(root).take(LISTED_MAX).collect();
        // The record precedes the kill, which ends a caller or watchdog that runs inside this tree.
        stop.record_timeout(self.path(root).map(|path| Overdue {
            path,
            limit,
            remaining,
        }));
        self.kill(root);
        // A kill is asynchronous, and the next tree must not stop before this one has exited.
        exited.await;
    }
}

/// A guard that makes the node usable again after a stop, unless the node itself has stopped.
struct Resume<'a>(&'a Stop);

impl Drop for Resume<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        if !matches!(state.stage, Stage::StoppingNode { .. }) {
            state.stage = Stage::Running;
            state.progress = Progress::default();
        }
    }
}

/// A guard that stops a top-level process if the stop's hook kills its own caller, so that the code
/// that waits for that process can complete the stop.
struct ExitOnDrop<'a> {
    node: &'a Node,
    /// `None` if the guard is disarmed.
    root: Option<ProcessId>,
    limit: Duration,
}

impl Drop for ExitOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(root) = self.root {
            self.node.stop_with_watchdog(root, self.limit);
        }
    }
}

/// A guard that keeps a stopping node from killing its top-level processes.
pub(crate) struct StopExtension(Arc<Mutex<State>>);

impl Drop for StopExtension {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.extensions.active -= 1;
        state.extensions.has_ended = true;
    }
}
