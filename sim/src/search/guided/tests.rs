//! Tests of guided plans.

use std::time::Duration;

use steadfast::runtime::NodeId;

use super::guide::{Choice, Guide};
use super::mutation::mutate;
use crate::coverage::RunCoverage;
use crate::fault::{Episode, Fault, FaultKind, Start, Swarm, Target, Trigger};
use crate::plan::{Key, Operation, Plan};
use crate::record::{Outcome, PlannedRun};
use crate::trace::fixture::{CRASH, crash_on, permanent};

fn generated(seed: u64) -> Plan {
    let mut plan = Plan::new("guided", seed, 4);
    let swarm = Swarm::of(FaultKind::MESSAGES)
        .and(FaultKind::NODES)
        .on_events(2.0, ["store.", "disk.sync"])
        .slow_disks(1.0)
        .unhealed(0.0);
    plan.episodes = swarm.draw(seed, &plan.topology);
    plan.operations = (0..9)
        .map(|index| Operation {
            at: Duration::from_millis(index * 700),
            node: plan.topology.ids().next().expect("there are four"),
            action: "act".into(),
            value: index,
        })
        .collect();
    plan
}

fn passed(plan: Plan) -> PlannedRun {
    PlannedRun::lost(plan, Outcome::Passed)
}

const fn on(node: u32) -> Target {
    Target::Node(NodeId(node))
}

/// Returns a fault from one second to another.
const fn during(fault: Fault, target: Target, start: u64, end: u64) -> Episode {
    let time = Duration::from_secs(start)..Duration::from_secs(end);
    Episode::during(fault, target, time)
}

#[test]
fn mutated_plan_is_valid_and_heals_no_later() {
    let end_of = |episode: &Episode| match episode.start {
        Start::At(at) => Some(at + episode.duration?),
        Start::On { .. } => None,
    };
    let end = |plan: &Plan| plan.episodes.iter().filter_map(end_of).max();
    let mut different = 0;
    for seed in 0..400 {
        let plan = generated(seed);
        let mut changed = plan.clone();
        for change in 0..5 {
            changed = mutate(&changed, Key::new(seed, "test").with(change));
            assert_eq!(changed.validate(), Ok(()), "seed {seed}");
            assert!(end(&changed) <= end(&plan), "seed {seed}");
            let times = changed.operations.iter().map(|operation| operation.at);
            assert!(times.is_sorted());
        }
        different += u64::from(changed != plan);
    }
    assert!(different > 390, "{different}");
}

#[test]
fn mutation_neither_stacks_faults_nor_lengthens_them() {
    let seconds = Duration::from_secs;
    let slow = permanent(Fault::Slow { factor: 2.0 }, on(3), seconds(0));
    let mut plan = Plan::new("guided", 0, 3);
    plan.episodes = vec![
        slow.clone(),
        during(CRASH, on(1), 2, 4),
        during(CRASH, on(2), 18, 19),
    ];
    let mut has_grown = false;
    for seed in 0..200 {
        let mut changed = plan.clone();
        for change in 0..5 {
            changed = mutate(&changed, Key::new(seed, "test").with(change));
        }
        has_grown |= changed.episodes.len() > plan.episodes.len();
        let is_crash = |episode: &&Episode| episode.fault == CRASH;
        let (crashes, others): (Vec<_>, Vec<_>) = changed.episodes.iter().partition(is_crash);
        assert!(others.is_empty() || others == [&slow], "{others:?}");
        let mut periods = Vec::new();
        for crash in crashes {
            let (Start::At(at), Some(length)) = (&crash.start, crash.duration) else {
                panic!("{crash:?}");
            };
            assert!(length <= seconds(2) && crash.target != on(3), "{crash:?}");
            periods.push([*at, *at + length]);
        }
        periods.sort_unstable();
        assert!(periods.concat().is_sorted(), "{periods:?}");
    }
    assert!(has_grown);
}

#[test]
fn mutation_keeps_long_and_permanent_faults_off_other_targets() {
    let wipe = Fault::Crash { wipe_disk: true };
    let mut plan = Plan::new("guided", 0, 3);
    plan.episodes = vec![
        during(Fault::Pause, on(1), 0, 1),
        during(Fault::Pause, Target::All, 20, 35),
        during(wipe, on(3), 40, 41),
        during(CRASH, on(2), 50, 51),
    ];
    for seed in 0..500 {
        for episode in mutate(&plan, Key::new(seed, "test")).episodes {
            let is_short = episode.duration <= Some(Duration::from_secs(1));
            assert!(is_short || episode.target == Target::All, "{episode:?}");
            let is_wipe = episode.fault == wipe;
            assert!(!is_wipe || episode.target == on(3), "{episode:?}");
        }
    }
}

#[test]
fn mutation_keeps_a_step_of_the_driver_but_not_a_fault_at_an_event() {
    let are_kept = |event: Trigger, counts: &[u32]| {
        let mut plan = Plan::new("guided", 0, 3);
        let crash = |&count: &u32| crash_on(event.clone(), count, Target::All, 1_000);
        plan.episodes = counts.iter().map(crash).collect();
        (0..200).all(|seed| {
            let episodes = mutate(&plan, Key::new(seed, "test")).episodes;
            let is_kept = |step: &Episode| episodes.iter().any(|other| other.start == step.start);
            plan.episodes.iter().all(is_kept)
        })
    };
    let note = || Trigger::Note("the workload has ended".into());
    assert!(are_kept(note(), &[1, 2, 3]));
    assert!(!are_kept(note(), &[1, 3]));
    assert!(!are_kept(Trigger::event("store.led"), &[1]));
}

#[test]
fn plans_with_new_coverage_are_kept_and_mutated() {
    let mut guide = Guide::new(7);
    let mut plans = Vec::new();
    for run in 0..300_u16 {
        match guide.choose() {
            Choice::Seed(seed) => {
                // One generated plan in four has a unique feature.
                let mut coverage = RunCoverage::default();
                coverage.features.push(if run % 4 == 0 { run } else { 0 });
                guide.learn(&passed(generated(seed)), &coverage);
            }
            Choice::Plan(plan) => {
                let planned = passed((*plan).clone());
                assert_eq!(guide.learn(&planned, &RunCoverage::default()), 0);
                plans.push(*plan);
            }
        }
    }
    assert!((100..240).contains(&plans.len()), "{}", plans.len());
    assert!(guide.features() > 20 && guide.runs_without_new_coverage() < 50);
    let known = (7..200).map(generated).collect::<Vec<_>>();
    assert!(plans.iter().filter(|plan| known.contains(plan)).count() < plans.len() / 10);
}
