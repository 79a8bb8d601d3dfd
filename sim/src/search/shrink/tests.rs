//! Tests of shrinking, on plans alone and on runs.

use std::convert::Infallible;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::{Incarnation, NodeId};

use super::minimize::{Oracle, minimize};
use super::variants::with_fewer_nodes;
use super::{ShrinkLimits, Shrunk, shrink};
use crate::fault::{Episode, Fault, Target};
use crate::plan::{Operation, Plan};
use crate::record::StallBound;
use crate::run::isolation::relay;
use crate::run::{Scenario, ScenarioBuilder};
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};
use crate::trace::fixture::{CRASH, on_node, stalled, violation};

const SECOND: Duration = Duration::from_secs(1);

const WATCHDOG: Watchdog = Watchdog::new(Duration::from_secs(60));

/// Limits only the number of runs, so that machine speed does not affect the result.
fn runs(runs: u64) -> ShrinkLimits {
    ShrinkLimits::default().time(Duration::MAX).runs(runs)
}

/// Decides from the plan alone whether a run fails.
struct FakeOracle<F> {
    fails: F,
    runs: u64,
    runs_max: u64,
}

impl<F: Fn(&Plan) -> bool> Oracle for FakeOracle<F> {
    type Error = Infallible;

    fn is_exhausted(&self) -> bool {
        self.runs >= self.runs_max
    }

    fn run_each(
        &mut self,
        plans: &mut dyn Iterator<Item = Plan>,
        on_result: &mut dyn FnMut(Option<PlannedRun>) -> ControlFlow<()>,
    ) -> Result<(), Infallible> {
        let mut plans = plans.peekable();
        while !self.is_exhausted()
            && let Some(plan) = plans.next()
        {
            // Request one more candidate than is evaluated.
            plans.peek();
            let Ok(run) = self.fails(&plan);
            if on_result(run).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn fails(&mut self, plan: &Plan) -> Result<Option<PlannedRun>, Infallible> {
        self.runs += 1;
        Ok((self.fails)(plan).then(|| failed(plan.clone())))
    }
}

fn failed(plan: Plan) -> PlannedRun {
    PlannedRun::lost(plan, violation("any", "all", "", 0, u64::MAX))
}

/// Returns the shrunk plan, whether shrinking finished, and the number of runs.
fn reduced(plan: Plan, runs_max: u64, fails: impl Fn(&Plan) -> bool) -> (Plan, bool, u64) {
    let mut oracle = FakeOracle {
        fails,
        runs: 0,
        runs_max,
    };
    let Ok((smallest, finished)) = minimize(failed(plan), None, &mut oracle);
    (smallest.plan, finished, oracle.runs)
}

fn crash(node: u32, at: Duration) -> Episode {
    on_node(CRASH, node, at..at + SECOND / 3)
}

fn targets(plan: &Plan) -> Vec<Vec<NodeId>> {
    Vec::from_iter(plan.episodes.iter().map(|episode| episode.target.nodes()))
}

fn values(plan: &Plan) -> impl Iterator<Item = u64> {
    plan.operations.iter().map(|operation| operation.value)
}

/// Returns a plan with many faults and operations on 5 nodes.
fn busy_plan() -> Plan {
    let mut plan = Plan::new("busy", 7, 5);
    let times = |count: u32| (1..=count).map(move |index| (index, SECOND * 8 / count * index));
    plan.episodes = times(12).map(|(i, at)| crash(i % 5 + 1, at)).collect();
    plan.operations = times(20)
        .map(|(index, at)| Operation {
            at,
            node: NodeId(index % 5 + 1),
            action: ["read", "write", "clear"][index as usize % 3].into(),
            value: u64::from(index / 2) * 100,
        })
        .collect();
    plan
}

#[test]
fn required_faults_and_operations_are_kept_and_simplified() {
    let (plan, finished, runs) = reduced(busy_plan(), u64::MAX, |plan| {
        let on = |node| {
            let target = Target::Node(NodeId(node));
            plan.episodes.iter().any(|episode| episode.target == target)
        };
        let writes = |operation: &Operation| &*operation.action == "write" && operation.value > 2;
        on(2) && on(4) && plan.operations.iter().any(writes)
    });
    assert!(finished);
    assert!(runs < 200, "{runs} runs");
    assert_eq!(targets(&plan), [[NodeId(2)], [NodeId(4)]]);
    for episode in &plan.episodes {
        assert_eq!(episode.duration, Some(SECOND / 1_000));
    }
    let [write] = plan.operations.as_slice() else {
        panic!("{:?}", plan.operations);
    };
    assert_eq!((write.at, write.node), (Duration::ZERO, NodeId(1)));
    assert!((3..20).contains(&write.value), "{write:?}");
}

#[test]
fn rate_shrinks_to_the_mildest_round_one_that_fails() {
    let limit = |bytes_per_second| Fault::LinkBandwidth { bytes_per_second };
    let mut plan = busy_plan();
    plan.episodes[3].fault = limit(123_456);
    let (plan, finished, _) = reduced(plan, u64::MAX, |plan| {
        let episodes = plan.episodes.iter();
        let mut rates = episodes.filter_map(|episode| episode.fault.rate());
        rates.any(|rate| rate < 5_000_000)
    });
    let faults: Vec<_> = plan.episodes.iter().map(|episode| episode.fault).collect();
    assert_eq!((faults, finished), (vec![limit(1_000_000)], true));
}

#[test]
fn stall_is_not_tried_with_fewer_nodes() {
    let mut planned = failed(busy_plan());
    assert!(!with_fewer_nodes(&planned).is_empty());
    planned.run.report.outcome = stalled(StallBound::Liveness);
    assert_eq!(with_fewer_nodes(&planned), []);
}

#[test]
fn result_always_fails() {
    let fails = |plan: &Plan| {
        let sum: u64 = values(plan).sum();
        plan.episodes.len().is_multiple_of(3) && sum.is_multiple_of(8) && plan.topology.nodes != 2
    };
    assert!(fails(&busy_plan()));
    for runs_max in 0..60 {
        let (plan, _, runs) = reduced(busy_plan(), runs_max, fails);
        assert!(fails(&plan), "{plan:?}");
        assert!(runs <= runs_max + 1, "{runs}");
    }
}

#[test]
fn schedule_dependent_failure_is_tried_with_other_scheduler_seeds() {
    // The reduced plan fails for only one scheduler seed in ten, and only with a single
    // fault.
    let (plan, finished, _) = reduced(busy_plan(), u64::MAX, |plan| {
        let is_lucky = plan.scheduler_seed == 8 && plan.episodes.len() == 1;
        plan.episodes.len() == 12 || is_lucky
    });
    assert_eq!((plan.episodes.len(), finished), (1, true));
}

#[test]
fn values_that_identify_operations_are_kept() {
    let mut named = busy_plan();
    for (operation, name) in named.operations.iter_mut().zip(1_000..) {
        operation.value = name;
    }
    let (plan, ..) = reduced(named, u64::MAX, |plan| plan.operations.len() > 1);
    assert!(values(&plan).all(|value| value >= 1_000), "{plan:?}");
}

#[test]
fn smaller_cluster_that_fails_without_faults_is_rejected() {
    let (plan, ..) = reduced(busy_plan(), u64::MAX, |plan| {
        let is_on_first = |episode: &Episode| episode.target.covers_node(NodeId(1));
        plan.topology.nodes < 3 || plan.episodes.iter().any(is_on_first)
    });
    assert_eq!((plan.episodes.len(), plan.topology.nodes), (1, 3));
}

/// Fails once a value was written after n2 and n4 have both crashed.
fn brittle() -> Arc<dyn Scenario> {
    ScenarioBuilder::new("brittle", "breaks by two crashes and a write")
        .plan(|plan| {
            let seeds = (plan.seed, plan.scheduler_seed);
            *plan = busy_plan();
            (plan.seed, plan.scheduler_seed) = seeds;
        })
        .drive(|world| async move {
            for operation in &world.plan().operations {
                world.sleep_until(operation.at).await;
                let has_crashed = |node| world.incarnation(NodeId(node)) > Some(Incarnation(1));
                if &*operation.action == "write" && has_crashed(2) && has_crashed(4) {
                    return Err(format!("{} was written", operation.value).into());
                }
                if &*operation.action == "clear" && has_crashed(5) {
                    return Err("cleared".into());
                }
            }
            Ok(())
        })
        .build()
}

fn shrunk(seed: u64, limits: ShrinkLimits) -> Shrunk {
    let shrunk = relay(|_| {
        let source = Source::Seed(seed);
        let scenario = brittle();
        let failed = run_isolated(&*scenario, source, Keep::Report, WATCHDOG).unwrap();
        shrink(&*scenario, &failed, limits, WATCHDOG).unwrap()
    });
    shrunk.unwrap()
}

#[test]
fn shrunk_run_fails_for_the_same_reason() {
    let shrunk = shrunk(3, runs(300));
    let PlannedRun { plan, run } = &shrunk.planned;
    let violation = run.report.outcome.unwrap_violation();
    assert!(violation.detail.ends_with("was written"), "{violation}");
    assert_eq!(targets(plan), [[NodeId(2)], [NodeId(4)]]);
    let actions = plan.operations.iter().map(|operation| &*operation.action);
    assert_eq!(Vec::from_iter(actions), ["write"]);
    assert!(plan.limits.safety < SECOND, "{:?}", plan.limits);
    assert!(shrunk.finished);
    assert!(!run.report.tail.is_empty());
    let runs = shrunk.runs;
    let line = format!("12 faults and 20 operations became 2 and 1 after {runs} runs");
    assert_eq!(shrunk.to_string(), line);
}

#[test]
fn result_without_time_limit_is_independent_of_jobs() {
    let [one, other] = [1, 3].map(|jobs| shrunk(3, runs(25).jobs(jobs)));
    assert_eq!((&one.planned, one.runs), (&other.planned, other.runs));
    // One extra run explains the shrunk plan.
    assert_eq!((one.runs, one.finished), (26, false));
}

#[test]
fn passing_run_is_returned_unchanged() {
    let shrunk = relay(|_| {
        let scenario = ScenarioBuilder::new("calm", "nothing happens").build();
        let passed = run_isolated(&*scenario, Source::Seed(1), Keep::Report, WATCHDOG).unwrap();
        let shrunk = shrink(&*scenario, &passed, runs(9), WATCHDOG).unwrap();
        (shrunk.planned == passed, shrunk.runs)
    });
    assert_eq!(shrunk.unwrap(), (true, 0));
}
