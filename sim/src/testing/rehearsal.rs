//! The run without faults to which the recommended faults of a test are fitted.
//!
//! It is always that of one seed, so a seed has the same plan whichever others the test runs.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast_base::runtime::NodeId;
use xxhash_rust::xxh3::xxh3_128;

use super::runs::Prepared;
#[cfg(feature = "library")]
use super::upgrade::deployment_count;
use crate::record::Outcome;
use crate::run::isolation::{RelayError, Separation, relay_with_digest};
use crate::run::runtime::ownership::{Observation, observe_in_rehearsal};
use crate::run::{BoxFuture, TestError, World};
use crate::search::kept::plan_of_seed;
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};

/// The seed of the rehearsal.
pub(super) const SEED: u64 = 0;

/// The result of a test's rehearsal. Until it is set, the test's plans have no recommended faults.
pub(super) type Rehearsed = Arc<OnceLock<Rehearsal>>;

/// What a test does if it gets no faults. The default stands for a test that could not be observed.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Rehearsal {
    /// Whether it has faults all the same, because it calls them or adds them to its plan. The stops of
    /// an upgrade are none.
    pub(super) has_own_faults: bool,
    /// Whether it has failed. Faults could hide or excuse that failure, so [`SEED`] then gets none.
    pub(super) has_failed: bool,
    /// The time at which its body and its clients ended, unless they took no time or never ended.
    pub(super) workload_end: Option<Duration>,
    /// The nodes whose systems it has asked for. `None` if that may be any.
    pub(super) used_nodes: Option<BTreeSet<NodeId>>,
}

#[cfg(not(feature = "library"))]
const fn deployment_count(_plan: &crate::plan::Plan) -> usize {
    0
}

/// Runs the body and the clients of a test, and reports their end to a rehearsal.
pub(super) async fn timed(
    world: World,
    workload: BoxFuture<'static, Result<(), TestError>>,
) -> Result<(), TestError> {
    let start = world.time();
    workload.await?;
    let end = world.time();
    if end > start {
        observe_in_rehearsal(&world.shared(), Observation::WorkloadEnded(end));
    }
    Ok(())
}

impl Prepared {
    /// Makes the rehearsal, unless the test needs none.
    pub(super) fn rehearse(&self, watchdog: Watchdog) {
        if self.rehearsal.get().is_some() {
            return;
        }
        let plan = plan_of_seed(&*self.scenario, SEED);
        let digest = postcard::to_vec(&plan).map_or(0, |bytes| xxh3_128(&bytes));
        let rehearsal = relay_with_digest(digest, |separation| match separation {
            Separation::Process => self.observe_rehearsal(watchdog),
            // A further run would repeat the test's side effects in its own process.
            Separation::Thread => None,
        });
        let rehearsal = match rehearsal {
            Ok(rehearsal) => rehearsal.unwrap_or_default(),
            Err(error @ RelayError::OtherCase { .. }) => panic!("{error}"),
            Err(error) => panic!("the seeds could not be run: {error}"),
        };
        self.rehearsal.get_or_init(|| rehearsal);
    }

    /// Returns `None` if the run could not be made. The test's own runs then report why.
    fn observe_rehearsal(&self, watchdog: Watchdog) -> Option<Rehearsal> {
        let list = self.policy.observations.as_ref()?;
        self.policy.is_rehearsing.store(true, Ordering::Relaxed);
        let run = || {
            let planned = run_isolated(
                &*self.scenario,
                Source::Seed(SEED),
                Keep::Report,
                watchdog.silent(),
            );
            planned.ok()
        };
        let needs_logs =
            |planned: &PlannedRun| self.policy.starts_reading_logs(&planned.run.report.outcome);
        let mut planned = run();
        if planned.as_ref().is_some_and(needs_logs) {
            planned = run();
            // The seeds may run in another process, and must start alike in both cases.
            self.policy.reads_logs.store(false, Ordering::Relaxed);
        }
        self.policy.is_rehearsing.store(false, Ordering::Relaxed);
        let observations = list.read().ok()?;
        // The findings of this run must not pass for those of the seed.
        list.truncate(0).ok()?;

        let PlannedRun { plan, run } = planned?;
        let report = run.report;
        let has_failed = report.outcome != Outcome::Passed;
        let (mut workload_end, mut used_nodes) = (None, BTreeSet::new());
        for (_, observation) in observations {
            if let Observation::WorkloadEnded(end) = observation {
                workload_end = Some(end);
            } else if let Observation::NodeUsed(node) = observation {
                used_nodes.insert(node);
            }
        }
        Some(Rehearsal {
            has_own_faults: report.episodes.len() > deployment_count(&plan),
            has_failed,
            workload_end,
            used_nodes: (!has_failed).then_some(used_nodes),
        })
    }
}
