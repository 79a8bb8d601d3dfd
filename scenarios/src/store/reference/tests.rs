//! Tests of the store model: correct responses pass, and injected wrong ones are detected.

use steadfast_sim::check::{Checker as _, Findings};
use steadfast_sim::trace::{Record, RunEvent, TraceEvent};

use super::call::{Bounds, Call, Change, Done, Found, Keys, Note, Refusal, Row, Step, Told};
use super::checker::StoreAnswers;

const BOUNDS: Bounds = Bounds {
    key_len: 16,
    value_len: 16,
    steps: 4,
    transaction_bytes: 100,
    rows: 10,
    bytes: 1_000,
    history: 2,
    history_bytes: usize::MAX,
    leases: 2,
    ttl_min_ms: 100,
    ttl_max_ms: 5_000,
    watches: 3,
    forgets: false,
};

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

/// A sequence of notes, one per millisecond, to check for invariant violations.
#[derive(Default)]
struct Story(Vec<(u64, Note)>, u64);

impl Story {
    fn new() -> Self {
        Self::default().note(Note::Bounds(BOUNDS))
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

    fn call(self, call: &str, what: Call, answer: Told) -> Self {
        let asks = Note::Asks {
            call: call.to_owned(),
            what,
        };
        let call = call.to_owned();
        self.note(asks).note(Note::Told { call, answer })
    }

    fn put(self, call: &str, new: Row, old: Option<Row>) -> Self {
        let put = Step::Put {
            key: new.key.clone(),
            value: new.value.clone(),
            lease: new.lease,
        };
        let revision = new.changed;
        let heard = Note::Heard {
            keys: Keys::Prefix(String::new()),
            from: revision,
            revision,
            changes: vec![Change::Put {
                row: new,
                before: old.clone(),
            }],
        };
        let change = Call::write(vec![put]);
        let answer = Told::Changed {
            succeeded: true,
            revision,
            done: vec![Done::Put(old)],
        };
        self.call(call, change, answer).note(heard)
    }

    fn read(self, at: Option<u64>, revision: u64, rows: Vec<Row>) -> Self {
        let found = Found {
            revision,
            count: rows.len(),
            rows,
            more: false,
        };
        self.call("read", Call::read("a".to_owned(), at), Told::Found(found))
    }

    fn broken(self) -> Vec<String> {
        let (mut checker, mut findings) = (StoreAnswers::default(), Findings::new());
        for (index, (ms, note)) in self.0.into_iter().enumerate() {
            let text = note.to_string().into();
            let record = Record {
                index: index as u64,
                time: ms * 1_000_000,
                node: None,
                event: TraceEvent::Run(RunEvent::Note { text }),
            };
            checker.observe(&record, &mut findings);
        }
        checker.finish(&mut findings);
        let broken = findings.violations().iter();
        broken
            .map(|violation| violation.invariant.clone())
            .collect()
    }
}

const NONE: [&str; 0] = [];

fn one() -> Story {
    Story::new().put("one", row("x", 2, 1, None), None)
}

#[test]
fn answers_that_follow_from_the_state_are_right() {
    let second = row("y", 3, 2, None);
    let story = one().read(None, 2, vec![row("x", 2, 1, None)]);
    let story = story.put("two", second.clone(), Some(row("x", 2, 1, None)));
    let story = story.read(Some(2), 3, vec![row("x", 2, 1, None)]);
    assert_eq!(story.read(None, 3, vec![second]).broken(), NONE);
}

#[test]
fn a_read_of_what_was_never_there_is_found() {
    let wrong = one().read(None, 2, vec![row("y", 2, 1, None)]);
    assert_eq!(wrong.broken(), ["an_answer_follows_from_the_state"]);
    let stale = one().read(None, 1, Vec::new());
    assert_eq!(stale.broken(), ["nobody_sees_the_past"]);
}

#[test]
fn a_version_that_does_not_count_is_found() {
    let wrong = one().put("two", row("y", 3, 1, None), Some(row("x", 2, 1, None)));
    assert!(wrong.broken().contains(&"watches_agree".to_owned()));
}

#[test]
fn a_change_that_nobody_asked_for_is_found() {
    let heard = Note::Heard {
        keys: Keys::Prefix(String::new()),
        from: 3,
        revision: 3,
        changes: vec![Change::Deleted {
            key: "a".to_owned(),
            before: Some(row("x", 2, 1, None)),
        }],
    };
    let gone = one().note(heard);
    assert_eq!(gone.broken(), ["every_change_was_asked_for"]);
}

#[test]
fn what_is_compacted_cannot_be_read() {
    let mut story = one();
    for revision in 3..8 {
        let (old, new) = (revision - 1, revision);
        let old = row("x", old, old - 1, None);
        story = story.put(&new.to_string(), row("x", new, new - 1, None), Some(old));
    }
    // Two changes are kept.
    let kept = story.read(Some(6), 7, vec![row("x", 6, 5, None)]);
    let forgotten = kept.read(Some(5), 7, vec![row("x", 5, 4, None)]);
    assert_eq!(forgotten.broken(), ["history_is_kept"]);
}

#[test]
fn leases_have_the_time_that_was_asked_for() {
    let granted = |ttl_ms| {
        let (lease, wanted) = (None, 1_000);
        let grant = Call::Grant {
            lease,
            ttl_ms: wanted,
        };
        let answer = Told::Granted {
            lease: 5,
            ttl_ms,
            revision: 1,
        };
        Story::new().call("grant", grant, answer)
    };
    assert_eq!(granted(1_000).broken(), NONE);
    assert_eq!(granted(900).broken(), ["leases_last"]);
    let gone = |ms| {
        let refused = Told::Refused(Refusal::NoLease(5));
        granted(1_000)
            .after(ms)
            .call("renew", Call::Renew(5), refused)
    };
    assert_eq!(gone(1_100).broken(), NONE);
    assert_eq!(gone(500).broken(), ["leases_last"]);
}

#[test]
fn an_answer_may_be_about_a_lease_that_was_there_before_or_came_unnoticed() {
    let lease = 1_000;
    let asks = |call: &str, what| Note::Asks {
        call: call.to_owned(),
        what,
    };
    let told = |call: &str, answer| Note::Told {
        call: call.to_owned(),
        answer,
    };
    let grant = |ttl_ms| Call::Grant {
        lease: Some(lease),
        ttl_ms,
    };
    let granted = |ttl_ms| Told::Granted {
        lease,
        ttl_ms,
        revision: 1,
    };
    let gone = || Told::Refused(Refusal::NoLease(lease));
    let before = Story::new()
        .note(asks("renew", Call::Renew(lease)))
        .call("grant", grant(900), granted(900))
        .note(told("renew", gone()));
    assert_eq!(before.broken(), NONE);
    let again = |ttl_ms| {
        Story::new()
            .call("grant", grant(900), granted(900))
            .note(asks("unanswered", grant(500)))
            .call("renew", Call::Renew(lease), Told::Renewed(ttl_ms))
    };
    assert_eq!(again(500).broken(), NONE);
    assert_eq!(again(700).broken(), ["leases_last"]);
}

#[test]
fn limits_are_kept_and_nothing_else_is_refused() {
    let grant = |ttl_ms, answer| {
        let lease = None;
        Story::new().call("grant", Call::Grant { lease, ttl_ms }, answer)
    };
    let invalid = || Told::Refused(Refusal::Invalid("no".to_owned()));
    assert_eq!(grant(5_001, invalid()).broken(), NONE);
    assert_eq!(grant(5_000, invalid()).broken(), ["limits_hold"]);
    let answer = Told::Granted {
        lease: 5,
        ttl_ms: 5_001,
        revision: 1,
    };
    assert_eq!(grant(5_001, answer).broken(), ["limits_hold"]);
}
