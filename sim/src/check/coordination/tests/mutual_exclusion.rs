//! Claims about the checkers of coordination.

use std::time::Duration;

use steadfast::coordination::{FencingToken, LockKind, LossCause, SessionEnd};
use steadfast::event::{CoordinationEvent, ElectionEvent, Event, LockEvent, SessionEvent};
use steadfast::runtime::audit::{CoordinationEvidence, Evidence, Namespace};
use steadfast::store::{LeaseId, Revision};

use crate::check::fixture::History;
use crate::check::{Leaderships, LockHolders, Observers, REAL_TIME, standard};
use crate::fault::{Fault, Target};

const fn token(token: u64) -> FencingToken {
    FencingToken(Revision(token))
}

const fn permits(permits: u64) -> LockKind {
    let capacity = 3;
    LockKind::Semaphore { permits, capacity }
}

impl History {
    fn lock(self, event: LockEvent) -> Self {
        self.core(Event::Coordination(CoordinationEvent::Lock(event)))
    }

    fn granted(self, kind: LockKind, session: u64, number: u64) -> Self {
        self.lock(LockEvent::Granted {
            lock: "a".into(),
            kind,
            session: LeaseId(session),
            token: token(number),
            waited: Duration::ZERO,
            queue: 1,
        })
    }

    fn released(self, kind: LockKind, session: u64, number: u64) -> Self {
        self.lock(LockEvent::Released {
            lock: "a".into(),
            kind,
            session: LeaseId(session),
            token: token(number),
            held: Duration::ZERO,
        })
    }

    fn lost(self, kind: LockKind, session: u64, number: u64) -> Self {
        self.lock(LockEvent::Lost {
            lock: "a".into(),
            kind,
            session: LeaseId(session),
            token: token(number),
            held: Duration::ZERO,
            cause: LossCause::Session(SessionEnd::Lapsed),
        })
    }

    fn lapsed(self, session: u64) -> Self {
        let event = SessionEvent::Ended {
            session: LeaseId(session),
            end: SessionEnd::Lapsed,
        };
        self.core(Event::Coordination(CoordinationEvent::Session(event)))
    }

    fn election(self, event: ElectionEvent) -> Self {
        self.core(Event::Coordination(CoordinationEvent::Election(event)))
    }

    fn elected(self, session: u64, term: u64) -> Self {
        self.election(ElectionEvent::Elected {
            election: "a".into(),
            session: LeaseId(session),
            term: token(term),
            waited: Duration::ZERO,
        })
    }

    fn resumed_lead(self, session: u64, term: u64) -> Self {
        self.election(ElectionEvent::Resumed {
            election: "a".into(),
            session: LeaseId(session),
            term: token(term),
        })
    }

    fn resigned(self, session: u64, term: u64) -> Self {
        self.election(ElectionEvent::Resigned {
            election: "a".into(),
            session: LeaseId(session),
            term: token(term),
            led: Duration::ZERO,
        })
    }

    fn sees(self, observer: u64, term: Option<u64>, revision: u64) -> Self {
        self.election(ElectionEvent::Observed {
            election: "a".into(),
            observer,
            term: term.map(token),
            revision: Revision(revision),
        })
    }
}

fn locks(history: History) -> Vec<String> {
    history.broken(&mut LockHolders::new())
}

fn leads(history: History) -> Vec<String> {
    history.broken(&mut Leaderships::new())
}

fn sights(history: History) -> Vec<String> {
    history.broken(&mut Observers::new())
}

const NONE: [&str; 0] = [];

#[test]
fn locks_that_follow_each_other_are_right() {
    let mutex = LockKind::Mutex;
    let history = History::new().granted(mutex, 1, 5).released(mutex, 1, 5);
    assert_eq!(locks(history.on(2, 1).granted(mutex, 2, 6).lapsed(1)), NONE);
    let readers = History::new().granted(LockKind::Read, 1, 5);
    assert_eq!(locks(readers.granted(LockKind::Read, 2, 4)), NONE);
    let shares = History::new().granted(permits(2), 1, 5);
    assert_eq!(locks(shares.granted(permits(1), 1, 6)), NONE);
}

#[test]
fn holders_who_must_not_meet_are_found() {
    let mutex = History::new().granted(LockKind::Mutex, 1, 5);
    assert_eq!(locks(mutex.granted(LockKind::Mutex, 2, 6)), ["holders_fit"]);
    let reader = History::new().granted(LockKind::Read, 1, 5);
    assert_eq!(
        locks(reader.granted(LockKind::Write, 2, 6)),
        ["holders_fit"]
    );
    let shares = History::new().granted(permits(2), 1, 5);
    assert_eq!(locks(shares.granted(permits(2), 2, 6)), ["holders_fit"]);
}

#[test]
fn on_processes_a_holder_may_learn_of_its_loss_late_and_must_learn_of_it() {
    let mutex = LockKind::Mutex;
    let two = || {
        let first = History::new().note(REAL_TIME).granted(mutex, 1, 5);
        first.on(2, 1).granted(mutex, 2, 6).on(1, 1)
    };
    assert_eq!(
        locks(two().after(900).lost(mutex, 1, 5).after(9_000).note("")),
        NONE
    );
    assert_eq!(locks(two().after(9_000).note("")), ["holders_fit"]);
    let let_go = two().after(900).released(mutex, 1, 5);
    assert_eq!(locks(let_go), ["only_what_is_held_ends"]);
    // As long as it stands still it cannot know.
    let still = two().paused(1).after(9_000).resumed(1).lost(mutex, 1, 5);
    assert_eq!(locks(still), NONE);
    let led = History::new().note(REAL_TIME).elected(1, 5);
    let led = led.on(2, 1).elected(2, 6).after(9_000).note("");
    assert_eq!(leads(led), ["one_leads"]);
}

#[test]
fn tokens_that_go_back_and_ends_of_nothing_are_found() {
    let mutex = LockKind::Mutex;
    let history = History::new().granted(mutex, 1, 5).released(mutex, 1, 5);
    assert_eq!(locks(history.granted(mutex, 2, 4)), ["tokens_grow"]);
    let nothing = History::new().released(mutex, 1, 5);
    assert_eq!(locks(nothing), ["only_what_is_held_ends"]);
    let ended = History::new().granted(mutex, 1, 5).lapsed(1);
    assert_eq!(locks(ended), ["an_ended_session_holds_nothing"]);
}

#[test]
fn a_crash_ends_what_a_node_held_and_led() {
    let history = History::new().granted(LockKind::Mutex, 1, 5).crashed();
    assert_eq!(locks(history.on(2, 1).granted(LockKind::Mutex, 2, 6)), NONE);
    let history = History::new().elected(1, 5).crashed();
    assert_eq!(leads(history.on(2, 1).elected(2, 6)), NONE);
}

#[test]
fn leaders_that_follow_each_other_are_right() {
    let history = History::new().elected(1, 5).resumed_lead(2, 5);
    assert_eq!(leads(history.clone().resigned(2, 5).elected(3, 6)), NONE);
    // The former session emits its own end afterwards, once.
    assert_eq!(leads(history.clone().resigned(1, 5)), NONE);
    assert_eq!(
        leads(history.resigned(1, 5).resigned(1, 5)),
        ["only_a_leader_ends"]
    );
}

#[test]
fn leaders_that_do_not_are_found() {
    let two = History::new().elected(1, 5).on(2, 1).elected(2, 6);
    assert_eq!(leads(two), ["one_leads"]);
    let back = History::new().elected(1, 5).resigned(1, 5).elected(2, 5);
    assert_eq!(leads(back), ["terms_grow"]);
    let old = History::new().elected(1, 5).resigned(1, 5).elected(2, 6);
    let old = old.resigned(2, 6).resumed_lead(1, 5);
    assert_eq!(leads(old), ["only_the_last_leader_goes_on"]);
    assert_eq!(leads(History::new().resigned(1, 5)), ["only_a_leader_ends"]);
}

#[test]
fn observers_that_go_back_or_differ_are_found() {
    let right = History::new().sees(1, Some(5), 5).sees(1, None, 7);
    assert_eq!(sights(right.sees(1, Some(8), 8).sees(2, Some(5), 5)), NONE);
    let back = History::new().sees(1, Some(5), 5).sees(1, Some(5), 5);
    assert_eq!(sights(back), ["an_observer_never_goes_back"]);
    let lower = History::new().sees(1, Some(5), 6).sees(1, Some(4), 7);
    assert_eq!(sights(lower), ["an_observer_never_goes_back"]);
    let differ = History::new().sees(1, Some(5), 6).sees(2, None, 6);
    assert_eq!(sights(differ), ["observers_agree"]);
    let early = History::new().sees(1, Some(5), 4);
    assert_eq!(sights(early), ["a_term_comes_from_its_state"]);
}

impl History {
    fn shows(self, evidence: CoordinationEvidence) -> Self {
        self.attested(Evidence::Coordination(evidence))
    }

    fn within(self, store: Option<u128>, root: &str) -> Self {
        let (kind, root) = ("raft", root.into());
        self.shows(CoordinationEvidence::Namespace(Namespace {
            kind,
            store,
            root,
        }))
    }

    /// A new session acquires the mutex, with its own number as the token.
    fn acquires(self, store: Option<u128>, root: &str, session: u64) -> Self {
        let opened = SessionEvent::Opened {
            session: LeaseId(session),
            process: self.process(1),
            coordinator: "locks".into(),
            ttl: Duration::from_secs(1),
        };
        self.within(store, root)
            .core(Event::Coordination(CoordinationEvent::Session(opened)))
            .within(store, root)
            .granted(LockKind::Mutex, session, session)
    }
}

fn by_standard(history: &History) -> Vec<String> {
    let checkers = standard().into_iter();
    checkers
        .flat_map(|mut checker| history.clone().broken(&mut *checker))
        .collect()
}

#[test]
fn standard_checkers_find_two_holders_two_leaders_and_a_stale_token() {
    for store in [Some(1), None] {
        let first = History::new().acquires(store, "app", 1);
        let second = first.on(2, 1).acquires(store, "app", 2);
        assert_eq!(by_standard(&second), ["holders_fit"]);
    }
    let unaudited = History::new().elected(1, 1).on(2, 1).elected(2, 2);
    assert_eq!(by_standard(&unaudited), ["one_leads"]);
    let notes = |history: History| history.note("used a with 2").note("used a with 1");
    assert!(by_standard(&notes(History::new())).is_empty());
    let stale = notes(History::new().acquires(Some(1), "app", 1));
    assert_eq!(by_standard(&stale), ["the_past_is_refused"]);
}

#[test]
fn standard_checkers_keep_stores_and_prefixes_apart() {
    let held = |store| History::new().acquires(store, "app", 1).on(2, 1);
    for history in [
        held(Some(1)).acquires(Some(2), "app", 2),
        held(Some(1)).acquires(Some(1), "other", 2),
        // A repeated session ID shows that there are two unidentified stores.
        held(None).acquires(None, "app", 2).acquires(None, "app", 1),
    ] {
        assert!(by_standard(&history).is_empty());
    }
}

#[test]
fn standard_checkers_allow_two_holders_only_if_one_may_notice_its_loss_late() {
    let held = || History::new().acquires(Some(1), "app", 1).on(2, 1);
    let second = |history: History| by_standard(&history.acquires(Some(1), "app", 2));
    let revoked = |lease| held().shows(CoordinationEvidence::Revoking(LeaseId(lease)));
    let deleted = |key: &str| {
        let (start, end) = (key.into(), Some(format!("{key}0").into()));
        held().shows(CoordinationEvidence::Deleting { start, end })
    };
    let drift = Fault::ClockDrift { rate_ppm: -500_000 };
    for excused in [
        held().paused(1),
        held().fired(0, drift, Target::All),
        revoked(1),
        deleted("app/mutex"),
    ] {
        assert!(second(excused).is_empty());
    }
    for unexcused in [revoked(9), deleted("data/key")] {
        assert_eq!(second(unexcused), ["holders_fit"]);
    }
}
