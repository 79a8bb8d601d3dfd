//! Tests of backoff, concurrent failures and per-child restart limits.

use super::fixture::*;
use crate::event::{Event, SupervisionEvent};
use crate::failure::Severity;
use crate::process::{ExitReason, Node};
use crate::supervision::{
    AutoShutdown, Backoff, ChildStatus, DynamicSupervisorSpec, Restart, ShutdownPolicy, Strategy,
    SupervisorSpec,
};

fn delays(node: &Node) -> Vec<std::time::Duration> {
    let mut delays = Vec::new();
    for event in node.test_runtime().events() {
        if let Event::Supervision(SupervisionEvent::RestartScheduled { delay, .. }) = event {
            delays.push(delay);
        }
    }
    delays
}

fn growing(jitter: f64) -> Backoff {
    Backoff {
        base: seconds(1),
        factor: 2.0,
        cap: seconds(8),
        jitter,
        reset_after: seconds(100),
    }
}

fn spec(strategy: Strategy) -> SupervisorSpec {
    SupervisorSpec::new(strategy).intensity(1000, seconds(10))
}

#[test]
fn backoff_delays_only_its_own_child() {
    with_control(|node, control| async move {
        let spec = spec(Strategy::OneForOne)
            .child(control.worker("a").backoff(growing(0.0)))
            .child(control.worker("b"));
        let supervisor = start(&node, spec).await;
        control.crash_and_sleep("a", &node, millis(900)).await;
        assert_eq!(status(&supervisor, "a").await, ChildStatus::Restarting);
        // One child's backoff does not delay another.
        control.crash_and_sleep("b", &node, millis(50)).await;
        process(&supervisor, "b").await;
        sleep(&node, millis(100)).await;
        process(&supervisor, "a").await;
    });
}

#[test]
fn jitter_differs_between_children() {
    with_control(|node, control| async move {
        let spec = spec(Strategy::OneForOne)
            .backoff(growing(0.5))
            .child(control.worker("a"))
            .child(control.worker("b"));
        let _supervisor = start(&node, spec).await;
        control.exit("a", crash());
        control.crash_and_sleep("b", &node, seconds(10)).await;
        let delays = delays(&node);
        assert_eq!(delays.len(), 2);
        assert_ne!(delays[0], delays[1]);
        for delay in delays {
            assert!(delay >= millis(500) && delay <= seconds(1), "{delay:?}");
        }
    });
}

#[test]
fn group_siblings_stop_before_the_backoff() {
    with_control(|node, control| async move {
        let spec = spec(Strategy::RestForOne)
            .backoff(growing(0.0))
            .child(idle("a"))
            .child(control.worker("b"))
            .child(idle("c"));
        let (supervisor, mut cursor) = start_observed(&node, spec).await;
        control.crash_and_sleep("b", &node, millis(500)).await;
        assert_eq!(cursor.read(), "!b ~b .c -c");
        assert_eq!(status(&supervisor, "a").await, ChildStatus::Running);
        assert_eq!(status(&supervisor, "b").await, ChildStatus::Restarting);
        sleep(&node, seconds(1)).await;
        assert_eq!(cursor.read(), "+b +c");
    });
}

#[test]
fn failure_of_an_earlier_child_supersedes_a_pending_restart() {
    with_control(|node, control| async move {
        let spec = spec(Strategy::RestForOne)
            .child(control.worker("a"))
            .child(control.worker("b").backoff(growing(0.0)))
            .child(idle("c"));
        let (_supervisor, mut cursor) = start_observed(&node, spec).await;
        control.crash_and_sleep("b", &node, millis(500)).await;
        control.crash_and_sleep("a", &node, seconds(10)).await;
        assert_eq!(cursor.read(), "!b ~b .c -c !a ~a +a +b +c");
    });
}

#[test]
fn child_over_its_own_limit_is_abandoned_alone() {
    for strategy in OTP_STRATEGIES {
        with_control(|node, control| async move {
            let own = restart_limit(1, seconds(60));
            let spec = spec(strategy)
                .child(control.worker("a").limit(own))
                .child(idle("b"));
            let supervisor = start(&node, spec).await;
            control.crash_and_sleep("a", &node, seconds(1)).await;
            let bystander = process(&supervisor, "b").await;
            let mut cursor = EventCursor::at_end(&node);
            control.crash_and_sleep("a", &node, seconds(1)).await;
            assert_eq!(cursor.read(), "!a limit:a");
            assert_eq!(status(&supervisor, "a").await, ChildStatus::Stopped);
            assert_eq!(process(&supervisor, "b").await, bystander);
            let severities = incidents(&node).into_iter().map(|(severity, _)| severity);
            let expected = [Severity::Warning, Severity::Error];
            assert_eq!(severities.collect::<Vec<_>>(), expected);
            // A caller can still restart it manually.
            supervisor.restart_child("a").await.unwrap();
        });
    }
}

#[test]
fn child_abandoned_in_a_group_restart_does_not_block_siblings() {
    with_control(|node, control| async move {
        let own = restart_limit(0, seconds(60));
        let spec = spec(Strategy::OneForAll)
            .child(control.worker("a"))
            .child(control.scripted("b").limit(own))
            .child(idle("c"));
        let (supervisor, mut cursor) = start_observed(&node, spec).await;
        control.plan("b", &[Start::Fail]);
        control.crash_and_sleep("a", &node, seconds(1)).await;
        assert_eq!(cursor.read(), "!a ~a .c -c .b -b +a !b xb limit:b +c");
        assert_eq!(status(&supervisor, "b").await, ChildStatus::Stopped);
    });
}

#[test]
fn abandoned_significant_child_triggers_auto_shutdown() {
    with_control(|node, control| async move {
        let own = restart_limit(0, seconds(60));
        let child = control.worker("a").restart(Restart::Transient);
        let spec = spec(Strategy::OneForOne)
            .auto_shutdown(AutoShutdown::AnySignificant)
            .child(child.significant(true).limit(own))
            .child(idle("b"));
        let (supervisor, mut cursor) = start_observed(&node, spec).await;
        control.exit("a", crash());
        assert_eq!(supervisor.ended().await, ExitReason::SHUTDOWN);
        assert_eq!(cursor.read(), "!a limit:a auto:a stopping .b -b stopped");
    });
}

#[test]
fn flapping_dynamic_child_does_not_stop_its_siblings() {
    with_control(|node, control| async move {
        // The limit of 10 restarts in 60 s applies to each child, not to all children
        // together.
        let own = restart_limit(10, seconds(60));
        let spec = DynamicSupervisorSpec::new().intensity(1000, seconds(60));
        let agents = pool(&node, spec).await;
        let mut others = Vec::new();
        for _ in 0..5 {
            let agent = agents.start_child(idle("agent").limit(own)).await.unwrap();
            others.push(agent.process);
        }
        let flapping = control.worker("flapping").limit(own);
        agents.start_child(flapping).await.unwrap();
        for _ in 0..11 {
            control.crash_and_sleep("flapping", &node, millis(10)).await;
        }
        sleep(&node, seconds(1)).await;
        let left = agents.which_children().await.unwrap().into_iter().rev();
        let left = left.map(|child| child.process.unwrap()).collect::<Vec<_>>();
        assert_eq!(left, others);
    });
}

#[test]
fn terminating_a_child_in_backoff_starts_its_siblings() {
    with_control(|node, control| async move {
        let spec = spec(Strategy::OneForAll)
            .backoff(growing(0.0))
            .child(idle("a"))
            .child(control.worker("b"))
            .child(idle("c"));
        let (supervisor, mut cursor) = start_observed(&node, spec).await;
        control.crash_and_sleep("b", &node, millis(500)).await;
        supervisor.terminate_child("b").await.unwrap();
        sleep(&node, seconds(10)).await;
        assert_eq!(cursor.read(), "!b ~b .c -c .a -a ^b +a +c");
        assert_eq!(status(&supervisor, "b").await, ChildStatus::Stopped);
    });
}

#[test]
fn maximum_durations_do_not_overflow() {
    const ENDLESS: std::time::Duration = std::time::Duration::MAX;
    with_control(|node, control| async move {
        let wait = Backoff {
            base: ENDLESS,
            factor: 2.0,
            cap: ENDLESS,
            jitter: 0.5,
            reset_after: ENDLESS,
        };
        let starting = control.scripted("a").acknowledged(ENDLESS);
        let starting = starting.shutdown(ShutdownPolicy::Timeout(ENDLESS));
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(3, ENDLESS)
            .child(starting.limit(restart_limit(1, ENDLESS)))
            .child(control.worker("b").backoff(wait));
        let supervisor = start(&node, spec).await.with_limit(ENDLESS);
        control.exit("a", crash());
        control.crash_and_sleep("b", &node, seconds(1)).await;
        process(&supervisor, "a").await;
        assert_eq!(status(&supervisor, "b").await, ChildStatus::Restarting);
        assert_eq!(supervisor.stop(ENDLESS).await, Ok(ExitReason::SHUTDOWN));
    });
}

#[test]
fn concurrently_failed_children_all_restart() {
    for strategy in OTP_STRATEGIES {
        with_control(|node, control| async move {
            let spec = spec(strategy)
                .child(control.scripted("a"))
                .child(control.worker("b"))
                .child(control.worker("c"));
            let supervisor = start(&node, spec).await;
            // Others fail while the supervisor waits for the start of the first.
            control.plan("a", &[Start::Ready(millis(5))]);
            control.exit("a", crash());
            control.exit("b", crash());
            control.exit("c", crash());
            sleep(&node, seconds(1)).await;
            for id in ["a", "b", "c"] {
                process(&supervisor, id).await;
            }
        });
    }
}
