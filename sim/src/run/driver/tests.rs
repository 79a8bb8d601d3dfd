//! Tests of run execution and outcomes.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use steadfast::failure::Severity;
use steadfast::process::{Node, ProcessSpec};
use steadfast::runtime::{Clock, Identity, Network, NodeId, Port, Timestamp};

use crate::check::{Checker, Findings};
use crate::plan::Plan;
use crate::record::{Run, StallBound};
use crate::run::runtime::{Reseed, SimRuntime};
use crate::run::scenario::ScenarioBuilder;
use crate::run::script::{events, of_node, script};
use crate::trace::fixture::{CRASH, on_node};
use crate::trace::{NetEvent, Phase, Record, RunEvent, TraceEvent};

const SECOND: Duration = Duration::from_secs(1);

fn plan(nodes: u32) -> Plan {
    let mut plan = Plan::new("script", 7, nodes);
    plan.limits.safety = SECOND;
    plan
}

/// Every node responds to each message and periodically sends to the next node.
fn gossip() -> ScenarioBuilder {
    script().process(|context| async move {
        let runtime = context.runtime().clone();
        let Ok(mut inbox) = runtime.bind(Port(1), 16) else {
            return;
        };
        let next = NodeId(runtime.node().0 % 3 + 1);
        loop {
            runtime.sleep(Duration::from_millis(20)).await;
            if let Err(failure) = context.send(next, Port(1), vec![1, 2, 3]) {
                failure.report(Severity::Warning);
            }
            while inbox.try_receive().is_some() {}
        }
    })
}

#[test]
fn run_passes_through_its_phases_and_finishes() {
    let run = gossip().run_passing(&plan(3));
    let events = events!(of_node(&run.trace, 0), Run).map(|(_, event)| event);
    let phases = events.filter(|event| matches!(event, RunEvent::PhaseStarted { .. }));
    let all = [Phase::Boot, Phase::Safety, Phase::Liveness, Phase::Stop];
    let expected = all.map(|phase| RunEvent::PhaseStarted { phase });
    assert_eq!(Vec::from_iter(phases), expected);
    let last = run.trace.last().unwrap();
    assert_eq!(last.event, TraceEvent::Run(RunEvent::Finished));
    assert!(run.report.messages > 100, "{}", run.report.messages);
}

#[test]
fn reseeded_run_diverges_only_after_the_switch() {
    let run = |reseed| gossip().run_with(&plan(3), reseed);
    let half = Duration::from_millis(500);
    let whole = run(None);
    let [one, again, other] = [0, 0, 1].map(|number| run(Some(Reseed::new(half, number))));
    assert_eq!(one.report.digest, again.report.digest);
    assert_ne!(one.report.digest, other.report.digest);
    for reseeded in [&one, &other] {
        let pairs = whole.trace.iter().zip(&reseeded.trace);
        let same = pairs.take_while(|(left, right)| left == right).count();
        let parts = Duration::from_nanos(whole.trace[same].time);
        // A message in flight when the seed changed is delivered unchanged.
        assert!(parts >= half && parts < half + half / 2, "{parts:?}");
    }
}

#[test]
fn world_is_dropped_after_its_run() {
    /// Indirectly holds the world, as scenarios that share their nodes do.
    #[derive(Default)]
    struct Token(Mutex<Option<Node>>);
    let kept: Arc<Mutex<Vec<Weak<Token>>>> = Arc::default();
    let seen = kept.clone();
    let script = gossip().drive(move |world| {
        let token = world.shared_state::<Token>();
        *token.0.lock().unwrap() = world.node(NodeId(1));
        seen.lock().unwrap().push(Arc::downgrade(&token));
        // A timer that is still pending when the run ends, and a task that waits for it.
        let far = world.sleep(100 * SECOND);
        async move {
            far.await;
            Ok(())
        }
    });
    for seed in 0..3 {
        let mut plan = plan(3);
        plan.seed = seed;
        script.run(&plan);
    }
    let kept = kept.lock().unwrap();
    assert_eq!(kept.len(), 3);
    assert!(kept.iter().all(|token| token.upgrade().is_none()));
}

#[test]
fn trace_depends_only_on_the_plan() {
    let first = gossip().run(&plan(3));
    let second = gossip().run(&plan(3));
    assert_eq!(first.trace, second.trace);
    assert_eq!(first.report, second.report);
    let mut other = plan(3);
    other.seed = 8;
    assert_ne!(first.report.digest, gossip().run(&other).report.digest);
    let mut other = plan(3);
    other.scheduler_seed = 8;
    assert_ne!(first.report.digest, gossip().run(&other).report.digest);
}

fn panicked(run: &Run) -> (&str, &str) {
    let (text, place) = run.report.outcome.unwrap_panic();
    (text, place.expect("the place is known"))
}

#[test]
fn panic_outside_a_process_is_reported_with_its_location() {
    let place = concat!(file!(), ":");
    let boot = script().boot(|_, _| async { panic!("no boot") });
    let drive = script().drive(|_| async { panic!("no drive") });
    let settle = script().settle(|world| async move {
        world.sleep(SECOND / 10).await;
        panic!("no {}", "settle")
    });
    for (script, step) in [(boot, "boot"), (drive, "drive"), (settle, "settle")] {
        let run = script.run(&plan(2));
        let (text, at) = panicked(&run);
        assert_eq!(text, format!("no {step}"));
        assert!(at.starts_with(place), "{at}");
    }
}

#[test]
fn panic_of_a_checker_is_an_outcome() {
    struct Broken;
    impl Checker for Broken {
        fn name(&self) -> &'static str {
            "broken"
        }
        fn observe(&mut self, record: &Record, _findings: &mut Findings) {
            assert!(record.index < 20, "broken at {}", record.index);
        }
        fn finish(&mut self, _findings: &mut Findings) {}
    }
    let run = gossip().checkers(|| vec![Box::new(Broken)]).run(&plan(3));
    assert_eq!(panicked(&run).0, "broken at 20");
}

#[test]
fn error_of_the_workload_is_a_violation() {
    let boot = script()
        .boot(|node, _| async move { Err(format!("not on {}", node.runtime().node()).into()) });
    let drive = script().drive(|_| async { Err("lost".into()) });
    let settle = script().settle(|_| async { Err("torn".into()) });
    for (script, checker, detail) in [
        (boot, "boot", "n1.1: not on n1"),
        (drive, "workload", "lost"),
        (settle, "liveness", "torn"),
    ] {
        let run = script.run(&plan(1));
        let violation = run.report.outcome.unwrap_violation();
        assert_eq!(violation.checker, checker);
        assert_eq!(violation.detail, detail);
        assert_eq!(run.report.violations, std::slice::from_ref(violation));
    }
}

#[test]
fn first_violation_ends_the_run_at_its_record() {
    struct Third(u32);
    impl Checker for Third {
        fn name(&self) -> &'static str {
            "third"
        }
        fn observe(&mut self, record: &Record, findings: &mut Findings) {
            if let TraceEvent::Net(NetEvent::Delivered { .. }) = record.event {
                self.0 += 1;
                if self.0 >= 3 {
                    findings.violated("no third message", "there is one");
                }
            }
        }
        fn finish(&mut self, findings: &mut Findings) {
            findings.violated("never", "called after a violation");
        }
    }
    let run = gossip().checkers(|| vec![Box::new(Third(0))]).run(&plan(3));
    let violation = run.report.outcome.unwrap_violation();
    assert_eq!(violation.index + 2, run.report.records);
    assert_eq!(run.report.violations.len(), 1);
}

#[test]
fn quorum_that_does_not_converge_stalls_with_its_live_tasks() {
    let script = gossip().settle(|_| std::future::pending());
    let run = script.run(&plan(2));
    let (bound, live) = run.report.outcome.unwrap_stall();
    assert_eq!(bound, StallBound::Liveness);
    assert_eq!(live.len(), 2);
    assert!(live[1].starts_with("n2.1 main ("), "{live:?}");
    assert!(live[1].contains("src/run/script.rs:"), "{live:?}");
    let limits = plan(2).limits;
    assert!(run.report.simulated >= limits.safety + limits.liveness);
}

#[test]
fn too_many_records_stall_the_run() {
    let mut plan = plan(3);
    plan.limits.records_max = 100;
    let run = gossip().run(&plan);
    assert_eq!(run.report.outcome.key(), "stalled");
    assert_eq!(run.report.records, 101);
}

#[test]
fn invalid_plan_is_a_violation() {
    let outcome = script().run(&plan(0)).report.outcome;
    assert_eq!(outcome.key(), "violated/plan/the plan can be run");
}

#[test]
fn seed_chooses_the_healed_quorum() {
    let core_of = |seed, nodes| {
        let mut plan = plan(nodes);
        plan.seed = seed;
        let script = script().settle(|world| async move {
            let names: Vec<_> = world.core().iter().map(ToString::to_string).collect();
            Err(names.join(" ").into())
        });
        script.run(&plan).report.violations[0].detail.clone()
    };
    let cores: BTreeSet<_> = (0..40).map(|seed| core_of(seed, 3)).collect();
    assert_eq!(Vec::from_iter(cores), ["n1 n2", "n1 n3", "n2 n3"]);
    assert_eq!(core_of(1, 1), "n1");
    assert_eq!(core_of(1, 4).split(' ').count(), 3);
}

#[test]
fn deadlocked_run_is_stalled() {
    let mut plan = plan(1);
    plan.limits.liveness = Duration::MAX;
    let idle = script().process(|_| std::future::pending());
    let run = idle.settle(|_| std::future::pending()).run(&plan);
    let (bound, live) = run.report.outcome.unwrap_stall();
    assert_eq!(bound, StallBound::Deadlock);
    assert_eq!(live.len(), 1);
}

#[test]
fn panic_of_a_foreign_task_ends_the_run() {
    #[expect(clippy::disallowed_methods, reason = "the wrong way to start a task")]
    fn stray() {
        drop(madsim::task::spawn(async { panic!("stray") }));
    }
    let script = gossip().drive(|_| async {
        stray();
        Ok(())
    });
    assert_eq!(panicked(&script.run(&plan(2))).0, "stray");
}

#[test]
fn each_incarnation_has_its_own_clock_epoch() {
    let readings = Arc::new(Mutex::new(BTreeSet::new()));
    let seen = readings.clone();
    let script = script().boot(move |node, _| {
        seen.lock().unwrap().insert(node.runtime().now());
        async { Ok(()) }
    });
    let mut plan = plan(3);
    let crash = on_node(CRASH, 2, SECOND / 4..SECOND / 2);
    plan.episodes.push(crash);
    script.run(&plan);
    let readings = readings.lock().unwrap();
    assert_eq!(readings.len(), 4);
    assert!(readings.last() < Some(&Timestamp(3_601_000_000_000)));
}

#[test]
fn current_returns_the_runtime_of_the_running_node() {
    static SEEN: Mutex<Vec<(&str, Option<u32>)>> = Mutex::new(Vec::new());
    fn note(what: &'static str) {
        let here = SimRuntime::current().map(|runtime| runtime.node().0);
        SEEN.lock().unwrap().push((what, here));
    }
    let script = script().boot(|node, _| {
        note("boot");
        async move {
            note("boot");
            node.start(ProcessSpec::new("process"), |context| async move {
                note("process");
                context.runtime().sleep(SECOND / 10).await;
                note("process");
            })?;
            Ok(())
        }
    });
    let script = script.drive(|world| {
        note("workload");
        async move {
            world.sleep(SECOND / 20).await;
            note("workload");
            Ok(())
        }
    });
    script.run_passing(&plan(2));
    note("outside");
    let seen = BTreeSet::from_iter(SEEN.lock().unwrap().clone());
    let expected = [
        ("boot", Some(1)),
        ("boot", Some(2)),
        ("outside", None),
        ("process", Some(1)),
        ("process", Some(2)),
        ("workload", Some(3)),
    ];
    assert_eq!(seen, BTreeSet::from(expected));
}
