//! Tests of the store model: correct responses pass, and injected wrong ones are detected.

use std::time::Duration;

use steadfast::store::{Invalid, Limits};
use steadfast_sim::check::{Checker as _, Findings};
use steadfast_sim::trace::Record;

use super::call::{
    Call, Change, Found, Keys, Note, ReadRequest, Rejection, Response, Row, Step, StepResult,
    WatchEvent,
};
use super::checker::StoreResponses;

fn row(value: &str, changed: u64, version: u64, lease: Option<u64>) -> Row {
    Row {
        key: "a".to_owned(),
        value: value.to_owned(),
        created: 2,
        changed,
        version,
        lease,
    }
}

fn invoked(call: &str, request: Call) -> Note {
    let call = call.to_owned();
    Note::Invoked { call, request }
}

fn returned(call: &str, response: Response) -> Note {
    let call = call.to_owned();
    Note::Returned { call, response }
}

/// Returns the note of a change that a watch of all keys has received.
fn watched(revision: u64, change: Change) -> Note {
    Note::Watched(WatchEvent {
        keys: Keys::Prefix(String::new()),
        from: revision,
        revision,
        changes: vec![change],
    })
}

fn granted(lease: u64, ttl_ms: u64) -> Response {
    Response::Granted {
        lease,
        ttl_ms,
        revision: 1,
    }
}

/// Returns a history of one request for a new lease.
fn new_lease(ttl_ms: u64, response: Response) -> History {
    let lease = None;
    History::new().call("grant", Call::Grant { lease, ttl_ms }, response)
}

/// A sequence of notes, one per millisecond, to check for invariant violations.
#[derive(Default)]
struct History(Vec<(u64, Note)>, u64);

impl History {
    fn new() -> Self {
        let mut limits = Limits::default().history_len_max(2).leases_max(2);
        limits.history_bytes_max = usize::MAX;
        limits.lease_ttl_min = Duration::from_millis(100);
        limits.lease_ttl_max = Duration::from_secs(5);
        Self::default().note(Note::Limits(limits))
    }

    fn note(mut self, note: Note) -> Self {
        self.1 += 1;
        self.0.push((self.1, note));
        self
    }

    fn after(mut self, ms: u64) -> Self {
        self.1 += ms;
        self
    }

    fn call(self, call: &str, request: Call, response: Response) -> Self {
        self.note(invoked(call, request))
            .note(returned(call, response))
    }

    fn put(self, call: &str, new: Row, old: Option<Row>) -> Self {
        let put = Step::Put {
            key: new.key.clone(),
            value: new.value.clone(),
            lease: new.lease,
        };
        let revision = new.changed;
        let before = old.clone();
        let watched = watched(revision, Change::Put { row: new, before });
        let change = Call::write(vec![put]);
        let response = Response::Changed {
            succeeded: true,
            revision,
            done: vec![StepResult::Put(old)],
        };
        self.call(call, change, response).note(watched)
    }

    fn read(self, at: Option<u64>, revision: u64, rows: Vec<Row>) -> Self {
        let found = Found {
            revision,
            count: rows.len(),
            rows,
            more: false,
        };
        let read = Call::read("a".to_owned(), at);
        self.call("read", read, Response::Found(found))
    }

    fn violations(self) -> Vec<String> {
        let mut checker = StoreResponses::default();
        let mut findings = Findings::new();
        for (index, (ms, note)) in self.0.into_iter().enumerate() {
            let record = Record {
                index: index as u64,
                time: ms * 1_000_000,
                node: None,
                event: findings.attach(note),
            };
            checker.observe(&record, &mut findings);
        }
        checker.finish(&mut findings);
        let violations = findings.violations().iter();
        violations
            .map(|violation| violation.invariant.clone())
            .collect()
    }
}

const NONE: [&str; 0] = [];

fn one() -> History {
    History::new().put("one", row("x", 2, 1, None), None)
}

#[test]
fn correct_responses_pass() {
    let second = row("y", 3, 2, None);
    let history = one().read(None, 2, vec![row("x", 2, 1, None)]);
    let history = history.put("two", second.clone(), Some(row("x", 2, 1, None)));
    let history = history.read(Some(2), 3, vec![row("x", 2, 1, None)]);
    assert_eq!(history.read(None, 3, vec![second]).violations(), NONE);
}

#[test]
fn wrong_or_stale_read_is_detected() {
    let wrong = one().read(None, 2, vec![row("y", 2, 1, None)]);
    assert_eq!(wrong.violations(), ["an_answer_follows_from_the_state"]);
    let stale = one().read(None, 1, Vec::new());
    assert_eq!(stale.violations(), ["nobody_sees_the_past"]);
}

#[test]
fn version_that_does_not_increase_is_detected() {
    let wrong = one().put("two", row("y", 3, 1, None), Some(row("x", 2, 1, None)));
    assert!(wrong.violations().contains(&"watches_agree".to_owned()));
}

#[test]
fn change_without_a_request_is_detected() {
    let deleted = Change::Deleted {
        key: "a".to_owned(),
        before: Some(row("x", 2, 1, None)),
    };
    let gone = one().note(watched(3, deleted));
    assert_eq!(gone.violations(), ["every_change_was_asked_for"]);
}

#[test]
fn change_at_or_before_the_empty_revision_is_detected() {
    const MISMATCH: &str = "an_answer_follows_from_the_state";
    for revision in [0, 1] {
        let row = row("x", revision, 1, None);
        // The response and the watch each violate the rule.
        let mut violations = History::new().put("one", row, None).violations();
        violations.retain(|invariant| invariant != "nobody_sees_the_past");
        assert_eq!(violations, [MISMATCH; 2]);
    }
}

#[test]
fn read_of_a_compacted_revision_is_detected() {
    let mut history = one();
    for revision in 3..8 {
        let old = revision - 1;
        let new = revision;
        let old = row("x", old, old - 1, None);
        history = history.put(&new.to_string(), row("x", new, new - 1, None), Some(old));
    }
    // Two changes are kept.
    let kept = history.read(Some(6), 7, vec![row("x", 6, 5, None)]);
    let forgotten = kept.read(Some(5), 7, vec![row("x", 5, 4, None)]);
    assert_eq!(forgotten.violations(), ["history_is_kept"]);
}

#[test]
fn wrong_ttl_or_early_expiry_is_detected() {
    let lease = |ttl_ms| new_lease(1_000, granted(5, ttl_ms));
    assert_eq!(lease(1_000).violations(), NONE);
    assert_eq!(lease(900).violations(), ["leases_last"]);
    let gone = |ms| {
        let rejected = Response::Rejected(Rejection::NoLease(5));
        lease(1_000)
            .after(ms)
            .call("renew", Call::Renew(5), rejected)
    };
    assert_eq!(gone(1_100).violations(), NONE);
    assert_eq!(gone(500).violations(), ["leases_last"]);
}

#[test]
fn response_may_refer_to_an_earlier_or_indeterminate_grant() {
    let lease = 1_000;
    let grant = |ttl_ms| Call::Grant {
        lease: Some(lease),
        ttl_ms,
    };
    let gone = || Response::Rejected(Rejection::NoLease(lease));
    let before = History::new()
        .note(invoked("renew", Call::Renew(lease)))
        .call("grant", grant(900), granted(lease, 900))
        .note(returned("renew", gone()));
    assert_eq!(before.violations(), NONE);
    let again = |ttl_ms| {
        History::new()
            .call("grant", grant(900), granted(lease, 900))
            .note(invoked("unanswered", grant(500)))
            .call("renew", Call::Renew(lease), Response::Renewed(ttl_ms))
    };
    assert_eq!(again(500).violations(), NONE);
    assert_eq!(again(700).violations(), ["leases_last"]);
}

#[test]
fn only_requests_over_a_limit_may_be_rejected() {
    let invalid = || Response::Rejected(Rejection::Invalid("no".to_owned()));
    assert_eq!(new_lease(5_001, invalid()).violations(), NONE);
    assert_eq!(new_lease(5_000, invalid()).violations(), ["limits_hold"]);
    let response = granted(5, 5_001);
    assert_eq!(new_lease(5_001, response).violations(), ["limits_hold"]);
}

#[test]
fn read_before_a_change_may_be_refused_only_if_its_range_can_be_long() {
    let mut limits = Limits::default();
    limits.read_len_max = 1;
    let one_key = || {
        let history = History::default().note(Note::Limits(limits.clone()));
        history.put("one", row("x", 2, 1, None), None)
    };
    let violations_after_refusal = |history: History| {
        let all = Keys::Prefix(String::new());
        let steps = vec![
            Step::Read(ReadRequest::new(all.clone(), None)),
            Step::Delete(all),
        ];
        let why = Invalid::ReadTooLong { len_max: 1 }.to_string();
        let refusal = Response::Rejected(Rejection::Invalid(why));
        history
            .call("clear", Call::write(steps), refusal)
            .violations()
    };
    assert_eq!(violations_after_refusal(one_key()), ["limits_hold"]);
    let second_key = Call::write(vec![Step::Put {
        key: "b".to_owned(),
        value: "y".to_owned(),
        lease: None,
    }]);
    let concurrent = one_key().note(invoked("two", second_key));
    assert_eq!(violations_after_refusal(concurrent), NONE);
}
