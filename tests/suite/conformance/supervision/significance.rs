//! Significant children, and supervisors that shut down with them.

use steadfast::process::ExitReason;
use steadfast::supervision::AutoShutdown::{AllSignificant, AnySignificant};
use steadfast::supervision::Restart::{Temporary, Transient};
use steadfast::supervision::{
    AutoShutdown, ChildSpec, Restart, Strategy, SupervisorRef, SupervisorSpec,
};

use crate::conformance::harness::{
    Bench, Command, LONG, Mark, STOP_LIMIT, STRATEGIES, assert_contains, cases, process_of,
};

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

/// Makes `s1` exit, and asserts that the supervisor stops its children and shuts down.
async fn assert_auto_shutdown(
    bench: &Bench,
    top: &SupervisorRef,
    (command, exit): (Command, &str),
    stopped: &[&str],
) {
    let mark = bench.mark();
    bench.command("s1", command);
    let stops = Vec::from_iter(stopped.iter().map(|name| format!("exit {name}: shutdown")));
    let expected = Vec::from_iter([exit].into_iter().chain(stops.iter().map(String::as_str)));
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(bench.auto_shutdowns(mark).len(), 1);
    let summary = bench.summary(mark);
    assert_contains(&summary, "auto:s1 stopping .last -last");
    assert!(summary.ends_with(".first -first stopped"), "{summary}");
    assert_eq!(bench.node().process_count(), 0);
}

const NORMAL_EXIT: (Command, &str) = (Command::Exit(ExitReason::Normal), "exit s1: normal");

/// Returns the exits that do not restart a transient child.
fn normal_exits() -> [(Command, &'static str); 3] {
    let done = ExitReason::Shutdown(Some("done".into()));
    [
        NORMAL_EXIT,
        (Command::Exit(ExitReason::SHUTDOWN), "exit s1: shutdown"),
        (Command::Exit(done), "exit s1: shutdown: done"),
    ]
}

fn abnormal_exits() -> [(Command, &'static str); 2] {
    let error = ExitReason::failed("no");
    [
        (Command::Exit(error), "exit s1: error: no"),
        (Command::Panic("boom"), "exit s1: panic: boom"),
    ]
}

async fn any_significant_shuts_down_on_a_normal_transient_exit(bench: Bench) {
    for strategy in STRATEGIES {
        for exit in normal_exits() {
            let top = supervise(&bench, strategy, AnySignificant, Transient).await;
            assert_auto_shutdown(&bench, &top, exit, &["last", "s2", "first"]).await;
        }
    }
}

async fn any_significant_restarts_a_crashed_transient_child(bench: Bench) {
    let top = supervise(&bench, Strategy::OneForOne, AnySignificant, Transient).await;
    for (command, exit) in abnormal_exits() {
        let mark = bench.mark();
        bench.command("s1", command);
        bench.assert_log(top.id(), mark, &[exit, "start s1"]).await;
    }
    let mark = bench.mark();
    bench.node().kill(process_of(&top, "s1").await);
    let expected = ["exit s1: killed", "start s1"];
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(bench.auto_shutdowns(Mark::default()).len(), 0);
}

async fn any_significant_shuts_down_on_every_temporary_exit(bench: Bench) {
    for exit in normal_exits().into_iter().chain(abnormal_exits()) {
        let top = supervise(&bench, Strategy::OneForOne, AnySignificant, Temporary).await;
        assert_auto_shutdown(&bench, &top, exit, &["last", "s2", "first"]).await;
    }
}

async fn any_significant_ignores_insignificant_children(bench: Bench) {
    let top = supervise(&bench, Strategy::OneForOne, AnySignificant, Transient).await;
    for (name, restart) in [("x", Transient), ("y", Temporary)] {
        let child = bench.worker(name).restart(restart);
        top.start_child(child).await.unwrap();
    }
    let mark = bench.mark();
    bench.exit_and_settle("x").await;
    bench.crash("y");
    let expected = ["exit x: normal", "exit y: panic: boom"];
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(bench.auto_shutdowns(mark).len(), 0);
}

async fn all_significant_shuts_down_on_the_last_exit(bench: Bench) {
    for strategy in STRATEGIES {
        for restart in [Transient, Temporary] {
            let top = supervise(&bench, strategy, AllSignificant, restart).await;
            let mark = bench.mark();
            bench.command("s2", Command::Exit(ExitReason::Normal));
            bench.assert_log(top.id(), mark, &["exit s2: normal"]).await;
            assert_eq!(bench.auto_shutdowns(mark).len(), 0);
            assert_auto_shutdown(&bench, &top, NORMAL_EXIT, &["last", "first"]).await;
        }
    }
}

async fn all_significant_does_not_wait_for_a_terminated_child(bench: Bench) {
    for restart in [Transient, Temporary] {
        let top = supervise(&bench, Strategy::OneForOne, AllSignificant, restart).await;
        let mark = bench.mark();
        assert_eq!(top.terminate_child("s2").await, Ok(()));
        let expected = ["exit s2: shutdown"];
        bench.assert_log(top.id(), mark, &expected).await;
        assert_auto_shutdown(&bench, &top, NORMAL_EXIT, &["last", "first"]).await;
    }
}

async fn terminating_a_significant_child_causes_no_shutdown(bench: Bench) {
    for strategy in STRATEGIES {
        for auto_shutdown in [AnySignificant, AllSignificant] {
            for restart in [Transient, Temporary] {
                let top = supervise(&bench, strategy, auto_shutdown, restart).await;
                let mark = bench.mark();
                assert_eq!(top.terminate_child("s1").await, Ok(()));
                assert_eq!(top.terminate_child("s2").await, Ok(()));
                let expected = ["exit s1: shutdown", "exit s2: shutdown"];
                bench.assert_log(top.id(), mark, &expected).await;
                assert_eq!(bench.auto_shutdowns(mark).len(), 0);
                assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
            }
        }
    }
}

async fn group_restart_of_a_significant_child_causes_no_shutdown(bench: Bench) {
    for strategy in [Strategy::OneForAll, Strategy::RestForOne] {
        for auto_shutdown in [AnySignificant, AllSignificant] {
            for restart in [Transient, Temporary] {
                let top = supervise(&bench, strategy, auto_shutdown, restart).await;
                let mut expected = vec![
                    "exit last: shutdown",
                    "exit s2: shutdown",
                    "exit s1: shutdown",
                    "start first",
                ];
                // A temporary child is not restarted, and its exit does not count.
                if restart == Transient {
                    expected.extend(["start s1", "start s2"]);
                }
                expected.push("start last");
                let mark = bench.assert_crash(&top, "first", &expected).await;
                assert_eq!(bench.auto_shutdowns(mark).len(), 0);
                assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
            }
        }
    }
}
