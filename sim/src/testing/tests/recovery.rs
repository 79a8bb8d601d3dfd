//! Systems and boot functions that do not start again after a crash fail their test.

use std::future::pending;
use std::time::Duration;

use steadfast::process::{Context, ExitReason};
use steadfast::runtime::{Clock as _, Identity as _, NodeId};
use steadfast::supervision::ChildSpec;
use steadfast::{SystemBuilder, SystemError};

use super::{SECOND, assert_contains, assert_fails, crash, failure};
use crate::fault::{Episode, Fault, Target};
use crate::testing::{Test, test};

/// A test of two seconds in which n1 is down from 500 ms until `end`.
fn with_crash_until(end: Duration) -> Test {
    let crash = crash(1, SECOND / 2..end);
    let test = test("recovery")
        .no_faults()
        .nodes(1)
        .seeds(0..1)
        .duration(2 * SECOND);
    test.shrink(Duration::ZERO)
        .faults(move |_| vec![crash.clone()])
}

/// Returns a worker that fails to start after a crash of its node.
fn fragile_worker() -> ChildSpec {
    let worker = ChildSpec::worker("worker", |context: Context| async move {
        if context.id().incarnation.0 > 1 {
            return ExitReason::failed("damaged");
        }
        context.ready();
        pending().await
    });
    worker.acknowledged(SECOND)
}

#[test]
fn system_that_never_starts_again_fails_with_its_error() {
    let service = |system: SystemBuilder| system.child(fragile_worker());
    let test = || with_crash_until(SECOND).system(service);
    let text = failure(|| test().run_programs());
    let parts = ["the system on n1 had not recovered", "error: damaged"];
    assert_contains(&text, &parts);
    test().allow_failure("n1").run_programs();
}

#[test]
fn system_that_gave_up_is_restarted_and_fails_only_if_it_keeps_giving_up() {
    let run = |broken: std::ops::Range<u32>| {
        let service = move |system: SystemBuilder| {
            let broken = broken.clone();
            system.worker("worker", move |context: Context| {
                let is_broken = broken.contains(&context.id().incarnation.0);
                async move {
                    context.sleep(SECOND / 100).await;
                    if is_broken {
                        return Err(SystemError::NoSystem);
                    }
                    pending::<Result<(), SystemError>>().await
                }
            })
        };
        with_crash_until(SECOND).system(service).run_programs();
    };
    run(2..3);
    let text = failure(|| run(2..u32::MAX));
    assert_contains(&text, &["used up its restarts (3)", "gave up"]);
}

#[test]
fn boot_that_fails_after_a_crash_that_outlasts_the_test_is_found() {
    assert_fails(&["n1.2: the state file is damaged"], || {
        let test = with_crash_until(60 * SECOND).boot(|node| async move {
            node.runtime().sleep(SECOND / 10).await;
            match node.runtime().incarnation().0 {
                1 => Ok(()),
                _ => Err("the state file is damaged".into()),
            }
        });
        test.run_programs();
    });
}

#[test]
fn node_whose_disk_is_wiped_while_it_is_down_may_restart_without_its_vote() {
    let wipe = Fault::Crash { wipe_disk: true };
    let wipe = Episode::during(wipe, Target::Node(NodeId(1)), SECOND..2 * SECOND);
    with_crash_until(2 * SECOND)
        .nodes(3)
        .plan(move |plan| plan.episodes.push(wipe.clone()))
        .system(SystemBuilder::store)
        .run_programs();
}

#[test]
fn allowed_failure_of_an_unknown_host_is_rejected() {
    let text = failure(|| {
        test("typo")
            .no_faults()
            .allow_failure("sever")
            .run(async |_| Ok(()));
    });
    assert_contains(&text, &["names no host or node"]);
}
