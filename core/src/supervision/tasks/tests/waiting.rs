//! Waiting for tasks and stopping them by their handles.

use super::fixture::*;
use crate::event::{Event, SupervisionEvent};
use crate::failure::Settlement;
use crate::process::ExitReason;
use crate::runtime::Clock;
use crate::supervision::ShutdownPolicy;
use crate::supervision::tasks::*;

#[test]
fn panic_of_a_linked_task_is_escalated_to_its_caller() {
    each_seed(
        TaskSupervisorOptions::default(),
        |context, tasks| async move {
            let task = tasks.spawn_async(&context, "bad", |_| async { panic!("broken") });
            let _never: Result<(), _> = task.unwrap().wait(LONG).await;
            unreachable!("the caller has exited");
        },
        |events, reason| {
            assert_eq!(*reason, ExitReason::Panic("broken".into()));
            assert_eq!(settlements(events), [Settlement::Escalated]);
        },
    );
}

#[test]
fn panic_of_an_unlinked_task_is_returned_to_its_waiter() {
    settles(&[Settlement::Returned], |context, tasks| async move {
        let task = tasks
            .spawn_async_nolink(&context, "bad", |_| async { panic!("broken") })
            .unwrap();
        let (name, process) = (task.name().clone(), task.id());
        let result: Result<(), _> = task.wait(LONG).await;
        let reason = ExitReason::Panic("broken".into());
        assert_eq!(
            result,
            Err(TaskError::Exited {
                name,
                process,
                reason
            })
        );
    });
}

#[test]
fn shutdown_returns_a_value_produced_before_or_during_it() {
    settles(&[], |context, tasks| async move {
        let ready = tasks.spawn_async(&context, "ready", |_| async { 1 });
        let obliging = tasks.spawn_async(&context, "obliging", |own| async move {
            own.trap_exit(true);
            own.exit_requested().await;
            2
        });
        let idle = tasks.spawn_async(&context, "idle", |_| forever());
        context.runtime().sleep(SHORT).await;
        let policy = ShutdownPolicy::Timeout(SHORT);
        assert_eq!(ready.unwrap().shutdown(policy).await, Ok(Some(1)));
        assert_eq!(obliging.unwrap().shutdown(policy).await, Ok(Some(2)));
        assert_eq!(idle.unwrap().shutdown(policy).await, Ok(None));
    });
}

#[test]
fn task_that_ignores_shutdown_is_killed_once_at_its_deadline() {
    each_seed(
        TaskSupervisorOptions::default(),
        |context, tasks| async move {
            let stubborn = tasks
                .spawn_async(&context, "stubborn", |own| async move {
                    own.trap_exit(true);
                    forever().await;
                })
                .unwrap();
            context.runtime().sleep(SHORT).await;
            let before = context.runtime().now();
            let (name, process) = (stubborn.name().clone(), stubborn.id());
            let stopped = stubborn.shutdown(ShutdownPolicy::Timeout(LONG)).await;
            let reason = ExitReason::Killed;
            let killed = TaskError::Exited {
                name,
                process,
                reason,
            };
            assert_eq!(stopped, Err(killed));
            assert_eq!(context.runtime().now().since(before), LONG);
        },
        |events, reason| {
            assert_eq!(*reason, ExitReason::Normal);
            let kills = events.iter().filter(|event| {
                matches!(
                    event,
                    Event::Supervision(SupervisionEvent::ChildKilled { .. })
                )
            });
            assert_eq!(kills.count(), 1);
        },
    );
}

#[test]
fn requested_kill_is_not_a_failure() {
    settles(&[], |context, tasks| async move {
        let task = tasks.spawn_async(&context, "idle", |_| forever()).unwrap();
        assert_eq!(task.kill().await, Ok(None));
    });
}

#[test]
fn ignored_task_keeps_running_and_its_failure_is_reported() {
    settles(&[Settlement::Reported], |context, tasks| async move {
        let task: Task<_, ()> = tasks
            .spawn_async(&context, "late", |own| async move {
                own.runtime().sleep(SHORT).await;
                panic!("unobserved")
            })
            .unwrap();
        task.ignore();
        assert_eq!(tasks.task_count(), 1);
        context.runtime().sleep(SHORT * 2).await;
    });
}
