//! Restart strategies: which siblings restart after a failure, and in which order.

use steadfast::supervision::{Strategy, SupervisorSpec};

use super::harness::{Command, LONG, Mark, OnStart};
use super::{Bench, cases, cases_on_threads};

cases! {
    c15_under_one_for_one_only_the_failed_child_is_new,
    c16_under_one_for_all_all_are_stopped_in_reverse_and_started_in_order,
    c17_a_failed_start_within_a_restart_of_all_starts_the_whole_set_again,
    under_rest_for_one_the_later_ones_are_stopped_in_reverse_and_started_in_order,
    c19_a_failed_start_within_a_restart_of_the_rest_does_not_touch_earlier_ones,
}

cases_on_threads! {
    c15_under_one_for_one_only_the_failed_child_is_new,
    c16_under_one_for_all_all_are_stopped_in_reverse_and_started_in_order,
    c17_a_failed_start_within_a_restart_of_all_starts_the_whole_set_again,
    c19_a_failed_start_within_a_restart_of_the_rest_does_not_touch_earlier_ones,
}

/// Three children under a supervisor that allows enough restarts for a case.
fn three(bench: &Bench, strategy: Strategy) -> SupervisorSpec {
    SupervisorSpec::new(strategy)
        .intensity(10, LONG)
        .child(bench.worker("a"))
        .child(bench.worker("b"))
        .child(bench.worker("c"))
}

async fn c15_under_one_for_one_only_the_failed_child_is_new(bench: Bench) {
    let top = bench.supervise(three(&bench, Strategy::OneForOne)).await;
    let started_at = ["start a", "start b", "start c"];
    bench
        .assert_log(top.id(), Mark::default(), &started_at)
        .await;
    let mark = bench.mark();
    bench.command("b", Command::Panic("boom"));
    bench
        .assert_log(top.id(), mark, &["exit b: panic: boom", "start b"])
        .await;
    assert_eq!(bench.summary(mark), "!b ~b +b");
}

async fn c16_under_one_for_all_all_are_stopped_in_reverse_and_started_in_order(bench: Bench) {
    let top = bench.supervise(three(&bench, Strategy::OneForAll)).await;
    for (failed, others) in [("a", ["c", "b"]), ("b", ["c", "a"]), ("c", ["b", "a"])] {
        let mark = bench.mark();
        bench.command(failed, Command::Panic("boom"));
        let exit = format!("exit {failed}: panic: boom");
        let [last, first] = others.map(|other| format!("exit {other}: shutdown"));
        let expected = [&exit, &last, &first, "start a", "start b", "start c"];
        bench.assert_log(top.id(), mark, &expected).await;
        let [last, first] = others;
        let summary = format!("!{failed} ~{failed} .{last} -{last} .{first} -{first} +a +b +c");
        assert_eq!(bench.summary(mark), summary);
    }
}

async fn c17_a_failed_start_within_a_restart_of_all_starts_the_whole_set_again(bench: Bench) {
    let top = bench.supervise(three(&bench, Strategy::OneForAll)).await;
    let mark = bench.mark();
    bench.script_starts("b", [OnStart::Fail("no"), OnStart::Panic("no!")]);
    bench.command("c", Command::Panic("boom"));
    let expected = [
        "exit c: panic: boom",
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
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(
        bench.summary(mark),
        "!c ~c .b -b .a -a +a !b xb ~b .a -a +a !b xb ~b .a -a +a +b +c"
    );
}

async fn under_rest_for_one_the_later_ones_are_stopped_in_reverse_and_started_in_order(
    bench: Bench,
) {
    let spec = three(&bench, Strategy::RestForOne).child(bench.worker("d"));
    let top = bench.supervise(spec).await;
    let mark = bench.mark();
    bench.command("b", Command::Panic("boom"));
    let expected = [
        "exit b: panic: boom",
        "exit d: shutdown",
        "exit c: shutdown",
        "start b",
        "start c",
        "start d",
    ];
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(bench.summary(mark), "!b ~b .d -d .c -c +b +c +d");
    let mark = bench.mark();
    bench.command("d", Command::Panic("boom"));
    bench
        .assert_log(top.id(), mark, &["exit d: panic: boom", "start d"])
        .await;
}

async fn c19_a_failed_start_within_a_restart_of_the_rest_does_not_touch_earlier_ones(bench: Bench) {
    let spec = three(&bench, Strategy::RestForOne).child(bench.worker("d"));
    let top = bench.supervise(spec).await;
    let mark = bench.mark();
    bench.script_starts("c", [OnStart::Fail("no"), OnStart::Panic("no!")]);
    bench.command("b", Command::Panic("boom"));
    let expected = [
        "exit b: panic: boom",
        "exit d: shutdown",
        "exit c: shutdown",
        "start b",
        "fail c: error: no",
        "fail c: panic: no!",
        "start c",
        "start d",
    ];
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(
        bench.summary(mark),
        "!b ~b .d -d .c -c +b !c xc ~c !c xc ~c +c +d"
    );
}
