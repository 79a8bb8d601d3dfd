//! Selects and runs the census runs of a test, which find its leaks.

use std::cmp::Reverse;

use steadfast::__private::collections::{CompactSort, SortedMap, SortedSet};

use super::{Examination, Examiner, first_findings, observations};
use crate::plan::Plan;
use crate::record::Syntax;
use crate::run::runtime::ownership::census_run::with_census;
use crate::run::runtime::ownership::{Observation, is_orphan};
use crate::sweep::{PlannedRun, Source, Watchdog};
use crate::trace::render::OneLine;

/// The number of seeds that are examined with their faults under `check_tasks`, without and with
/// processes. By default, it is one.
const CHECKED_SEEDS_MAX: usize = 8;
const CHECKED_PROCESS_SEEDS_MAX: usize = 3;

/// The factor by which a census run may exceed the timeout of a run.
const TIMEOUT_FACTOR: u32 = 5;

const PROCESS_GAPS: &str = "not checked: leaks within a client process, and tasks or coroutines \
                            within a process that does not use `steadfast-tokio`";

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
    /// Holds the reason why it has not examined everything.
    Incomplete(String),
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
                .any(|it| matches!(it.1, Observation::Held { .. }));
        let first = (busiest.first().copied()).or(has_hosts.then_some(first));
        let Some(mut calm) = first.map(plan).or(kept.first().cloned()) else {
            return Ok(result);
        };
        calm.episodes.clear();
        let first = self.take_census(calm.clone());
        let seeds = [busiest, self.seeds_with_excess()?].concat();
        let plans = seeds.into_iter().map(plan).chain(kept);
        let others = plans
            .filter(|it| *it != calm)
            .map(|it| self.take_census(it));
        let (mut gap, mut is_examined) = (None, false);
        for census in [first].into_iter().chain(others) {
            match census? {
                Census::Level => is_examined = true,
                Census::Incomplete(reason) => gap = gap.or(Some(reason)),
                Census::Leaks => {
                    let note = "not checked: further leaks, until these are fixed or allowed";
                    result.notes.push(note.to_owned());
                    return Ok(result);
                }
                Census::Failed(planned) => {
                    result.leak = Some(*planned);
                    return Ok(result);
                }
            }
        }
        if self.policy.checks_tasks && !is_examined {
            result.is_inconclusive = true;
            result.warnings.extend(gap);
        } else {
            result.notes.extend(gap);
        }
        Ok(result)
    }

    /// Returns the census run of a plan, without or with its faults, that fails because of a leak.
    pub(crate) fn leak_of(&self, plan: &Plan) -> Result<Option<PlannedRun>, String> {
        let mut plans = vec![plan.clone(); 2];
        plans[0].episodes.clear();
        plans.dedup();
        for plan in plans {
            if let Census::Failed(planned) = self.take_census(plan)? {
                return Ok(Some(*planned));
            }
        }
        Ok(None)
    }

    fn take_census(&self, plan: Plan) -> Result<Census, String> {
        let plan = with_census(plan);
        let seed = plan.seed;
        let of_seed =
            || observations(self.policy).map(|all| all.into_iter().filter(|it| it.0 == seed));
        let earlier = of_seed()?.count();
        let planned = self.run(Source::Plan(&plan), for_census(self.watchdog))?;
        let report = &planned.run.report;
        if is_orphan(&report.outcome) {
            return Ok(Census::Failed(Box::new(planned)));
        }
        let findings = first_findings(self.policy, |other| other == seed)?;
        if findings.iter().any(|(_, it)| it.problem.is_leak()) {
            return Ok(Census::Leaks);
        }
        let mut failure = Some(match (report.known_digest(), self.policy.syntax) {
            (Some(_), _) => report.outcome.key(),
            (None, Syntax::Rust) => "it crashed or reached the limit of `.watchdog(…)`".to_owned(),
            (None, Syntax::TestFile) => "it crashed or reached the limit of --watchdog".to_owned(),
        });
        for (_, observation) in of_seed()?.skip(earlier) {
            if let Observation::CensusEnded(reason) = observation {
                failure = reason;
            }
        }
        let faults = if plan.episodes.is_empty() {
            "without"
        } else {
            "with"
        };
        Ok(failure.map_or(Census::Level, |failure| {
            Census::Incomplete(format!(
                "leaks were not fully checked, because repeating the clients of seed {seed} \
                 {faults} faults failed: {}",
                OneLine(&failure)
            ))
        }))
    }

    /// Returns the seeds that ended with the most live tasks, one for each number.
    fn busiest_seeds(&self) -> Result<Vec<u64>, String> {
        let mut seeds = Vec::new();
        for (seed, observation) in observations(self.policy)? {
            if let Observation::LiveTasks(count) = observation {
                seeds.push((Reverse(count), seed));
            }
        }
        seeds.compact_sort();
        seeds.dedup_by_key(|(count, _)| *count);
        seeds.truncate(if self.policy.checks_tasks {
            CHECKED_SEEDS_MAX
        } else {
            1
        });
        Ok(seeds.into_iter().map(|(_, seed)| seed).collect())
    }

    /// Returns the seeds in which faults have raised a count the most, for a test with processes.
    fn seeds_with_excess(&self) -> Result<Vec<u64>, String> {
        let mut calm = SortedMap::new();
        let mut faulty = Vec::new();
        for (seed, observation) in observations(self.policy)? {
            match observation {
                Observation::Held {
                    has_faults: false,
                    counts,
                } => calm.extend(counts),
                Observation::Held { counts, .. } => {
                    faulty.extend(counts.into_iter().map(|it| (seed, it)));
                }
                Observation::Finding(_)
                | Observation::UnreadError(_)
                | Observation::LiveTasks(_)
                | Observation::Suspects(..)
                | Observation::CensusEnded(_) => {}
            }
        }
        for (_, (group, count)) in &mut faulty {
            *count = count.saturating_sub(calm.get(group).copied().unwrap_or(0));
        }
        faulty.compact_sort_by_key(|(_, (_, excess))| Reverse(*excess));
        // A count that faults always raise, such as that of a pool, must not take all the runs.
        let (mut sites, mut seeds) = (SortedSet::new(), SortedSet::new());
        faulty.retain(|(seed, (group, excess))| {
            *excess > 0
                && !self.policy.allows(&group.site)
                && sites.insert(group.site.clone())
                && seeds.insert(*seed)
        });
        faulty.truncate(if self.policy.checks_tasks {
            CHECKED_PROCESS_SEEDS_MAX
        } else {
            1
        });
        Ok(faulty.into_iter().map(|(seed, _)| seed).collect())
    }
}
