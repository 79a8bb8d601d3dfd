//! The faults that a scenario generates today, which a correct program must survive.

use std::io::{self, Write as _};
use std::time::Duration;

use crate::fault::{Aim, Episode, Start};
use crate::plan::Plan;
use crate::run::isolation::{Ending, isolate};
use crate::run::{Quiet, Scenario, catch};

/// The number of seeds that stand for all.
const COMPARED_SEEDS: u64 = 64;

/// The time limit for generating the plans of other seeds.
const GENERATION_LIMIT: Duration = Duration::from_secs(10);

/// Returns the plan that the scenario now generates for a seed, unless that panics.
pub(crate) fn plan_of_seed(scenario: &dyn Scenario, seed: u64) -> Option<Plan> {
    let _quiet = Quiet::new();
    catch(|| scenario.plan(seed)).ok()
}

/// Generates the plans of seeds that the test may not support, in a process of their own if possible.
/// Omits those that panic, and returns none after a hang or an exit.
pub(crate) fn plans_of(
    seeds: impl IntoIterator<Item = u64>,
    generate: impl Fn(u64) -> Plan + Sync,
) -> Vec<Plan> {
    let seeds = Vec::from_iter(seeds);
    let all = || {
        let _quiet = Quiet::new();
        let attempts = seeds.iter().map(|seed| catch(|| generate(*seed)));
        Vec::from_iter(attempts.filter_map(Result::ok))
    };
    match isolate(GENERATION_LIMIT, all) {
        Ok(Ending::Returned(plans)) => plans,
        Ok(_) => {
            // A failed write does not fail the test.
            drop(writeln!(
                io::stderr(),
                "warning: generating the plans of other seeds exited or took over \
                 {GENERATION_LIMIT:?}, so shrinking and replay cannot compare with them"
            ));
            Vec::new()
        }
        // Without a fork, the runs share this process too.
        Err(_) => all(),
    }
}

/// Returns the plans of the first seeds and of `seed`.
pub(super) fn generated_plans(scenario: &dyn Scenario, seed: u64) -> Vec<Plan> {
    let mut plans = plans_of(0..COMPARED_SEEDS, |seed| scenario.plan(seed));
    plans.extend(plan_of_seed(scenario, seed));
    plans
}

/// Returns `true` if each fault of `plan` starts between two of its kind in the `known` plans.
pub(super) fn starts_within<'a>(plan: &Plan, known: impl Iterator<Item = &'a Plan>) -> bool {
    let known = Vec::from_iter(known.flat_map(|plan| &plan.episodes));
    // A seed can aim at any moment.
    let mut episodes = plan
        .episodes
        .iter()
        .filter(|episode| Aim::of(&episode.start).is_none());
    episodes.all(|episode| {
        known.iter().any(|other| is_no_later(other, episode))
            && known.iter().any(|other| is_no_later(episode, other))
    })
}

fn is_no_later(one: &Episode, other: &Episode) -> bool {
    one.fault.word() == other.fault.word()
        && match (&one.start, &other.start) {
            (Start::At(one), Start::At(other)) => one <= other,
            (
                Start::On { event, count },
                Start::On {
                    event: other,
                    count: limit,
                },
            ) => event == other && count <= limit,
            (Start::At(_), Start::On { .. }) | (Start::On { .. }, Start::At(_)) => false,
        }
}
