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
use super::results_file::{self, Entry};
use super::runs::{Checks, Prepared, Runs, expect_relayed};
use super::summary::{inconclusive, note};
use super::test::this_test;
use super::variables::{named_capsule, named_seed, named_seeds, variable};
use super::ways::{Purpose, RunOptions, SEEDS, Way, boxed};
use crate::plan::{Order, Plan, Preemption};
use crate::record::{Origin, Outcome};
use crate::run::BoxFuture;
use crate::run::isolation::{
    IsolationError, Separation, assume_one_case, is_echo, relay, test_name,
};
use crate::run::panic::mentions_limit;
use crate::run::runtime::SimRuntime;
use crate::search::confirmation::{confirm, without_preemption};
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
    /// Those of a runtime with several threads.
    MultiThread,
}

impl Orders {
    const fn of_seed(self, seed: u64) -> Order {
        use Order::{FirstIn, RankedTasks, RankedWakeUps, Stalling, Uniform};
        let cycle: &[Order] = match self {
            Self::CurrentThread => &[FirstIn],
            Self::Explored => &[FirstIn, RankedWakeUps, RankedTasks, Uniform],
            // A test that relies on the order of its spawns passes at least under `FirstIn`.
            Self::MultiThread => &[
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

    /// Returns the CPU time after which a test starts no further seed.
    const fn budget(self) -> Duration {
        match self {
            Self::CurrentThread | Self::Explored => BUDGET,
            Self::MultiThread => MULTI_THREAD_BUDGET,
        }
    }
}

/// A `#[tokio::test]`.
pub struct ExistingTest {
    /// Whether its runtime has several threads.
    pub is_multi_thread: bool,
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
            body,
            clock,
            on_tokio,
        } = self;
        let mut test = this_test().nodes(1).no_faults().no_census();
        test.policy.allowed = allowed_sites();
        let orders = match (is_multi_thread, variable(EXPLORE_VARIABLE)) {
            (true, _) => Orders::MultiThread,
            (false, Some(_)) => Orders::Explored,
            (false, None) => Orders::CurrentThread,
        };
        let test = test.duration(DURATION);
        let test = test.plan(move |plan| orders.add_to(plan));
        let test = test.client("test", move || with_final_verdict(body()));
        let drive = boxed(move |_| async move {
            clock().await;
            Ok(())
        });
        test.execute(WithFallback { orders, on_tokio }, drive);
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

/// Ignores all that happens after the body has returned, because tokio would poll no task again.
async fn with_final_verdict(body: Body) -> Result<(), String> {
    let result = body.await;
    let runtime = SimRuntime::current().expect("a client runs on a node");
    runtime.0.shared.lock().journal.ownership.close();
    result
}

/// The result of the simulated runs.
#[derive(Serialize, Deserialize)]
enum Exploration {
    /// This number of runs has given a verdict. Unless they have passed, there is a report.
    Decided { runs: u64, report: Option<String> },
    /// A run has reached a limit of the simulator, for this reason.
    Unsupported(String),
    /// The body has failed in this run, and in all others that were tried.
    NeverPasses(Box<PlannedRun>),
}

/// Explores the seeds, and then calls the function that runs the test on tokio.
struct WithFallback {
    orders: Orders,
    on_tokio: Box<dyn FnOnce() + Send>,
}

impl Way for WithFallback {
    type Output = ();

    const PURPOSE: Purpose = Purpose::ExistingTest;

    fn run(self, test: Prepared, _defaults: RunOptions) {
        let Self { orders, on_tokio } = self;
        let runs = test.into_runs(Checks {
            stored: Vec::new(),
            seeds: None,
            jobs: None,
            // There are no faults or operations to remove.
            shrink: Some(Duration::ZERO),
            check_determinism: false,
            watchdog: Some(Watchdog::new(RUN_MAX)),
        });
        assume_one_case();
        match expect_relayed(relay(|separation| runs.explore(orders, separation))) {
            Exploration::Decided { runs, report } => {
                results_file::record(&Entry::Simulated { runs });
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
                let report = expect_relayed(relay(|_| Ok(runs.report(orders, *planned))));
                results_file::record(&Entry::Simulated { runs: 1 });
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
        let mut runs = 0;
        for seed in seeds {
            // One run shows what the test prints.
            let failed = match self.attempt(seed, runs > 0)? {
                Attempt::Passed => None,
                Attempt::Unsupported(reason) => return Ok(Exploration::Unsupported(reason)),
                Attempt::BodyFailed(planned) if runs == 0 && !self.can_pass(seed)? => {
                    return Ok(Exploration::NeverPasses(planned));
                }
                Attempt::BodyFailed(planned) | Attempt::Lost(planned) => Some(planned),
            };
            runs += 1;
            if let Some(planned) = failed {
                let report = Some(self.report(orders, *planned));
                return Ok(Exploration::Decided { runs, report });
            }
            if time_of_runs() - start >= budget {
                break;
            }
        }
        let no_further_runs = (SEEDS.start, None);
        let examined = self.examine(self.watchdog, |examiner| {
            examiner.examine(no_further_runs, Vec::new())
        })?;
        let doubts = examined.doubts;
        let report = (!doubts.is_empty()).then(|| inconclusive(scenario.name(), &doubts));
        Ok(Exploration::Decided { runs, report })
    }

    /// Returns `true` if the body passes with another seed than `failed`.
    fn can_pass(&self, failed: u64) -> Result<bool, String> {
        let start = time_of_runs();
        for seed in PROBES.filter(|seed| *seed != failed) {
            if let Attempt::Passed | Attempt::Lost(_) = self.attempt(seed, true)? {
                return Ok(true);
            }
            if time_of_runs() - start >= PROBING_MAX {
                break;
            }
        }
        Ok(false)
    }

    fn attempt(&self, seed: u64, is_silent: bool) -> Result<Attempt, String> {
        let has_passed = |attempt: &Attempt| matches!(attempt, Attempt::Passed);
        let plan = self.test.scenario.plan(seed);
        let attempt = self.attempt_plan(&plan, is_silent)?;
        if has_passed(&attempt) {
            return Ok(attempt);
        }
        // A yield can also block a thread, which is a limit of only that run.
        let repeat = |plan: &Plan| {
            self.test.monitor.take_remarks();
            let attempt = self.attempt_plan(plan, true);
            self.test.monitor.take_remarks();
            attempt
        };
        if matches!(attempt, Attempt::Unsupported(_)) && plan.preemption == Preemption::Switching {
            return repeat(&without_preemption(&plan));
        }
        confirm(&plan, attempt, repeat, has_passed)
    }

    fn attempt_plan(&self, plan: &Plan, is_silent: bool) -> Result<Attempt, String> {
        let watchdog = Watchdog {
            is_silent,
            ..self.watchdog
        };
        let planned = run_isolated(
            &*self.test.scenario,
            Source::Plan(plan),
            Keep::Report,
            watchdog,
        );
        let mut remarks = self.test.monitor.remarks().into_iter();
        if let Some(limit) = remarks.find(|remark| remark.is_limit) {
            return Ok(Attempt::Unsupported(limit.text));
        }
        let planned = match planned {
            Ok(planned) => Box::new(planned),
            // A test can send such a signal to its own process.
            Err(error @ IsolationError::Killed { .. }) => {
                return Ok(Attempt::Unsupported(error.to_string()));
            }
            Err(error) => return Err(error.to_string()),
        };
        if self.needs_logs(&planned) {
            return self.attempt_plan(plan, true);
        }
        let outcome = &planned.run.report.outcome;
        Ok(match outcome {
            Outcome::Passed => Attempt::Passed,
            _ if outcome.has_timed_out() && plan.seed == SEEDS.start => {
                Attempt::Unsupported(format!("a simulated run takes over {RUN_MAX:?}"))
            }
            _ if mentions_limit(&format!("{outcome:?}")) => {
                Attempt::Unsupported("it needs the reactor of a real runtime".to_owned())
            }
            Outcome::Violated(violation) if violation.origin() == Some(Origin::Program) => {
                Attempt::Lost(planned)
            }
            Outcome::Violated(_)
            | Outcome::Stalled { .. }
            | Outcome::Diverged { .. }
            | Outcome::Panicked { .. } => Attempt::BodyFailed(planned),
        })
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
