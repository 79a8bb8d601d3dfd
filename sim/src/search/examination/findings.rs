//! Turns the findings of a test's runs into one warning per site.

use std::cmp::Reverse;
use std::sync::atomic::Ordering;

use steadfast::__private::collections::{CompactSort, SortedMap, SortedSet};

use crate::record::Outcome;
use crate::run::Scenario;
use crate::run::runtime::ownership::{Finding, Observation, Policy, Problem, Site};
use crate::sweep::{Keep, Source, Watchdog, run_isolated};

/// The number of seeds with suspects for which one is replayed, and the bounds of the total.
const SEEDS_PER_REPLAY: usize = 8;
const REPLAYS_MIN: usize = 4;
const REPLAYS_MAX: usize = 16;

pub(crate) fn observations(policy: &Policy) -> Result<Vec<(u64, Observation)>, String> {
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
/// runs themselves would change their digests. `source` returns the run of a seed. Returns a
/// warning if a replay fails.
pub(crate) fn confirm_suspects<'a>(
    policy: &Policy,
    scenario: &dyn Scenario,
    source: impl Fn(u64) -> Source<'a>,
    watchdog: Watchdog,
) -> Result<Option<String>, String> {
    let queue = replay_order(observations(policy)?);
    let seeds: SortedSet<u64> = queue.iter().map(|replay| replay.seed).collect();
    let budget = (seeds.len() / SEEDS_PER_REPLAY).clamp(REPLAYS_MIN, REPLAYS_MAX);
    policy.is_confirming.store(true, Ordering::Relaxed);
    let mut replayed = SortedSet::new();
    let mut confirmed = leaking_sites(&first_findings(policy, |_| true)?);
    for Replay { seed, site, .. } in queue {
        if replayed.len() == budget || confirmed.contains(&site) || replayed.contains(&seed) {
            continue;
        }
        replayed.insert(seed);
        let replay = run_isolated(scenario, source(seed), Keep::Report, watchdog.silent());
        let outcome = replay
            .map_err(|error| error.to_string())?
            .run
            .report
            .outcome;
        if outcome != Outcome::Passed {
            return Ok(Some(format!(
                "seed {seed}: cannot determine whether {} leaves orphans, because a longer run fails \
                 ({})\n  `.check_tasks()` shows that failure",
                site.place,
                outcome.key()
            )));
        }
        let findings = first_findings(policy, |other| other == seed)?.into_iter();
        let orphans = findings.filter(|(_, finding)| finding.problem.is_orphan());
        confirmed.extend(orphans.map(|(_, finding)| finding.site));
    }
    Ok(None)
}

fn leaking_sites(findings: &[(u64, Finding)]) -> Vec<Site> {
    let leaks = findings.iter().filter(|(_, it)| it.problem.is_leak());
    leaks.map(|(_, finding)| finding.site.clone()).collect()
}

/// A seed with suspects. The order of the fields is the order of the replays.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Replay {
    /// The number of earlier seeds with the same kind and count of suspects.
    repeats: usize,
    /// The number of higher counts of that kind.
    rank: usize,
    seed: u64,
    site: Site,
}

/// Orders the seeds with suspects. The kinds of suspects take turns, and each starts with its highest
/// counts. Seeds that look like an earlier one come last.
fn replay_order(observations: Vec<(u64, Observation)>) -> Vec<Replay> {
    let mut kinds = SortedMap::<_, SortedMap<Reverse<u64>, Vec<u64>>>::new();
    for (seed, observation) in observations {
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
                .or_default()
                .push(seed);
        }
    }
    let mut queue = Vec::new();
    for ((site, _), counts) in kinds {
        for (rank, seeds) in counts.into_values().enumerate() {
            let seeds = seeds.into_iter().enumerate();
            queue.extend(seeds.map(|(repeats, seed)| Replay {
                repeats,
                rank,
                seed,
                site: site.clone(),
            }));
        }
    }
    queue.compact_sort();
    queue
}

/// Returns the finding of the lowest seed for each problem and site, among the selected seeds.
pub(crate) fn first_findings(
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
pub(crate) fn warnings(policy: &Policy) -> Result<Vec<String>, String> {
    let warning = |(seed, finding): (u64, Finding)| {
        let method = if finding.problem == Problem::ExitError {
            "allow_failure"
        } else {
            "allow_site"
        };
        let allow = format!(
            "if it is intended, add `.{method}({:?})`",
            &*finding.site.place
        );
        let deny = match finding.problem.checked_invariant() {
            Some(_) => "`.check_tasks()` makes this a failure; ",
            None => "",
        };
        format!("seed {seed}: {finding}\n  {deny}{allow}")
    };
    let mut findings = first_findings(policy, |_| true)?;
    // The remedy for a single orphan, such as keepalive, would leave the leak of its site in place.
    let leaking = leaking_sites(&findings);
    findings.retain(|(_, it)| !(it.problem.is_orphan() && leaking.contains(&it.site)));
    let mut warnings: Vec<String> = findings.into_iter().map(warning).collect();
    if policy.observations.is_none() {
        warnings.push(
            "its warnings are lost, because the temporary directory is not writable".to_owned(),
        );
    }
    Ok(warnings)
}
