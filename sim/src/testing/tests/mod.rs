//! A simulated test passes, or fails with its seed and reproduction instructions.

mod broken_releases;
mod dependencies;
mod determinism;
mod failure;
mod kept;
mod obligations;
mod premises;
mod production;
mod recommended;
mod recovery;
mod shorthands;
mod upgrade;
mod ways;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process;
use std::sync::Mutex;
use std::time::Duration;

use proptest::collection::vec;
use proptest::test_runner::{Config, TestError as CaseError, TestRunner};
use steadfast::process::{Context, ExitReason, Node, ProcessSpec};
use steadfast::runtime::{Clock as _, Incarnation, NodeId, Spawner as _, TaskHandle};
use steadfast::supervision::ChildSpec;
use steadfast::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions};
use steadfast::{SystemBuilder, SystemError};

use super::{Test, test, this_test};
use crate::fault::Episode;
use crate::plan::Plan;
use crate::report::LINES_MAX;
use crate::run::{TestError, World};
use crate::trace::fixture::{CRASH, on_node};
use crate::{ScenarioBuilder, Simulated as _, assert_passes, assert_trace_snapshot};

pub(super) const SECOND: Duration = Duration::from_secs(1);

/// Returns a test of one node and one seed, without shrinking.
fn quick() -> Test {
    this_test()
        .no_faults()
        .nodes(1)
        .seeds(0..1)
        .shrink(Duration::ZERO)
}

pub(super) fn crash(node: u32, time: Range<Duration>) -> Episode {
    on_node(CRASH, node, time)
}

/// A workload that only sleeps.
async fn idle(world: World, time: Duration) -> Result<(), TestError> {
    world.sleep(time).await;
    Ok(())
}

/// A workload that only records a note.
async fn note(world: World, text: &'static str) -> Result<(), TestError> {
    world.note(text);
    Ok(())
}

/// Returns the message that a test panics with, or `None` if it passes.
fn failure_if_any(run: impl FnOnce()) -> Option<String> {
    let payload = catch_unwind(AssertUnwindSafe(run)).err()?;
    let text = payload
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| payload.downcast_ref::<&str>().copied());
    Some(text.unwrap().trim().to_owned())
}

pub(super) fn failure(run: impl FnOnce()) -> String {
    failure_if_any(run).expect("the test fails")
}

impl Test {
    /// Runs a test that must fail, and returns its report.
    fn failure<F>(self, body: impl Fn(World) -> F + Send + Sync + 'static) -> String
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        failure(|| self.run(body))
    }
}

#[track_caller]
pub(super) fn assert_fails(parts: &[&str], run: impl FnOnce()) {
    assert_contains(&failure(run), parts);
}

/// Asserts that `text` contains each of `parts`.
#[track_caller]
pub(super) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[track_caller]
fn assert_starts_with(text: &str, start: &str) {
    assert!(text.starts_with(start), "{start}: {text}");
}

/// Returns the rest of the line that begins with `start`.
fn after<'a>(text: &'a str, start: &str) -> &'a str {
    let mut lines = text.lines();
    let found = lines.find_map(|line| line.trim().strip_prefix(start));
    found.unwrap_or_else(|| panic!("no {start:?}: {text}"))
}

/// Runs another test, and returns the part of its stderr that the harness does not capture.
fn stderr_of(name: &str) -> String {
    let mut command = process::Command::new(std::env::current_exe().unwrap());
    let output = command.arg(name).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Runs another test, and returns its stdout and stderr.
fn output_of(name: &str) -> String {
    let mut command = process::Command::new(std::env::current_exe().unwrap());
    let output = command.args([name, "--show-output"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn failure_names_its_seed_and_the_command() {
    let text = test("fails")
        .no_faults()
        .seeds(0..20)
        .failure(|world| async move {
            world.note("the story so far");
            if world.plan().seed == 13 {
                Err("thirteen")?;
            }
            Ok(())
        });
    assert_starts_with(&text, "fails seed 13: violated");
    assert_contains(&text, &["thirteen", "the story so far"]);
    assert!(text.lines().count() <= LINES_MAX);
    let name = "testing::tests::failure_names_its_seed_and_the_command";
    let flags = "--exact --include-ignored";
    let command = format!("STEADFAST_SEED=13 cargo test -p steadfast-sim {name} -- {flags}");
    assert_eq!(text.lines().last(), Some(command.as_str()), "{text}");
}

#[test]
fn panic_in_the_test_body_fails_the_test() {
    let text = test("panics")
        .no_faults()
        .seeds(4..5)
        .failure(|world| async move {
            assert!(!world.is_up(NodeId(1)), "n1 is up");
            Ok(())
        });
    assert_starts_with(&text, "panics seed 4: panicked\n  n1 is up\n  at ");
}

#[test]
fn failure_is_announced_once_on_the_uncaptured_stderr() {
    let text = stderr_of("panic_in_the_test_body_fails_the_test");
    let line = "note: panics seed 4: panicked: n1 is up\n";
    assert_eq!(text.matches(line).count(), 1, "{text}");
}

#[test]
fn report_of_diverging_runs_keeps_both_failures() {
    let test = test("diverges")
        .no_faults()
        .seeds(0..1)
        .shrink(Duration::ZERO);
    let text = test.failure(|world| async move {
        world.note(format!("process {}", process::id()));
        assert!(!world.is_up(NodeId(1)), "n1 is up");
        Ok(())
    });
    assert_starts_with(&text, "diverges seed 0: diverged");
    let own = concat!("\n    n1 is up\n    at ", file!(), ":");
    assert_eq!(text.matches(own).count(), 2, "{text}");
    let parts = ["likely causes: real I/O", "`.check_determinism()`"];
    assert_contains(&text, &parts);
}

#[test]
fn trace_is_compared_with_its_snapshot() {
    let one_process = || {
        test("kept").no_faults().nodes(1).boot(|node| async move {
            let spec = ProcessSpec::new("root");
            node.start(spec, |_| async {})?;
            Ok(())
        })
    };
    assert_trace_snapshot!(one_process(), seed = 1);
    assert_trace_snapshot!(
        "kept_with_a_note",
        one_process().trace(1, |world| note(world, "driven"))
    );
}

#[test]
fn trace_includes_boot_faults_and_settling() {
    let millis = Duration::from_millis;
    let crash = move |seed| crash(1, millis(100 + seed)..millis(200 + seed));
    let text = test("takes part")
        .nodes(1)
        .plan(|plan| plan.limits.safety = Duration::from_secs(1))
        .faults(move |seed| vec![crash(seed)])
        .boot(app)
        .settle(|world| note(world, "settled"))
        .trace(7, |world| note(world, "driven"));
    assert_contains(&text, &["driven", "crash", "settled", "root spawned"]);
    assert_eq!(text.matches("root spawned").count(), 2, "{text}");
    assert_contains(&text, &["+0.107"]);
}

#[test]
fn unfinished_test_body_fails_and_names_the_limit() {
    let late = test("late")
        .no_faults()
        .seeds(0..3)
        .failure(|world| async move {
            world.sleep(20 * SECOND).await;
            Err("this must fail")?
        });
    let hangs = failure(|| {
        let log = test("hangs").no_faults().duration(SECOND);
        drop(log.trace(0, |_| std::future::pending()));
    });
    let limits = [("late seed 0", "10s", late), ("hangs seed 0", "1s", hangs)];
    for (name, limit, text) in limits {
        assert_starts_with(&text, name);
        let after = format!("did not finish within {limit} of simulated time: plan.limits.safety");
        let parts = [
            "the workload did not finish",
            &after,
            ".duration(",
            ".endless()",
            "the test body is waiting for",
        ];
        assert_contains(&text, &parts);
    }
}

#[test]
fn stalled_plan_of_a_scenario_names_the_remedy() {
    let scenario = ScenarioBuilder::new("hangs", "its body never returns")
        .drive_must_end(true)
        .drive(|_| std::future::pending())
        .build();
    let text = failure(|| assert_passes(&*scenario, &Plan::new("hangs", 0, 1)));
    assert_contains(&text, &["plus a grace period", ".duration("]);
}

#[test]
fn fixed_stored_run_gets_the_full_duration() {
    let mut plan = Plan::new("repaired", 0, 3);
    plan.limits.safety = Duration::from_millis(100);
    let stored = serde_json::to_string(&plan).unwrap();
    let repaired = || test("repaired").no_faults().seeds(0..1).replay(&stored);
    let ends_after = |time| repaired().run(move |world| idle(world, time));
    ends_after(SECOND);
    let too_late = failure(|| ends_after(20 * SECOND));
    assert_contains(&too_late, &["the workload did not finish"]);
}

#[test]
fn error_at_the_time_limit_fails_the_test() {
    let at_the_end = |world: World| async move {
        world.sleep_until(world.plan().limits.safety).await;
        Err("claimed at the end")?
    };
    let in_its_own_time = |world: World| async move {
        world.sleep(world.plan().limits.safety).await;
        Err("claimed at the end")?
    };
    let short = |name| test(name).no_faults().duration(SECOND);
    let parts = ["claimed at the end"];
    assert_fails(&parts, || short("at_the_end").run(at_the_end));
    assert_fails(&parts, || short("in_its_own_time").run(in_its_own_time));
    test("slept_through")
        .no_faults()
        .seeds(0..3)
        .run(|world| idle(world, 10 * SECOND));
}

#[test]
fn endless_test_body_may_outlast_the_run() {
    let busy = test("busy").no_faults().seeds(0..3).endless();
    busy.run(|world| async move {
        loop {
            world.sleep(SECOND / 10).await;
        }
    });
}

#[test]
fn nodes_that_do_not_settle_fail_and_name_the_limit() {
    let torn = test("torn").no_faults().duration(SECOND);
    let text = failure(|| torn.settle(|_| std::future::pending()).run_programs());
    let parts = [
        "had not converged",
        "after 30s",
        "plan.limits.liveness",
        "`settle` counts",
    ];
    assert_contains(&text, &parts);
}

/// The context in which a panic occurs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PanicSite {
    /// A standalone, unmonitored process.
    Process,
    /// The same, when its node stops.
    ProcessAtStop,
    /// A process that its starter monitors.
    Monitored,
    /// A process that is linked to another one, which traps exits.
    Linked,
    /// A process whose exit is awaited from outside.
    Awaited,
    /// A child of another process.
    Child,
    /// A task of a task supervisor, which reports it.
    Task,
    /// A task that returns its failure to a waiter.
    TaskAwaited,
    /// A task of the runtime whose handle is kept.
    RawTask,
    /// A runtime task whose handle is queried later.
    RawTaskQueried,
    /// A runtime task that is awaited.
    RawTaskAwaited,
}

type Kept = Mutex<Vec<TaskHandle>>;

fn fails() -> impl Future<Output = ()> + Send {
    std::future::poll_fn(|_| panic!("on purpose"))
}

/// Panics only when it is stopped.
async fn fails_at_stop() {
    struct Guard;
    impl Drop for Guard {
        fn drop(&mut self) {
            panic!("on purpose");
        }
    }
    let _guard = Guard;
    std::future::pending::<()>().await;
}

async fn serve(context: Context, site: PanicSite) -> Result<(), TestError> {
    let node = context.node().clone();
    let runtime = context.simulator().clone();
    let spec = || ProcessSpec::new("request");
    match site {
        PanicSite::Process => drop(node.start(spec(), |_| fails())?),
        PanicSite::ProcessAtStop => drop(node.start(spec(), |_| fails_at_stop())?),
        PanicSite::Monitored => drop(context.monitor(node.start(spec(), |_| fails())?)),
        PanicSite::Linked => {
            context.trap_exit(true);
            context.link(node.start(spec(), |_| fails())?);
        }
        PanicSite::Awaited => drop(node.exited(node.start(spec(), |_| fails())?).await),
        PanicSite::Child => drop(context.spawn_child(spec(), |_| fails())?),
        PanicSite::Task | PanicSite::TaskAwaited => {
            let tasks = TaskSupervisor::start(&node, "tasks", TaskSupervisorOptions::default())?;
            if site == PanicSite::Task {
                tasks.start_child(&context, "request", |_| fails())?;
            } else {
                let task = tasks.spawn_async_nolink(&context, "request", |_| fails())?;
                assert!(task.wait(SECOND).await.is_err());
            }
        }
        PanicSite::RawTask | PanicSite::RawTaskQueried | PanicSite::RawTaskAwaited => {
            let task = runtime.spawn("request".into(), fails());
            if site == PanicSite::RawTaskAwaited {
                task.ended().await;
            }
            runtime.sleep(SECOND / 10).await;
            if site == PanicSite::RawTaskQueried {
                assert!(task.end().is_some());
            }
            runtime.shared_state::<Kept>().lock().unwrap().push(task);
        }
    }
    runtime.sleep(SECOND / 2).await;
    Ok(())
}

/// Runs a test with a concurrent panic and returns its failure message, if any.
fn run_with_panic(test: Test, site: PanicSite) -> Option<String> {
    let boot = move |node: Node| async move {
        node.start(ProcessSpec::new("server"), move |context| async move {
            serve(context, site).await.unwrap();
        })?;
        Ok(())
    };
    failure_if_any(|| {
        let test = test.no_faults().nodes(1).seeds(0..2).duration(SECOND);
        test.boot(boot).run_programs();
    })
}

#[test]
fn every_panic_fails_the_test_with_its_location_unless_that_is_allowed() {
    for site in [
        PanicSite::Process,
        PanicSite::ProcessAtStop,
        PanicSite::Monitored,
        PanicSite::Linked,
        PanicSite::Awaited,
        PanicSite::Child,
        PanicSite::Task,
        PanicSite::TaskAwaited,
        PanicSite::RawTask,
        PanicSite::RawTaskQueried,
        PanicSite::RawTaskAwaited,
    ] {
        let text = run_with_panic(test("beside"), site);
        let text = text.unwrap_or_else(|| panic!("{site:?} passes"));
        assert_starts_with(&text, "beside seed 0: panicked\n  on purpose\n");
        assert_contains(&text, &[concat!("\n  at ", file!(), ":")]);
        let allowing = test("beside").allow_site("panic at tests/mod.rs");
        assert_eq!(run_with_panic(allowing, site), None, "{site:?}");
    }
}

#[test]
fn unobserved_panic_names_its_process() {
    for site in [PanicSite::Process, PanicSite::ProcessAtStop] {
        let text = run_with_panic(test("beside"), site).unwrap();
        assert_contains(&text, &["(request), a process that is neither"]);
    }
}

#[test]
fn property_is_shrunk_to_its_smallest_case() {
    let config = Config {
        cases: 50,
        failure_persistence: None,
        ..Config::default()
    };
    let property = |numbers: Vec<u32>| {
        let test = test("property")
            .no_faults()
            .nodes(1)
            .seeds(0..1)
            .duration(SECOND);
        test.run(move |_| {
            // Only the closure knows the case; the plan is always the same.
            let fits = numbers.iter().all(|number| *number < 500);
            async move { if fits { Ok(()) } else { Err("too large")? } }
        });
        Ok(())
    };
    let mut runner = TestRunner::new(config);
    let failed = runner.run(&vec(0..1_000_u32, 0..6), property);
    let Err(CaseError::Fail(reason, smallest)) = failed else {
        panic!("{failed:?}");
    };
    assert_eq!(smallest, [500]);
    assert!(reason.message().contains("too large"), "{reason}");
}

#[test]
fn test_whose_plan_depends_on_the_process_runs_in_its_own() {
    let own = process::id();
    for _ in 0..3 {
        test("drawn")
            .no_faults()
            .no_census()
            .seeds(0..3)
            .plan(move |plan| plan.limits.records_max += u64::from(own))
            .run(move |_| async move {
                assert_eq!(process::id(), own);
                Ok(())
            });
    }
}

/// An application that works on any runtime.
async fn app(node: Node) -> Result<(), TestError> {
    node.start(ProcessSpec::new("root"), |_| std::future::pending::<()>())?;
    Ok(())
}

#[test]
fn application_starts_on_every_node() {
    let log = test("app").nodes(2).boot(app).event_log(0);
    for node in ["n1", "n2"] {
        let started = |line: &str| line.contains(node) && line.contains("root");
        assert!(log.lines().any(started), "{log}");
    }
}

/// A service with names and a replicated store.
fn service(system: SystemBuilder) -> SystemBuilder {
    system
        .names("jobs")
        .store()
        .worker("worker", async |context: Context| {
            let name = context.id().node.to_string();
            context.register("jobs", name).await?;
            std::future::pending::<Result<(), SystemError>>().await
        })
}

#[test]
fn systems_share_names_and_locks_and_restart_after_a_crash() {
    let millis = Duration::from_millis;
    let crash = move |seed| crash(2, millis(3_000 + seed)..millis(4_000 + seed));
    test("system")
        .seeds(0..4)
        .duration(SECOND * 30)
        .faults(move |seed| vec![crash(seed)])
        .system(service)
        .run(|world| async move {
            for _ in 0..2 {
                let two = world.system(NodeId(2)).await;
                let three = world.system(NodeId(3)).await;
                let held = two.lock("archive", SECOND * 5).await?;
                assert!(
                    three.lock("archive", SECOND / 10).await.is_err(),
                    "held twice"
                );
                held.release().await?;
                let names = three.registry()?;
                let holder = || names.whereis("jobs", "n2").ok().flatten();
                let incarnation = world.incarnation(NodeId(2));
                let found = || holder().map(|process| process.incarnation) == incarnation;
                assert!(world.until(SECOND * 10, found).await, "{:?}", holder());
                world.sleep_until(SECOND * 5).await;
            }
            assert_eq!(world.incarnation(NodeId(2)), Some(Incarnation(2)));
            Ok(())
        });
}

#[test]
fn failed_start_fails_a_test_without_faults() {
    let fails = |system: SystemBuilder| {
        let child = ChildSpec::worker("worker", |_| async {
            ExitReason::failed("no configuration")
        });
        system.child(child.acknowledged(SECOND))
    };
    let test = test("bad_start").no_faults().seeds(0..1).system(fails);
    let text = test.failure(|world| idle(world, SECOND));
    assert_contains(&text, &["the application did not start"]);
}
