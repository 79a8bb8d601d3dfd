//! A test keeps its settings, in its plans and when it is shrunk.

use std::time::Duration;

use steadfast::runtime::{NodeId, Observer as _};

use super::kept::capsule_of;
use super::{SECOND, assert_contains, crash, failure, note};
use crate::fault::{Episode, Fault, FaultKind, Swarm};
use crate::plan::{Plan, Topology};
use crate::search::capsule::StoredRun;
use crate::testing::recommended::bound_clocks;
use crate::testing::{Test, test};
use crate::trace::fixture::{CRASH, on_node};

/// Returns the shrunk plan of a test that fails regardless of its plan.
fn shrunk(test: Test) -> Plan {
    let test = test.seeds(0..1).swarm(Swarm::of(&[FaultKind::Crash]));
    let report = failure(|| test.run(|_| async { Err("no standby took over".into()) }));
    StoredRun::parse(&capsule_of(&report)).unwrap().plan
}

/// Returns the kinds of the faults of the first seeds.
fn kinds(test: Test) -> Vec<&'static str> {
    let scenario = test.into_program_scenario();
    let episodes = (0..10).flat_map(|seed| scenario.plan(seed).episodes);
    episodes.map(|episode| episode.fault.word()).collect()
}

#[test]
fn shrinking_keeps_nodes_duration_and_scheduled_faults() {
    let crash = |seed| crash(2, SECOND + Duration::from_millis(seed)..SECOND * 2);
    for test in [
        test("scheduled").crash("n2", SECOND..SECOND * 2),
        test("jittered").faults(move |seed| vec![crash(seed)]),
        test("either").faults(move |seed| {
            vec![Episode {
                fault: if seed % 2 == 0 { CRASH } else { Fault::Pause },
                ..crash(0)
            }]
        }),
        test("several").faults(move |seed| (seed..=seed + seed % 3).map(crash).collect()),
        test("with another").faults(move |seed| {
            let other = (seed == 0).then(|| super::crash(1, SECOND..SECOND * 2));
            other.into_iter().chain([crash(seed)]).collect()
        }),
        test("planned")
            .no_faults()
            .plan(move |plan| plan.episodes.push(crash(0))),
    ] {
        let plan = shrunk(test);
        assert_eq!(plan.episodes, [crash(0)]);
        assert_eq!((plan.topology.nodes, plan.limits.safety), (3, SECOND * 10));
    }
}

#[test]
fn shrinking_keeps_a_generated_fault_inside_its_swarm() {
    let swarm = Swarm::of(&[FaultKind::Crash])
        .nodes([NodeId(3)])
        .between(SECOND * 4, SECOND * 5);
    let report = test("window").swarm(swarm).failure(|world| async move {
        let is_down = || (1..=3).any(|node| !world.is_up(NodeId(node)));
        assert!(!world.until(SECOND * 8, is_down).await);
        Ok(())
    });
    let stored = StoredRun::parse(&capsule_of(&report)).unwrap();
    assert_eq!(stored.plan.episodes.len(), 1, "{report}");
    let original = &stored.original().unwrap().episodes;
    assert!(original.contains(&stored.plan.episodes[0]), "{report}");
}

#[test]
fn second_swarm_adds_to_the_first() {
    let [crashes, pauses] = [FaultKind::Crash, FaultKind::Pause].map(|kind| Swarm::of(&[kind]));
    let kinds = kinds(test("swarms").swarm(crashes).swarm(pauses));
    assert!(kinds.contains(&"crash") && kinds.contains(&"pause"));
}

#[test]
fn scheduled_fault_replaces_the_defaults_unless_they_are_requested() {
    let scheduled = || test("defaults").partition("n1", SECOND..SECOND * 2);
    assert!(!kinds(scheduled()).contains(&"crash"));
    assert!(kinds(scheduled().recommended_faults()).contains(&"crash"));
}

#[test]
fn defaults_have_clock_faults_only_if_the_build_supports_them() {
    for with_clocks in [false, true] {
        let mut episodes = Swarm::of(FaultKind::CLOCKS).draw(0, &Topology::new(3));
        bound_clocks(&mut episodes, 1, with_clocks);
        assert_eq!(!episodes.is_empty(), with_clocks);
    }
}

#[test]
fn fault_point_does_not_shift_the_decisions_of_another() {
    let decisions = |with_other: bool| {
        let test = test("points").no_faults().nodes(1);
        let test = test.inject(Fault::FaultPoints, "n1", Duration::ZERO..SECOND * 5);
        let test = test.boot(move |node| async move {
            let runtime = node.runtime();
            let fired = (0..40).filter(|_| {
                let _fired = with_other && runtime.fault_point("other");
                runtime.fault_point("own")
            });
            match Vec::from_iter(fired) {
                fired if (1..40).contains(&fired.len()) => {
                    Err(format!("fired at {fired:?}").into())
                }
                _ => Ok(()),
            }
        });
        let report = failure(|| test.run_programs());
        let line = report.lines().find(|line| line.contains("fired at"));
        line.unwrap().to_owned()
    };
    assert_eq!(decisions(false), decisions(true));
}

#[test]
fn digest_ignores_source_locations() {
    let digests = |text: &'static str| {
        test("digest")
            .no_faults()
            .seeds(0..1)
            .digests(move |world| note(world, text))
    };
    let first = digests("failed at src/a.rs:9:1 with 1");
    let moved = digests("failed at /srv/shop-0.1/src/moved.rs:120:14 with 1");
    assert_eq!(first, moved);
    assert_eq!(first, digests("failed at /My Old Shop/a.rs:9:1 with 1"));
    assert_eq!(first, digests("failed at my shop/src/a.rs:9:1 with 1"));
    assert_ne!(digests("task 1 src/a.rs:9"), digests("task 2 src/a.rs:9"));
    assert_ne!(first, digests("failed at src/a.rs:9:1 with 2"));
}

#[test]
fn shrinking_ends_when_its_work_exceeds_the_budget() {
    let report = |notes| {
        let pause = |at| on_node(Fault::Pause, 1, SECOND * at / 10..SECOND * (at + 1) / 10);
        let faults = move |seed| (0..40).filter(|_| seed == 0).map(pause).collect();
        let test = test("budget").nodes(1).seeds(0..1).faults(faults);
        test.failure(move |world| async move {
            (0..notes).for_each(|_| world.note("work"));
            world.sleep(SECOND * 5).await;
            assert!(world.plan().episodes.len() < 40);
            Ok(())
        })
    };
    assert!(!report(0).contains("not shrunk"));
    let text = report(5_000);
    assert_contains(&text, &["not shrunk within 51 runs"]);
}

#[test]
fn function_that_exits_for_other_seeds_does_not_end_the_test() {
    let faults = |seed| match seed {
        0 => Vec::new(),
        _ => std::process::exit(1),
    };
    assert_eq!(shrunk(test("exits").faults(faults)).episodes, []);
}

#[test]
fn second_fault_beyond_the_duration_makes_the_test_inconclusive() {
    let test = test("late").seeds(0..1).crash("n1", SECOND..SECOND * 2);
    let test = test.crash("n2", SECOND * 90..SECOND * 91);
    let text = failure(|| test.run(async |_| Ok(())));
    assert_contains(&text, &["inconclusive", "crash at 90s had no effect"]);
    assert_eq!(text.lines().count(), 3, "{text}");
}
