//! Both leaders under the same random faults. Run with `--nocapture` to see the reports.

use std::panic::catch_unwind;

use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::{Test, this_test};

use crate::{follower, plain, supervised};

fn with_follower() -> Test {
    this_test()
        .seeds(0..20)
        .host("follower", follower)
        .swarm(Swarm::of(&[FaultKind::Crash, FaultKind::Cut]))
}

/// Returns the report for the plain leader, with one of its two bugs allowed.
fn report_without(allowed: &'static str) -> String {
    let panic = catch_unwind(|| {
        with_follower()
            .host("leader", plain::leader)
            .allow_site(allowed)
            .run_programs();
    });
    *panic.expect_err("the bug is found").downcast().unwrap()
}

#[test]
fn plain_leader_swallows_an_error() {
    let report = report_without("propose");

    assert!(report.contains("swallowed error: "));
    assert!(report.contains("plain.rs:13 (`coordinator::announce`)"));
    assert!(report.contains("faults: 1 planned"));
}

#[test]
fn plain_leader_orphans_a_task() {
    let report = report_without("announce");

    assert!(report.contains("orphan: "));
    assert!(report.contains("plain.rs:16 (`coordinator::propose`)"));
    assert!(report.contains("faults: 1 planned"));
}

#[test]
fn supervised_leader_passes() {
    with_follower()
        .nodes(1)
        .system(supervised::service)
        .run_programs();
}
