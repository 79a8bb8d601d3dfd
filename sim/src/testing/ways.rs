//! The ways to run a test, and the options that each of them must honour or refuse.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::determinism;
use super::runs::{Checks, Prepared, expect_relayed};
use super::summary::note;
use super::variables::{SEED_VARIABLE, named_capsule, named_seed, named_seeds};
use crate::run::isolation::relay_with_digest;
use crate::run::{BoxFuture, Scenario, TestError, World};
use crate::search::capsule::StoredRun;
use crate::sweep::{PlannedRun, Seeds, Watchdog};
use crate::trace::render::Domains;
use crate::trace::{Digest, StableTrace};

/// The default seeds.
pub(super) const SEEDS: Range<u64> = 0..100;

/// The workload that runs outside the nodes.
pub(super) type Drive = dyn Fn(World) -> BoxFuture<'static, Result<(), TestError>> + Send + Sync;

pub(super) fn boxed<F>(drive: impl Fn(World) -> F + Send + Sync + 'static) -> Box<Drive>
where
    F: Future<Output = Result<(), TestError>> + Send + 'static,
{
    Box::new(move |world| Box::pin(drive(world)))
}

/// The options that select a test's runs and their use, and are not part of its scenario.
///
/// Each [`Way`] destructures them without a rest pattern, so a new one does not compile until all ways
/// use it or [refuse](Prepared::refuse) it.
#[derive(Default)]
pub(super) struct RunOptions {
    pub(super) stored: Vec<StoredRun>,
    pub(super) seeds: Option<Range<u64>>,
    pub(super) jobs: Option<usize>,
    pub(super) shrink: Option<Duration>,
    pub(super) check_determinism: bool,
    pub(super) watchdog: Option<Watchdog>,
    pub(super) shows: Option<Domains>,
    pub(super) stable: Option<StableTrace>,
}

/// The use of a test's runs, on which some parts of its scenario depend.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Verdict,
    Digests,
    Snapshot,
    TestFile,
    /// The verdict on a `#[tokio::test]`.
    ExistingTest,
}

/// A way to run a test.
pub(super) trait Way {
    type Output;

    const PURPOSE: Purpose;

    #[track_caller]
    fn run(self, test: Prepared, options: RunOptions) -> Self::Output;
}

impl Prepared {
    /// Mentions each option that the test has set, but that has no effect in `method`.
    pub(super) fn refuse(&self, method: &str, options: &[(&str, bool)]) {
        let name = self.scenario.name();
        for (option, _) in options.iter().filter(|(_, is_set)| *is_set) {
            note(&format!(
                "{name} sets `.{option}(…)`, which has no effect in {method}"
            ));
        }
    }

    /// Returns the stored runs and the seeds of a way whose result belongs to these `seeds`. The
    /// environment can replace the former, but not the latter.
    pub(super) fn with_fixed_seeds(
        &self,
        stored: Vec<StoredRun>,
        seeds: Range<u64>,
    ) -> (Vec<StoredRun>, Option<Seeds>) {
        let name = self.scenario.name();
        if let Some(seed) = named_seed().filter(|seed| !seeds.contains(seed)) {
            note(&format!(
                "{name} runs its own seeds, {seeds:?}, although {SEED_VARIABLE} is {seed}"
            ));
        }
        let stored = named_capsule(name).map_or(stored, |capsule| vec![capsule]);
        (stored, Seeds::new(seeds).ok())
    }
}

#[track_caller]
pub(super) fn assert_not_empty(seeds: &Range<u64>) {
    if let Err(error) = Seeds::new(seeds.clone()) {
        panic!("{error}");
    }
}

/// Runs the seeds until one fails.
pub(super) struct Verdict;

impl Way for Verdict {
    type Output = ();

    const PURPOSE: Purpose = Purpose::Verdict;

    fn run(self, test: Prepared, options: RunOptions) {
        let RunOptions {
            stored,
            seeds,
            jobs,
            shrink,
            check_determinism,
            watchdog,
            shows,
            stable,
        } = options;
        let unused = [("shows", shows.is_some()), ("stable", stable.is_some())];
        test.refuse("`run`", &unused);
        let (stored, seeds) = match (named_capsule(test.scenario.name()), named_seeds()) {
            (Some(capsule), _) => (vec![capsule], None),
            (None, Some(seeds)) => (Vec::new(), Some(seeds)),
            (None, None) => (stored, Some(seeds.unwrap_or(SEEDS))),
        };
        let seeds = seeds.map(|seeds| Seeds::new(seeds).unwrap_or_else(|error| panic!("{error}")));
        let runs = test.into_runs(Checks {
            stored,
            seeds,
            jobs,
            shrink,
            check_determinism,
            watchdog,
        });
        runs.check(|watchdog| runs.run(watchdog, None));
    }
}

/// Runs every seed, and returns the digests without a verdict.
pub(super) struct Digests;

impl Way for Digests {
    type Output = Vec<Digest>;

    const PURPOSE: Purpose = Purpose::Digests;

    fn run(self, test: Prepared, options: RunOptions) -> Vec<Digest> {
        let RunOptions {
            stored,
            seeds,
            jobs,
            shrink,
            check_determinism,
            watchdog,
            shows,
            stable,
        } = options;
        let seeds = seeds.unwrap_or(SEEDS);
        assert_not_empty(&seeds);
        let (stored, seeds) = test.with_fixed_seeds(stored, seeds);
        let unused = [
            ("replay", !stored.is_empty()),
            ("shrink", shrink.is_some()),
            ("shows", shows.is_some()),
            ("stable", stable.is_some()),
        ];
        test.refuse("`digests`", &unused);
        let runs = test.into_runs(Checks {
            stored: Vec::new(),
            seeds,
            jobs,
            shrink: None,
            check_determinism,
            watchdog,
        });
        let digests = relay_with_digest(runs.digest(), |separation| -> Result<Vec<_>, String> {
            let all = runs.run_all(separation)?.into_iter();
            all.map(|PlannedRun { plan, run }| {
                let lost = |cause| format!("seed {} has no digest: {cause}", plan.seed);
                run.report.try_digest().map_err(lost)
            })
            .collect()
        });
        let digests = expect_relayed(digests);
        if let Err(undecided) = determinism::check_determinism(&runs) {
            panic!("{undecided}");
        }
        digests
    }
}

/// Returns the scenario, for the command to run with its own options.
pub(super) struct TestFile;

impl Way for TestFile {
    type Output = Arc<dyn Scenario>;

    const PURPOSE: Purpose = Purpose::TestFile;

    fn run(self, test: Prepared, options: RunOptions) -> Arc<dyn Scenario> {
        let RunOptions {
            stored,
            seeds,
            jobs,
            shrink,
            check_determinism,
            watchdog,
            shows,
            stable,
        } = options;
        let unused = [
            ("replay", !stored.is_empty()),
            ("seeds", seeds.is_some()),
            ("jobs", jobs.is_some()),
            ("shrink", shrink.is_some()),
            ("check_determinism", check_determinism),
            ("watchdog", watchdog.is_some()),
            ("shows", shows.is_some()),
            ("stable", stable.is_some()),
        ];
        test.refuse("the command", &unused);
        test.scenario
    }
}
