//! Restart types: which exit reasons restart which children.

use steadfast::process::ExitReason;
use steadfast::supervision::{ChildStatus, Restart, Strategy, SupervisorRef, SupervisorSpec};

use super::harness::{Command, LONG};
use super::{Bench, cases, cases_on_threads};

cases! {
    c11_a_permanent_child_is_restarted_after_any_end,
    c12_a_transient_child_is_restarted_only_after_an_abnormal_end,
    a_temporary_child_is_never_restarted,
    c14_a_temporary_bystander_is_stopped_and_not_brought_back,
}

cases_on_threads! {
    c11_a_permanent_child_is_restarted_after_any_end,
    c12_a_transient_child_is_restarted_only_after_an_abnormal_end,
    a_temporary_child_is_never_restarted,
    c14_a_temporary_bystander_is_stopped_and_not_brought_back,
}

/// Returns every way for a child to exit by itself, with the resulting reason.
fn exits() -> Vec<(Command, ExitReason)> {
    let end = |reason: ExitReason| (Command::Exit(reason.clone()), reason);
    vec![
        end(ExitReason::Normal),
        end(ExitReason::SHUTDOWN),
        end(ExitReason::Shutdown(Some("done".into()))),
        end(ExitReason::failed("no")),
        (Command::Panic("boom"), ExitReason::Panic("boom".into())),
    ]
}

/// A supervisor that never gives up, over one child.
fn supervisor_of(bench: &Bench, restart: Restart) -> SupervisorSpec {
    SupervisorSpec::new(Strategy::OneForOne)
        .intensity(100, LONG)
        .child(bench.worker("a").restart(restart))
}

/// Kills a child's process directly, bypassing the supervisor.
async fn kill(bench: &Bench, top: &SupervisorRef, child: &str) {
    let info = top.which_child(child).await.expect("it is there");
    bench.node().kill(info.process.expect("it runs"));
}

async fn c11_a_permanent_child_is_restarted_after_any_end(bench: Bench) {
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

async fn c12_a_transient_child_is_restarted_only_after_an_abnormal_end(bench: Bench) {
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
            top.restart_child("a").await.expect("it can be started");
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

async fn a_temporary_child_is_never_restarted(bench: Bench) {
    let top = bench
        .supervise(supervisor_of(&bench, Restart::Temporary))
        .await;
    for (command, reason) in exits() {
        let mark = bench.mark();
        bench.command("a", command);
        let exit = format!("exit a: {reason}");
        bench.assert_log(top.id(), mark, &[&exit]).await;
        let count = top.count_children().await.expect("the supervisor responds");
        assert_eq!(count.specs, 0);
        let again = bench.worker("a").restart(Restart::Temporary);
        top.start_child(again).await.expect("the id is free");
    }
    let mark = bench.mark();
    kill(&bench, &top, "a").await;
    bench.assert_log(top.id(), mark, &["exit a: killed"]).await;
}

async fn c14_a_temporary_bystander_is_stopped_and_not_brought_back(bench: Bench) {
    for strategy in [Strategy::OneForAll, Strategy::RestForOne] {
        let spec = SupervisorSpec::new(strategy)
            .child(bench.worker("a"))
            .child(bench.worker("t").restart(Restart::Temporary));
        let top = bench.supervise(spec).await;
        let mark = bench.mark();
        bench.command("a", Command::Panic("boom"));
        bench
            .assert_log(
                top.id(),
                mark,
                &["exit a: panic: boom", "exit t: shutdown", "start a"],
            )
            .await;
        assert_eq!(bench.summary(mark), "!a ~a .t -t ]t +a");
        let children = top.which_children().await.expect("the supervisor responds");
        let ids: Vec<_> = children.iter().map(|child| child.id.as_str()).collect();
        assert_eq!(ids, ["a"]);
    }
}
