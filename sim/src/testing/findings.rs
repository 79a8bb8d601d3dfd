//! Turns the findings of a test's runs into one warning per site.

use std::cmp::Reverse;
use std::sync::atomic::Ordering;

use steadfast::collections::{CompactSort, SortedMap, SortedSet};

use crate::run::Scenario;
use crate::run::runtime::ownership::{Finding, Observation, Policy, Problem};
use crate::sweep::{Keep, Source, Watchdog, run_isolated};

/// The maximum number of seeds that are replayed for one kind of suspect, and in all.
const REPLAYS_PER_KIND_MAX: usize = 3;
const REPLAYS_MAX: usize = 12;

fn observations(policy: &Policy) -> Result<Vec<(u64, Observation)>, String> {
    let Some(list) = &policy.observations else {
        return Ok(Vec::new());
    };
    let mut all = list
        .read()
        .map_err(|error| format!("cannot read the warnings: {error}"))?;
    // Parallel runs finish in any order.
    all.compact_sort_by_key(|(seed, _)| *seed);
    Ok(all)
}

/// Replays the runs that ended with the most suspects, and gives those time to finish. Doing so in the
/// runs themselves would change their digests. `source` returns the run of a seed.
pub(super) fn confirm_suspects<'a>(
    policy: &Policy,
    scenario: &dyn Scenario,
    source: impl Fn(u64) -> Source<'a>,
    watchdog: Watchdog,
) -> Result<(), String> {
    let mut kinds = SortedMap::<_, SortedMap<Reverse<u64>, u64>>::new();
    for (seed, observation) in observations(policy)? {
        if let Observation::Suspects {
            site,
            reason,
            count,
        } = observation
        {
            kinds
                .entry((site, reason))
                .or_default()
                .entry(Reverse(count))
                .or_insert(seed);
        }
    }
    policy.is_confirming.store(true, Ordering::Relaxed);
    let mut replayed = SortedSet::new();
    for rank in 0..REPLAYS_PER_KIND_MAX {
        for seed in kinds.values().filter_map(|seeds| seeds.values().nth(rank)) {
            if replayed.len() < REPLAYS_MAX && replayed.insert(*seed) {
                run_isolated(scenario, source(*seed), Keep::Report, watchdog.silent())
                    .map_err(|error| error.to_string())?;
            }
        }
    }
    Ok(())
}

/// Returns the finding of the lowest seed for each problem and site, among the selected seeds.
pub(super) fn first_findings(
    policy: &Policy,
    is_selected: impl Fn(u64) -> bool,
) -> Result<Vec<(u64, Finding)>, String> {
    let mut first = SortedMap::new();
    for (seed, observation) in observations(policy)? {
        if let Observation::Finding(finding) = observation
            && is_selected(seed)
        {
            first
                .entry((finding.problem, finding.site.clone()))
                .or_insert((seed, finding));
        }
    }
    Ok(first.into_values().collect())
}

/// Returns the warnings of a test that has passed.
pub(super) fn warnings(policy: &Policy) -> Result<Vec<String>, String> {
    let warning = |(seed, finding): (u64, Finding)| {
        let allow = format!(
            "if it is intended, add `.allow_site({:?})`",
            &*finding.site.place
        );
        let deny = match finding.problem {
            Problem::Panic
            | Problem::OrphanedTask
            | Problem::OrphanedActor
            | Problem::SwallowedError
            | Problem::DroppedReply => "`.check_tasks()` makes this a failure; ",
            Problem::Undecodable | Problem::FailedOperation | Problem::SystemError => "",
        };
        format!("seed {seed}: {finding}\n  {deny}{allow}")
    };
    let mut warnings: Vec<String> = first_findings(policy, |_| true)?
        .into_iter()
        .map(warning)
        .collect();
    if policy.observations.is_none() {
        warnings.push(
            "its warnings are lost, because the temporary directory is not writable".to_owned(),
        );
    }
    Ok(warnings)
}
