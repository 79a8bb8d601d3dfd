//! The two runtimes ("worlds") that every case runs on: tokio and the simulator.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::NodeId;
use steadfast::runtime::tokio::{LocalNetwork, TokioRuntime};
use steadfast_sim::check::{Findings, standard};
use steadfast_sim::trace::{Capture, Record};
use steadfast_sim::{BoxFuture, Outcome, Plan, Run, Scenario, SimRuntime, World, run_plan};

use super::bench::Bench;
use super::journal::{Journal, last_lines};
use super::witness::Witness;

/// Generates a test of each named case on each runtime.
macro_rules! cases {
    ($($case:ident),+ $(,)?) => {
        mod tokio {
            $(
                #[test]
                fn $case() {
                    $crate::conformance::harness::on_tokio(super::$case);
                }
            )+
        }

        mod simulation {
            $(
                #[test]
                fn $case() {
                    $crate::conformance::harness::in_simulation(super::$case);
                }
            )+
        }
    };
}
pub(crate) use cases;

/// Generates tests that run on two tokio threads in real time, for cases that neither
/// measure time nor wait for quiescence.
macro_rules! cases_on_threads {
    ($($case:ident),+ $(,)?) => {
        mod threads {
            $(
                #[test]
                fn $case() {
                    $crate::conformance::harness::on_threads(super::$case);
                }
            )+
        }
    };
}
pub(crate) use cases_on_threads;

/// Timeout for awaiting an event in virtual time.
pub(super) const PATIENCE: Duration = Duration::from_secs(3600);

/// Runs a case on tokio, on one thread, with time that moves only when nothing can run.
pub(crate) fn on_tokio<C, F>(case: C)
where
    C: FnOnce(Bench<Witness<TokioRuntime>>) -> F,
    F: Future<Output = ()>,
{
    on_tokio_with(Journal::default(), case);
}

/// As [`on_tokio`], with a journal that only counts, which checks cannot use.
pub(crate) fn on_tokio_counting<C, F>(case: C)
where
    C: FnOnce(Bench<Witness<TokioRuntime>>) -> F,
    F: Future<Output = ()>,
{
    on_tokio_with(Journal::only_counts(), case);
}

fn on_tokio_with<C, F>(journal: Journal, case: C)
where
    C: FnOnce(Bench<Witness<TokioRuntime>>) -> F,
    F: Future<Output = ()>,
{
    let executor = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("an executor needs only memory");
    let records = executor.block_on(on_executor(journal, case, PATIENCE));
    judge(&records);
}

/// Runs the standard checkers on a trace recorded on tokio.
pub(super) fn judge(records: &[Record]) {
    let mut findings = Findings::new();
    for mut checker in standard() {
        for record in records {
            findings.about(checker.name(), Some(record));
            checker.observe(record, &mut findings);
        }
        checker.finish(&mut findings);
    }
    let violations = findings.violations();
    assert!(
        violations.is_empty(),
        "{violations:#?}\n{}",
        last_lines(records)
    );
}

/// Runs a case on two tokio threads in real time. Absence of events is checked only
/// briefly, so false negatives are possible but false positives are not.
pub(crate) fn on_threads<C, F>(case: C)
where
    C: FnOnce(Bench<Witness<TokioRuntime>>) -> F,
    F: Future<Output = ()>,
{
    let executor = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_time()
        .build()
        .expect("two threads can be started");
    // Events from different threads may be recorded out of order, which the standard
    // checkers would report.
    let _unjudged = executor.block_on(on_executor(
        Journal::default(),
        case,
        Duration::from_secs(60),
    ));
}

async fn on_executor<C, F>(journal: Journal, case: C, patience: Duration) -> Vec<Record>
where
    C: FnOnce(Bench<Witness<TokioRuntime>>) -> F,
    F: Future<Output = ()>,
{
    let network = LocalNetwork::new();
    let files = tempfile::tempdir().expect("a folder can be made");
    let runtime = TokioRuntime::builder(NodeId(1))
        .local_network(&network)
        .storage(files.path())
        .build()
        .expect("a runtime with an empty folder can be made");
    let bench = Bench::new(Witness::new(runtime, journal.clone()), journal, patience);
    case(bench.clone()).await;
    bench.finish().await
}

/// Number of schedules per case.
const SCHEDULES: u64 = 10;

/// Runs a case in simulation under several schedules, with the standard checks on.
pub(crate) fn in_simulation<C, F>(case: C)
where
    C: Fn(Bench<Witness<SimRuntime>>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    in_simulation_under(SCHEDULES, case);
}

/// Like [`in_simulation`], with the given number of schedules.
pub(crate) fn in_simulation_under<C, F>(schedules: u64, case: C)
where
    C: Fn(Bench<Witness<SimRuntime>>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    passes_under(schedules, || Case::new(case.clone()));
}

/// Runs a scenario under several schedules; every run must pass.
pub(crate) fn passes_in_simulation<S: Scenario>(scenario: impl Fn() -> S) {
    passes_under(SCHEDULES, scenario);
}

fn passes_under<S: Scenario>(schedules: u64, scenario: impl Fn() -> S) {
    for seed in 0..schedules {
        let scenario = scenario();
        let plan = scenario.plan(seed);
        // A fresh thread, since the standard library seeds its maps once per thread.
        let run = std::thread::scope(|scope| {
            let run = scope.spawn(|| run_plan(&scenario, &plan, Capture::Tail(1000)));
            run.join().expect("a run never panics")
        });
        let Run { report, trace, .. } = run;
        if report.outcome != Outcome::Passed {
            panic!(
                "schedule {seed}: {:?}\n{}",
                report.outcome,
                last_lines(&trace)
            );
        }
    }
}

/// A case as a scenario with one node and no faults. The whole case runs in the drive
/// phase.
struct Case<C> {
    case: C,
    /// Whether the case ran to completion. Unfinished work is dropped when a phase ends.
    finished: Arc<AtomicBool>,
}

impl<C> Case<C> {
    fn new(case: C) -> Self {
        Self {
            case,
            finished: Arc::default(),
        }
    }
}

impl<C, F> Scenario for Case<C>
where
    C: Fn(Bench<Witness<SimRuntime>>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    fn name(&self) -> &'static str {
        "conformance"
    }

    fn story(&self) -> &'static str {
        "one case of the conformance suite"
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut plan = Plan::new(self.name(), seed, 1);
        // Longer than any case takes. Time in which nothing happens costs nothing.
        plan.limits.safety = Duration::from_secs(24 * 3600);
        plan
    }

    fn boot(
        &self,
        _node: Node<SimRuntime>,
        _plan: Arc<Plan>,
    ) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    fn drive(&self, world: World) -> BoxFuture<'static, Result<(), String>> {
        let (case, finished) = (self.case.clone(), self.finished.clone());
        Box::pin(async move {
            let node = world.node(NodeId(1)).ok_or("the node is not up")?;
            let journal = Journal::default();
            let runtime = Witness::new(node.runtime().clone(), journal.clone());
            let bench = Bench::new(runtime, journal, PATIENCE);
            case(bench.clone()).await;
            // The simulator checks its own, more complete trace.
            let _unjudged = bench.finish().await;
            finished.store(true, Ordering::Release);
            Ok(())
        })
    }

    fn settle(&self, _world: World) -> BoxFuture<'static, Result<(), String>> {
        let finished = self.finished.load(Ordering::Acquire);
        let unfinished = "the case takes longer than the run";
        Box::pin(async move { finished.then_some(()).ok_or_else(|| unfinished.to_owned()) })
    }
}
