//! The methods that run a configured test.

use std::backtrace::Backtrace;
use std::ops::Range;
use std::panic::resume_unwind;
use std::sync::Arc;

use super::Test;
use crate::record::Syntax;
use crate::run::isolation::{Monitor, RelayError, relay_with_digest};
use crate::run::runtime::ownership::Policy;
use crate::run::runtime::{FileSystem, SimRuntime};
use crate::run::{BoxFuture, Scenario, SharedList, TestError, World};
use crate::search::capsule::StoredRun;
use crate::sweep::Seeds;
use crate::testing::determinism::first_difference;
use crate::testing::failovers::{Failovers, as_workload};
use crate::testing::programs::both;
use crate::testing::runs::{Runs, TestResult};
use crate::testing::snapshot;
use crate::testing::summary::{warn, warn_if_not_isolated};
use crate::testing::test_id::TestId;
use crate::testing::variables::{named_capsule, named_seed};
use crate::trace::Digest;

/// The default seeds.
const SEEDS: Range<u64> = 0..100;

impl Test {
    /// Runs the seeds until one fails. `drive` is the test body, and runs outside the
    /// nodes. A seed fails if `drive` returns an error, panics or is still running when the
    /// test ends (see [`duration`](Self::duration) and [`endless`](Self::endless)), or if a
    /// standard checker reports a violation.
    ///
    /// If [`SEED_VARIABLE`](crate::SEED_VARIABLE) is set, runs only that seed.
    ///
    /// # Panics
    ///
    /// Panics if a seed fails, with a report of at most 40 lines whose last line is the
    /// command that reruns the seed. Also panics if the seed range is empty or a process
    /// cannot be spawned.
    #[track_caller]
    pub fn run<F>(self, drive: impl Fn(World) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.driven(drive).run_seeds();
    }

    /// Installs the workload that runs outside the nodes.
    pub(in crate::testing) fn driven<F>(
        mut self,
        drive: impl Fn(World) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        let programs = self.programs.clients();
        let has_programs = programs.is_some();
        let drive = move |world| -> BoxFuture<'static, Result<(), TestError>> {
            let driving = Box::pin(drive(world));
            match &programs {
                Some(programs) => Box::pin(both(programs(), driving)),
                None => driving,
            }
        };
        let ends_early = has_programs || self.ends_early;
        #[cfg(not(steadfast_minimal))]
        let ends_early = ends_early && !self.settings.upgrade.needs_whole_duration();
        self.scenario = self.scenario.ends_with_drive(ends_early);
        let Some(clients) = self.clients.take() else {
            self.scenario = self.scenario.drive(move |world| as_workload(drive(world)));
            return self;
        };
        let clients = clients(self.node_count());
        let run = clients.run;
        self.scenario = (clients.check)(self.scenario)
            .drive(move |world| as_workload(both(run(world.clone()), drive(world))));
        self.tally = clients.tally;
        self.settings.operations = Some(clients.mix);
        self
    }

    #[track_caller]
    fn run_seeds(mut self) {
        self.scenario = self.scenario.checker(Failovers::default);
        let id = TestId::current(self.location);
        let named = (named_capsule(self.name), named_seed());
        let (stored, seeds) = match named {
            (Some(plan), _) => (vec![plan], None),
            (None, Some(seed)) => (Vec::new(), Some(seed..seed + 1)),
            (None, None) => (
                self.stored.clone(),
                Some(self.seeds.clone().unwrap_or(SEEDS)),
            ),
        };
        let seeds = seeds.map(|seeds| Seeds::new(seeds).unwrap_or_else(|error| panic!("{error}")));
        let is_single_run = stored.len() + seeds.map_or(0, |seeds| seeds.count() as usize) == 1;
        let check_determinism = self.check_determinism;
        let runs = self.into_runs(id, stored, seeds);
        let digest = runs.digest();
        if check_determinism {
            match first_difference(&runs, digest) {
                Ok(None) => {}
                Ok(Some(text)) => panic!("\n{text}\n"),
                Err(error) => panic!("the seeds could not be run twice: {error}"),
            }
        }
        let run = |separation| {
            warn_if_not_isolated(runs.scenario.name(), separation, runs.policy.checks_tasks);
            runs.run(separation)
        };
        match relay_with_digest(digest, run) {
            Ok(Ok(TestResult::Passed(summary))) => {
                // One run need not exercise random faults, but must exercise the others.
                let names_faults = !summary.scheduled.is_empty() || summary.called > 0;
                summary.print(!is_single_run || names_faults);
            }
            // Skip the panic hook: proptest prints the message of the minimal case, and the
            // intermediate ones are noise.
            Ok(Ok(TestResult::Failed(text))) if is_in_property() => {
                resume_unwind(Box::new(format!("\n{text}\n")))
            }
            Ok(Ok(TestResult::Failed(text))) => panic!("\n{text}\n"),
            Ok(Err(error)) => panic!("a seed could not be run: {error}"),
            Err(error @ RelayError::OtherCase { .. }) => panic!("{error}"),
            Err(error) => panic!("the seeds could not be run: {error}"),
        }
    }

    pub(in crate::testing) fn into_runs(
        mut self,
        id: TestId,
        stored: Vec<StoredRun>,
        seeds: Option<Seeds>,
    ) -> Runs {
        let monitor = Monitor::new(self.real_io);
        let policy = self.take_policy();
        let hosts = self.programs.host_names();
        let nodes = self.settings.node_count(hosts.len() as u32);
        Runs {
            stored: Vec::from_iter(stored.into_iter().map(|it| it.for_hosts(&hosts, nodes))),
            seeds,
            jobs: self.jobs,
            watchdog: self.watchdog,
            shrink: self.shrink,
            tally: self.tally.clone(),
            id,
            scheduled: self
                .settings
                .scheduled
                .iter()
                .map(|it| (it.fault.word(), it.time.start))
                .collect(),
            scenario: self.into_scenario(monitor.clone(), policy.clone()),
            policy,
            monitor,
        }
    }

    /// Runs every seed, continuing after failures, and returns the trace digests in seed
    /// order. Two builds with equal digests behaved identically.
    ///
    /// # Panics
    ///
    /// Panics if the seed range is empty or a process cannot be spawned.
    #[track_caller]
    pub fn digests<F>(self, drive: impl Fn(World) -> F + Send + Sync + 'static) -> Vec<Digest>
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        let id = TestId::current(self.location);
        let seeds = Seeds::new(self.seeds.clone().unwrap_or(SEEDS))
            .unwrap_or_else(|error| panic!("{error}"));
        let runs = self.driven(drive).into_runs(id, Vec::new(), Some(seeds));
        let digests = relay_with_digest(runs.digest(), |separation| -> Result<Vec<_>, String> {
            let runs = runs.run_all(separation)?;
            Ok(runs.iter().map(|run| run.run.report.digest).collect())
        });
        match digests {
            Ok(Ok(digests)) => digests,
            Ok(Err(error)) => panic!("a seed could not be run: {error}"),
            Err(error) => panic!("the seeds could not be run: {error}"),
        }
    }

    /// Runs one seed without a workload and returns its event log, one line per event.
    /// [`assert_trace_snapshot!`](crate::assert_trace_snapshot) compares it with a file.
    ///
    /// # Panics
    ///
    /// Panics under the same conditions as [`Test::run`].
    #[must_use]
    #[track_caller]
    pub fn event_log(self, seed: u64) -> String {
        self.trace(seed, |_world| async { Ok(()) })
    }

    /// Renamed to [`event_log`](Self::event_log).
    #[deprecated(note = "renamed to `event_log`")]
    #[must_use]
    #[track_caller]
    pub fn story(self, seed: u64) -> String {
        self.event_log(seed)
    }

    /// Runs one seed and returns its event log, one line per event, for use with
    /// [`assert_trace_snapshot!`](crate::assert_trace_snapshot).
    ///
    /// Unless the test is [`stable`](Self::stable) or its plan has a crash or a clock fault, it
    /// runs under [`SimulationModel::V1`](crate::SimulationModel::V1), so that upgrades do not
    /// shift its timestamps.
    ///
    /// # Panics
    ///
    /// Panics under the same conditions as [`Test::run`].
    #[track_caller]
    pub fn trace<F>(self, seed: u64, drive: impl Fn(World) -> F + Send + Sync + 'static) -> String
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.driven(drive).trace_seed(seed)
    }

    #[track_caller]
    fn trace_seed(mut self, seed: u64) -> String {
        self.services.is_snapshot = true;
        let options = self.render_options;
        let stable = self.stable.take();
        let id = TestId::current(self.location);
        snapshot::event_log(
            &self.into_runs(id, Vec::new(), None),
            seed,
            stable.as_ref(),
            options,
        )
    }

    fn take_policy(&mut self) -> Arc<Policy> {
        if self.policy.checks_tasks && self.services.is_snapshot {
            let name = self.name;
            warn(&format!(
                "{name} takes a snapshot, for which `.check_tasks()` counts no leaks"
            ));
        }
        self.policy.observations = SharedList::new().ok();
        self.policy.has_processes = self.services.has_processes;
        Arc::new(std::mem::take(&mut self.policy))
    }

    /// Returns the scenario that [`run_programs`](Self::run_programs) runs.
    pub(crate) fn into_program_scenario(self) -> Arc<dyn Scenario> {
        let mut test = self.driven(|_world| async { Ok(()) });
        let monitor = Monitor::new(test.real_io);
        test.policy.syntax = Syntax::TestFile;
        // The output of a process is always read.
        test.policy.reads_logs = true.into();
        let policy = test.take_policy();
        let shared = monitor.clone();
        test.scenario = test.scenario.hints(move || shared.take_remarks());
        test.into_scenario(monitor, policy)
    }

    fn into_scenario(mut self, monitor: Arc<Monitor>, policy: Arc<Policy>) -> Arc<dyn Scenario> {
        let name = self.name;
        #[cfg(not(steadfast_minimal))]
        let upgrade = self.settings.upgrade;
        #[cfg(not(steadfast_minimal))]
        if self.settings.drops_upgrade_faults() {
            warn(&format!(
                "{name} schedules a fault, so `rolling_upgrade` adds no random ones: add a `.swarm(…)`, \
                 or `.faults(|_| Vec::new())` if that is intended"
            ));
        }
        self.settings.is_snapshot = self.services.is_snapshot;
        let start = self.programs.starter();
        let host_names = self.programs.host_names();
        let specification = Arc::new(
            self.settings
                .validate(host_names.clone(), self.services.has_processes),
        );
        let nodes = specification.nodes;
        let (planner, files) = (specification.clone(), monitor.clone());
        let scenario = specification
            .adapt(self.scenario)
            .plan(move |plan| planner.complete(plan))
            .premises(move |seed| specification.premises(name, seed))
            .nodes_min(nodes)
            .policy(policy)
            .read_files(move || {
                let read = files.installed_files();
                files.forget_installed_files();
                read
            });
        let scenario = scenario.controls_faults(self.services.controls_faults);
        #[cfg(not(steadfast_minimal))]
        let scenario = upgrade.check_in(scenario);
        let install = self.services.installer(host_names, nodes);
        let file_system = self.file_system;
        let prepare = move |runtime: &SimRuntime| {
            monitor.install();
            if file_system != FileSystem::default() {
                runtime.files().set_file_system(file_system);
            }
            install(runtime);
            start(runtime)
        };
        scenario.after_boot(prepare).build()
    }
}

/// Returns whether the test is called by proptest, which calls it repeatedly while
/// shrinking.
fn is_in_property() -> bool {
    let callers = Backtrace::force_capture().to_string();
    callers.contains("proptest::test_runner")
}
