//! Restart types: which exit reasons restart which children.

use steadfast::process::ExitReason;
use steadfast::supervision::{ChildStatus, Restart, Strategy, SupervisorRef, SupervisorSpec};

use crate::conformance::harness::{
    Bench, Command, LONG, cases, cases_on_threads, one_for_one, panicked, process_of,
};

cases! {
    permanent_child_restarts_after_any_exit,
    transient_child_restarts_only_after_an_abnormal_exit,
    temporary_child_never_restarts,
    group_restart_removes_a_temporary_sibling,
}

cases_on_threads! {
    permanent_child_restarts_after_any_exit,
    transient_child_restarts_only_after_an_abnormal_exit,
    temporary_child_never_restarts,
    group_restart_removes_a_temporary_sibling,
}

/// Returns every way for a child to exit by itself, with the resulting reason.
fn exits() -> Vec<(Command, ExitReason)> {
    let end = |reason: ExitReason| (Command::Exit(reason.clone()), reason);
    vec![
        end(ExitReason::Normal),
        end(ExitReason::SHUTDOWN),
        end(ExitReason::Shutdown(Some("done".into()))),
        end(ExitReason::failed("no")),
        (Command::Panic("boom"), panicked("boom")),
    ]
}

/// Returns a supervisor with one child and a restart limit that no case reaches.
fn supervisor_of(bench: &Bench, restart: Restart) -> SupervisorSpec {
    one_for_one()
        .intensity(100, LONG)
        .child(bench.worker("a").restart(restart))
}

/// Kills a child's process directly, bypassing the supervisor.
async fn kill(bench: &Bench, top: &SupervisorRef, child: &str) {
    bench.node().kill(process_of(top, child).await);
}

async fn permanent_child_restarts_after_any_exit(bench: Bench) {
    let top = bench
        .supervise(supervisor_of(&bench, Restart::Permanent))
        .await;
    for (command, reason) in exits() {
        let mark = bench.mark();
        bench.command("a", command);
        let exit = format!("exit a: {reason}");
        bench.assert_log(top.id(), mark, &[&exit, "start a"]).await;
    }
    let mark = bench.mark();
    kill(&bench, &top, "a").await;
    bench
        .assert_log(top.id(), mark, &["exit a: killed", "start a"])
        .await;
}

async fn transient_child_restarts_only_after_an_abnormal_exit(bench: Bench) {
    let top = bench
        .supervise(supervisor_of(&bench, Restart::Transient))
        .await;
    for (command, reason) in exits() {
        let mark = bench.mark();
        bench.command("a", command);
        let exit = format!("exit a: {reason}");
        if matches!(reason, ExitReason::Normal | ExitReason::Shutdown(_)) {
            bench.assert_log(top.id(), mark, &[&exit]).await;
            // The spec stays, without a process.
            let info = top.which_child("a").await.expect("the spec stays");
            assert_eq!(info.status, ChildStatus::Stopped);
            top.restart_child("a").await.unwrap();
        } else {
            bench.assert_log(top.id(), mark, &[&exit, "start a"]).await;
        }
    }
    let mark = bench.mark();
    kill(&bench, &top, "a").await;
    bench
        .assert_log(top.id(), mark, &["exit a: killed", "start a"])
        .await;
}

async fn temporary_child_never_restarts(bench: Bench) {
    let top = bench
        .supervise(supervisor_of(&bench, Restart::Temporary))
        .await;
    for (command, reason) in exits() {
        let mark = bench.mark();
        bench.command("a", command);
        let exit = format!("exit a: {reason}");
        bench.assert_log(top.id(), mark, &[&exit]).await;
        let count = top.count_children().await.unwrap();
        assert_eq!(count.specs, 0);
        let again = bench.worker("a").restart(Restart::Temporary);
        top.start_child(again).await.expect("the id is free");
    }
    let mark = bench.mark();
    kill(&bench, &top, "a").await;
    bench.assert_log(top.id(), mark, &["exit a: killed"]).await;
}

async fn group_restart_removes_a_temporary_sibling(bench: Bench) {
    for strategy in [Strategy::OneForAll, Strategy::RestForOne] {
        let spec = SupervisorSpec::new(strategy)
            .child(bench.worker("a"))
            .child(bench.worker("t").restart(Restart::Temporary));
        let top = bench.supervise(spec).await;
        let mark = bench
            .assert_crash(&top, "a", &["exit t: shutdown", "start a"])
            .await;
        assert_eq!(bench.summary(mark), "!a ~a .t -t ]t +a");
        let children = top.which_children().await.unwrap();
        let ids: Vec<_> = children.iter().map(|child| child.id.as_str()).collect();
        assert_eq!(ids, ["a"]);
    }
}
