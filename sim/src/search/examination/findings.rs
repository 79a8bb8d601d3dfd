//! Turns the findings of a test's runs into one warning per site.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use super::{Examiner, observations};
use crate::check::ownership::{Finding, Problem, Site};
use crate::record::Outcome;
use crate::run::runtime::ownership::{Observation, Policy, checked_invariant};

/// The number of seeds with suspects for which one is replayed, and the bounds of the total.
const SEEDS_PER_REPLAY: usize = 8;
const REPLAYS_MIN: usize = 4;
const REPLAYS_MAX: usize = 16;

impl Examiner<'_> {
    /// Replays the runs that ended with the most suspects, and gives those time to finish. Doing so in
    /// the runs themselves would change their digests. Returns a warning if a replay fails.
    pub(super) fn confirm_suspects(&self) -> Result<Option<String>, String> {
        let policy = self.policy;
        let queue = replay_order(by_seed(policy)?);
        let seeds: BTreeSet<u64> = queue.iter().map(|replay| replay.seed).collect();
        let budget = (seeds.len() / SEEDS_PER_REPLAY).clamp(REPLAYS_MIN, REPLAYS_MAX);
        policy.is_confirming.store(true, Ordering::Relaxed);
        let mut replayed = BTreeSet::new();
        let mut confirmed = leaking_sites(&first_findings(policy, |_| true)?);
        for Replay { seed, site, .. } in queue {
            if replayed.len() == budget || confirmed.contains(&site) || !replayed.insert(seed) {
                continue;
            }
            let outcome = self.replay(seed)?;
            if outcome != Outcome::Passed {
                return Ok(Some(format!(
                    "seed {seed}: cannot determine whether {} leaves orphans, because a longer run \
                     fails ({})\n  {} shows that failure",
                    site.place,
                    outcome.key(),
                    policy.syntax.check_tasks_snippet()
                )));
            }
            let findings = first_findings(policy, |other| other == seed)?.into_iter();
            let orphans = findings.filter(|(_, finding)| finding.problem.is_orphan());
            confirmed.extend(orphans.map(|(_, finding)| finding.site));
        }
        Ok(None)
    }

    /// Replays the runs with unread errors, to see whether their tasks have logged them. Returns a
    /// note if there are too many.
    pub(super) fn confirm_errors(&self) -> Result<Option<String>, String> {
        let mut unread = Vec::new();
        let mut repeats = BTreeMap::<_, usize>::new();
        for (seed, observation) in by_seed(self.policy)? {
            if let Observation::UnreadError(Finding { site, detail, .. }) = observation {
                let repeat = repeats.entry((site.clone(), detail)).or_default();
                unread.push((*repeat, seed, site));
                *repeat += 1;
            }
        }
        // A new message is the most likely to come from a path that logs nothing.
        unread.sort();
        self.policy.reads_logs.store(true, Ordering::Relaxed);
        let (mut replayed, mut confirmed) = (BTreeSet::new(), BTreeSet::new());
        for (_, seed, site) in unread {
            if confirmed.contains(&site) || !replayed.insert(seed) {
                continue;
            } else if replayed.len() > REPLAYS_MAX {
                return Ok(Some(format!(
                    "not checked: whether {} logs its errors in more than {REPLAYS_MAX} seeds; {} \
                     checks all",
                    site.place,
                    self.policy.syntax.check_tasks_snippet()
                )));
            }
            // Unless the replay clears a site, its first finding stands.
            self.replay(seed)?;
            let findings = first_findings(self.policy, |other| other == seed)?.into_iter();
            let swallowed = findings.filter(|(_, found)| found.problem == Problem::SwallowedError);
            confirmed.extend(swallowed.map(|(_, finding)| finding.site));
        }
        Ok(None)
    }

    fn replay(&self, seed: u64) -> Result<Outcome, String> {
        let planned = self.run((self.source)(seed), self.watchdog.silent())?;
        Ok(planned.run.report.outcome)
    }
}

/// Returns the observations in an order that does not depend on the number of jobs.
fn by_seed(policy: &Policy) -> Result<Vec<(u64, Observation)>, String> {
    let mut all = observations(policy)?;
    all.sort_by_key(|(seed, _)| *seed);
    Ok(all)
}

fn leaking_sites(findings: &[(u64, Finding)]) -> Vec<Site> {
    let leaks = findings.iter().filter(|(_, found)| found.problem.is_leak());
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
    let mut kinds = BTreeMap::<_, BTreeMap<Reverse<u64>, Vec<u64>>>::new();
    for (seed, observation) in observations {
        if let Observation::Suspects(site, reason, count) = observation {
            let counts = kinds.entry((site, reason)).or_default();
            counts.entry(Reverse(count)).or_default().push(seed);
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
    queue.sort();
    queue
}

/// Returns the finding of the lowest seed for each problem and site, among the selected seeds.
pub(crate) fn first_findings(
    policy: &Policy,
    is_selected: impl Fn(u64) -> bool,
) -> Result<Vec<(u64, Finding)>, String> {
    let (mut found, mut unread) = (Vec::new(), Vec::new());
    for (seed, observation) in observations(policy)? {
        if let Observation::Finding(finding) = observation {
            found.push((seed, finding));
        } else if let Observation::UnreadError(finding) = observation {
            unread.push((seed, finding));
        }
    }
    let logged = found.extract_if(.., |(_, finding)| finding.problem == Problem::LoggedError);
    let mut logged = BTreeSet::from_iter(logged.map(|(_, finding)| finding.site));
    let possibly = found
        .iter()
        .filter(|(_, finding)| finding.problem == Problem::PossiblyLoggedError);
    logged.extend(possibly.map(|(_, finding)| finding.site.clone()));
    unread.retain(|(_, finding)| !logged.contains(&finding.site));
    found.extend(unread);
    found.retain(|(seed, _)| is_selected(*seed));
    found.sort_by_key(|(seed, finding)| (finding.problem, finding.site.clone(), *seed));
    found.dedup_by_key(|(_, finding)| (finding.problem, finding.site.clone()));
    Ok(found)
}

/// Returns the warnings of a test's runs.
pub(crate) fn warnings(policy: &Policy) -> Result<Vec<String>, String> {
    let warning = |(seed, finding): (u64, Finding)| {
        let (start, end) = if let Problem::ExitError | Problem::ErrorBeforeRestart = finding.problem
        {
            ("`.allow_failure(", ")`")
        } else {
            policy.syntax.allow_site_snippet()
        };
        let deny = checked_invariant(finding.problem).filter(|_| !policy.checks_tasks);
        let deny = deny.map(|_| {
            format!(
                "{} makes this a failure; ",
                policy.syntax.check_tasks_snippet()
            )
        });
        let (deny, site) = (deny.unwrap_or_default(), finding.site.pattern());
        format!("seed {seed}: {finding}\n  {deny}if it is intended, add {start}{site:?}{end}")
    };
    let mut findings = first_findings(policy, |_| true)?;
    // The remedy for a single orphan, such as keepalive, would leave the leak of its site in place.
    let leaking = leaking_sites(&findings);
    let is_implied = |problem: Problem| problem.is_orphan() || problem == Problem::UnexaminedGrowth;
    findings.retain(|(_, found)| !(is_implied(found.problem) && leaking.contains(&found.site)));
    let mut warnings: Vec<String> = findings.into_iter().map(warning).collect();
    if policy.observations.is_none() {
        warnings.push(
            "its warnings are lost, because the temporary directory is not writable".to_owned(),
        );
    }
    Ok(warnings)
}
