//! Runs the body of an unchanged `#[tokio::test]` for many seeds, and then once on tokio.
//!
//! That last run keeps the command from hiding a failure of `cargo test`, as of a test that depends on the
//! date, or on the time that its code takes.
//!
//! Such a test was not written for the simulator, so a limit of the simulator must not fail it. Most
//! limits end a run as soon as it reaches them. The others, such as a real signal or an assertion on the
//! time that code takes, fail the body in every seed, and tokio then decides.

use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::Pin;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use serde::{Deserialize, Serialize};

use super::failure::describe;
use super::results_file::{self, Entry, RunCounts};
use super::runs::{Checks, Prepared, Runs, expect_relayed};
use super::scratch::Scratch;
use super::summary::{inconclusive, note};
use super::test::this_test;
use super::variables::{named_capsule, named_seed, named_seeds, variable};
use super::ways::{Purpose, RunOptions, SEEDS, Way, boxed};
use crate::plan::{Order, Plan};
use crate::record::{Origin, Outcome};
use crate::run::BoxFuture;
use crate::run::isolation::{
    IsolationError, Separation, assume_one_case, is_crowded_inner, is_echo, relay, test_name,
};
use crate::run::panic::mentions_limit;
use crate::run::runtime::SimRuntime;
use crate::run::runtime::ownership::end_test;
use crate::search::confirmation::confirm;
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};

/// The environment variable that `cargo steadfast` sets for `--explore`.
const EXPLORE_VARIABLE: &str = "STEADFAST_EXPLORE";

/// The one in which it passes the allowed sites of each package, as JSON.
const ALLOWED_VARIABLE: &str = "STEADFAST_ALLOW_SITES";

/// The CPU time after which a test starts no further seed. Unlike the elapsed time, it does not depend
/// on the other tests.
const BUDGET: Duration = Duration::from_millis(500);

/// The same for a runtime with several threads, whose seeds differ more.
const MULTI_THREAD_BUDGET: Duration = Duration::from_secs(2);

/// The seeds that show whether a body can pass at all. They have every order.
const PROBES: Range<u64> = 0..16;

/// The CPU time after which no further one of those starts.
const PROBING_MAX: Duration = Duration::from_secs(5);

/// The simulated time within which a body must return.
const DURATION: Duration = Duration::from_secs(600);

/// The real time that one run may take.
const RUN_MAX: Duration = Duration::from_secs(10);

/// The time that tokio has for a body that fails in every seed, and so may well hang.
const TOKIO_MAX: Duration = Duration::from_secs(60);

type Body = Pin<Box<dyn Future<Output = Result<(), String>>>>;

/// The orders that the seeds of a test have. They change with every seed, because a slow test has few.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Orders {
    /// That of tokio's `current_thread` runtime.
    CurrentThread,
    /// That, and in three of four seeds another one.
    Explored,
    /// Those of a runtime with one worker beside the body. No task interrupts another.
    OneWorker,
    /// Those of a runtime with several workers.
    MultiThread,
}

impl Orders {
    const fn of_seed(self, seed: u64) -> Order {
        use Order::{FirstIn, RankedTasks, RankedWakeUps, Stalling, Uniform};
        let cycle: &[Order] = match self {
            Self::CurrentThread => &[FirstIn],
            Self::Explored => &[FirstIn, RankedWakeUps, RankedTasks, Uniform],
            // A test that relies on the order of its spawns passes at least under `FirstIn`.
            Self::OneWorker | Self::MultiThread => &[
                Uniform,
                RankedWakeUps,
                RankedTasks,
                Stalling,
                FirstIn,
                RankedWakeUps,
                RankedTasks,
                Stalling,
            ],
        };
        cycle[(seed % cycle.len() as u64) as usize]
    }

    fn add_to(self, plan: &mut Plan) {
        plan.order = self.of_seed(plan.seed);
        if self == Self::MultiThread {
            plan.preemption = plan.order.preemption();
        }
    }

    /// Returns `true` if the body would have a thread of its own.
    const fn has_workers(self) -> bool {
        matches!(self, Self::OneWorker | Self::MultiThread)
    }

    /// Returns the CPU time after which a test starts no further seed.
    const fn budget(self) -> Duration {
        if self.has_workers() {
            MULTI_THREAD_BUDGET
        } else {
            BUDGET
        }
    }
}

/// A `#[tokio::test]`.
pub struct ExistingTest {
    /// Whether its runtime has several threads.
    pub is_multi_thread: bool,
    /// The number of its workers, if it chooses one.
    pub worker_threads: Option<usize>,
    /// Starts its body on a node.
    pub body: Box<dyn Fn() -> Body + Send + Sync>,
    /// Starts the driver of its paused clock, which is no task. That ends with the body.
    pub clock: fn() -> BoxFuture<'static, ()>,
    /// Runs its body on tokio, and panics if it fails.
    pub on_tokio: Box<dyn FnOnce() + Send>,
}

impl ExistingTest {
    /// Runs the test.
    ///
    /// # Panics
    ///
    /// Panics if it fails or is inconclusive.
    #[track_caller]
    pub fn run(self) {
        let Self {
            is_multi_thread,
            worker_threads,
            body,
            clock,
            on_tokio,
        } = self;
        let mut test = this_test().nodes(1).no_faults().no_census();
        test.policy.allowed = allowed_sites();
        let orders = match (is_multi_thread, variable(EXPLORE_VARIABLE)) {
            (true, _) if worker_threads == Some(1) => Orders::OneWorker,
            (true, _) => Orders::MultiThread,
            (false, Some(_)) => Orders::Explored,
            (false, None) => Orders::CurrentThread,
        };
        let test = test.duration(DURATION);
        let test = test.plan(move |plan| orders.add_to(plan));
        let scratch = Scratch::default();
        let own = scratch.clone();
        let test = test.client("test", move || run_body(body(), own.clone()));
        let drive = boxed(move |_| async move {
            clock().await;
            Ok(())
        });
        let way = WithFallback {
            orders,
            scratch,
            on_tokio,
        };
        test.execute(way, drive);
    }
}

/// Records that the calling `#[tokio::test]` is not simulated.
pub fn note_test_on_tokio(reason: &str) {
    results_file::record(&Entry::OnTokio { reason });
}

fn allowed_sites() -> Vec<&'static str> {
    let text = variable(ALLOWED_VARIABLE).unwrap_or_else(|| "{}".to_owned());
    let mut sites: BTreeMap<String, Vec<String>> = serde_json::from_str(&text)
        .unwrap_or_else(|error| panic!("{ALLOWED_VARIABLE} is invalid: {error}"));
    let own = variable("CARGO_PKG_NAME").and_then(|package| sites.remove(&package));
    Vec::from_iter(own.into_iter().flatten().map(|site| &*site.leak()))
}

/// Runs the body, and fixes the verdict when that returns or panics.
async fn run_body(body: Body, scratch: Scratch) -> Result<(), String> {
    scratch.enter();
    let guard = EndOnPanic(SimRuntime::current().expect("a client runs on a node"));
    let result = body.await;
    end_test(&guard.0);
    result
}

/// Without it, a task that the body's panic has disconnected could be reported instead of that panic.
struct EndOnPanic(SimRuntime);

impl Drop for EndOnPanic {
    fn drop(&mut self) {
        if thread::panicking() {
            end_test(&self.0);
        }
    }
}

/// The result of the simulated runs.
#[derive(Serialize, Deserialize)]
enum Exploration {
    /// The runs have given a verdict. Unless they have passed, there is a report.
    Decided {
        counts: RunCounts,
        report: Option<String>,
    },
    /// A run has reached a limit of the simulator, for this reason.
    Unsupported(String),
    /// The body has failed in this run, and in all others that were tried.
    NeverPasses(Box<PlannedRun>),
}

/// Explores the seeds, and then calls the function that runs the test on tokio.
struct WithFallback {
    orders: Orders,
    scratch: Scratch,
    on_tokio: Box<dyn FnOnce() + Send>,
}

impl Way for WithFallback {
    type Output = ();

    const PURPOSE: Purpose = Purpose::ExistingTest;

    fn run(self, test: Prepared, _defaults: RunOptions) {
        let Self {
            orders,
            scratch,
            on_tokio,
        } = self;
        let runs = test.into_runs(Checks {
            stored: Vec::new(),
            seeds: None,
            jobs: None,
            // There are no faults or operations to remove.
            shrink: Some(Duration::ZERO),
            check_determinism: false,
            watchdog: Some(Watchdog::new(RUN_MAX)),
        });
        // The outer process then finds that it has no inner one, and runs the test on tokio.
        if is_crowded_inner() {
            return;
        }
        assume_one_case();
        let explore = |separation| scratch.provide(|| runs.explore(orders, separation));
        match expect_relayed(relay(explore)) {
            Exploration::Decided { counts, report } => {
                results_file::record(&Entry::Simulated(counts));
                if let Some(report) = report {
                    panic!("\n{report}\n");
                }
                // The user is replaying a failure of the simulator.
                if named_seed().is_none() {
                    note("the simulated runs have passed; what follows is the run on tokio");
                    on_tokio();
                }
            }
            Exploration::Unsupported(reason) => {
                note_test_on_tokio(&reason);
                note(&format!(
                    "what follows is the run on tokio, because {reason}"
                ));
                on_tokio();
            }
            Exploration::NeverPasses(planned) => {
                // The inner process gets here only if the outer one has seen tokio fail too.
                if !is_echo() && passes_in_time(on_tokio) {
                    return note_test_on_tokio("it passes on tokio, but in no simulated run");
                }
                let describe = |_| scratch.provide(|| Ok(runs.report(orders, *planned)));
                let report = expect_relayed(relay(describe));
                let counts = RunCounts {
                    runs: 1,
                    discarded: 0,
                };
                results_file::record(&Entry::Simulated(counts));
                panic!("\n{report}\n");
            }
        }
    }
}

/// Returns the CPU time of the runs that this process has completed.
fn time_of_runs() -> Duration {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("the argument is valid");
    let total = (usage.user_time() + usage.system_time()).num_microseconds();
    Duration::from_micros(total.unsigned_abs())
}

/// Runs a test on a thread that is left behind if it hangs.
#[expect(clippy::disallowed_methods, reason = "this run is not simulated")]
fn passes_in_time(test: Box<dyn FnOnce() + Send>) -> bool {
    let (passed, result) = mpsc::channel();
    let thread = thread::Builder::new().name(test_name().unwrap_or_default());
    let run = move || {
        test();
        passed.send(())
    };
    // A panic drops the sender.
    thread.spawn(run).is_ok() && result.recv_timeout(TOKIO_MAX).is_ok()
}

/// The result of one run.
enum Attempt {
    Passed,
    /// It has passed only without task switches, which the test notices.
    Discarded,
    /// An error or a panic of a task was lost.
    Lost(Box<PlannedRun>),
    BodyFailed(Box<PlannedRun>),
    Unsupported(String),
}

impl Runs {
    fn explore(&self, orders: Orders, separation: Separation) -> Result<Exploration, String> {
        if separation == Separation::Thread {
            let reason = "its harness cannot run it in a process of its own";
            return Ok(Exploration::Unsupported(reason.to_owned()));
        }
        let scenario = &self.test.scenario;
        let capsule = named_capsule(scenario.name());
        let named = capsule.map(|stored| stored.plan.seed..stored.plan.seed.saturating_add(1));
        let (seeds, budget) = match named.or_else(named_seeds) {
            Some(seeds) => (seeds, Duration::MAX),
            None => (SEEDS, orders.budget()),
        };
        let start = time_of_runs();
        let mut counts = RunCounts::default();
        let mut first_limit = None;
        for seed in seeds {
            let is_first = counts.runs == 0;
            counts.runs += 1;
            // One run shows what the test prints.
            match self.attempt(orders, seed, !is_first)? {
                Attempt::Passed => {}
                Attempt::Discarded => counts.discarded += 1,
                Attempt::Unsupported(reason) if is_first => {
                    return Ok(Exploration::Unsupported(reason));
                }
                // Only some paths reach this limit, and another one may fail.
                Attempt::Unsupported(reason) => {
                    first_limit.get_or_insert_with(|| format!("in seed {seed}, {reason}"));
                }
                Attempt::BodyFailed(planned) if is_first && !self.can_pass(orders, seed)? => {
                    return Ok(Exploration::NeverPasses(planned));
                }
                Attempt::BodyFailed(planned) | Attempt::Lost(planned) => {
                    let report = Some(self.report(orders, *planned));
                    return Ok(Exploration::Decided { counts, report });
                }
            }
            if time_of_runs() - start >= budget {
                break;
            }
        }
        if let Some(reason) = first_limit {
            return Ok(Exploration::Unsupported(reason));
        }
        let no_further_runs = (SEEDS.start, None);
        let examined = self.examine(self.watchdog, |examiner| {
            examiner.examine(no_further_runs, Vec::new())
        })?;
        let doubts = examined.doubts;
        let report = (!doubts.is_empty()).then(|| inconclusive(scenario.name(), &doubts));
        Ok(Exploration::Decided { counts, report })
    }

    /// Returns `true` if the body passes with another seed than `failed`.
    fn can_pass(&self, orders: Orders, failed: u64) -> Result<bool, String> {
        let start = time_of_runs();
        for seed in PROBES.filter(|seed| *seed != failed) {
            let attempt = self.attempt(orders, seed, true)?;
            if let Attempt::Passed | Attempt::Discarded | Attempt::Lost(_) = attempt {
                return Ok(true);
            }
            if time_of_runs() - start >= PROBING_MAX {
                break;
            }
        }
        Ok(false)
    }

    /// Runs a seed, and confirms its failure.
    fn attempt(&self, orders: Orders, seed: u64, is_silent: bool) -> Result<Attempt, String> {
        let plan = self.test.scenario.plan(seed);
        let attempt = self.attempt_plan(orders, &plan, is_silent)?;
        if let Attempt::Passed | Attempt::Unsupported(_) = attempt {
            return Ok(attempt);
        }
        let repeat = |plan: &Plan| self.attempt_plan(orders, plan, true);
        let has_passed = |attempt: &Attempt| matches!(attempt, Attempt::Passed);
        let deciding = confirm(&plan, attempt, repeat, has_passed)?;
        if has_passed(&deciding) {
            return Ok(Attempt::Discarded);
        }
        Ok(deciding)
    }

    fn attempt_plan(
        &self,
        orders: Orders,
        plan: &Plan,
        is_silent: bool,
    ) -> Result<Attempt, String> {
        let watchdog = Watchdog {
            is_silent,
            ..self.watchdog
        };
        self.test.monitor.take_remarks();
        let scenario = &*self.test.scenario;
        let planned = match run_isolated(scenario, Source::Plan(plan), Keep::Report, watchdog) {
            Ok(planned) => Box::new(planned),
            // A test can send such a signal to its own process.
            Err(error @ IsolationError::Killed { .. }) => {
                return Ok(Attempt::Unsupported(error.to_string()));
            }
            Err(error) => return Err(error.to_string()),
        };
        if self.needs_logs(&planned) {
            return self.attempt_plan(orders, plan, true);
        }
        let outcome = &planned.run.report.outcome;
        if mentions_limit(&format!("{outcome:?}")) {
            let reason = "it needs the reactor of a real runtime";
            return Ok(Attempt::Unsupported(reason.to_owned()));
        }
        // The run has lost this before it has reached any limit, or it would have ended there.
        if matches!(outcome, Outcome::Violated(violation) if violation.origin() == Some(Origin::Program))
        {
            return Ok(Attempt::Lost(planned));
        }
        let mut remarks = self.test.monitor.remarks().into_iter();
        if let Some(limit) = remarks.find(|remark| remark.is_limit) {
            // Further lines have advice for other kinds of tests.
            let reason = limit.text.lines().next().unwrap_or_default();
            return Ok(Attempt::Unsupported(reason.to_owned()));
        }
        // A correct test can spin until another thread sets a flag.
        if outcome.has_timed_out() && (plan.seed == SEEDS.start || orders.has_workers()) {
            let reason = format!("a simulated run takes over {RUN_MAX:?}");
            return Ok(Attempt::Unsupported(reason));
        }
        if *outcome == Outcome::Passed {
            return Ok(Attempt::Passed);
        }
        Ok(Attempt::BodyFailed(planned))
    }

    fn report(&self, orders: Orders, planned: PlannedRun) -> String {
        let (order, seed) = (planned.plan.order, planned.plan.seed);
        let mut failure = self.failure(planned, Some(seed), self.watchdog);
        if orders == Orders::Explored && order != Order::FirstIn {
            let remark = "in this run, the order of the tasks is not that of `current_thread`";
            failure.remarks.push(remark.to_owned());
        }
        describe(&failure)
    }
}
