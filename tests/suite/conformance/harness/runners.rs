//! Runs a case on tokio and in simulation.

use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::runtime::tokio::{LocalNetwork, TokioRuntime};
use steadfast_sim::check::{Findings, standard};
use steadfast_sim::trace::Record;
use steadfast_sim::{BoxFuture, TestError, World};

use super::bench::Bench;
use super::cluster::{Cluster, SCHEDULES};
use super::journal::{Journal, last_lines};
use super::recording_runtime::RecordingRuntime;

/// Generates a module with a test of each named case, which `$runner` runs.
macro_rules! cases_in {
    ($module:ident, $runner:ident; $($case:ident),+) => {
        mod $module {
            $(
                #[test]
                fn $case() {
                    let case = $crate::conformance::harness::boxed(super::$case);
                    $crate::conformance::harness::$runner(&case);
                }
            )+
        }
    };
}
pub(crate) use cases_in;

/// Generates a test of each named case on each runtime.
macro_rules! cases {
    ($($case:ident),+ $(,)?) => {
        $crate::conformance::harness::cases_in! { tokio, on_tokio; $($case),+ }
        $crate::conformance::harness::cases_in! { simulation, in_simulation; $($case),+ }
    };
}
pub(crate) use cases;

/// Generates a module with a test of each named case on each runtime, for one store engine
/// or registry backend. `$variant.case` supplies the fixture.
macro_rules! cases_on {
    ($module:ident, $variant:expr, $schedules:expr; $($case:ident),+) => {
        mod $module {
            mod tokio {
                use $crate::conformance::harness::{boxed, on_tokio};

                $(
                    #[test]
                    fn $case() {
                        on_tokio(&$variant.case(boxed(super::super::$case)));
                    }
                )+
            }

            mod simulation {
                use $crate::conformance::harness::{boxed, in_simulation_under};

                $(
                    #[test]
                    fn $case() {
                        let case = $variant.case(boxed(super::super::$case));
                        in_simulation_under($schedules, &case);
                    }
                )+
            }
        }
    };
}
pub(crate) use cases_on;

/// Generates tests that run on two tokio threads in real time, for cases that neither
/// measure time nor wait for quiescence.
macro_rules! cases_on_threads {
    ($($case:ident),+ $(,)?) => {
        $crate::conformance::harness::cases_in! { threads, on_threads; $($case),+ }
    };
}
pub(crate) use cases_on_threads;

/// Timeout for awaiting an event in virtual time.
pub(super) const WAIT_LIMIT: Duration = Duration::from_secs(3600);

/// A case with its type erased, so that the code that runs it is compiled once.
pub(crate) type Case<T = Bench> = Arc<dyn Fn(T) -> BoxFuture<'static, ()> + Send + Sync>;

/// Erases the type of a case.
pub(crate) fn boxed<T, F>(case: impl Fn(T) -> F + Send + Sync + 'static) -> Case<T>
where
    F: Future<Output = ()> + Send + 'static,
{
    Arc::new(move |input| Box::pin(case(input)))
}

/// Returns a single-threaded tokio executor whose clock advances only when no task can run.
pub(super) fn paused_executor() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("the executor starts")
}

/// Runs a case on tokio, on one thread with paused time.
pub(crate) fn on_tokio(case: &Case) {
    let journal = Journal::default();
    check_trace(&on_executor(&paused_executor(), &journal, case, WAIT_LIMIT));
}

/// Like [`on_tokio`], but only counts events, so the checkers do not run.
pub(crate) fn on_tokio_counting(case: &Case) {
    let journal = Journal::only_counts();
    on_executor(&paused_executor(), &journal, case, WAIT_LIMIT);
}

/// Runs the standard checkers on a trace recorded on tokio.
pub(super) fn check_trace(records: &[Record]) {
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
pub(crate) fn on_threads(case: &Case) {
    let executor = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_time()
        .build()
        .expect("the executor starts");
    // The checkers do not run, because events from different threads may be recorded out of
    // order.
    let wait_limit = Duration::from_secs(60);
    on_executor(&executor, &Journal::default(), case, wait_limit);
}

fn on_executor(
    executor: &tokio::runtime::Runtime,
    journal: &Journal,
    case: &Case,
    wait_limit: Duration,
) -> Vec<Record> {
    block_on(executor, journal, async {
        let network = LocalNetwork::new();
        let files = tempfile::tempdir().unwrap();
        let runtime = TokioRuntime::builder(NodeId(1))
            .local_network(&network)
            .storage(files.path())
            .build()
            .unwrap();
        let runtime = RecordingRuntime::wrap(runtime, journal.clone());
        let bench = Bench::new(runtime, journal.clone(), wait_limit);
        case(bench.clone()).await;
        bench.finish().await
    })
}

/// Runs `work` to completion, and prints the journal if it panics.
pub(super) fn block_on<F: Future>(
    executor: &tokio::runtime::Runtime,
    journal: &Journal,
    work: F,
) -> F::Output {
    let result = catch_unwind(AssertUnwindSafe(|| executor.block_on(work)));
    result.unwrap_or_else(|_| panic!("the case failed\n{journal}"))
}

/// Runs a case in simulation under several schedules, with the standard checkers.
pub(crate) fn in_simulation(case: &Case) {
    in_simulation_under(SCHEDULES, case);
}

/// Like [`in_simulation`], with the given number of schedules.
pub(crate) fn in_simulation_under(schedules: u64, case: &Case) {
    let case = case.clone();
    Cluster::new(1)
        .drive(move |world| on_first_node(world, case.clone()))
        .passes(schedules);
}

/// Runs a case on a bench on the simulated node `n1`.
pub(super) async fn on_first_node(world: World, case: Case) -> Result<(), TestError> {
    let node = world.node(NodeId(1)).ok_or("n1 is down")?;
    let journal = Journal::default();
    let runtime = RecordingRuntime::wrap(node.runtime().clone(), journal.clone());
    let bench = Bench::new(runtime, journal, WAIT_LIMIT);
    case(bench.clone()).await;
    // The simulator checks its own, more complete trace.
    bench.finish().await;
    Ok(())
}

/// Runs a test that starts its own nodes on one network, on tokio with paused time.
pub(crate) fn on_local_network<F: Future<Output = ()>>(case: impl FnOnce(LocalNetwork) -> F) {
    paused_executor().block_on(case(LocalNetwork::new()));
}
