//! Tests of shrinking failing properties.

use std::cell::Cell;
use std::time::Duration;

use proptest::strategy::Strategy;
use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};
use steadfast::runtime::NodeId;

use super::{episodes, faults, operations, plans};
use crate::fault::{Episode, Fault, FaultKind};
use crate::plan::Plan;
use crate::run::ScenarioBuilder;
use crate::trace::fixture::{CRASH, on_node};
use crate::{assert_passes, test};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the minimal failing case of a property and its failure message.
fn smallest<S: Strategy>(
    strategy: &S,
    property: impl Fn(S::Value) -> Result<(), TestCaseError>,
) -> (S::Value, String) {
    let config = Config {
        cases: 100,
        failure_persistence: None,
        ..Config::default()
    };
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    match TestRunner::new_with_rng(config, random).run(strategy, property) {
        Err(TestError::Fail(reason, smallest)) => (smallest, reason.message().to_owned()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn failing_test_shrinks_to_the_relevant_crash() {
    let kinds = [FaultKind::Drop, FaultKind::Pause, FaultKind::Crash];
    let runs = Cell::new(0);
    let (smallest, text) = smallest(&episodes(&kinds, 3, SECOND * 5), |faults| {
        runs.set(runs.get() + 1);
        test("n2_stays")
            .seeds(1..2)
            .faults(move |_| faults.clone())
            .run(|world| async move {
                world.sleep(SECOND * 9).await;
                match world.incarnation(NodeId(2)) {
                    Some(incarnation) if incarnation.0 > 1 => Err("n2 has crashed".into()),
                    _ => Ok(()),
                }
            });
        Ok(())
    });
    let time = Duration::ZERO..Duration::from_millis(1);
    assert_eq!(smallest, [on_node(CRASH, 2, time)]);
    assert!(text.contains("n2 has crashed"), "{text}");
    assert!(runs.get() < 200, "{} runs", runs.get());
}

#[test]
fn failing_plan_shrinks_to_the_relevant_operation() {
    let scenario = ScenarioBuilder::new("writes", "no value exceeds 7")
        .drive(|world| async move {
            let mut operations = world.plan().operations.iter();
            match operations.find(|operation| operation.value > 7) {
                Some(operation) => Err(format!("{} is too much", operation.action).into()),
                None => Ok(()),
            }
        })
        .build();
    let plan = Plan::new("writes", 1, 3);
    let plans = plans(plan, FaultKind::NODES, &["read", "write"], 100);
    let (smallest, text) = smallest(&plans, |plan| {
        assert_passes(&*scenario, &plan);
        Ok(())
    });
    assert!(smallest.episodes.is_empty());
    let [operation] = smallest.operations.as_slice() else {
        panic!("{:?}", smallest.operations);
    };
    assert_eq!((&*operation.action, operation.value), ("read", 8));
    assert_eq!((operation.at, operation.node), (Duration::ZERO, NodeId(1)));
    assert!(text.contains("read is too much"), "{text}");
}

#[test]
fn generated_plans_are_valid() {
    let kinds = [
        FaultKind::MESSAGES,
        FaultKind::NODES,
        FaultKind::CLOCKS,
        FaultKind::DISKS,
    ];
    let mut runner = TestRunner::deterministic();
    for nodes in 1..4 {
        let plans = plans(Plan::new("any", 1, nodes), &kinds.concat(), &["act"], 3);
        let result = runner.run(&plans, |plan| {
            assert_eq!(plan.validate(), Ok(()));
            assert!(plan.operations.is_sorted_by_key(|operation| operation.at));
            Ok(())
        });
        result.unwrap();
    }
}

#[test]
fn single_faults_and_operations_shrink_to_their_simplest_form() {
    let drops = faults(&[FaultKind::Drop]);
    let (drop, _) = smallest(&drops, |_| Err(TestCaseError::fail("never")));
    assert_eq!(drop, Fault::Drop { probability: 1.0 });
    let none = operations(&["act"], 3, 3, SECOND);
    let (none, _) = smallest(&none, |_| Err(TestCaseError::fail("never")));
    assert!(none.is_empty());
}

#[test]
fn episodes_of_the_other_kinds_are_valid_and_shrink_to_the_mildest_failing_rate() {
    let disk_rate = |episode: &Episode| {
        let is_on_disk = matches!(episode.fault, Fault::DiskThroughput { .. });
        episode.fault.rate().filter(|_| is_on_disk)
    };
    let strategy = episodes(FaultKind::OTHERS, 3, SECOND);
    let (smallest, _) = smallest(&strategy, |episodes| {
        let mut plan = Plan::new("extended", 1, 3);
        plan.episodes = episodes;
        assert_eq!(plan.validate(), Ok(()));
        let is_slow_disk =
            |episode: &Episode| disk_rate(episode).is_some_and(|rate| rate < 1_000_000);
        if plan.episodes.iter().any(is_slow_disk) {
            return Err(TestCaseError::fail("the disk is slow"));
        }
        Ok(())
    });
    let rates = Vec::from_iter(smallest.iter().map(disk_rate));
    assert_eq!(rates, [Some(800_000)]);
}
