//! Significant children, and supervisors that shut down with them.

use steadfast::event::SupervisionEvent;
use steadfast::process::ExitReason;
use steadfast::supervision::{
    AutoShutdown, ChildSpec, Restart, Strategy, SupervisorRef, SupervisorSpec,
};

use crate::conformance::harness::{Bench, Command, LONG, Mark, STOP_LIMIT, STRATEGIES, cases};

cases! {
    any_significant_shuts_down_on_a_normal_transient_exit,
    any_significant_restarts_a_crashed_transient_child,
    any_significant_shuts_down_on_every_temporary_exit,
    any_significant_ignores_insignificant_children,
    all_significant_shuts_down_on_the_last_exit,
    all_significant_does_not_wait_for_a_terminated_child,
    terminating_a_significant_child_causes_no_shutdown,
    group_restart_of_a_significant_child_causes_no_shutdown,
}

fn significant(bench: &Bench, name: &'static str, restart: Restart) -> ChildSpec {
    bench.worker(name).restart(restart).significant(true)
}

/// Starts a supervisor with two significant children between two permanent ones.
async fn supervise(
    bench: &Bench,
    strategy: Strategy,
    auto_shutdown: AutoShutdown,
    restart: Restart,
) -> SupervisorRef {
    let spec = SupervisorSpec::new(strategy)
        .intensity(10, LONG)
        .auto_shutdown(auto_shutdown)
        .child(bench.worker("first"))
        .child(significant(bench, "s1", restart))
        .child(significant(bench, "s2", restart))
        .child(bench.worker("last"));
    bench.supervise(spec).await
}

/// Asserts that the supervisor stopped its children and shut down automatically.
async fn assert_auto_shutdown(
    bench: &Bench,
    top: &SupervisorRef,
    mark: Mark,
    exit: &str,
    stopped: &[&str],
) {
    let stops = Vec::from_iter(stopped.iter().map(|name| format!("exit {name}: shutdown")));
    let expected = Vec::from_iter([exit].into_iter().chain(stops.iter().map(String::as_str)));
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(auto_shutdowns(bench, mark), 1);
    let summary = bench.summary(mark);
    let is_ordered = summary.contains("auto:s1 stopping .last -last");
    assert!(
        is_ordered && summary.ends_with(".first -first stopped"),
        "{summary}"
    );
    assert_eq!(bench.node().process_count(), 0);
}

/// Counts the automatic shutdowns since `mark`.
fn auto_shutdowns(bench: &Bench, mark: Mark) -> usize {
    bench.count_supervision(mark, |event| {
        matches!(event, SupervisionEvent::AutoShutdown { .. })
    })
}

/// Returns the exits that do not restart a transient child.
fn normal_exits() -> [(Command, &'static str); 3] {
    [
        (Command::Exit(ExitReason::Normal), "exit s1: normal"),
        (Command::Exit(ExitReason::SHUTDOWN), "exit s1: shutdown"),
        (
            Command::Exit(ExitReason::Shutdown(Some("done".into()))),
            "exit s1: shutdown: done",
        ),
    ]
}

fn abnormal_exits() -> [(Command, &'static str); 2] {
    [
        (
            Command::Exit(ExitReason::failed("no")),
            "exit s1: error: no",
        ),
        (Command::Panic("boom"), "exit s1: panic: boom"),
    ]
}

async fn any_significant_shuts_down_on_a_normal_transient_exit(bench: Bench) {
    for strategy in STRATEGIES {
        for (command, exit) in normal_exits() {
            let any = AutoShutdown::AnySignificant;
            let top = supervise(&bench, strategy, any, Restart::Transient).await;
            let mark = bench.mark();
            bench.command("s1", command);
            assert_auto_shutdown(&bench, &top, mark, exit, &["last", "s2", "first"]).await;
        }
    }
}

async fn any_significant_restarts_a_crashed_transient_child(bench: Bench) {
    let any = AutoShutdown::AnySignificant;
    let top = supervise(&bench, Strategy::OneForOne, any, Restart::Transient).await;
    for (command, exit) in abnormal_exits() {
        let mark = bench.mark();
        bench.command("s1", command);
        bench.assert_log(top.id(), mark, &[exit, "start s1"]).await;
    }
    let mark = bench.mark();
    let info = top.which_child("s1").await.unwrap();
    bench.node().kill(info.process.unwrap());
    bench
        .assert_log(top.id(), mark, &["exit s1: killed", "start s1"])
        .await;
    assert_eq!(auto_shutdowns(&bench, Mark::default()), 0);
}

async fn any_significant_shuts_down_on_every_temporary_exit(bench: Bench) {
    for (command, exit) in normal_exits().into_iter().chain(abnormal_exits()) {
        let any = AutoShutdown::AnySignificant;
        let top = supervise(&bench, Strategy::OneForOne, any, Restart::Temporary).await;
        let mark = bench.mark();
        bench.command("s1", command);
        assert_auto_shutdown(&bench, &top, mark, exit, &["last", "s2", "first"]).await;
    }
}

async fn any_significant_ignores_insignificant_children(bench: Bench) {
    let any = AutoShutdown::AnySignificant;
    let top = supervise(&bench, Strategy::OneForOne, any, Restart::Transient).await;
    for (name, restart) in [("x", Restart::Transient), ("y", Restart::Temporary)] {
        let child = bench.worker(name).restart(restart);
        top.start_child(child).await.unwrap();
    }
    let mark = bench.mark();
    bench.command("x", Command::Exit(ExitReason::Normal));
    bench.settle().await;
    bench.crash("y");
    bench
        .assert_log(top.id(), mark, &["exit x: normal", "exit y: panic: boom"])
        .await;
    assert_eq!(auto_shutdowns(&bench, mark), 0);
}

async fn all_significant_shuts_down_on_the_last_exit(bench: Bench) {
    for strategy in STRATEGIES {
        for restart in [Restart::Transient, Restart::Temporary] {
            let all = AutoShutdown::AllSignificant;
            let top = supervise(&bench, strategy, all, restart).await;
            let mark = bench.mark();
            bench.command("s2", Command::Exit(ExitReason::Normal));
            bench.assert_log(top.id(), mark, &["exit s2: normal"]).await;
            assert_eq!(auto_shutdowns(&bench, mark), 0);
            let mark = bench.mark();
            bench.command("s1", Command::Exit(ExitReason::Normal));
            assert_auto_shutdown(&bench, &top, mark, "exit s1: normal", &["last", "first"]).await;
        }
    }
}

async fn all_significant_does_not_wait_for_a_terminated_child(bench: Bench) {
    for restart in [Restart::Transient, Restart::Temporary] {
        let all = AutoShutdown::AllSignificant;
        let top = supervise(&bench, Strategy::OneForOne, all, restart).await;
        let mark = bench.mark();
        assert_eq!(top.terminate_child("s2").await, Ok(()));
        bench
            .assert_log(top.id(), mark, &["exit s2: shutdown"])
            .await;
        let mark = bench.mark();
        bench.command("s1", Command::Exit(ExitReason::Normal));
        assert_auto_shutdown(&bench, &top, mark, "exit s1: normal", &["last", "first"]).await;
    }
}

async fn terminating_a_significant_child_causes_no_shutdown(bench: Bench) {
    for strategy in STRATEGIES {
        for auto_shutdown in [AutoShutdown::AnySignificant, AutoShutdown::AllSignificant] {
            for restart in [Restart::Transient, Restart::Temporary] {
                let top = supervise(&bench, strategy, auto_shutdown, restart).await;
                let mark = bench.mark();
                assert_eq!(top.terminate_child("s1").await, Ok(()));
                assert_eq!(top.terminate_child("s2").await, Ok(()));
                let expected = ["exit s1: shutdown", "exit s2: shutdown"];
                bench.assert_log(top.id(), mark, &expected).await;
                assert_eq!(auto_shutdowns(&bench, mark), 0);
                assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
            }
        }
    }
}

async fn group_restart_of_a_significant_child_causes_no_shutdown(bench: Bench) {
    for strategy in [Strategy::OneForAll, Strategy::RestForOne] {
        for auto_shutdown in [AutoShutdown::AnySignificant, AutoShutdown::AllSignificant] {
            for restart in [Restart::Transient, Restart::Temporary] {
                let top = supervise(&bench, strategy, auto_shutdown, restart).await;
                let mark = bench.mark();
                bench.crash("first");
                let mut expected = vec![
                    "exit first: panic: boom",
                    "exit last: shutdown",
                    "exit s2: shutdown",
                    "exit s1: shutdown",
                    "start first",
                ];
                // A temporary child is not restarted, and its exit does not count.
                if restart == Restart::Transient {
                    expected.extend(["start s1", "start s2"]);
                }
                expected.push("start last");
                bench.assert_log(top.id(), mark, &expected).await;
                assert_eq!(auto_shutdowns(&bench, mark), 0);
                assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
            }
        }
    }
}
