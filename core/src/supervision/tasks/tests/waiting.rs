//! Killing and ignoring tasks through their handles.

use super::fixture::*;
use crate::failure::Settlement;
use crate::runtime::Clock;
use crate::supervision::tasks::*;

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
