//! Histories that runs record.

use steadfast::runtime::NodeId;

use super::fixture::at_most;
use crate::Simulated as _;
use crate::check::fixture::Trace;
use crate::check::linearizability::{Linearizable, Lock, Register};
use crate::history::HistoryRecorder;
use crate::record::Violation;
use crate::run::{TestError, World, script};

fn recorded_trace(lines: &[&str]) -> Trace {
    lines.iter().fold(Trace::new().started(), |trace, line| {
        trace.after(1).note(&format!("history registers {line}"))
    })
}

fn violations(trace: Trace) -> Vec<Violation> {
    trace.violations(&mut Linearizable::new("registers", Register))
}

const WRITTEN: [&str; 2] = [
    r#"{"process":"a","type":"invoke","op":"write","key":"x","value":1}"#,
    r#"{"process":"a","type":"ok"}"#,
];

#[test]
fn illegal_history_is_reported_with_witness() {
    let lines = [
        WRITTEN[0],
        WRITTEN[1],
        r#"{"process":"b","type":"invoke","op":"read","key":"x"}"#,
        r#"{"process":"b","type":"ok","value":2}"#,
    ];
    let trace = recorded_trace(&lines).note("another");
    let violations = violations(trace.note("history other {}"));
    let [violation] = violations.as_slice() else {
        panic!("{violations:?}");
    };
    assert_eq!(violation.checker, "registers");
    assert_eq!(violation.invariant, "linearizable");
    for part in ["process b: read -> 2", "up to record 4"] {
        assert!(violation.detail.contains(part), "{violation}");
    }
}

#[test]
fn second_invocation_abandons_the_first() {
    let lines = [
        WRITTEN[0],
        r#"{"process":"a","type":"invoke","op":"read","key":"x"}"#,
        r#"{"process":"a","type":"ok","value":null}"#,
        r#"{"process":"a","type":"invoke","op":"read","key":"x"}"#,
        r#"{"process":"a","type":"ok","value":1}"#,
    ];
    assert!(violations(recorded_trace(&lines)).is_empty());
}

#[test]
fn unknown_verdict_is_a_violation() {
    let mut checker = Linearizable::new("registers", Register).bounds(at_most(1));
    // Either write may be the one that was read.
    let lines = [
        WRITTEN[0],
        r#"{"process":"b","type":"invoke","op":"write","key":"x","value":1}"#,
        WRITTEN[1],
        r#"{"process":"b","type":"ok"}"#,
        r#"{"process":"b","type":"invoke","op":"read","key":"x"}"#,
        r#"{"process":"b","type":"ok","value":1}"#,
    ];
    let violations = recorded_trace(&lines).violations(&mut checker);
    let [violation] = violations.as_slice() else {
        panic!("{violations:?}");
    };
    assert_eq!(violation.invariant, "judged");
    assert_eq!(
        violation.detail,
        "the bound of 1 steps was hit with key \"x\""
    );
}

#[test]
fn malformed_or_empty_history_is_a_violation() {
    let invariants = |lines: &[&str]| -> Vec<String> {
        let violations = violations(recorded_trace(lines)).into_iter();
        violations.map(|violation| violation.invariant).collect()
    };
    assert_eq!(invariants(&[]), ["recorded"]);
    assert_eq!(invariants(&[WRITTEN[0], "nonsense", "more"]), ["readable"]);
    assert_eq!(invariants(&[WRITTEN[1]]), ["readable"]);
    let foreign = r#"{"process":"a","type":"invoke","op":"acquire"}"#;
    assert_eq!(invariants(&[foreign]), ["readable"]);
}

/// Returns a run in which clients record acquiring the lock in turn. If `overlap`, the second
/// does not wait for the release.
fn locks(overlap: bool) -> crate::Run {
    let drive = move |world: World| async move {
        let recorder = HistoryRecorder::of_world(&world, "locks");
        let first = recorder.invoke("first", "acquire", Some("l"), ());
        world.sleep(std::time::Duration::from_millis(1)).await;
        first.ok(1_i64);
        if !overlap {
            recorder.invoke("first", "release", Some("l"), ()).ok(true);
        }
        recorder
            .invoke("second", "acquire", Some("l"), ())
            .ok(2_i64);
        drop(recorder.invoke("third", "acquire", Some("l"), ()));
        Ok(())
    };
    recorded(drive)
}

fn recorded<F>(drive: impl Fn(World) -> F + Send + Sync + 'static) -> crate::Run
where
    F: Future<Output = Result<(), TestError>> + Send + 'static,
{
    let mut plan = crate::Plan::new("script", 1, 1);
    plan.limits.safety = std::time::Duration::from_millis(50);
    let script = script().checker(|| Linearizable::new("locks", Lock));
    script.drive(drive).run(&plan)
}

#[test]
fn run_is_checked_against_recorded_history() {
    assert_eq!(locks(false).report.outcome, crate::Outcome::Passed);
    let outcome = locks(true).report.outcome;
    let violation = outcome.unwrap_violation();
    assert_eq!(violation.invariant, "linearizable");
    let holder = "held by first (token 1)";
    assert!(violation.detail.contains(holder), "{violation}");
}

#[test]
fn crashed_node_records_nothing() {
    let run = recorded(|world: World| async move {
        let node = world.node(NodeId(1)).ok_or("n1 is down")?;
        let recorder = HistoryRecorder::of_node(node.simulator(), "locks");
        let held = recorder.invoke("n1", "acquire", None, ());
        node.simulator().0.die();
        held.ok(1_i64);
        let other = HistoryRecorder::of_world(&world, "locks");
        other.invoke("n2", "acquire", None, ()).ok(2_i64);
        Ok(())
    });
    let notes: Vec<_> = run
        .trace
        .iter()
        .filter(|record| format!("{:?}", record.event).contains("history locks"))
        .map(|record| record.node)
        .collect();
    assert_eq!(notes, [Some(NodeId(1)), None, None]);
}
