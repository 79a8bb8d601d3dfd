//! A node with a task supervisor and one process that uses it.

use std::time::Duration;

use crate::event::{Event, FailureEvent, ProcessEvent};
use crate::failure::Settlement;
use crate::process::{Context, ExitReason, Node, ProcessId, ProcessSpec};
use crate::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions, TaskSupervisorRef};
use crate::testing::run;

pub(super) type Tasks = TaskSupervisorRef;

pub(super) const SEEDS: u64 = 50;
pub(super) const SHORT: Duration = Duration::from_millis(10);
pub(super) const LONG: Duration = Duration::from_secs(60);

/// Runs `body` as a process next to a task supervisor for each seed, then stops the node
/// and checks both invariants. `check` receives the events and the exit reason of the process.
pub(super) fn each_seed<B, F>(
    options: TaskSupervisorOptions,
    body: B,
    check: impl Fn(&[Event], &ExitReason),
) where
    B: Fn(Context, Tasks) -> F,
    F: Future<Output = ()> + Send + 'static,
{
    for seed in 0..SEEDS {
        let (runtime, caller) = run(seed, |node: Node| {
            let tasks = TaskSupervisor::start(&node, "tasks", options).unwrap();
            let body = |context| body(context, tasks.clone());
            let caller = node.start(ProcessSpec::new("caller"), body).unwrap();
            async move {
                node.exited(caller).await;
                tasks.stop().await;
                assert_eq!(node.process_count(), 0);
                (node.test_runtime().clone(), caller)
            }
        });
        runtime.assert_all_settled();
        let events = runtime.events();
        check(&events, &exit_reason(&events, caller));
    }
}

/// Like [`each_seed`] with default options. The process must exit normally, and the failures
/// must have been settled as in `expected`.
pub(super) fn settles<B, F>(expected: &[Settlement], body: B)
where
    B: Fn(Context, Tasks) -> F,
    F: Future<Output = ()> + Send + 'static,
{
    each_seed(TaskSupervisorOptions::default(), body, |events, reason| {
        exits_normally(events, reason);
        assert_eq!(settlements(events), expected);
    });
}

pub(super) fn exits_normally(_: &[Event], reason: &ExitReason) {
    assert_eq!(*reason, ExitReason::Normal);
}

/// Returns the exit reason of a process.
pub(super) fn exit_reason(events: &[Event], process: ProcessId) -> ExitReason {
    let mut ends = exit_reasons(events).into_iter();
    let end = ends.find(|(ended, _)| *ended == process);
    end.expect("the process has exited").1
}

/// Returns the exit reasons of all processes, in order.
pub(super) fn exit_reasons(events: &[Event]) -> Vec<(ProcessId, ExitReason)> {
    let mut reasons = Vec::new();
    for event in events {
        if let Event::Process(ProcessEvent::Exited { process, reason }) = event {
            reasons.push((*process, reason.clone()));
        }
    }
    reasons
}

fn settlements(events: &[Event]) -> Vec<Settlement> {
    let mut settlements = Vec::new();
    for event in events {
        if let Event::Failure(FailureEvent::Settled { how, .. }) = event {
            settlements.push(*how);
        }
    }
    settlements
}

pub(super) async fn forever() {
    std::future::pending::<()>().await;
}
