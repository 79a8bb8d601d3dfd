//! Dynamic supervisors.

use std::sync::Mutex;
use std::sync::{Arc, Weak};

use super::fixture::*;
use crate::event::{Event, ProcessEvent, SupervisionEvent};
use crate::process::{Context, ExitReason, Node};
use crate::runtime::Clock;
use crate::supervision::error::CallError;
use crate::supervision::{
    Backoff, ChildSpec, ChildStatus, DynamicSupervisor, DynamicSupervisorFlags,
    DynamicSupervisorRef, DynamicSupervisorSpec, Restart, ShutdownPolicy, SpecError,
    StartChildError, TerminateChildError,
};

async fn pool(node: &Node<Rt>, spec: DynamicSupervisorSpec<Rt>) -> DynamicSupervisorRef<Rt> {
    DynamicSupervisor::start(node, "pool", spec).await.unwrap()
}

fn roomy() -> DynamicSupervisorSpec<Rt> {
    DynamicSupervisorSpec::new().intensity(1000, seconds(10))
}

#[test]
fn a_child_comes_back_by_its_policy_and_leaves_nothing_otherwise() {
    story(|node| async move {
        let control = ChildControl::default();
        let pool = pool(&node, roomy()).await;
        for restart in [Restart::Permanent, Restart::Transient, Restart::Temporary] {
            let id = format!("{restart:?}");
            let child = control.worker(&id).restart(restart);
            pool.start_child(child).await.unwrap();
        }
        control.end("Transient", crash());
        control.end("Temporary", crash());
        control.end("Permanent", ExitReason::Normal);
        pass(&node, seconds(1)).await;
        assert_eq!(pool.count_children().await.unwrap().active, 2);
        control.end("Transient", ExitReason::Normal);
        pass(&node, seconds(1)).await;
        let left = pool.which_children().await.unwrap();
        assert_eq!(left.len(), 1);
        assert_eq!((&*left[0].id, left[0].starts), ("Permanent#1", 2));
    });
}

#[test]
fn a_failure_restarts_that_child_alone() {
    story(|node| async move {
        let control = ChildControl::default();
        let pool = pool(&node, roomy()).await;
        pool.start_child(idle("b")).await.unwrap();
        pool.start_child(control.worker("a")).await.unwrap();
        let mut news = News::of(&node);
        control.end("a", crash());
        pass(&node, seconds(1)).await;
        assert_eq!(news.read(), "!a#2 ~a#2 +a#2");
    });
}

#[test]
fn the_maximum_counts_children_that_run_start_or_wait_for_a_restart() {
    story(|node| async move {
        let (control, starts) = (ChildControl::default(), Starts::default());
        let never = Backoff {
            base: seconds(100),
            factor: 1.0,
            cap: seconds(100),
            jitter: 0.0,
            reset_after: seconds(1),
        };
        let pool = pool(&node, roomy().max_children(2)).await;
        let restarting = control.worker("a").backoff(never);
        pool.start_child(restarting).await.unwrap();
        control.end("a", crash());
        pass(&node, seconds(1)).await;
        starts.plan("b", &[Start::Ready(seconds(5))]);
        let other = pool.clone();
        let slow = other.start_child(starts.child("b", &control));
        let refused = async {
            pass(&node, seconds(1)).await;
            pool.start_child(idle("c")).await.unwrap_err()
        };
        let (slow, refused) = both(slow, refused).await;
        assert_eq!(refused, StartChildError::MaxChildren { limit: 2 });
        pool.terminate_child(slow.unwrap().process).await.unwrap();
        pool.start_child(idle("c")).await.unwrap();
    });
}

#[test]
fn a_slow_start_keeps_no_other_waiting() {
    story(|node| async move {
        let (control, starts) = (ChildControl::default(), Starts::default());
        let pool = pool(&node, roomy()).await;
        starts.plan("a", &[Start::Ready(seconds(5))]);
        let begun = node.runtime().now();
        let other = pool.clone();
        let slow = other.start_child(starts.child("a", &control));
        let quick = async {
            pass(&node, seconds(1)).await;
            pool.start_child(idle("b")).await.unwrap();
            node.runtime().now().since(begun)
        };
        let (slow, quick) = both(slow, quick).await;
        slow.unwrap();
        assert_eq!(quick, seconds(1));
        assert_eq!(node.runtime().now().since(begun), seconds(5));
    });
}

#[test]
fn ties_between_dynamic_children_are_refused() {
    story(|node| async move {
        let pool = pool(&node, roomy()).await;
        for child in [
            idle("a").restart(Restart::Transient).significant(true),
            idle("a").peers(["b"]),
        ] {
            let refused = pool.start_child(child).await.unwrap_err();
            let child = "a".into();
            assert_eq!(refused, SpecError::TiedDynamicChild { child }.into());
        }
    });
}

#[test]
fn a_stop_while_children_start_and_wait_leaves_nothing() {
    story(|node| async move {
        let (control, starts) = (ChildControl::default(), Starts::default());
        let wait = Backoff {
            base: seconds(10),
            factor: 1.0,
            cap: seconds(10),
            jitter: 0.0,
            reset_after: seconds(1),
        };
        let pool = pool(&node, roomy().backoff(wait)).await;
        pool.start_child(control.worker("a")).await.unwrap();
        control.end("a", crash());
        starts.plan("b", &[Start::Hang]);
        let other = pool.clone();
        let hangs = other.start_child(starts.child("b", &control));
        let stop = async {
            pass(&node, seconds(1)).await;
            pool.stop(seconds(60)).await
        };
        let (hangs, stop) = both(hangs, stop).await;
        assert_eq!(hangs.unwrap_err(), CallError::Stopping.into());
        assert_eq!(stop, Ok(ExitReason::SHUTDOWN));
        let events = node.runtime().events();
        let processes = events
            .iter()
            .filter(|event| matches!(event, Event::Process(ProcessEvent::Spawned { .. })));
        let exits = events.iter().filter(|event| {
            matches!(
                event,
                Event::Supervision(SupervisionEvent::ChildExited { .. })
            )
        });
        // The pool itself has no supervisor.
        assert_eq!(processes.count(), exits.count() + 1);
    });
}
