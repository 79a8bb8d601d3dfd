//! Tests of exit propagation and failure reporting.

use super::fixture::*;
use crate::failure::Settlement;
use crate::process::{ExitReason, ProcessSpec};
use crate::runtime::Clock;
use crate::supervision::tasks::*;
use crate::supervision::{Strategy, Supervisor, SupervisorSpec};
use crate::testing::{self, PanicOnDrop};

#[test]
fn unawaited_failure_is_reported_once() {
    settles(&[Settlement::Reported], |context, tasks| async move {
        tasks
            .start_child(&context, "bad", |_| async {
                Err::<(), _>(ExitReason::failed("no disk"))
            })
            .unwrap();
        context.runtime().sleep(SHORT).await;
    });
}

#[test]
fn dropped_handle_stops_its_task() {
    each_seed(
        TaskSupervisorOptions::default(),
        |context, tasks| async move {
            let linked = tasks.spawn_async(&context, "linked", |_| forever());
            let loose = tasks.spawn_async_nolink(&context, "loose", |_| forever());
            drop((linked, loose));
            context.runtime().sleep(SHORT).await;
            assert_eq!(tasks.task_count(), 0);
        },
        exits_normally,
    );
}

#[test]
fn killed_caller_stops_its_owned_tasks_but_not_detached_ones() {
    testing::for_each_seed(SEEDS, LONG, |node| async move {
        let tasks = TaskSupervisor::start(&node, "tasks", Default::default()).unwrap();
        let started = tasks.clone();
        let caller = node.start(ProcessSpec::new("caller"), |context| async move {
            let kept = started.spawn_async_nolink(&context, "kept", |_| forever());
            let child = started.start_child(&context, "child", |_| forever());
            child.unwrap();
            forever().await;
            drop(kept);
        });
        node.runtime().sleep(SHORT).await;
        assert_eq!(tasks.task_count(), 2);
        node.kill(caller.unwrap());
        node.runtime().sleep(SHORT).await;
        let left = tasks.tasks();
        assert_eq!(left.len(), 1);
        assert_eq!(left[0].1, "child#2");
        tasks.stop().await;
    });
}

#[test]
fn start_above_max_children_is_rejected() {
    each_seed(
        TaskSupervisorOptions::default().max_children(2),
        |context, tasks| async move {
            let first = tasks.spawn_async(&context, "first", |_| forever()).unwrap();
            tasks
                .start_child(&context, "second", |_| forever())
                .unwrap();
            let third = tasks.start_child(&context, "third", |_| forever());
            assert_eq!(third, Err(StartTaskError::MaxChildren { limit: 2 }));
            assert_eq!(first.kill().await, Ok(None));
            tasks
                .start_child(&context, "fourth", |_| forever())
                .unwrap();
        },
        exits_normally,
    );
}

#[test]
fn panic_in_the_destructor_of_a_value_does_not_crash_the_supervisor() {
    settles(&[Settlement::Reported], |context, tasks| async move {
        let task = tasks.spawn_async(&context, "trap", |own| async move {
            own.runtime().sleep(SHORT).await;
            PanicOnDrop
        });
        task.unwrap().ignore();
        context.runtime().sleep(SHORT * 2).await;
        let after = tasks.spawn_async(&context, "after", |_| async { 1 });
        assert_eq!(after.unwrap().wait(LONG).await, Ok(1));
    });
}

#[test]
fn value_returned_as_the_supervisor_is_killed_is_delivered() {
    testing::for_each_seed(SEEDS, LONG, |node| async move {
        let tasks = TaskSupervisor::start(&node, "tasks", Default::default()).unwrap();
        let supervisor = tasks.id().unwrap();
        let caller = node.start(ProcessSpec::new("caller"), |context| async move {
            let task = tasks.spawn_async_nolink(&context, "last", move |own| async move {
                own.node().kill(supervisor);
                5
            });
            assert_eq!(task.unwrap().wait(LONG).await, Ok(5));
        });
        let caller = caller.unwrap();
        node.exited(caller).await;
        node.exited(supervisor).await;
        let events = node.test_runtime().events();
        assert_eq!(exit_reason(&events, caller), ExitReason::Normal);
    });
}

#[test]
fn failure_in_a_dropped_handle_is_settled() {
    // The caller never reads the link's signal, so that is reported too.
    let by_link: &[_] = &[Settlement::Escalated, Settlement::Reported];
    for (linked, settled) in [(true, by_link), (false, &[Settlement::Reported])] {
        settles(settled, move |context, tasks| async move {
            context.trap_exit(true);
            let broken = |_| async { panic!("broken") };
            let task: Result<Task, _> = if linked {
                tasks.spawn_async(&context, "bad", broken)
            } else {
                tasks.spawn_async_nolink(&context, "bad", broken)
            };
            context.runtime().sleep(SHORT).await;
            drop(task);
        });
    }
}

#[test]
fn handle_stays_valid_across_supervisor_restarts() {
    testing::for_each_seed(SEEDS, LONG, |node| async move {
        let (child, tasks) = TaskSupervisor::child_spec("tasks", TaskSupervisorOptions::default());
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(child);
        let started = tasks.clone();
        let caller = node.start(ProcessSpec::new("caller"), |context| async move {
            let early = started.start_child(&context, "early", |_| forever());
            assert_eq!(early, Err(StartTaskError::NotRunning));
            context.runtime().sleep(SHORT).await;
            started.start_child(&context, "one", |_| forever()).unwrap();
            let first = started.id().unwrap();
            context.node().kill(first);
            context.runtime().sleep(SHORT).await;
            assert_ne!(started.id(), Some(first));
            assert_eq!(started.task_count(), 0);
            started.start_child(&context, "two", |_| forever()).unwrap();
            context.runtime().sleep(SHORT * 2).await;
        });
        let caller = caller.unwrap();
        node.runtime().sleep(SHORT / 2).await;
        let supervisor = Supervisor::start(&node, "top", spec).await.unwrap();
        node.runtime().sleep(SHORT * 2).await;
        let tree = supervisor.tree().await.unwrap().to_string();
        testing::assert_contains(&tree, "tasks <n1.1.5> supervisor, running");
        assert!(tree.ends_with("two#1 <n1.1.6> worker, running"), "{tree}");
        node.exited(caller).await;
        supervisor.stop(LONG).await.unwrap();
        let events = node.test_runtime().events();
        assert_eq!(exit_reason(&events, caller), ExitReason::Normal);
    });
}

#[test]
fn ignored_task_keeps_running_and_its_failure_is_reported() {
    settles(&[Settlement::Reported], |context, tasks| async move {
        let task = tasks.spawn_async(&context, "late", |own| async move {
            own.runtime().sleep(SHORT).await;
            panic!("unobserved")
        });
        let task: Task = task.unwrap();
        task.ignore();
        assert_eq!(tasks.task_count(), 1);
        context.runtime().sleep(SHORT * 2).await;
    });
}
