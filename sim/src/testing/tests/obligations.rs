//! An obligation fails its run unless it is fulfilled in time, or its debtor has ended.

use std::time::Duration;

use steadfast::process::{Context, ProcessSpec};
use steadfast::runtime::NodeId;

use super::{SECOND, assert_contains, failure_if_any, quick};
use crate::Simulated as _;
use crate::check::Obligation;
use crate::fault::{Episode, Fault, Target};
use crate::trace::fixture::{CRASH, on_node, permanent};

const N2: NodeId = NodeId(2);

/// Returns the report of a test that records `obligation` in the middle of its two seconds. n2
/// fulfills it once a process that starts with that node has slept for `delay`.
fn report(obligation: Obligation, delay: Duration, fault: Option<Episode>) -> Option<String> {
    let worker = async move |context: Context| {
        context.sleep(delay).await;
        if context.id().node == N2 {
            context.simulator().fulfill("the job is done");
        }
    };
    let test = quick().nodes(3).end_early();
    let test = test.faults(move |_| Vec::from_iter(fault.clone()));
    let test = test.boot(move |node| async move {
        Ok(node.start(ProcessSpec::new("worker"), worker).map(drop)?)
    });
    failure_if_any(|| {
        // A pause of an idle node only extends a limit.
        test.allow_site("idle faults").run(move |world| {
            let obligation = obligation.clone();
            async move {
                world.sleep(SECOND).await;
                world.owe(obligation);
                world.sleep(SECOND).await;
                Ok(())
            }
        });
    })
}

#[test]
fn run_waits_for_an_open_obligation_and_fails_once_it_is_overdue() {
    let job = || Obligation::new("the job is done");
    let timed = || job().within(SECOND * 2).unless_node_ends(N2);
    let crash = |from: u32, to| Some(on_node(CRASH, 2, SECOND * from / 2..SECOND * to));
    let forever = |fault| Some(permanent(fault, Target::All, SECOND / 2));
    let pause = Some(on_node(Fault::Pause, 2, SECOND / 2..SECOND * 4));
    let endless = forever(Fault::Pause);
    let late = "at +1.0";
    let unchecked = Some("no obligation was checked");
    for (case, obligation, seconds, fault, expected) in [
        ("fulfilled first", job(), 0, None, None),
        ("in the idle phase", job(), 20, None, None),
        ("after it", job(), 40, None, Some("30s without faults")),
        ("after healing", job(), 20, forever(CRASH), None),
        ("no crash cancels it", job(), 40, crash(3, 2), Some(late)),
        ("within the limit", timed(), 3, None, None),
        ("after the limit", timed(), 4, None, Some("in 2s: the job")),
        ("a pause extends it", timed(), 4, pause, None),
        ("a pause ends", timed(), 40, endless, Some(late)),
        ("its node crashes", timed(), 40, crash(3, 2), None),
        ("its node is down", timed(), 40, crash(1, 2), unchecked),
    ] {
        let found = report(obligation, SECOND * seconds, fault);
        assert_eq!(found.is_some(), expected.is_some(), "{case}: {found:?}");
        assert_contains(&found.unwrap_or_default(), expected.as_slice());
    }
}

#[test]
fn strictest_limit_on_the_exit_of_a_process_applies() {
    for (limits, fails) in [([3, 9], false), ([1, 9], true), ([9, 1], true)] {
        let found = failure_if_any(|| {
            quick().run(move |world| async move {
                let node = world.node(NodeId(1)).ok_or("n1 is down")?;
                let body = async |context: Context| context.sleep(SECOND * 2).await;
                let process = node.start(ProcessSpec::new("slow"), body)?;
                for limit in limits {
                    let exit = Obligation::new("it exits").within(SECOND * limit);
                    world.owe(exit.unless_process_exits(process));
                }
                Ok(())
            });
        });
        assert_eq!(found.is_some(), fails, "{limits:?}: {found:?}");
    }
}

#[test]
fn obligation_that_follows_a_fulfilled_one_is_checked() {
    // The same request again, and a second stage.
    for next in ["first", "second"] {
        let worker = async move |context: Context| {
            let runtime = context.simulator();
            runtime.owe(Obligation::new("first"));
            context.sleep(SECOND * 5).await;
            runtime.fulfill("first");
            runtime.fulfill("first");
            context.sleep(SECOND).await;
            runtime.owe(Obligation::new(next).within(SECOND));
        };
        let test = quick().nodes(1).end_early().boot(move |node| async move {
            Ok(node.start(ProcessSpec::new("worker"), worker).map(drop)?)
        });
        let report = test.failure(async |_| Ok(()));
        assert_contains(&report, &[&format!("not fulfilled in 1s: {next}")]);
    }
}

#[test]
fn obligation_of_the_final_stop_makes_the_test_inconclusive() {
    let worker = async |context: Context| {
        context.trap_exit(true);
        context.exit_requested().await;
        context.simulator().owe(Obligation::new("the last flush"));
    };
    let test = quick().nodes(1).boot(move |node| async move {
        Ok(node.start(ProcessSpec::new("worker"), worker).map(drop)?)
    });
    let text = test.failure(async |_| Ok(()));
    assert_contains(&text, &["inconclusive", "was not checked: the last flush"]);
}
