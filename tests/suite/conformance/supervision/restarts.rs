//! Restart types: which exit reasons restart which children.
//!
//! `exit_signals` covers permanent children, which restart after every exit.

use steadfast::process::ExitReason;
use steadfast::supervision::{ChildStatus, Restart, Strategy, SupervisorRef, SupervisorSpec};

use super::{end_child, exits};
use crate::conformance::harness::{Bench, cases, cases_on_threads, lenient};

cases! {
    transient_child_restarts_only_after_an_abnormal_exit,
    temporary_child_never_restarts,
    group_restart_removes_a_temporary_sibling,
}

cases_on_threads! {
    transient_child_restarts_only_after_an_abnormal_exit,
    temporary_child_never_restarts,
    group_restart_removes_a_temporary_sibling,
}

/// Starts a supervisor with one child and a restart limit that no case reaches.
async fn supervise_one(bench: &Bench, restart: Restart) -> SupervisorRef {
    let spec = lenient().child(bench.worker("a").restart(restart));
    bench.supervise(spec).await
}

async fn transient_child_restarts_only_after_an_abnormal_exit(bench: Bench) {
    let top = supervise_one(&bench, Restart::Transient).await;
    for (command, reason) in exits(ExitReason::failed("no")) {
        let mark = end_child(&bench, &top, command).await;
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
}

async fn temporary_child_never_restarts(bench: Bench) {
    let top = supervise_one(&bench, Restart::Temporary).await;
    for (command, reason) in exits(ExitReason::failed("no")) {
        let mark = end_child(&bench, &top, command).await;
        let exit = format!("exit a: {reason}");
        bench.assert_log(top.id(), mark, &[&exit]).await;
        assert_eq!(top.count_children().await.unwrap().specs, 0);
        let again = bench.worker("a").restart(Restart::Temporary);
        top.start_child(again).await.expect("the id is free");
    }
}

async fn group_restart_removes_a_temporary_sibling(bench: Bench) {
    for strategy in [Strategy::OneForAll, Strategy::RestForOne] {
        let spec = SupervisorSpec::new(strategy)
            .child(bench.worker("a"))
            .child(bench.worker("t").restart(Restart::Temporary));
        let top = bench.supervise(spec).await;
        let then = ["exit t: shutdown", "start a"];
        let mark = bench.assert_crash(&top, "a", &then).await;
        bench.assert_summary(mark, "!a ~a .t -t ]t +a");
        let children = top.which_children().await.unwrap();
        let ids: Vec<_> = children.iter().map(|child| child.id.as_str()).collect();
        assert_eq!(ids, ["a"]);
    }
}
