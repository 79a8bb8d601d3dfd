//! The methods that run a configured test.

use std::sync::Arc;

use steadfast_base::runtime::NodeId;

use super::Test;
use crate::record::Syntax;
use crate::run::isolation::Monitor;
use crate::run::runtime::ownership::Policy;
use crate::run::runtime::{FileSystem, SimRuntime};
use crate::run::{BoxFuture, Scenario, ScenarioBuilder, SharedList, TestError, World};
use crate::search::verdict::Doubt;
use crate::testing::failovers::{self, Failovers};
use crate::testing::programs::{Programs, both};
use crate::testing::recommended::{Recommendation, Replicas};
use crate::testing::rehearsal::{Rehearsal, timed};
use crate::testing::runs::Prepared;
use crate::testing::services::{Boot, Services};
use crate::testing::snapshot::EventLog;
use crate::testing::specification::Settings;
use crate::testing::summary::inconclusive;
use crate::testing::test_id::TestId;
use crate::testing::ways::{Digests, Drive, Purpose, RunOptions, TestFile, Verdict, Way, boxed};
use crate::testing::workloads::{Workloads, as_workload};
use crate::trace::Digest;

impl Test {
    /// Runs the seeds until one fails. `drive` is the test body, and runs outside the
    /// nodes. A seed fails if `drive` returns an error, panics or is still running when the
    /// test ends (see [`duration`](Self::duration) and [`endless`](Self::endless)), or if a
    /// standard checker reports a violation.
    ///
    /// If [`SEED_VARIABLE`](crate::SEED_VARIABLE) is set, runs only its seed or its range of seeds.
    ///
    /// # Panics
    ///
    /// Panics if a seed fails, with a report of at most 40 lines whose last line is the
    /// command that reruns the seed. Also panics if the test is [inconclusive](Test#verdicts), the seed
    /// range is empty or a process cannot be spawned.
    #[track_caller]
    pub fn run<F>(self, drive: impl Fn(World) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.execute(Verdict, boxed(drive));
    }

    /// Runs every seed with the [hosts](Self::host) and [clients](Self::client) as the only
    /// workload.
    ///
    /// # Panics
    ///
    /// Panics under the same conditions as [`run`](Self::run).
    #[track_caller]
    pub fn run_programs(self) {
        if self.is_empty() {
            let doubt = Doubt::new(
                "it has nothing to run",
                "add a `.host(…)`, a `.client(…)` or a `.system(…)`",
            );
            panic!("\n{}\n", inconclusive(self.name, &[doubt]));
        }
        self.run(|_world| async { Ok(()) });
    }

    /// Returns `true` if only a body could give the test any code to run.
    fn is_empty(&self) -> bool {
        matches!(self.services.boot, Boot::Nothing)
            && self.programs.nodes() == 0
            && self.programs.client_count() == 0
            && self.clients.is_none()
            && !self.given.contains(&"`settle`")
    }

    /// Runs every seed, continuing after failures, and returns the trace digests in seed
    /// order. Two builds with equal digests behaved identically.
    ///
    /// # Panics
    ///
    /// Panics if the seed range is empty, a process cannot be spawned, or a run has no digest because
    /// its process was killed or has crashed.
    #[track_caller]
    pub fn digests<F>(self, drive: impl Fn(World) -> F + Send + Sync + 'static) -> Vec<Digest>
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.execute(Digests, boxed(drive))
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

    /// Runs one seed and returns its event log, one line per event, for use with
    /// [`assert_trace_snapshot!`](crate::assert_trace_snapshot).
    ///
    /// # Panics
    ///
    /// Panics under the same conditions as [`Test::run`].
    #[track_caller]
    pub fn trace<F>(self, seed: u64, drive: impl Fn(World) -> F + Send + Sync + 'static) -> String
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.execute(EventLog { seed }, boxed(drive))
    }

    /// Returns the scenario that [`run_programs`](Self::run_programs) runs.
    pub(crate) fn into_program_scenario(self) -> Arc<dyn Scenario> {
        self.execute(TestFile, boxed(|_world| async { Ok(()) }))
    }

    /// Runs the test in one way. All methods that run it end here.
    #[track_caller]
    pub(in crate::testing) fn execute<W: Way>(self, way: W, drive: Box<Drive>) -> W::Output {
        let (test, options) = self.prepare(W::PURPOSE, drive);
        test.rehearse(options.watchdog.unwrap_or_default());
        way.run(test, options)
    }

    /// Builds the scenario from all settings but the options, which each way must consume.
    fn prepare(self, purpose: Purpose, drive: Box<Drive>) -> (Prepared, RunOptions) {
        // Without a rest pattern, a new field does not compile until it is used here.
        let Self {
            name,
            location,
            mut scenario,
            mut settings,
            given,
            mut programs,
            mut services,
            mut policy,
            ends_early,
            clients,
            options,
            real_io,
            file_system,
        } = self;
        if matches!(services.boot, Boot::System) && programs.nodes() > 0 {
            programs.follow_cluster(settings.separate_cluster());
        }
        let hosts = programs.host_names();
        let nodes = settings.node_count(programs.nodes());
        let ends_early = ends_early || programs.clients().is_some();
        #[cfg(feature = "library")]
        let ends_early = ends_early && !settings.upgrade.needs_whole_duration();
        let mut drive = with_programs(&programs, drive);
        let mut tally = None;
        if let Some(clients) = clients.map(|build| build(settings.cluster.unwrap_or(nodes))) {
            scenario = (clients.check)(scenario);
            tally = clients.tally;
            settings.operations = Some(clients.mix);
            drive = boxed(move |world| both((clients.run)(world.clone()), drive(world)));
        }
        scenario = scenario
            .ends_with_drive(ends_early)
            .drive(move |world| as_workload(timed(world.clone(), drive(world))));
        let monitor = Monitor::new(real_io, purpose == Purpose::ExistingTest);
        settings.is_snapshot = purpose == Purpose::Snapshot;
        services.is_snapshot = settings.is_snapshot;
        settings.ends_early = ends_early;
        settings.is_preempted = purpose.preempts(&programs, &services);
        if !policy.allows_name(failovers::SITE) {
            settings.replicas = replicas(&programs, &services, settings.cluster.unwrap_or(nodes));
        }
        recommend(&mut settings, &mut policy, &programs, &services);
        let (recommendation, rehearsal) = (settings.recommendation, settings.rehearsal.clone());
        let needs_overlap =
            recommendation != Recommendation::None && has_only_body(&programs, &services, &given);
        scenario = purpose.adapt(scenario, &mut policy, &monitor, needs_overlap);
        policy.observations = SharedList::new().ok();
        policy.has_processes = services.has_processes;
        let policy = Arc::new(policy);
        let scheduled = settings.scheduled_starts();
        scenario = with_plans(scenario, name, settings, &hosts, &services, &policy);
        scenario = with_nodes(scenario, nodes, &programs, services, file_system, &monitor);
        let test = Prepared {
            scenario: scenario.build(),
            id: TestId::current(location),
            purpose,
            has_clients_and_hosts: !hosts.is_empty() && programs.clients().is_some(),
            hosts,
            nodes,
            tally,
            monitor,
            policy,
            scheduled,
            recommendation,
            rehearsal,
        };
        (test, options)
    }
}

/// Returns `true` if a test has a system, and no other code that uses it but its body.
fn has_only_body(programs: &Programs, services: &Services, given: &[&str]) -> bool {
    matches!(services.boot, Boot::System)
        && programs.nodes() == 0
        && programs.client_count() == 0
        && !given.contains(&"`settle`")
}

impl Purpose {
    /// Returns `true` if the test has tasks to preempt. Only a verdict confirms the failures of such runs.
    fn preempts(self, programs: &Programs, services: &Services) -> bool {
        let has_programs = programs.nodes() > 0 || programs.client_count() > 0;
        self == Self::Verdict && has_programs && !services.has_processes
    }

    /// Adds the checks that only this purpose has, and removes those that it lacks.
    fn adapt(
        self,
        scenario: ScenarioBuilder,
        policy: &mut Policy,
        monitor: &Arc<Monitor>,
        needs_overlap: bool,
    ) -> ScenarioBuilder {
        match self {
            Self::Verdict => scenario
                .checker(Failovers::default)
                .checker(move || Workloads::new(needs_overlap)),
            Self::Digests | Self::Snapshot => scenario,
            Self::ExistingTest => {
                policy.syntax = Syntax::Manifest;
                scenario
            }
            Self::TestFile => {
                policy.syntax = Syntax::TestFile;
                // The output of a process is always read.
                policy.reads_logs = true.into();
                let monitor = monitor.clone();
                scenario.hints(move || monitor.take_remarks())
            }
        }
    }
}

/// Decides whether a test has the recommended faults, what they must meet, and whether they need a rehearsal.
fn recommend(
    settings: &mut Settings,
    policy: &mut Policy,
    programs: &Programs,
    services: &Services,
) {
    settings.settle_recommendation();
    // Clients are exempt from faults, so there is nothing to inject them into.
    let has_only_clients = matches!(services.boot, Boot::Nothing)
        && programs.nodes() == 0
        && programs.clients().is_some();
    if has_only_clients && settings.recommendation == Recommendation::Default {
        settings.recommendation = Recommendation::None;
        policy.lacks_hosts = programs.client_count() > 1;
    }
    // Without a client's traffic, the recommended faults would have nothing to disturb.
    if settings.recommendation != Recommendation::None && !services.has_processes {
        policy.accept_assertions = programs.accept_assertions();
    }
    // A workload that controls the faults starts them together with its clients.
    if settings.recommendation == Recommendation::None || services.controls_faults {
        settings.rehearsal.get_or_init(Rehearsal::default);
    }
}

/// Returns the groups of nodes that can lose a minority. The first `cluster` nodes may run a system.
fn replicas(programs: &Programs, services: &Services, cluster: u32) -> Vec<Replicas> {
    let mut groups = Vec::new();
    if matches!(services.boot, Boot::System) && !services.has_roles {
        groups.push(Replicas {
            nodes: (1..=cluster).map(NodeId).collect(),
            is_system: true,
        });
    }
    // All process hosts run the same future, whatever their programs.
    if !services.has_processes {
        groups.extend(programs.alike_hosts().map(|nodes| Replicas {
            nodes,
            is_system: false,
        }));
    }
    groups.retain(|group| group.nodes.len() >= 3);
    groups
}

/// Returns a workload that runs the test's client programs beside `drive`.
fn with_programs(programs: &Programs, drive: Box<Drive>) -> Box<Drive> {
    let Some(clients) = programs.clients() else {
        return drive;
    };
    Box::new(move |world| -> BoxFuture<'static, Result<(), TestError>> {
        let driving = drive(world);
        Box::pin(both(clients(), driving))
    })
}

/// Makes the scenario generate its plans from the settings.
fn with_plans(
    scenario: ScenarioBuilder,
    name: &'static str,
    settings: Settings,
    hosts: &[&'static str],
    services: &Services,
    policy: &Arc<Policy>,
) -> ScenarioBuilder {
    #[cfg(feature = "library")]
    let scenario = settings.upgrade.check_in(scenario);
    let specification = Arc::new(settings.resolve(name, hosts.to_vec(), services.has_processes));
    let (planner, actions) = (specification.clone(), specification.clone());
    let syntax = policy.syntax;
    specification
        .allow_for_faults(scenario)
        .policy(policy.clone())
        .with_actions(move |action| actions.knows_action(action, syntax))
        .nodes_min(specification.nodes)
        .controls_faults(services.controls_faults)
        .plan(move |plan| planner.fill_plan(plan))
        .premises(move |seed| specification.premises(name, seed))
}

/// Makes the scenario set up each node, and start its program.
fn with_nodes(
    scenario: ScenarioBuilder,
    nodes: u32,
    programs: &Programs,
    services: Services,
    file_system: FileSystem,
    monitor: &Arc<Monitor>,
) -> ScenarioBuilder {
    let start = programs.starter();
    let install = services.installer(programs.host_names(), programs.nodes_before_hosts(), nodes);
    let (monitor, files) = (monitor.clone(), monitor.clone());
    scenario
        .read_files(move || {
            let read = files.installed_files();
            files.forget_installed_files();
            read
        })
        .after_boot(move |runtime: &SimRuntime| {
            monitor.install();
            if file_system != FileSystem::default() {
                runtime.files().set_file_system(file_system);
            }
            install(runtime);
            start(runtime)
        })
}
