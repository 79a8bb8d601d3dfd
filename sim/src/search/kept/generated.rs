//! The faults that a scenario generates today, which a correct program must survive.

use crate::fault::{Aim, Episode, Start};
use crate::plan::Plan;
use crate::run::{Quiet, Scenario, catch};

/// The number of seeds that stand for all.
const COMPARED_SEEDS: u64 = 64;

/// Returns the plan that the scenario now generates for a seed, unless that panics.
pub(crate) fn plan_of_seed(scenario: &dyn Scenario, seed: u64) -> Option<Plan> {
    let _quiet = Quiet::new();
    catch(|| scenario.plan(seed)).ok()
}

/// Returns the plans of the first seeds and of `seed`.
pub(super) fn generated_plans(scenario: &dyn Scenario, seed: u64) -> Vec<Plan> {
    let seeds = (0..COMPARED_SEEDS).chain([seed]);
    seeds
        .filter_map(|seed| plan_of_seed(scenario, seed))
        .collect()
}

/// Returns `true` if each fault of `plan` starts between two of its kind in the `known` plans.
pub(super) fn starts_within<'a>(plan: &Plan, known: impl Iterator<Item = &'a Plan>) -> bool {
    let known = Vec::from_iter(known.flat_map(|it| &it.episodes));
    // A seed can aim at any moment.
    let mut episodes = plan
        .episodes
        .iter()
        .filter(|it| Aim::of(&it.start).is_none());
    episodes.all(|episode| {
        known.iter().any(|it| is_no_later(it, episode))
            && known.iter().any(|it| is_no_later(episode, it))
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
