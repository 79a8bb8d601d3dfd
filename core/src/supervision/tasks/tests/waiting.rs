//! Killing and ignoring tasks through their handles.

use super::fixture::*;
use crate::failure::Settlement;
use crate::runtime::Clock;
use crate::supervision::tasks::*;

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
