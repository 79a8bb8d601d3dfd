//! A hand-written supervisor with one planted bug. It emits the same events as the real
//! supervisor, and passes every check if no bug is selected.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use steadfast::Label;
use steadfast::event::{Event, SupervisionEvent};
use steadfast::process::{Context, ExitReason, Node, ProcessId, ProcessSpec, Signal};
use steadfast::runtime::{Clock as _, Observer as _, Timestamp, timeout};
use steadfast::supervision::{AutoShutdown, ChildSpec, Restart, ShutdownPolicy, Strategy};
use steadfast_sim::{Plan, Scenario, TestError};

use crate::common::tree::{one_for_one, start_top};
use crate::common::{Accepts as _, PlanAction as _, Rng, bare_builder};
use crate::supervision::workload::{StopBehavior, WorkerAction, run_worker, send_commands};

/// Number of children.
const CHILDREN: u64 = 4;
/// Maximum number of restarts within [`PERIOD`].
const INTENSITY: u32 = 3;
/// The restart intensity window.
const PERIOD: Duration = Duration::from_secs(2);
/// Shutdown timeout of the children.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(400);

/// A bug planted in the supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SupervisorBug {
    /// Restarts only one of two children that exit simultaneously.
    LosesRestart,
    /// Kills children before their shutdown timeout expires.
    KillsEarly,
    /// Stops children in start order instead of reverse order.
    ForwardStop,
    /// Counts restarts in fixed windows instead of a sliding window.
    ResettingWindow,
    /// Handles some exits twice.
    SeesExitTwice,
}

/// Returns the name of a child.
fn child_name(index: u64) -> Label {
    format!("child{index}").into()
}

struct Child {
    index: u64,
    starts: u64,
    running: Option<ProcessId>,
}

struct BrokenSupervisor {
    context: Context,
    bug: Option<SupervisorBug>,
    children: BTreeMap<Label, Child>,
    restarts: VecDeque<Timestamp>,
}

/// Runs the hand-written supervisor.
async fn supervise(context: Context, bug: Option<SupervisorBug>) -> Result<ExitReason, ExitReason> {
    let children = BTreeMap::new();
    let mut supervisor = BrokenSupervisor {
        context,
        bug,
        children,
        restarts: VecDeque::new(),
    };
    supervisor.start_children()?;
    supervisor.serve().await
}

impl BrokenSupervisor {
    fn emit(&self, event: SupervisionEvent) {
        self.context.runtime().observe(&Event::Supervision(event));
    }

    fn id(&self) -> ProcessId {
        self.context.id()
    }

    fn start_children(&mut self) -> Result<(), ExitReason> {
        self.emit(SupervisionEvent::SupervisorStarted {
            supervisor: self.id(),
            strategy: Strategy::OneForOne,
            intensity: INTENSITY,
            period: PERIOD,
            auto_shutdown: AutoShutdown::Never,
            dynamic: false,
        });
        for index in 0..CHILDREN {
            let name = child_name(index);
            self.emit(SupervisionEvent::ChildAdded {
                supervisor: self.id(),
                child: name.clone(),
                index: index as u32,
                restart: Restart::Permanent,
                shutdown: ShutdownPolicy::Timeout(SHUTDOWN_TIMEOUT),
                significant: false,
            });
            self.children.insert(
                name.clone(),
                Child {
                    index,
                    starts: 0,
                    running: None,
                },
            );
            self.start(&name)?;
        }
        Ok(())
    }

    fn start(&mut self, name: &Label) -> Result<(), ExitReason> {
        let Some(child) = self.children.get_mut(name) else {
            return Ok(());
        };
        // Long enough for the `KillsEarly` bug to kill some children.
        let delay = SHUTDOWN_TIMEOUT.mul_f64(0.2 + 0.2 * child.index as f64);
        let actor = name.clone();
        let spec = ProcessSpec::new(name.clone()).trap_exit(true);
        let stop = StopBehavior {
            delay,
            fails: false,
        };
        let started = self
            .context
            .spawn_child(spec, |context| run_worker(context, actor, stop));
        let process = self.context.track_failure(started)?;
        child.starts += 1;
        child.running = Some(process);
        let starts = child.starts;
        self.emit(SupervisionEvent::ChildStarted {
            supervisor: self.id(),
            child: name.clone(),
            process,
            starts,
        });
        Ok(())
    }

    async fn serve(mut self) -> Result<ExitReason, ExitReason> {
        loop {
            match self.context.signal().await {
                Signal::Exit { reason, .. } => return Ok(self.stop(reason).await),
                Signal::Down { .. } => {}
                Signal::ChildExited { process, reason } => {
                    let mut exited = self.record_exit(process, &reason, false);
                    // The bug: all queued exits are recorded, but only the last child is
                    // restarted.
                    while self.bug == Some(SupervisorBug::LosesRestart)
                        && let Some(Signal::ChildExited { process, reason }) =
                            self.context.try_signal()
                    {
                        exited = self.record_exit(process, &reason, false);
                    }
                    if let Some(name) = exited
                        && !self.restart(&name)?
                    {
                        return Ok(self.stop(ExitReason::SHUTDOWN).await);
                    }
                }
            }
        }
    }

    /// Records the exit of a child and returns its name.
    fn record_exit(
        &mut self,
        process: ProcessId,
        reason: &ExitReason,
        expected: bool,
    ) -> Option<Label> {
        let (name, child) = self
            .children
            .iter_mut()
            .find(|(_, child)| child.running == Some(process))?;
        child.running = None;
        let name = name.clone();
        let again =
            self.bug == Some(SupervisorBug::SeesExitTwice) && child.starts.is_multiple_of(2);
        for _ in 0..if again { 2 } else { 1 } {
            self.emit(SupervisionEvent::ChildExited {
                supervisor: self.id(),
                child: name.clone(),
                process,
                reason: reason.clone(),
                expected,
            });
        }
        Some(name)
    }

    /// Restarts a child. Returns `false` if the restart intensity is exceeded.
    fn restart(&mut self, name: &Label) -> Result<bool, ExitReason> {
        let now = self.context.runtime().now();
        let period = PERIOD.as_nanos() as u64;
        let bug = self.bug;
        self.restarts.retain(|restart| {
            if bug == Some(SupervisorBug::ResettingWindow) {
                restart.0 / period == now.0 / period
            } else {
                now.since(*restart) <= PERIOD
            }
        });
        self.restarts.push_back(now);
        let in_window = self.restarts.len() as u32;
        if in_window > INTENSITY {
            self.emit(SupervisionEvent::IntensityExceeded {
                supervisor: self.id(),
                child: name.clone(),
                in_window,
            });
            return Ok(false);
        }
        self.emit(SupervisionEvent::RestartScheduled {
            supervisor: self.id(),
            child: name.clone(),
            delay: Duration::ZERO,
            in_window,
        });
        self.start(name)?;
        Ok(true)
    }

    async fn stop(&mut self, reason: ExitReason) -> ExitReason {
        self.emit(SupervisionEvent::SupervisorStopping {
            supervisor: self.id(),
            reason: reason.clone(),
        });
        let mut names: Vec<_> = self.children.keys().cloned().collect();
        if self.bug != Some(SupervisorBug::ForwardStop) {
            names.reverse();
        }
        for name in names {
            self.stop_child(&name).await;
        }
        self.emit(SupervisionEvent::SupervisorStopped {
            supervisor: self.id(),
        });
        reason
    }

    async fn stop_child(&mut self, name: &Label) {
        let Some(process) = self.children.get(name).and_then(|child| child.running) else {
            return;
        };
        let supervisor = self.id();
        self.emit(SupervisionEvent::ChildStopping {
            supervisor,
            child: name.clone(),
            process,
            shutdown: ShutdownPolicy::Timeout(SHUTDOWN_TIMEOUT),
        });
        self.context.exit(process, &ExitReason::SHUTDOWN);
        let limit = if self.bug == Some(SupervisorBug::KillsEarly) {
            SHUTDOWN_TIMEOUT / 2
        } else {
            SHUTDOWN_TIMEOUT
        };
        let runtime = self.context.runtime().clone();
        if timeout(&runtime, limit, self.await_exit(process))
            .await
            .is_err()
        {
            self.emit(SupervisionEvent::ChildKilled {
                supervisor,
                child: name.clone(),
                process,
            });
            self.context.node().kill(process);
            self.await_exit(process).await;
        }
    }

    /// Receives signals until `process` has exited. Exits of other children are recorded
    /// too.
    async fn await_exit(&mut self, process: ProcessId) {
        loop {
            if let Signal::ChildExited {
                process: exited,
                reason,
            } = self.context.signal().await
            {
                self.record_exit(exited, &reason, exited == process);
                if exited == process {
                    return;
                }
            }
        }
    }
}

/// Builds the scenario.
pub(super) fn scenario(
    name: &'static str,
    description: &'static str,
    bug: Option<SupervisorBug>,
) -> Arc<dyn Scenario> {
    bare_builder(name, description)
        .plan(plan)
        .boot(move |node, _plan| boot(node, bug))
        .accepts(WorkerAction::is_known)
        .drive(|world| send_commands(world, child_name))
        .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "flaw");
    plan.topology.nodes = 1;
    let count = rng.between(1, 8);
    let actions = [WorkerAction::Panic, WorkerAction::Fail];
    let singles = rng.operations(count, Duration::from_secs(9), 1, &actions, CHILDREN);
    for single in singles {
        // Occasionally a sibling fails at the same instant.
        if rng.chance(0.2) {
            let mut twin = single.clone();
            twin.value = (single.value + 1) % CHILDREN;
            plan.operations.push(twin);
        }
        plan.operations.push(single);
    }
}

async fn boot(node: Node, bug: Option<SupervisorBug>) -> Result<(), TestError> {
    let child = ChildSpec::worker("homemade", move |context| supervise(context, bug))
        .restart(Restart::Permanent)
        .shutdown(ShutdownPolicy::Infinite)
        .trap_exit(true);
    let top = one_for_one(100).child(child);
    start_top(&node, top).await
}

#[cfg(test)]
mod tests {
    #[test]
    fn passes_without_a_planted_bug() {
        let scenario = super::scenario("homemade", "a supervisor without a bug", None);
        crate::common::assert_passes(&*scenario, 0..30);
    }
}
