//! Restart intensity: the maximum number of failures in a time window.

use steadfast::event::SupervisionEvent;
use steadfast::failure::Severity;
use steadfast::process::ExitReason;
use steadfast::supervision::{ChildSpec, DynamicSupervisorSpec, Restart, Strategy, SupervisorSpec};

use crate::conformance::harness::{
    Bench, Mark, OnStart, SECOND, STRATEGIES, assert_contains, cases, one_for_one, process_of,
};

cases! {
    exceeded_intensity_stops_children_in_reverse_order,
    exceeded_intensity_stops_a_dynamic_supervisor,
    escalation_counts_as_one_failure_of_the_parent,
    escalation_does_not_restart_a_transient_supervisor,
    failures_spaced_wider_than_the_window_never_escalate,
    intensity_window_is_sliding,
    failed_restart_attempts_count_toward_intensity,
    failed_dynamic_restart_attempts_count_toward_intensity,
}

fn two_workers(bench: &Bench, strategy: Strategy) -> SupervisorSpec {
    let spec = SupervisorSpec::new(strategy).intensity(1, SECOND);
    bench.with_workers(spec, &["a", "b"])
}

fn escalated(event: &SupervisionEvent) -> bool {
    matches!(event, SupervisionEvent::IntensityExceeded { .. })
}

async fn exceeded_intensity_stops_children_in_reverse_order(bench: Bench) {
    let restart_log = |strategy| match strategy {
        // No child of these depends on another.
        Strategy::OneForOne | Strategy::DependentsForOne => vec!["start a"],
        Strategy::OneForAll | Strategy::RestForOne => {
            vec![
                "exit c: shutdown",
                "exit b: shutdown",
                "start a",
                "start b",
                "start c",
            ]
        }
    };
    for strategy in STRATEGIES.into_iter().chain([Strategy::DependentsForOne]) {
        let spec = two_workers(&bench, strategy).child(bench.worker("c"));
        let top = bench.supervise(spec).await;
        let mark = bench.assert_crash(&top, "a", &restart_log(strategy)).await;
        assert_eq!(bench.count_supervision(mark, escalated), 0);

        let last = process_of(&top, "a").await;
        let mark = bench.mark();
        bench.crash("a");
        assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
        let expected = [
            "exit a: panic: boom",
            "exit c: shutdown",
            "exit b: shutdown",
        ];
        bench.assert_log(top.id(), mark, &expected).await;
        assert_eq!(bench.count_supervision(mark, escalated), 1);
        assert_eq!(bench.node().process_count(), 0);
        bench.assert_summary(mark, "!a intensity:a stopping .c -c .b -b stopped");
        assert_eq!(bench.severities(mark), [Severity::Error]);
        let detail = format!(
            "restart 2 within 1s is above the limit of 1: child `a` {last} ended: panic: boom"
        );
        let reason = ExitReason::Shutdown(Some(detail.into()));
        // A later caller receives the same reason.
        assert_eq!(top.ended().await, reason);
        assert_eq!(top.ended().await, reason);
    }
}

async fn exceeded_intensity_stops_a_dynamic_supervisor(bench: Bench) {
    let spec = DynamicSupervisorSpec::new().intensity(1, SECOND);
    let top = bench.supervise_dynamic(spec).await;
    for name in ["a", "b"] {
        top.start_child(bench.worker(name)).await.unwrap();
    }
    // All children share one window.
    bench.crash_and_settle("a").await;
    assert!(bench.node().is_alive(top.id()));
    let mark = bench.mark();
    bench.crash("b");
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    assert_eq!(bench.node().process_count(), 0);
    let summary = "!b#2 intensity:b#2 ]b#2 stopping .a#1 -a#1 ]a#1 stopped";
    bench.assert_summary(mark, summary);
    let reason = top.ended().await;
    assert_contains(&reason, "above the limit of 1: child `b#2`");
    assert_eq!(top.ended().await, reason);
}

async fn escalation_counts_as_one_failure_of_the_parent(bench: Bench) {
    let inner = ChildSpec::supervisor("inner", two_workers(&bench, Strategy::OneForOne));
    let outer = one_for_one().intensity(1, 60 * SECOND).child(inner);
    let top = bench.supervise(outer).await;
    let mark = bench.mark();
    bench.crash_and_settle("a").await;
    bench.crash("a");
    let expected = ["exit inner: shutdown", "start inner"];
    bench.assert_log(top.id(), mark, &expected).await;
    // The new supervisor starts with an empty window, so it escalates after two more
    // failures. That is the parent's second failure, which exceeds its limit.
    let inner = process_of(&top, "inner").await;
    let mark = bench.mark();
    bench.crash("a");
    let expected = ["exit a: panic: boom", "start a"];
    bench.assert_log(inner, mark, &expected).await;
    bench.crash("a");
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    // The reason names each level down to the child that failed.
    let reason = top.ended().await.to_string();
    let nested = format!("child `inner` {inner} ended: shutdown: restart 2 within 1s");
    assert_contains(&reason, &nested);
    assert!(reason.ends_with("ended: panic: boom"), "{reason}");
}

async fn escalation_does_not_restart_a_transient_supervisor(bench: Bench) {
    // The exit reason is `shutdown`, which is not abnormal.
    let inner = ChildSpec::supervisor("inner", two_workers(&bench, Strategy::OneForOne));
    let outer = one_for_one().child(inner.restart(Restart::Transient));
    let top = bench.supervise(outer).await;
    let mark = bench.mark();
    bench.crash_and_settle("a").await;
    bench.crash("b");
    let expected = ["exit inner: shutdown"];
    bench.assert_log(top.id(), mark, &expected).await;
}

async fn failures_spaced_wider_than_the_window_never_escalate(bench: Bench) {
    let spec = two_workers(&bench, Strategy::OneForOne);
    let top = bench.supervise(spec).await;
    for _failure in 0..50 {
        bench.assert_crash(&top, "a", &["start a"]).await;
        bench.sleep(SECOND).await;
    }
}

async fn intensity_window_is_sliding(bench: Bench) {
    // Failures at 0, 0.9, 1.1 and 1.2 s: the last three are within one second.
    // Buckets of one second, whether they begin at whole seconds or at the first
    // failure after the last bucket, would see two and two.
    let spec = two_workers(&bench, Strategy::OneForOne).intensity(2, SECOND);
    let top = bench.supervise(spec).await;
    let fail_and_wait = async |tenths: u32| {
        bench.crash("a");
        bench.sleep(SECOND / 10 * tenths).await;
    };
    fail_and_wait(9).await;
    fail_and_wait(2).await;
    fail_and_wait(1).await;
    assert_eq!(bench.count_supervision(Mark::default(), escalated), 0);
    bench.crash("a");
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    assert_eq!(bench.count_supervision(Mark::default(), escalated), 1);
}

async fn failed_restart_attempts_count_toward_intensity(bench: Bench) {
    const FAILED: &str = "fail a: error: no";
    for strategy in STRATEGIES {
        let spec = SupervisorSpec::new(strategy)
            .intensity(3, SECOND)
            .child(bench.worker("a"));
        let top = bench.supervise(spec).await;
        let mark = bench.mark();
        bench.script_starts("a", vec![OnStart::Fail("no"); 3]);
        bench.crash("a");
        assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
        let reason = top.ended().await.to_string();
        assert!(reason.ends_with("failed to start: error: no"), "{reason}");
        let expected = ["exit a: panic: boom", FAILED, FAILED, FAILED];
        bench.assert_log(top.id(), mark, &expected).await;
        let summary = "!a ~a !a xa ~a !a xa ~a !a xa intensity:a stopping stopped";
        bench.assert_summary(mark, summary);
    }
    // With one failure fewer, the child starts.
    let spec = one_for_one().intensity(3, SECOND).child(bench.worker("a"));
    let top = bench.supervise(spec).await;
    bench.script_starts("a", vec![OnStart::Fail("no"); 2]);
    let then = [FAILED, FAILED, "start a"];
    bench.assert_crash(&top, "a", &then).await;
}

async fn failed_dynamic_restart_attempts_count_toward_intensity(bench: Bench) {
    let spec = DynamicSupervisorSpec::new().intensity(3, SECOND);
    let top = bench.supervise_dynamic(spec).await;
    for tries in [2, 3] {
        bench.sleep(2 * SECOND).await;
        let child = bench.worker("a").restart(Restart::Transient);
        top.start_child(child).await.unwrap();
        bench.script_starts("a", vec![OnStart::Fail("no"); tries]);
        bench.crash_and_settle("a").await;
        let ended = tries == 3;
        assert_eq!(bench.node().is_alive(top.id()), !ended);
        if !ended {
            // It eventually started; stop it before the next round.
            bench.exit_and_settle("a").await;
        }
    }
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    let reason = top.ended().await.to_string();
    assert!(reason.ends_with("failed to start: error: no"), "{reason}");
}
