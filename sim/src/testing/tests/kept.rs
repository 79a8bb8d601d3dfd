//! Kept failures still find their bugs after the program changes, or say that they cannot.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::Value;
use steadfast::runtime::{Clock as _, NodeId, Observer as _};

use super::{after, assert_contains, assert_fails, crash, failure, note, output_of};
use crate::Simulated as _;
use crate::fault::{Episode, Start, Target, Trigger};
use crate::run::host_support::record_external_kill;
use crate::run::isolation::Separation;
use crate::run::{Scenario, ScenarioBuilder, TestError, World};
use crate::search::capsule::Capsule;
use crate::search::capsule::StoredRun;
use crate::search::kept::{Replayed, replay_stored};
use crate::sweep::Watchdog;
use crate::testing::{Test, replay, test};
use crate::trace::fixture::crash_on;

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Stores a value on n1 after `warm_up`, and fails if n1 crashes later.
async fn loses_its_value(world: World, warm_up: Duration) -> Result<(), TestError> {
    world.sleep(warm_up).await;
    let stored_in = world
        .incarnation(NodeId(1))
        .filter(|_| world.is_up(NodeId(1)));
    world.note("the value is stored");
    world.sleep(millis(900)).await;
    if stored_in.is_some() && stored_in != world.incarnation(NodeId(1)) {
        return Err("the value is lost".into());
    }
    Ok(())
}

/// Returns the capsule that a failure report names.
pub(super) fn capsule_of(report: &str) -> String {
    fs::read_to_string(after(report, "capsule: ")).unwrap()
}

fn one_run() -> Test {
    test("kept").no_faults().nodes(1).seeds(0..1)
}

/// Returns a test whose first seed crashes n1 at these times. They are not premises.
fn crashing(times: &'static [u64]) -> Test {
    let crash = |at: &u64| crash(1, millis(*at)..millis(at + 5));
    one_run().faults(move |seed| times.iter().filter(|_| seed == 0).map(crash).collect())
}

/// Returns the capsule of a failure that has kept only its crash at 10 ms.
fn shrunk_capsule() -> String {
    capsule_of(&crashing(&[10, 700]).failure(|world| loses_its_value(world, millis(5))))
}

fn replayed(scenario: &dyn Scenario, text: &str) -> Replayed {
    let watchdog = Watchdog::new(millis(60_000)).with_separation(Separation::Thread);
    replay_stored(scenario, &StoredRun::parse(text).unwrap(), watchdog).unwrap()
}

fn doubts(scenario: &dyn Scenario, text: &str) -> String {
    let Replayed::Passed { doubts, .. } = replayed(scenario, text) else {
        panic!("the replay has failed");
    };
    doubts.into_iter().map(String::from).collect()
}

/// Converts a capsule to format 1, which has no origin.
fn in_format_1(capsule: &str) -> String {
    let mut capsule: Capsule = serde_json::from_str(capsule).unwrap();
    capsule.format_version = 1;
    capsule.to_text()
}

/// Returns a scenario without faults, so that only the capsule can make it fail.
fn scenario(warm_up: Duration) -> Arc<dyn Scenario> {
    let scenario = ScenarioBuilder::new("kept", "loses a value").drive_must_end(true);
    scenario
        .drive(move |world| loses_its_value(world, warm_up))
        .build()
}

/// Returns `scenario` without its bug.
fn fixed_scenario() -> Arc<dyn Scenario> {
    let fixed = ScenarioBuilder::new("kept", "keeps a value")
        .drive(|world| note(world, "the value is stored"));
    fixed.build()
}

#[test]
fn kept_failure_finds_its_bug_after_the_timing_changes() {
    let capsule = shrunk_capsule();
    let text = failure(|| replay(&*scenario(millis(500)), &capsule));
    assert_contains(&text, &["but its original plan fails"]);
    let text = failure(|| replay(&*scenario(millis(30)), &in_format_1(&capsule)));
    assert_contains(&text, &["but a nearby schedule"]);

    // The capsule of the new failure still holds the first plan.
    let test = one_run().replay(&capsule);
    let text = failure(|| test.run(|world| loses_its_value(world, millis(30))));
    let origin = |text: &str| StoredRun::parse(text).unwrap().origin.unwrap().plan;
    assert_eq!(origin(&capsule_of(&text)), origin(&capsule));
}

#[test]
fn kept_failure_is_in_doubt_only_if_its_events_no_longer_occur() {
    let capsule = shrunk_capsule();
    assert_eq!(doubts(&*fixed_scenario(), &capsule), "");
    let text = doubts(&*scenario(millis(2_000)), &capsule);
    assert_contains(&text, &["note `the value is stored` before crash"]);
}

#[test]
fn failure_of_a_format_1_capsule_is_not_exact_and_is_written_in_the_current_format() {
    let capsule = in_format_1(&shrunk_capsule());
    let test = test("kept").no_faults().seeds(0..1).replay(&capsule);
    let text = test.failure(|_| async { Err("the bug remains".into()) });
    assert_contains(&text, &["the bug remains", "not an exact replay"]);
    let rewritten: Value = serde_json::from_str(&capsule_of(&text)).unwrap();
    assert_eq!(rewritten["format_version"], Capsule::FORMAT_VERSION);
}

#[test]
fn pass_of_a_capsule_is_called_inexact_only_in_an_earlier_format() {
    let capsule = shrunk_capsule();
    for (text, is_earlier) in [(in_format_1(&capsule), true), (capsule, false)] {
        let Replayed::Passed { note, .. } = replayed(&*fixed_scenario(), &text) else {
            panic!("the replay has failed");
        };
        assert_eq!(note.unwrap().contains("not an exact replay"), is_earlier);
    }
}

/// Adds a program whose next start fails after a crash between its two steps.
fn with_booking(test: Test, warm_up: u64) -> Test {
    test.boot(move |node| async move {
        let runtime = node.simulator();
        let is_open = runtime.shared_state::<AtomicBool>();
        assert!(!is_open.load(Ordering::Relaxed), "half a booking");
        runtime.sleep(millis(warm_up)).await;
        runtime.note("debited");
        is_open.store(true, Ordering::Relaxed);
        runtime.sleep(millis(2)).await;
        is_open.store(false, Ordering::Relaxed);
        Ok(())
    })
}

#[test]
fn scheduled_fault_that_misses_its_event_is_a_doubt() {
    let booking =
        |warm_up| with_booking(crashing(&[]).crash("n1", millis(301)..millis(310)), warm_up);
    let capsule = capsule_of(&failure(|| booking(300).run_programs()));
    let text = doubts(&*booking(250).into_program_scenario(), &capsule);
    assert_contains(&text, &["a scheduled fault may now miss the bug"]);
}

#[test]
fn triggered_fault_is_tried_at_other_occurrences() {
    let debited = || Trigger::Note("debited".into());
    let crash = move |count| crash_on(debited(), count, Target::Node(NodeId(1)), 5);
    let check = |counts: &'static [u32]| {
        let booking = || {
            let faults = move |seed| Vec::from_iter(counts.get(seed as usize).copied().map(crash));
            with_booking(one_run().faults(faults), 3_000)
        };
        let capsule = capsule_of(&failure(|| booking().run_programs()));
        booking()
            .replay(&capsule)
            .run(|world| note(world, "debited elsewhere"));
    };
    let text = failure(|| check(&[1, 3]));
    assert_contains(&text, &["another occurrence"]);
    // No seed crashes at the second occurrence, so that failure is only a doubt.
    assert_fails(&["inconclusive"], || check(&[1]));
}

#[test]
fn kept_fault_follows_its_event() {
    let booking = |test, warm_up| with_booking(test, warm_up).run_programs();
    let capsule = capsule_of(&failure(|| booking(crashing(&[301, 900]), 300)));
    for warm_up in [520, 777] {
        let text = failure(|| booking(crashing(&[]).replay(&capsule), warm_up));
        assert_contains(&text, &["a fault moved to", "debited`"]);
        assert!(!text.contains("shrunk"), "{text}");
    }
    // The test never crashes a node this late, so that failure is only a doubt.
    assert_fails(&["inconclusive"], || {
        booking(crashing(&[]).replay(&capsule), 4_000);
    });
}

#[test]
fn kept_fault_follows_its_host() {
    let run = |test: Test, hosts: [&'static str; 2], database| {
        let test = hosts.into_iter().fold(test, |test, name| {
            test.host(name, std::future::pending::<()>)
        });
        test.run(move |world| async move {
            world.sleep_until(millis(12)).await;
            assert!(world.is_up(NodeId(database)), "the database is down");
            Ok(())
        });
    };
    let capsule = capsule_of(&failure(|| run(crashing(&[10]), ["db", "web"], 1)));
    for hosts in [["web", "db"], ["web", "renamed"]] {
        let text = failure(|| run(crashing(&[]).replay(&capsule), hosts, 2));
        assert_contains(&text, &["the database is down"]);
    }
}

#[test]
fn kept_race_is_found_with_other_decisions_or_is_reported_as_too_rare() {
    let racy = |period: u64, unlucky: u64| {
        one_run().boot(move |node| async move {
            assert_ne!(node.simulator().0.shared.plan.seed % period, unlucky);
            Ok(())
        })
    };
    let frequent = capsule_of(&failure(|| racy(10, 0).run_programs()));
    let text = failure(|| racy(10, 7).replay(&frequent).run_programs());
    assert_contains(&text, &["but a nearby run"]);

    let fixed = racy(1, 1).into_program_scenario();
    assert_eq!(doubts(&*fixed, &frequent), "");
    let rare = capsule_of(&failure(|| racy(1_000, 0).run_programs()));
    assert!(doubts(&*fixed, &rare).contains(": 0 of 100 nearby runs"));
}

#[test]
fn stored_run_must_reach_its_assertions() {
    let scenario = ScenarioBuilder::new("kept", "retries").boot(|node, _| async move {
        node.runtime().sometimes("held", true);
        node.runtime().sometimes("evaluated", false);
        Ok(())
    });
    let scenario = scenario.build();
    for assertion in ["held", "evaluated", "removed"] {
        let mut plan = serde_json::to_value(scenario.plan(0)).unwrap();
        plan["reaches"] = vec![assertion].into();
        let replayed = replayed(&*scenario, &plan.to_string());
        let is_unreached = matches!(replayed, Replayed::Unreached(_));
        assert_eq!(is_unreached, assertion != "held");
    }
}

#[test]
fn kept_failure_follows_a_changed_schedule_and_says_so() {
    let one_node = || test("kept").no_faults().nodes(1);
    let scheduled = |at| one_node().crash("n1", millis(at)..millis(at + 5));
    let unshrunk = scheduled(10).shrink(Duration::ZERO);
    let capsule = capsule_of(&unshrunk.failure(|world| loses_its_value(world, millis(5))));
    let moved = scheduled(3_010).replay(&capsule);
    let text = moved.failure(|world| loses_its_value(world, millis(3_000)));
    assert_contains(&text, &["but the plan of its seed fails"]);
    let text = doubts(&*scheduled(3_010).into_program_scenario(), &capsule);
    assert_contains(&text, &["other scheduled faults", "without shrinking"]);
}

#[test]
fn external_kill_of_a_probe_fails_the_replay() {
    let capsule = shrunk_capsule();
    let scenario = ScenarioBuilder::new("kept", "is killed").drive(|world| async move {
        // Only a probe postpones the fault beyond the run.
        let is_postponed =
            |episode: &Episode| matches!(episode.start, Start::At(at) if at.as_secs() > 1_000);
        if world.plan().episodes.iter().any(is_postponed) {
            record_external_kill("db");
        }
        Ok(())
    });
    let text = failure(|| replay(&*scenario.build(), &capsule));
    assert_contains(&text, &["killed from outside"]);
}

#[test]
fn fixed_failure_passes() {
    replay(&*fixed_scenario(), &shrunk_capsule());
}

#[test]
fn passing_replay_prints_the_runs_that_were_tried() {
    let text = output_of("kept::fixed_failure_passes");
    assert_eq!(text.matches("nearby runs, with").count(), 1, "{text}");
}
