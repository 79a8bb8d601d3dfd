//! The one path through the start and the stop of a system, and the result of a run.

use std::pin::pin;
use std::time::Duration;

use super::builder::{APPLICATION, SystemBuilder};
use super::components::SYSTEM;
#[cfg(feature = "raft")]
use super::departure::EarlyDeparture;
use super::error::SystemError;
use super::handle::System;
use crate::cluster::Limits;
use crate::failure::Severity;
use crate::process::{Completion, ExitReason, Extent, Loss, Node};
use crate::runtime::{BoxFuture, Clock as _};
use crate::supervision::{StartError, Supervisor, SupervisorRef};
use crate::sync::{Either, either, join};
use crate::telemetry;

impl SystemBuilder {
    /// Runs the system on an existing node, as [`run`](Self::run) does. `termination` stands for the
    /// signal, and returns the timeout of each step of the stop. Also returns whether the stop was in
    /// time.
    pub(crate) async fn run_on(
        self,
        node: &Node,
        termination: BoxFuture<'_, Duration>,
        on_start: &(dyn Fn(&System) + Sync),
    ) -> (bool, Result<(), SystemError>) {
        run(self, node.clone(), termination, on_start).await
    }
}

/// Starts a system. If that fails, stops the parts that have started, and leaves the node usable.
pub(super) fn start(
    builder: SystemBuilder,
    node: Node,
) -> BoxFuture<'static, Result<System, SystemError>> {
    Box::pin(async move {
        let limit = builder.config.stop_limit;
        let mut parts = Parts::new(node);
        let started = parts.start(builder).await;
        if started.is_err() {
            parts.stop(parts.trees(), limit).await;
        }
        parts.disarm();
        started
    })
}

fn run<'a>(
    builder: SystemBuilder,
    node: Node,
    termination: BoxFuture<'a, Duration>,
    on_start: &'a (dyn Fn(&System) + Sync),
) -> BoxFuture<'a, (bool, Result<(), SystemError>)> {
    Box::pin(async move {
        let limit = builder.config.stop_limit;
        let mut parts = Parts::new(node);
        let running = async {
            let system = parts.start(builder).await?;
            parts.disarm();
            on_start(&system);
            // The result takes the reasons of both trees, once they have stopped.
            drop(system.ended().await);
            Ok(())
        };
        // The signal can interrupt the start at any point, but never the stop that follows.
        let (extent, limit, error) = match either(termination, running).await {
            Either::Left(limit) => (Extent::Node, limit, None),
            Either::Right(Ok(())) => (Extent::Node, limit, None),
            Either::Right(Err(error)) => (parts.trees(), limit, Some(error)),
        };
        let mut ending = parts.stop(extent, limit).await;
        parts.disarm();
        ending.start = error.or(ending.start);
        (ending.is_in_time(), ending.result())
    })
}

/// The parts of a system that have begun to start. Dropping them before
/// [`disarm`](Self::disarm) kills them.
pub(super) struct Parts {
    node: Node,
    /// The supervisor of the components.
    pub(super) components: Option<SupervisorRef>,
    #[cfg(feature = "raft")]
    pub(super) raft: Option<crate::store::RaftStore>,
    /// `None` if the node has no messaging.
    pub(super) cluster_limits: Option<Limits>,
    system: Option<System>,
    /// The start of the application, until it returns. It outlives an interrupted
    /// [`start`](Self::start), because dropping it would stop the workers before the handover.
    application: Option<BoxFuture<'static, Result<SupervisorRef, StartError>>>,
    is_armed: bool,
}

impl Parts {
    const fn new(node: Node) -> Self {
        Self {
            node,
            components: None,
            #[cfg(feature = "raft")]
            raft: None,
            cluster_limits: None,
            system: None,
            application: None,
            is_armed: true,
        }
    }

    const fn disarm(&mut self) {
        self.is_armed = false;
    }

    /// Starts the components, the cluster supervisor and the application. After an error or a
    /// cancellation, the caller must [`stop`](Self::stop) them.
    async fn start(&mut self, mut builder: SystemBuilder) -> Result<System, SystemError> {
        let node = self.node.clone();
        let started_at = node.runtime().now();
        let system = Box::pin(builder.start_components(&node, self)).await?;
        self.system = Some(system.clone());
        let (messaging, tree) = builder.into_application(&system);
        if let Some(spec) = messaging {
            system.start_cluster(spec).await?;
        }
        let own = node.clone();
        let starting = Box::pin(async move { Supervisor::start(&own, APPLICATION, tree).await });
        let starting = self.application.insert(starting);
        let started = match either(starting, system.failed_start()).await {
            Either::Left(started) => {
                self.application = None;
                // A worker has stopped the system before the last one had started.
                match started {
                    Err(error) if node.stopping().limit().is_some() => {
                        match own_failure(&system, error) {
                            Some(error) => Err(error),
                            None => Ok(()),
                        }
                    }
                    started => started.map(drop),
                }
            }
            Either::Right(error) => Err(error),
        };
        started.map_err(|error| SystemError::start("application", error))?;
        if let Ok(cluster) = system.cluster() {
            cluster.set_started();
        }
        system.log_start(node.runtime().now().since(started_at));
        Ok(system)
    }

    /// Returns the supervisors that have started, oldest first, each with its name.
    fn supervisors(&self) -> Vec<(&'static str, SupervisorRef)> {
        let application = self
            .system
            .as_ref()
            .and_then(|system| system.supervisor().ok());
        let trees = [
            (SYSTEM, self.components.as_ref()),
            (APPLICATION, application),
        ];
        let trees = trees.into_iter();
        Vec::from_iter(trees.filter_map(|(name, tree)| Some((name, tree?.clone()))))
    }

    fn trees(&self) -> Extent {
        let supervisors = self.supervisors().into_iter();
        Extent::Trees(supervisors.map(|(_, tree)| tree.id()).collect())
    }

    async fn stop(&mut self, extent: Extent, limit: Duration) -> Ending {
        // A system has a hook of its own, and a directory that departs.
        #[cfg(feature = "raft")]
        let _departure = match (&self.system, &self.raft, self.cluster_limits) {
            (None, Some(raft), Some(limits)) => {
                Some(EarlyDeparture::install(&self.node, raft, limits))
            }
            _ => None,
        };
        let starting = self.application.take();
        let start = pin!(async {
            let error = own_failure(self.system.as_ref()?, starting?.await.err()?)?;
            Some(SystemError::start("application", error))
        });
        let (start, mut ending) = join(start, stop(&self.node, extent, limit)).await;
        ending.start = start;
        for (name, tree) in self.supervisors().into_iter().rev() {
            let reason = tree_ended(&tree).await;
            // A tree that the stop has killed has not given up.
            if !is_overdue(&self.node, &reason) {
                ending.trees.push((name, reason));
            }
        }
        ending
    }
}

impl Drop for Parts {
    fn drop(&mut self) {
        if let Some(components) = self.components.as_ref().filter(|_| self.is_armed) {
            self.node.kill(components.id());
        }
    }
}

/// Returns the error with which the application's start has failed, unless only a stop has ended it.
fn own_failure(system: &System, error: StartError) -> Option<StartError> {
    if let StartError::Exited(exit) = &error
        && (*exit == ExitReason::SHUTDOWN || is_overdue(system.node(), exit))
    {
        return system.start_error();
    }
    Some(error)
}

/// Waits for a tree to exit, and returns the reason. A kill does not hide that it had given up.
pub(super) async fn tree_ended(tree: &SupervisorRef) -> ExitReason {
    let exit = tree.ended().await;
    let details = tree.limit_exceeded().filter(|_| is_killed(&exit));
    details.map_or(exit, |details| ExitReason::Shutdown(Some(details)))
}

/// Returns `true` if a stop has killed a tree at its limit.
pub(super) fn is_overdue(node: &Node, exit: &ExitReason) -> bool {
    is_killed(exit) && node.stopping().has_timed_out()
}

/// Returns `true` if a tree was killed. It leaves that reason only to callers that were already
/// waiting for it.
const fn is_killed(exit: &ExitReason) -> bool {
    matches!(exit, ExitReason::Killed | ExitReason::NoProcess)
}

/// Stops a node, or the trees of a system whose start has failed.
pub(super) async fn stop(node: &Node, extent: Extent, limit: Duration) -> Ending {
    let runtime = node.runtime();
    let started_at = runtime.now();
    let is_permanent = matches!(extent, Extent::Node);
    telemetry::system::stopping(runtime);
    let (completion, loss) = node.clone().stop_extent(extent, limit).await;
    // Their supervisors were killed with them, and could report nothing.
    for overdue in node.stopping().take_overdue() {
        node.failure(overdue).report(Severity::Warning);
    }
    let ending = Ending {
        start: None,
        trees: Vec::new(),
        completion,
        loss,
    };
    if completion != Completion::Deferred {
        if is_permanent {
            close(node).await;
        }
        let is_clean = ending.loss_result().is_ok();
        telemetry::system::stopped(runtime, is_clean, runtime.now().since(started_at));
    }
    ending
}

/// Releases the data directory and the address of a stopped node.
#[cfg_attr(
    not(feature = "tokio"),
    expect(
        unused_variables,
        clippy::unused_async,
        reason = "only that runtime has them"
    )
)]
pub(super) async fn close(node: &Node) {
    #[cfg(feature = "tokio")]
    if let Some(runtime) = node
        .runtime()
        .downcast_ref::<crate::runtime::tokio::TokioRuntime>()
    {
        runtime.close().await;
    }
}

/// The facts that decide the result of a run.
pub(super) struct Ending {
    start: Option<SystemError>,
    /// The name and the exit reason of each tree that the stop has not killed, newest first.
    trees: Vec<(&'static str, ExitReason)>,
    completion: Completion,
    loss: Loss,
}

impl Ending {
    pub(super) fn is_in_time(&self) -> bool {
        self.completion != Completion::TimedOut
    }

    /// Returns the error that is closest to the cause: a failed start, a tree that has given up,
    /// lost work, or a process that has not finished stopping.
    pub(super) fn result(self) -> Result<(), SystemError> {
        if let Some(error) = self.start {
            return Err(error);
        }
        for (tree, reason) in &self.trees {
            tree_result(tree, reason.clone())?;
        }
        self.loss_result()
    }

    fn loss_result(&self) -> Result<(), SystemError> {
        let Loss {
            states: children,
            messages,
            processes,
        } = self.loss;
        if children > 0 || messages > 0 {
            Err(SystemError::StateLost { children, messages })
        } else if processes > 0 || !self.is_in_time() {
            Err(SystemError::UncleanStop)
        } else {
            Ok(())
        }
    }
}

pub(super) fn tree_result(tree: &'static str, reason: ExitReason) -> Result<(), SystemError> {
    if matches!(reason, ExitReason::Normal | ExitReason::Shutdown(None)) {
        Ok(())
    } else {
        Err(SystemError::GaveUp { tree, reason })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_is_the_first_error_in_order_of_rank() {
        let gave_up = ExitReason::Shutdown(Some("too many restarts".into()));
        let ranks = ["start", "gave up", "lost", "lost", "unclean", "unclean"];
        for facts in 0..1_usize << ranks.len() {
            let holds = |rank: usize| facts >> rank & 1;
            let reasons = [ExitReason::SHUTDOWN, gave_up.clone()];
            let ending = Ending {
                start: (holds(0) == 1).then(|| SystemError::start("store", StartError::Ignored)),
                trees: vec![
                    (APPLICATION, ExitReason::SHUTDOWN),
                    (SYSTEM, reasons[holds(1)].clone()),
                ],
                completion: [Completion::InTime, Completion::TimedOut][holds(5)],
                loss: Loss {
                    states: holds(2),
                    messages: holds(3),
                    processes: holds(4),
                },
            };
            let result = ending.result();
            let actual = match &result {
                Err(SystemError::Start { .. }) => Some("start"),
                Err(SystemError::GaveUp { tree: SYSTEM, .. }) => Some("gave up"),
                Err(SystemError::StateLost { .. }) => Some("lost"),
                Err(SystemError::UncleanStop) => Some("unclean"),
                Err(_) => Some("another error"),
                Ok(()) => None,
            };
            let expected = ranks.get(facts.trailing_zeros() as usize).copied();
            assert_eq!(actual, expected, "{facts:06b}");
        }
    }
}
