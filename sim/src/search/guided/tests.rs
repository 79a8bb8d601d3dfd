//! Tests of guided plans.

use std::time::Duration;

use super::guide::{Choice, Guide};
use super::mutation::mutate;
use crate::coverage::RunCoverage;
use crate::fault::{FaultKind, Start, Swarm};
use crate::plan::{Key, Operation, Plan};
use crate::record::{Outcome, PlannedRun, Run, RunReport};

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
    PlannedRun {
        plan,
        run: Run {
            report: RunReport::lost(Outcome::Passed),
            trace: Vec::new(),
            prefix_digests: Vec::new(),
        },
    }
}

#[test]
fn mutated_plan_is_valid_and_heals_no_later() {
    let end = |plan: &Plan| {
        let ends = plan
            .episodes
            .iter()
            .filter_map(|episode| match episode.start {
                Start::At(at) => Some(at + episode.duration?),
                Start::On { .. } => None,
            });
        ends.max().unwrap_or(plan.limits.safety / 2)
    };
    let mut different = 0;
    for seed in 0..400 {
        let plan = generated(seed);
        let other = generated(seed + 1_000);
        let mut changed = plan.clone();
        for change in 0..5 {
            changed = mutate(&changed, &other, Key::new(seed, "test").with(change));
            assert_eq!(changed.validate(), Ok(()), "seed {seed}");
            assert!(end(&changed) <= end(&plan).max(end(&other)), "seed {seed}");
            let times = changed.operations.iter().map(|operation| operation.at);
            assert!(times.is_sorted());
        }
        different += u64::from(changed != plan);
    }
    assert!(different > 390, "{different}");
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
                assert_eq!(
                    guide.learn(&passed((*plan).clone()), &RunCoverage::default()),
                    0
                );
                plans.push(*plan);
            }
        }
    }
    assert!((100..240).contains(&plans.len()), "{}", plans.len());
    assert!(guide.features() > 20 && guide.runs_without_new_coverage() < 50);
    let known = (7..200).map(generated).collect::<Vec<_>>();
    assert!(plans.iter().filter(|plan| known.contains(plan)).count() < plans.len() / 10);
}
