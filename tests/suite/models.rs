//! Properties of the plans of all scenarios. As unit tests, they would compile every scenario again.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast_scenarios::{catalogue, specimens};
use steadfast_sim::__private::check_actions;
use steadfast_sim::__private::isolation::{Ending, on_fresh_thread};
use steadfast_sim::trace::Capture;
use steadfast_sim::{NodeId, Operation, Outcome, run_plan};

/// Some models draw one action per seed, so a short sweep omits several.
#[test]
fn first_plan_with_each_action_passes() {
    let mut models = catalogue();
    models.retain(|scenario| scenario.name().ends_with("_model"));
    assert!(!models.is_empty());
    for model in models {
        let mut actions = BTreeSet::new();
        for seed in 0..200 {
            let plan = model.plan(seed);
            let known = actions.len();
            for operation in &plan.operations {
                actions.insert(operation.action.clone());
            }
            if actions.len() == known {
                continue;
            }
            let run = || run_plan(&*model, &plan, Capture::Nothing).report.outcome;
            let ending = on_fresh_thread(run).expect("a thread can be started");
            let name = model.name();
            assert_eq!(
                ending,
                Ending::Returned(Outcome::Passed),
                "{name} seed {seed}"
            );
        }
    }
}

#[test]
fn every_scenario_accepts_its_own_actions_and_refuses_an_unknown_one() {
    let specimens = specimens().into_iter().map(|specimen| specimen.scenario);
    for scenario in catalogue().into_iter().chain(specimens) {
        let name = scenario.name();
        for seed in 0..50 {
            let result = check_actions(&*scenario, &scenario.plan(seed));
            assert!(result.is_ok(), "{name} seed {seed}: {result:?}");
        }
        let mut plan = scenario.plan(0);
        let unknown = Operation {
            at: Duration::ZERO,
            node: NodeId(1),
            action: "with.nothing".into(),
            value: 0,
        };
        plan.operations.insert(0, unknown);
        let report = run_plan(&*scenario, &plan, Capture::Nothing).report;
        let refusal = report.violations.first().map(|violation| &violation.detail);
        let is_named = refusal.is_some_and(|detail| detail.contains("\"with.nothing\""));
        assert!(is_named, "{name}: {:?}", report.outcome);
    }
}

#[test]
fn scenarios_with_disk_faults_also_have_stalled_and_slow_disks() {
    let mut with_disks = 0;
    let mut scenarios = catalogue();
    // The contract scenario has a fixed set of faults: those that the contract permits.
    scenarios.retain(|scenario| scenario.name() != "runtime_contract");
    for scenario in scenarios {
        let episodes = (0..200).flat_map(|seed| scenario.plan(seed).episodes);
        let words = episodes.map(|episode| episode.fault.word_on(&episode.target));
        let words: BTreeSet<_> = words.collect();
        let disk_faults = ["torn_tail", "disk_error", "disk_full"];
        if disk_faults.iter().any(|word| words.contains(word)) {
            with_disks += 1;
            let name = scenario.name();
            assert!(words.contains("disk_stall"), "{name}: {words:?}");
            assert!(words.contains("disk_delay"), "{name}: {words:?}");
        }
    }
    assert!(with_disks > 10, "{with_disks}");
}
