//! Restart strategies: which siblings restart after a failure, and in which order.

use steadfast::supervision::{Strategy, SupervisorRef, SupervisorSpec};

use crate::conformance::harness::{Bench, LONG, Mark, OnStart, cases, cases_on_threads};

cases! {
    one_for_one_restarts_only_the_failed_child,
    one_for_all_stops_in_reverse_and_starts_in_order,
    one_for_all_restarts_every_child_after_a_failed_start,
    rest_for_one_restarts_only_later_children,
    rest_for_one_keeps_earlier_children_after_a_failed_start,
}

cases_on_threads! {
    one_for_one_restarts_only_the_failed_child,
    one_for_all_stops_in_reverse_and_starts_in_order,
    one_for_all_restarts_every_child_after_a_failed_start,
    rest_for_one_keeps_earlier_children_after_a_failed_start,
}

/// Starts a supervisor of these workers that allows enough restarts for a case.
async fn supervise(bench: &Bench, strategy: Strategy, names: &[&'static str]) -> SupervisorRef {
    let empty = SupervisorSpec::new(strategy).intensity(10, LONG);
    bench.supervise(bench.with_workers(empty, names)).await
}

async fn one_for_one_restarts_only_the_failed_child(bench: Bench) {
    let top = supervise(&bench, Strategy::OneForOne, &["a", "b", "c"]).await;
    let starts = ["start a", "start b", "start c"];
    bench.assert_log(top.id(), Mark::default(), &starts).await;
    let mark = bench.assert_crash(&top, "b", &["start b"]).await;
    bench.assert_summary(mark, "!b ~b +b");
}

async fn one_for_all_stops_in_reverse_and_starts_in_order(bench: Bench) {
    let top = supervise(&bench, Strategy::OneForAll, &["a", "b", "c"]).await;
    for (failed, others) in [("a", ["c", "b"]), ("b", ["c", "a"]), ("c", ["b", "a"])] {
        let [last, first] = others.map(|other| format!("exit {other}: shutdown"));
        let then = [&last, &first, "start a", "start b", "start c"];
        let mark = bench.assert_crash(&top, failed, &then).await;
        let [last, first] = others;
        let summary = format!("!{failed} ~{failed} .{last} -{last} .{first} -{first} +a +b +c");
        bench.assert_summary(mark, &summary);
    }
}

async fn one_for_all_restarts_every_child_after_a_failed_start(bench: Bench) {
    let top = supervise(&bench, Strategy::OneForAll, &["a", "b", "c"]).await;
    bench.script_starts("b", [OnStart::Fail("no"), OnStart::Panic("no!")]);
    let then = [
        "exit b: shutdown",
        "exit a: shutdown",
        "start a",
        "fail b: error: no",
        // The child that already restarted is stopped, and the group starts again.
        "exit a: shutdown",
        "start a",
        "fail b: panic: no!",
        "exit a: shutdown",
        "start a",
        "start b",
        "start c",
    ];
    let mark = bench.assert_crash(&top, "c", &then).await;
    let summary = "!c ~c .b -b .a -a +a !b xb ~b .a -a +a !b xb ~b .a -a +a +b +c";
    bench.assert_summary(mark, summary);
}

async fn rest_for_one_restarts_only_later_children(bench: Bench) {
    let top = supervise(&bench, Strategy::RestForOne, &["a", "b", "c", "d"]).await;
    let then = [
        "exit d: shutdown",
        "exit c: shutdown",
        "start b",
        "start c",
        "start d",
    ];
    let mark = bench.assert_crash(&top, "b", &then).await;
    bench.assert_summary(mark, "!b ~b .d -d .c -c +b +c +d");
    bench.assert_crash(&top, "d", &["start d"]).await;
}

async fn rest_for_one_keeps_earlier_children_after_a_failed_start(bench: Bench) {
    let top = supervise(&bench, Strategy::RestForOne, &["a", "b", "c", "d"]).await;
    bench.script_starts("c", [OnStart::Fail("no"), OnStart::Panic("no!")]);
    let then = [
        "exit d: shutdown",
        "exit c: shutdown",
        "start b",
        "fail c: error: no",
        "fail c: panic: no!",
        "start c",
        "start d",
    ];
    let mark = bench.assert_crash(&top, "b", &then).await;
    bench.assert_summary(mark, "!b ~b .d -d .c -c +b !c xc ~c !c xc ~c +c +d");
}
