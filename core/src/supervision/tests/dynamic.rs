//! Dynamic supervisors.

use super::fixture::*;
use crate::event::{Event, ProcessEvent, SupervisionEvent};
use crate::process::ExitReason;
use crate::runtime::Clock;
use crate::supervision::{
    DynamicSupervisorSpec, Restart, SpecError, StartChildError, SupervisorCallError,
};
use crate::sync::join;

fn lenient() -> DynamicSupervisorSpec {
    DynamicSupervisorSpec::new().intensity(1000, seconds(10))
}

#[test]
fn restart_policy_restarts_or_removes_the_child() {
    with_control(|node, control| async move {
        let pool = pool(&node, lenient()).await;
        for restart in [Restart::Permanent, Restart::Transient, Restart::Temporary] {
            let id = format!("{restart:?}");
            let child = control.worker(&id).restart(restart);
            pool.start_child(child).await.unwrap();
        }
        control.exit("Transient", crash());
        control.exit("Temporary", crash());
        control.exit("Permanent", ExitReason::Normal);
        sleep(&node, seconds(1)).await;
        assert_eq!(pool.count_children().await.unwrap().active, 2);
        control.exit("Transient", ExitReason::Normal);
        sleep(&node, seconds(1)).await;
        let left = pool.which_children().await.unwrap();
        assert_eq!(left.len(), 1);
        assert_eq!((&*left[0].id, left[0].starts), ("Permanent#1", 2));
    });
}

#[test]
fn failure_restarts_only_that_child() {
    with_control(|node, control| async move {
        let pool = pool(&node, lenient()).await;
        pool.start_child(idle("b")).await.unwrap();
        pool.start_child(control.worker("a")).await.unwrap();
        let mut cursor = EventCursor::at_end(&node);
        control.crash_and_sleep("a", &node, seconds(1)).await;
        assert_eq!(cursor.read(), "!a#2 ~a#2 +a#2");
    });
}

#[test]
fn slow_start_does_not_block_other_starts() {
    with_control(|node, control| async move {
        let pool = pool(&node, lenient().max_children(2)).await;
        control.plan("a", &[Start::Ready(seconds(5))]);
        let started_at = node.runtime().now();
        let slow = pool.start_child(control.scripted("a"));
        let quick = async {
            sleep(&node, seconds(1)).await;
            pool.start_child(idle("b")).await.unwrap();
            // The starting child counts toward the limit.
            let rejected = pool.start_child(idle("c")).await.unwrap_err();
            assert_eq!(rejected, StartChildError::MaxChildren { limit: 2 });
            node.runtime().now().since(started_at)
        };
        let (slow, quick) = join(slow, quick).await;
        slow.unwrap();
        assert_eq!(quick, seconds(1));
        assert_eq!(node.runtime().now().since(started_at), seconds(5));
    });
}

#[test]
fn stop_during_starts_and_backoff_observes_every_exit() {
    with_control(|node, control| async move {
        let backoff = constant_backoff(seconds(10));
        let pool = pool(&node, lenient().backoff(backoff)).await;
        pool.start_child(control.worker("a")).await.unwrap();
        control.exit("a", crash());
        control.plan("b", &[Start::Hang]);
        let hung = pool.start_child(control.scripted("b"));
        let stop = async {
            sleep(&node, seconds(1)).await;
            pool.stop(seconds(60)).await
        };
        let (hung, stopped) = join(hung, stop).await;
        assert_eq!(hung.unwrap_err(), SupervisorCallError::Stopping.into());
        assert_eq!(stopped, Ok(ExitReason::SHUTDOWN));
        let events = node.test_runtime().events();
        let spawns = events
            .iter()
            .filter(|event| matches!(event, Event::Process(ProcessEvent::Spawned { .. })));
        let exits = events.iter().filter(|event| {
            matches!(
                event,
                Event::Supervision(SupervisionEvent::ChildExited { .. })
            )
        });
        // The pool itself has no supervisor.
        assert_eq!(spawns.count(), exits.count() + 1);
    });
}

#[test]
fn significant_or_peered_dynamic_child_is_rejected() {
    for_all_seeds(|node| async move {
        let pool = pool(&node, lenient()).await;
        for child in [
            idle("a").restart(Restart::Transient).significant(true),
            idle("a").peers(["b"]),
        ] {
            let rejected = pool.start_child(child).await.unwrap_err();
            let child = "a".into();
            assert_eq!(rejected, SpecError::TiedDynamicChild { child }.into());
        }
    });
}
