//! Claims about what is announced of requests, counters and proposals.

use std::time::Duration;

use steadfast::coordination::{FencingToken, LockKind, SessionEnd};
use steadfast::event::{
    ConsensusEvent, CoordinationEvent, CounterEvent, Event, LockEvent, SessionEvent,
};
use steadfast::process::ProcessId;
use steadfast::runtime::{Incarnation, NodeId};
use steadfast::store::{LeaseId, Revision};

use crate::check::fixture::History;
use crate::check::{CounterFacts, Decisions, RequestLifecycle};

const SESSION: LeaseId = LeaseId(7);
const TOKEN: FencingToken = FencingToken(Revision(3));
const NONE: [&str; 0] = [];

fn lock(history: History, event: LockEvent) -> History {
    history.core(Event::Coordination(CoordinationEvent::Lock(event)))
}

fn session(history: History, event: SessionEvent) -> History {
    history.core(Event::Coordination(CoordinationEvent::Session(event)))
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

/// One word a fact: a session is opened, a lock is asked for, waits, is granted after 20 ms,
/// is released after 50 ms and removed, and the session ends.
fn story(words: &str) -> Vec<String> {
    let (kind, name) = (LockKind::Mutex, || "a".into());
    let told = words
        .split(' ')
        .fold(History::new(), |history, word| match word {
            "open" => session(history, opened()),
            "end" => session(
                history,
                SessionEvent::Ended {
                    session: SESSION,
                    end: SessionEnd::Closed,
                },
            ),
            "ask" => lock(
                history,
                LockEvent::Requested {
                    lock: name(),
                    kind,
                    session: SESSION,
                },
            ),
            "wait" => lock(
                history,
                LockEvent::Queued {
                    lock: name(),
                    kind,
                    session: SESSION,
                    token: TOKEN,
                    ahead: 0,
                },
            ),
            "grant" => lock(
                history,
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
                history,
                LockEvent::Released {
                    lock: name(),
                    kind,
                    session: SESSION,
                    token: TOKEN,
                    held: Duration::from_millis(50),
                },
            ),
            "remove" => lock(
                history,
                LockEvent::Removed {
                    lock: name(),
                    session: SESSION,
                    token: Some(TOKEN),
                },
            ),
            ms if ms.parse::<u64>().is_ok() => history.after(ms.parse().expect("a number")),
            answer => history.note(&format!("answer a as 7: {answer}")),
        });
    told.broken(&mut RequestLifecycle::new())
}

#[test]
fn a_request_that_is_announced_as_it_went_is_right() {
    let all = "open ask wait 20 grant granted 50 release remove removed end";
    assert_eq!(story(all), NONE);
}

#[test]
fn a_place_that_skips_a_step_is_found() {
    let broken = ["a_place_has_one_story"];
    assert_eq!(story("open ask 20 grant"), broken);
    assert_eq!(story("open ask wait release"), broken);
    assert_eq!(story("open ask wait 20 grant remove"), broken);
    assert_eq!(
        story("open ask wait 20 grant 50 release remove remove"),
        broken
    );
}

#[test]
fn a_session_that_is_used_after_its_end_is_found() {
    let broken = ["a_session_has_one_life"];
    assert_eq!(story("ask"), broken);
    assert_eq!(story("open end ask"), broken);
    assert_eq!(story("open end end"), broken);
}

#[test]
fn a_wrong_time_or_an_answer_that_nobody_announced_is_found() {
    assert_eq!(story("open ask wait 40 grant"), ["times_are_right"]);
    assert_eq!(story("open ask wait granted"), ["answers_are_announced"]);
    let left = "open ask wait 20 grant 50 release removed";
    assert_eq!(story(left), ["answers_are_announced"]);
}

fn counted(value: i64, told: i64) -> Vec<String> {
    let added = CounterEvent::Added {
        counter: "hits".into(),
        by: 2,
        value,
        revision: Revision(5),
    };
    let asks = r#"history hits {"process":"a","type":"invoke","op":"add","key":"hits","value":2}"#;
    let ok = format!(r#"history hits {{"process":"a","type":"ok","value":{told}}}"#);
    let history = History::new().noted(asks);
    let history = history.core(Event::Coordination(CoordinationEvent::Counter(added)));
    history.noted(&ok).broken(&mut CounterFacts::new("hits"))
}

#[test]
fn a_counter_announces_what_it_answers() {
    assert_eq!(counted(2, 2), NONE);
    assert_eq!(counted(3, 2), ["an_answer_is_announced"]);
}

#[test]
fn a_proposer_is_told_what_is_announced() {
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
    let told = |word: &str| {
        let consensus = |event| Event::Coordination(CoordinationEvent::Consensus(event));
        let history = History::new().core(consensus(proposed.clone()));
        let history = history.core(consensus(decided.clone()));
        let note = format!("proposal in plan: {word}");
        history.noted(&note).broken(&mut Decisions::new())
    };
    assert_eq!(told("decided"), NONE);
    assert_eq!(told("open"), ["answers_are_announced"]);
}
