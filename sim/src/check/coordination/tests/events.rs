//! Tests of the checkers that compare requests, counters and proposals with their events.

use std::time::Duration;

use steadfast::coordination::{FencingToken, LockKind, SessionEnd};
use steadfast::event::{
    ConsensusEvent, CoordinationEvent, CounterEvent, Event, LockEvent, SessionEvent,
};
use steadfast::process::ProcessId;
use steadfast::runtime::{Incarnation, NodeId};
use steadfast::store::{LeaseId, Revision};

use crate::check::fixture::Trace;
use crate::check::{CounterFacts, Decisions, RequestLifecycle};

const SESSION: LeaseId = LeaseId(7);
const TOKEN: FencingToken = FencingToken(Revision(3));
const NONE: [&str; 0] = [];

fn lock(trace: Trace, event: LockEvent) -> Trace {
    trace.core(Event::Coordination(CoordinationEvent::Lock(event)))
}

fn session(trace: Trace, event: SessionEvent) -> Trace {
    trace.core(Event::Coordination(CoordinationEvent::Session(event)))
}

fn opened() -> SessionEvent {
    SessionEvent::Opened {
        session: SESSION,
        process: ProcessId {
            node: NodeId(1),
            incarnation: Incarnation(1),
            local: 1,
        },
        coordinator: "c".into(),
        ttl: Duration::from_secs(1),
    }
}

/// Checks a script with one word per event. A number advances the time by that many
/// milliseconds, and any other word is the noted result of a call. A grant reports a wait of
/// 20 ms, and a release a hold of 50 ms.
fn lifecycle(words: &str) -> Vec<String> {
    let (kind, name) = (LockKind::Mutex, || "a".into());
    let reported = words
        .split(' ')
        .fold(Trace::new(), |trace, word| match word {
            "open" => session(trace, opened()),
            "end" => session(
                trace,
                SessionEvent::Ended {
                    session: SESSION,
                    end: SessionEnd::Closed,
                },
            ),
            "ask" => lock(
                trace,
                LockEvent::Requested {
                    lock: name(),
                    kind,
                    session: SESSION,
                },
            ),
            "wait" => lock(
                trace,
                LockEvent::Queued {
                    lock: name(),
                    kind,
                    session: SESSION,
                    token: TOKEN,
                    ahead: 0,
                },
            ),
            "grant" => lock(
                trace,
                LockEvent::Granted {
                    lock: name(),
                    kind,
                    session: SESSION,
                    token: TOKEN,
                    waited: Duration::from_millis(20),
                    queue: 1,
                },
            ),
            "release" => lock(
                trace,
                LockEvent::Released {
                    lock: name(),
                    kind,
                    session: SESSION,
                    token: TOKEN,
                    held: Duration::from_millis(50),
                },
            ),
            "remove" => lock(
                trace,
                LockEvent::Removed {
                    lock: name(),
                    session: SESSION,
                    token: Some(TOKEN),
                },
            ),
            ms if ms.parse::<u64>().is_ok() => trace.after(ms.parse().expect("a number")),
            answer => trace.note(&format!("answer a as 7: {answer}")),
        });
    reported.violated(&mut RequestLifecycle::new())
}

#[test]
fn complete_request_lifecycle_passes() {
    let all = "open ask wait 20 grant granted 50 release remove removed end";
    assert_eq!(lifecycle(all), NONE);
}

#[test]
fn skipped_or_repeated_step_is_reported() {
    let violated = ["a_place_has_one_story"];
    assert_eq!(lifecycle("open ask 20 grant"), violated);
    assert_eq!(lifecycle("open ask wait release"), violated);
    assert_eq!(lifecycle("open ask wait 20 grant remove"), violated);
    assert_eq!(
        lifecycle("open ask wait 20 grant 50 release remove remove"),
        violated
    );
}

#[test]
fn use_of_session_that_is_not_open_is_reported() {
    let violated = ["a_session_has_one_life"];
    assert_eq!(lifecycle("ask"), violated);
    assert_eq!(lifecycle("open end ask"), violated);
    assert_eq!(lifecycle("open end end"), violated);
}

#[test]
fn wrong_duration_or_result_without_event_is_reported() {
    assert_eq!(lifecycle("open ask wait 40 grant"), ["times_are_right"]);
    assert_eq!(
        lifecycle("open ask wait granted"),
        ["answers_are_announced"]
    );
    let left = "open ask wait 20 grant 50 release removed";
    assert_eq!(lifecycle(left), ["answers_are_announced"]);
}

fn counted(value: i64, reported: i64) -> Vec<String> {
    let added = CounterEvent::Added {
        counter: "hits".into(),
        by: 2,
        value,
        revision: Revision(5),
    };
    let asks = r#"history hits {"process":"a","type":"invoke","op":"add","key":"hits","value":2}"#;
    let ok = format!(r#"history hits {{"process":"a","type":"ok","value":{reported}}}"#);
    let trace = Trace::new().node_note(asks);
    let trace = trace.core(Event::Coordination(CoordinationEvent::Counter(added)));
    trace
        .node_note(&ok)
        .violated(&mut CounterFacts::new("hits"))
}

#[test]
fn counter_result_must_match_event() {
    assert_eq!(counted(2, 2), NONE);
    assert_eq!(counted(3, 2), ["an_answer_is_announced"]);
}

#[test]
fn proposal_result_must_match_event() {
    let decided = ConsensusEvent::Committed {
        instance: "plan".into(),
        value: "a".into(),
        index: Revision(2),
        took: Duration::ZERO,
    };
    let proposed = ConsensusEvent::Proposed {
        instance: "plan".into(),
        value: "a".into(),
    };
    let reported = |word: &str| {
        let consensus = |event| Event::Coordination(CoordinationEvent::Consensus(event));
        let trace = Trace::new().core(consensus(proposed.clone()));
        let trace = trace.core(consensus(decided.clone()));
        let note = format!("proposal in plan: {word}");
        trace.node_note(&note).violated(&mut Decisions::new())
    };
    assert_eq!(reported("decided"), NONE);
    assert_eq!(reported("open"), ["answers_are_announced"]);
}
