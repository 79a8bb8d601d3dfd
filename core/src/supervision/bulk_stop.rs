//! Shutdown timeouts of a supervisor that stops very many children at once.
//!
//! An exit signal terminates a child that does not trap exits, but the child exits only when
//! the executor next polls it. Behind thousands of siblings, that can take longer than its
//! timeout. A kill would not make it exit sooner, and would report a failure of every such
//! child, so the delay is reported once instead.

use std::sync::atomic::{AtomicBool, Ordering};

use super::machine::StopStep;
use crate::event::SupervisionEvent;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::Context;
use crate::runtime::audit::Concern;

/// The number of children above which a shutdown is a bulk stop.
const THRESHOLD: usize = 256;

/// A shutdown of more than [`THRESHOLD`] children.
pub(super) struct BulkStop {
    children: usize,
    is_reported: AtomicBool,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "{supervisor} is stopping {children} children, and `{first}` and possibly others are \
     terminated but have not exited within their shutdown timeout: raise the timeout, or check \
     for code that blocks its thread"
)]
struct SlowBulkStop {
    supervisor: Label,
    children: usize,
    first: Label,
}

impl BulkStop {
    /// Returns the state for a shutdown of this many children, if it is a bulk stop.
    pub(super) fn for_children(children: usize, supervisor: &Context) -> Option<Self> {
        let threshold = (supervisor.runtime()).budget("steadfast.limit.bulk_stop", THRESHOLD);
        (children > threshold).then(|| Self {
            children,
            is_reported: AtomicBool::new(false),
        })
    }

    /// Returns `true` if `step` would kill a child that is already terminated, and must be
    /// skipped. Reports the first such child.
    pub(super) fn skips(&self, step: &StopStep, supervisor: &Context) -> bool {
        let SupervisionEvent::ChildKilled { child, .. } = &step.event else {
            return false;
        };
        if !supervisor.node().is_terminated(step.process) {
            return false;
        }
        if !self.is_reported.swap(true, Ordering::Relaxed) {
            let slow = SlowBulkStop {
                supervisor: supervisor.path().clone(),
                children: self.children,
                first: child.clone(),
            };
            let concern = Concern::Process(step.process);
            let failure = supervisor.node().failure(slow);
            failure.about([concern]).report(Severity::Warning);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::future::{Future as _, pending, poll_fn};
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::{self, Wake, Waker};
    use std::time::Duration;

    use super::*;
    use crate::event::{Event, FailureEvent};
    use crate::process::{ExitReason, Node, ProcessSpec};
    use crate::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions};
    use crate::supervision::{
        ChildSpec, DynamicSupervisor, DynamicSupervisorRef, DynamicSupervisorSpec, ShutdownPolicy,
    };
    use crate::testing::{self, TestRuntime};

    const MANY: usize = 2 * THRESHOLD;
    const SEEDS: u64 = 3;
    const LIMIT: Duration = Duration::from_secs(600);
    const TIMEOUT: Duration = Duration::from_secs(5);

    /// A timeout that has passed before any child is polled.
    const IMMEDIATE: ShutdownPolicy = ShutdownPolicy::Timeout(Duration::ZERO);

    type Child = ChildSpec;

    async fn pool(node: &Node) -> DynamicSupervisorRef {
        let started = DynamicSupervisor::start(node, "pool", DynamicSupervisorSpec::new());
        started.await.unwrap()
    }

    /// Returns the number of kills and the severities of the incidents.
    fn outcome(node: &Node) -> (usize, Vec<Severity>) {
        let (mut kills, mut incidents) = (0, Vec::new());
        for event in node.test_runtime().events() {
            if let Event::Failure(FailureEvent::Incident { severity, .. }) = event {
                incidents.push(severity);
            } else if let Event::Supervision(SupervisionEvent::ChildKilled { .. }) = event {
                kills += 1;
            }
        }
        (kills, incidents)
    }

    #[test]
    fn terminated_children_are_reported_once_and_a_stuck_child_is_still_killed() {
        testing::for_each_seed(SEEDS, LIMIT, |node| async move {
            let pool = pool(&node).await;
            for number in 0..MANY {
                let child = Child::worker("idle", |_| pending::<()>()).shutdown(IMMEDIATE);
                let child = child.trap_exit(number == 0);
                pool.start_child(child).await.unwrap();
            }
            pool.stop(LIMIT).await.unwrap();
            let expected = vec![Severity::Warning, Severity::Error];
            assert_eq!(outcome(&node), (1, expected));
        });
    }

    #[test]
    fn terminated_tasks_are_reported_once() {
        testing::for_each_seed(SEEDS, LIMIT, |node| async move {
            let options = TaskSupervisorOptions::default().shutdown(IMMEDIATE);
            let tasks = TaskSupervisor::start(&node, "tasks", options).unwrap();
            let shared = tasks.clone();
            let caller = node.start(ProcessSpec::new("caller"), |context| async move {
                for _ in 0..MANY {
                    let started = shared.start_child(&context, "idle", |_| pending::<()>());
                    started.unwrap();
                }
            });
            node.exited(caller.unwrap()).await;
            assert!(node.stop(LIMIT).await);
            assert_eq!(outcome(&node), (0, vec![Severity::Warning]));
        });
    }

    /// A waker that takes a tenth of the timeout.
    struct Slow {
        runtime: TestRuntime,
        inner: Waker,
    }

    impl Wake for Slow {
        fn wake(self: Arc<Self>) {
            self.runtime.block(TIMEOUT / 10);
            self.inner.wake_by_ref();
        }
    }

    #[test]
    fn time_spent_signalling_siblings_does_not_count_against_a_timeout() {
        async fn child(context: Context) {
            let mut signal = pin!(context.signal());
            let signal = poll_fn(|task| {
                let (runtime, inner) =
                    (context.node().test_runtime().clone(), task.waker().clone());
                let waker = Waker::from(Arc::new(Slow { runtime, inner }));
                signal.as_mut().poll(&mut task::Context::from_waker(&waker))
            });
            context.ready();
            signal.await;
        }
        testing::for_each_seed(SEEDS, LIMIT, |node| async move {
            let pool = pool(&node).await;
            for _ in 0..MANY {
                let child = Child::worker("graceful", child).acknowledged(TIMEOUT);
                let child = child.shutdown(ShutdownPolicy::Timeout(TIMEOUT));
                pool.start_child(child.trap_exit(true)).await.unwrap();
            }
            pool.stop(LIMIT).await.unwrap();
            assert_eq!(outcome(&node), (0, Vec::new()));
        });
    }

    #[test]
    fn child_whose_exit_is_queued_behind_other_signals_is_not_killed() {
        testing::for_each_seed(SEEDS, LIMIT, |node| async move {
            let pool = pool(&node).await;
            let supervisor = pool.id();
            let child = move |context: Context| async move {
                context.signal().await;
                for _ in 0..MANY {
                    let node = context.node();
                    node.signal_peer_exit(context.id(), supervisor, &ExitReason::Normal);
                }
                context.node().test_runtime().block(TIMEOUT);
            };
            let child = Child::worker("graceful", child).trap_exit(true);
            let child = child.shutdown(ShutdownPolicy::Timeout(TIMEOUT));
            pool.start_child(child).await.unwrap();
            pool.stop(LIMIT).await.unwrap();
            assert_eq!(outcome(&node), (0, Vec::new()));
        });
    }
}
