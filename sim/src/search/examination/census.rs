//! Selects and runs the census runs of a test, which find its leaks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::runtime::NodeId;

use super::{Examination, Examiner, observations};
use crate::plan::Plan;
use crate::record::Syntax;
use crate::run::runtime::ownership::census_run::{
    protected_host, with_census, with_protection, without_restarts,
};
use crate::run::runtime::ownership::{Observation, is_orphan};
use crate::search::verdict::Doubt;
use crate::sweep::{PlannedRun, Source, Watchdog};
use crate::trace::render::OneLine;

/// The number of seeds that are examined with their faults, without and with processes.
const CHECKED_SEEDS_MAX: usize = 8;
const CHECKED_PROCESS_SEEDS_MAX: usize = 3;

/// The factor by which a census run may exceed the timeout of a run.
const TIMEOUT_FACTOR: u32 = 5;

/// The note about the limits of every census of processes.
pub const PROCESS_GAPS: &str = "not checked: leaks within a client process, after a restart or after \
                            the faults of most seeds; a single stuck task or thread; data files \
                            that are open once; the tasks of a process without `steadfast-tokio`";

/// Returns the watchdog of a census run.
#[must_use]
pub const fn for_census(mut watchdog: Watchdog) -> Watchdog {
    watchdog.limit = watchdog.limit.saturating_mul(TIMEOUT_FACTOR);
    watchdog.is_extensible = false;
    watchdog.silent()
}

/// The result of a census run.
enum Census {
    Level,
    /// A leak is among the test's findings.
    Leaks,
    Failed(Box<PlannedRun>),
    /// It has ended early, as with clients that cannot run twice. If a count had grown by then, even
    /// in the original work, that is among the test's findings and makes it inconclusive.
    Incomplete(String),
    /// It has crashed or reached the watchdog's limit, and so has examined nothing.
    Lost(String),
}

impl Census {
    /// Returns the result of a plan that has already passed, as in the replay of a fixed leak.
    fn recorded(plan: &Plan, observations: &[(u64, Observation)]) -> Option<Self> {
        let mut latest = observations.iter().rev().map(|(_, seen)| seen);
        latest.find(|observation| matches!(observation, Observation::CensusPassed(passed) if **passed == *plan))?;
        latest.find_map(|observation| {
            let Observation::CensusEnded { failure, omission } = observation else {
                return None;
            };
            Some(Self::without_leak(plan, failure.clone(), omission.clone()))
        })
    }

    /// Classifies a run by the fields of its [`Observation::CensusEnded`].
    fn without_leak(plan: &Plan, failure: Option<String>, omission: Option<String>) -> Self {
        let ending = if failure.is_some() {
            "failed"
        } else {
            "was inconclusive"
        };
        failure.or(omission).map_or(Self::Level, |cause| {
            Self::Incomplete(Self::describe_gap(plan, ending, &cause))
        })
    }

    fn describe_gap(plan: &Plan, ending: &str, cause: &str) -> String {
        let seed = plan.seed;
        let faults = if plan.episodes.is_empty() {
            "without"
        } else {
            "with"
        };
        format!(
            "leaks were not fully checked, because repeating the clients of seed {seed} \
             {faults} faults {ending}: {}",
            OneLine(cause)
        )
    }
}

impl Examiner<'_> {
    /// Makes census runs up to the first that finds a leak. The first has no faults, because most
    /// leaks need none.
    pub(super) fn find_leaks(&self, first: u64, kept: Vec<Plan>) -> Result<Examination, String> {
        let plan = |seed| (self.source)(seed).plan(self.scenario);
        let mut result = Examination::default();
        let busiest = self.busiest_seeds()?;
        (result.notes).extend(self.policy.has_processes.then(|| PROCESS_GAPS.to_owned()));
        // The runs of a test file may all be in its journal.
        let has_hosts = self.policy.syntax == Syntax::TestFile
            || (observations(self.policy)?.iter())
                .any(|entry| matches!(entry.1, Observation::Held { .. }));
        let first = (busiest.first().copied()).or(has_hosts.then_some(first));
        let Some(mut calm) = first.map(plan).or(kept.first().cloned()) else {
            return Ok(result);
        };
        calm.episodes.clear();
        let first = self.take_census(&calm);
        let excess = self.seeds_with_excess()?.into_iter();
        let excess = excess.map(|(seed, host)| without_restarts(plan(seed), host));
        // Other seeds may have other work. Those with faults count only if these have raised a count.
        let without_faults =
            (busiest.into_iter().map(plan)).filter(|plan| plan.episodes.is_empty());
        let plans = without_faults.chain(excess).chain(kept);
        let others = plans
            .filter(|other| *other != calm)
            .map(|plan| self.take_census(&plan));
        let (mut incomplete, mut lost) = (None, None);
        for census in [first].into_iter().chain(others) {
            match census? {
                Census::Level => {}
                Census::Incomplete(reason) => incomplete = incomplete.or(Some(reason)),
                Census::Lost(reason) => lost = lost.or(Some(reason)),
                Census::Leaks => {
                    let note = "not checked: further leaks, until these are fixed or allowed";
                    result.notes.push(note.to_owned());
                    return Ok(result);
                }
                Census::Failed(planned) => {
                    result.failure = Some(*planned);
                    return Ok(result);
                }
            }
        }
        let syntax = self.policy.syntax;
        let (watchdog, no_census) = (syntax.watchdog_snippet(), syntax.no_census_snippet());
        let remedy = format!("raise {watchdog}, or skip this check with {no_census}");
        result
            .doubts
            .extend(lost.map(|reason| Doubt::new(reason, remedy)));
        result.notes.extend(incomplete);
        Ok(result)
    }

    /// Returns the census run of a plan, without or with its faults, that fails because of a leak.
    pub(crate) fn leak_of(&self, plan: &Plan) -> Result<Option<PlannedRun>, String> {
        let mut plans = vec![plan.clone(); 2];
        plans[0].episodes.clear();
        plans.dedup();
        for plan in plans {
            if let Census::Failed(planned) = self.take_census(&plan)? {
                return Ok(Some(*planned));
            }
        }
        Ok(None)
    }

    /// Makes the census run of a plan, and one that protects each host that its calls crash.
    fn take_census(&self, plan: &Plan) -> Result<Census, String> {
        let mut result = self.run_census(plan.clone())?;
        if matches!(result, Census::Leaks | Census::Failed(_)) || protected_host(plan).is_some() {
            return Ok(result);
        }
        let mut hosts = BTreeSet::new();
        for (seed, observation) in observations(self.policy)? {
            if let Observation::CountsReset(host) = observation
                && seed == plan.seed
                && hosts.insert(host)
            {
                match self.run_census(with_protection(plan.clone(), host))? {
                    Census::Incomplete(reason) if matches!(result, Census::Level) => {
                        let reason = format!("{reason} (in a run that avoids crashes of {host})");
                        result = Census::Incomplete(reason);
                    }
                    Census::Level | Census::Incomplete(_) => {}
                    lost @ Census::Lost(_) => result = lost,
                    leak @ (Census::Leaks | Census::Failed(_)) => return Ok(leak),
                }
            }
        }
        Ok(result)
    }

    fn run_census(&self, plan: Plan) -> Result<Census, String> {
        let plan = with_census(plan);
        let earlier = observations(self.policy)?;
        if let Some(census) = Census::recorded(&plan, &earlier) {
            return Ok(census);
        }
        let planned = self.run(Source::Plan(&plan), for_census(self.watchdog))?;
        let report = &planned.run.report;
        if is_orphan(&report.outcome) {
            return Ok(Census::Failed(Box::new(planned)));
        }
        let mut ending = None;
        for (_, observation) in observations(self.policy)?.into_iter().skip(earlier.len()) {
            if matches!(&observation, Observation::Finding(finding) if finding.problem.is_leak()) {
                return Ok(Census::Leaks);
            } else if let Observation::CensusEnded { failure, omission } = observation {
                ending = Some(Census::without_leak(&plan, failure, omission));
            }
        }
        Ok(ending.unwrap_or_else(|| match report.try_digest() {
            Ok(_) => Census::without_leak(&plan, Some(report.outcome.key()), None),
            Err(_) => {
                let cause = "it crashed or reached the limit of the watchdog";
                Census::Lost(Census::describe_gap(&plan, "failed", cause))
            }
        }))
    }

    const fn seeds_max(&self) -> usize {
        if self.policy.has_processes {
            CHECKED_PROCESS_SEEDS_MAX
        } else {
            CHECKED_SEEDS_MAX
        }
    }

    /// Returns the seeds that ended with the most live tasks, one for each number.
    fn busiest_seeds(&self) -> Result<Vec<u64>, String> {
        let mut seeds = Vec::new();
        for (seed, observation) in observations(self.policy)? {
            if let Observation::LiveTasks(count) = observation {
                seeds.push((Reverse(count), seed));
            }
        }
        seeds.sort();
        seeds.dedup_by_key(|(count, _)| *count);
        seeds.truncate(self.seeds_max());
        Ok(seeds.into_iter().map(|(_, seed)| seed).collect())
    }

    /// Returns the seeds in which faults have raised a count the most, each with its host.
    fn seeds_with_excess(&self) -> Result<Vec<(u64, NodeId)>, String> {
        let mut calm = BTreeMap::new();
        let (mut faulty, mut at_disk_errors) = (Vec::new(), Vec::new());
        for (seed, observation) in observations(self.policy)? {
            match observation {
                Observation::Held {
                    has_faults: false,
                    counts,
                } => {
                    for (group, count) in counts {
                        let least = calm.entry(group).or_insert(count);
                        *least = count.min(*least);
                    }
                }
                Observation::Held { counts, .. } => {
                    faulty.extend(counts.into_iter().map(|count| (seed, count)));
                }
                Observation::DiskError(host) => at_disk_errors.push((seed, host)),
                Observation::Finding(_)
                | Observation::LiveTasks(_)
                | Observation::WorkloadEnded(_)
                | Observation::NodeUsed(_)
                | Observation::CountsReset(_)
                | Observation::Obligations { .. }
                | Observation::CensusPassed(_)
                | Observation::CensusEnded { .. } => {}
            }
        }
        for (_, (group, count)) in &mut faulty {
            *count = count.saturating_sub(calm.get(group).copied().unwrap_or(0));
        }
        faulty.sort_by_key(|(seed, (_, excess))| (Reverse(*excess), *seed));
        // A count that faults always raise, such as that of a pool, must not take all the runs.
        let (mut levels, mut seeds) = (BTreeSet::new(), BTreeSet::new());
        faulty.retain(|(seed, (group, excess))| {
            *excess > 0
                && !self.policy.allows(&group.site)
                && levels.insert((group.site.clone(), *excess))
                && seeds.insert(*seed)
        });
        let mut sites = BTreeSet::new();
        let further = faulty.extract_if(.., |(_, (group, _))| !sites.insert(group.site.clone()));
        let further = Vec::from_iter(further);
        faulty.extend(further);
        faulty.truncate(self.seeds_max());
        let mut seeds = Vec::from_iter(faulty.iter().map(|(seed, (group, _))| (*seed, group.host)));
        // The crash after a failed disk leaves no excess.
        let at_disk_error = at_disk_errors
            .into_iter()
            .min()
            .filter(|seed| !seeds.contains(seed));
        seeds.extend(at_disk_error);
        Ok(seeds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_passed_plan_is_reused_and_it_keeps_its_own_gap() {
        let plan = |seed| with_census(Plan::new("census", seed, 1));
        let ended = |failure| Observation::CensusEnded {
            failure,
            omission: None,
        };
        let observations = [
            (0, ended(Some("it timed out".to_owned()))),
            (0, Observation::CensusPassed(Box::new(plan(0)))),
            (1, ended(None)),
        ];
        let recorded = |seed| Census::recorded(&plan(seed), &observations);
        assert!(matches!(recorded(0), Some(Census::Incomplete(_))));
        assert!(recorded(1).is_none());
    }
}
