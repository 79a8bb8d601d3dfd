//! Checks that the events of each lock request, candidacy and session form a valid
//! lifecycle.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::FencingToken;
use steadfast::event::{CoordinationEvent, ElectionEvent, LockEvent, SessionEvent};
use steadfast::runtime::NodeId;
use steadfast::store::LeaseId;

use super::step::Step;
use crate::check::framework::{Checker, Findings, REAL_SLACK, begins_real_time, note_text};
use crate::trace::Record;

/// The result of a request, noted by a workload when the call returns:
/// `answer LOCK as SESSION: WORD`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestAnswer<'a> {
    /// The name of the lock or election.
    pub name: &'a str,
    /// The requesting session.
    pub session: LeaseId,
    /// `granted`, `refused`, or `removed` after a release.
    pub word: &'a str,
}

impl fmt::Display for RequestAnswer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            name,
            session,
            word,
        } = self;
        write!(f, "answer {name} as {}: {word}", session.0)
    }
}

impl<'a> RequestAnswer<'a> {
    /// Parses a note. Returns `None` if it is of another kind.
    #[must_use]
    pub fn of(note: &'a str) -> Option<Self> {
        let (rest, word) = note.strip_prefix("answer ")?.rsplit_once(": ")?;
        let (name, session) = rest.rsplit_once(" as ")?;
        let session = LeaseId(session.parse().ok()?);
        Some(Self {
            name,
            session,
            word,
        })
    }
}

/// The state of an entry in the queue of a lock or an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    /// Waiting since the given time.
    Waits(u64),
    /// Held since the given time.
    Held(u64),
    /// Released, withdrawn or lost.
    Over,
    Removed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Life {
    Open,
    Ended,
    Removed,
}

/// An event for a queue entry, common to locks and elections.
enum Fact {
    Asked,
    Queued(FencingToken),
    Granted(FencingToken, Duration),
    Resumed(FencingToken),
    Refused,
    Withdrawn(Option<FencingToken>),
    /// An event that requires the entry to be held.
    Holding(FencingToken),
    Ended(FencingToken, Duration),
    Removed(Option<FencingToken>),
}

/// Checks that the events of each request, queue entry and session occur in a valid order.
/// Assumes that no node is paused and that clock drift is small.
///
/// | invariant | violated when |
/// |---|---|
/// | `a_session_has_one_life` | a session opens or ends twice, or has a request or grant while it is not open |
/// | `a_place_has_one_story` | a queue entry is granted without waiting, ends without being held, or is removed twice or while held |
/// | `times_are_right` | an event's wait or hold duration differs from the elapsed time |
/// | `answers_are_announced` | a [`RequestAnswer`] does not match the last event |
///
/// Memory is bounded by the number of sessions, requests and queue entries in the run.
#[derive(Debug, Default)]
pub struct RequestLifecycle {
    sessions: BTreeMap<LeaseId, (NodeId, Life)>,
    /// The time of each session's last request for a name.
    asked: BTreeMap<(Label, LeaseId), u64>,
    places: BTreeMap<(Label, LeaseId, FencingToken), Place>,
    /// The last event for each name and session.
    last: BTreeMap<(Label, LeaseId), &'static str>,
    /// Whether events may be recorded later than the time that they report.
    is_real: bool,
}

/// Returns whether two measurements of a duration differ by more than 10% plus a fixed
/// slack.
fn differ(one: Duration, other: Duration, is_real: bool) -> bool {
    const LITTLE: Duration = Duration::from_millis(2);
    let little = if is_real { REAL_SLACK } else { LITTLE };
    one.abs_diff(other) > one.max(other) / 10 + little
}

impl RequestLifecycle {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            sessions: BTreeMap::new(),
            asked: BTreeMap::new(),
            places: BTreeMap::new(),
            last: BTreeMap::new(),
            is_real: false,
        }
    }

    fn session(&mut self, node: NodeId, event: &SessionEvent, findings: &mut Findings) {
        let (session, fits, now) = match event {
            SessionEvent::Opened { session, .. } => {
                (*session, !self.sessions.contains_key(session), Life::Open)
            }
            SessionEvent::Ended { session, .. } => {
                (*session, self.is(*session, Life::Open), Life::Ended)
            }
            SessionEvent::Removed { session } => {
                (*session, self.is(*session, Life::Ended), Life::Removed)
            }
        };
        if !fits {
            let before = self.sessions.get(&session).map(|(_, life)| life);
            let detail = format!("{session} is {now:?}, after {before:?}");
            findings.violated("a_session_has_one_life", detail);
        }
        self.sessions.insert(session, (node, now));
    }

    fn is(&self, session: LeaseId, life: Life) -> bool {
        self.sessions
            .get(&session)
            .is_some_and(|(_, known)| *known == life)
    }

    /// Applies an event. Returns the elapsed duration and the one that the event reports.
    fn follow(
        &mut self,
        (name, session): (&Label, LeaseId),
        fact: &Fact,
        now: u64,
        findings: &mut Findings,
    ) -> Option<(Duration, Duration)> {
        let who = (name.clone(), session);
        let since = |then: u64| Duration::from_nanos(now.saturating_sub(then));
        let place = |token: &FencingToken| (name.clone(), session, *token);
        let mut strange = |what: &str, token: FencingToken, was: Option<Place>| {
            let detail = format!("{name} of {session} with {token} {what}, after {was:?}");
            findings.violated("a_place_has_one_story", detail);
        };
        let (word, times) = match fact {
            Fact::Asked => {
                self.asked.insert(who.clone(), now);
                ("asked", None)
            }
            Fact::Queued(token) => {
                let was = self.places.insert(place(token), Place::Waits(now));
                if was.is_some() {
                    strange("waits", *token, was);
                }
                ("queued", None)
            }
            Fact::Granted(token, waited) => {
                let was = self.places.insert(place(token), Place::Held(now));
                if !matches!(was, Some(Place::Waits(_))) {
                    strange("is granted", *token, was);
                }
                let asked = self.asked.get(&who).map(|asked| (since(*asked), *waited));
                ("granted", asked)
            }
            Fact::Resumed(token) => {
                self.places.insert(place(token), Place::Held(now));
                ("granted", None)
            }
            Fact::Holding(token) => {
                let was = self.places.get(&place(token)).copied();
                if !matches!(was, Some(Place::Held(_))) {
                    strange("is reported as held", *token, was);
                }
                ("held", None)
            }
            Fact::Ended(token, held) => {
                let was = self.places.insert(place(token), Place::Over);
                match was {
                    Some(Place::Held(then)) => ("ended", Some((since(then), *held))),
                    Some(Place::Waits(_) | Place::Over | Place::Removed) | None => {
                        strange("ends", *token, was);
                        ("ended", None)
                    }
                }
            }
            Fact::Refused => ("refused", None),
            Fact::Withdrawn(token) => {
                if let Some(token) = token {
                    self.places.insert(place(token), Place::Over);
                }
                ("withdrawn", None)
            }
            Fact::Removed(token) => {
                let was = token.and_then(|token| {
                    let key = (name.clone(), session, token);
                    self.places.insert(key, Place::Removed)
                });
                if let (Some(token), Some(Place::Held(_) | Place::Waits(_) | Place::Removed)) =
                    (token, was)
                {
                    strange("is removed", *token, was);
                }
                ("removed", None)
            }
        };
        self.last.insert(who, word);
        times
    }

    /// Applies an event and checks that it is valid in the current state.
    fn fact(
        &mut self,
        (name, session): (&Label, LeaseId),
        fact: &Fact,
        now: u64,
        findings: &mut Findings,
    ) {
        let begins = matches!(
            fact,
            Fact::Asked | Fact::Queued(_) | Fact::Granted(..) | Fact::Resumed(_)
        );
        if begins && !self.is(session, Life::Open) {
            let detail = format!("{session} requests or acquires {name}, but is not open");
            findings.violated("a_session_has_one_life", detail);
        }
        let times = self.follow((name, session), fact, now, findings);
        let is_real = self.is_real;
        let wrong = times.filter(|(passed, said)| differ(*passed, *said, is_real));
        if let Some((passed, said)) = wrong {
            let detail = format!("{name} of {session} reports {said:?}, but {passed:?} elapsed");
            findings.violated("times_are_right", detail);
        }
    }

    fn answer(&self, answer: RequestAnswer<'_>, findings: &mut Findings) {
        let who = (Label::from(answer.name), answer.session);
        let last = self.last.get(&who).copied().unwrap_or("nothing");
        // A rejected request that was already queued is withdrawn afterwards.
        if last != answer.word && !(last == "withdrawn" && answer.word == "refused") {
            findings.violated("answers_are_announced", format!("{answer}, after {last}"));
        }
    }
}

/// Converts a lock event to its name, session and `Fact`.
const fn of_lock(event: &LockEvent) -> (&Label, LeaseId, Fact) {
    use LockEvent as E;
    match event {
        E::Requested { lock, session, .. } => (lock, *session, Fact::Asked),
        E::Queued {
            lock,
            session,
            token,
            ..
        } => (lock, *session, Fact::Queued(*token)),
        E::Granted {
            lock,
            session,
            token,
            waited,
            ..
        } => (lock, *session, Fact::Granted(*token, *waited)),
        E::Refused { lock, session, .. } => (lock, *session, Fact::Refused),
        E::Withdrawn {
            lock,
            session,
            token,
            ..
        } => (lock, *session, Fact::Withdrawn(*token)),
        E::Downgraded {
            lock,
            session,
            token,
            ..
        }
        | E::RevocationRequested {
            lock,
            session,
            token,
            ..
        } => (lock, *session, Fact::Holding(*token)),
        E::Released {
            lock,
            session,
            token,
            held,
            ..
        }
        | E::Lost {
            lock,
            session,
            token,
            held,
            ..
        } => (lock, *session, Fact::Ended(*token, *held)),
        E::Removed {
            lock,
            session,
            token,
        } => (lock, *session, Fact::Removed(*token)),
    }
}

/// Converts an election event to its name, session and `Fact`. Returns `None` for
/// observations.
const fn of_election(event: &ElectionEvent) -> Option<(&Label, LeaseId, Fact)> {
    use ElectionEvent as E;
    Some(match event {
        E::Campaigned {
            election,
            session,
            term,
            ..
        } => (election, *session, Fact::Queued(*term)),
        E::Elected {
            election,
            session,
            term,
            waited,
        } => (election, *session, Fact::Granted(*term, *waited)),
        E::Resumed {
            election,
            session,
            term,
        } => (election, *session, Fact::Resumed(*term)),
        E::Proclaimed {
            election,
            session,
            term,
        } => (election, *session, Fact::Holding(*term)),
        E::Refused {
            election, session, ..
        } => (election, *session, Fact::Refused),
        E::Withdrawn {
            election,
            session,
            term,
        } => (election, *session, Fact::Withdrawn(*term)),
        E::Resigned {
            election,
            session,
            term,
            led,
        }
        | E::Lost {
            election,
            session,
            term,
            led,
            ..
        } => (election, *session, Fact::Ended(*term, *led)),
        // Several sessions may have tried to lead with the same term, and each removes it.
        E::Removed {
            election, session, ..
        } => (election, *session, Fact::Removed(None)),
        E::Observed { .. } => return None,
    })
}

impl Checker for RequestLifecycle {
    fn name(&self) -> &'static str {
        "places"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let Some(answer) = note_text(record).and_then(RequestAnswer::of) {
            return self.answer(answer, findings);
        }
        self.is_real |= begins_real_time(record);
        let now = record.time;
        match Step::of(record) {
            Some(Step::Fact(_, CoordinationEvent::Lock(event))) => {
                let (name, session, fact) = of_lock(event);
                self.fact((name, session), &fact, now, findings);
            }
            Some(Step::Fact(_, CoordinationEvent::Election(event))) => {
                if let Some((name, session, fact)) = of_election(event) {
                    self.fact((name, session), &fact, now, findings);
                }
            }
            Some(Step::Fact(node, CoordinationEvent::Session(event))) => {
                self.session(node, event, findings);
            }
            Some(Step::Fact(
                _,
                CoordinationEvent::Barrier(_)
                | CoordinationEvent::Counter(_)
                | CoordinationEvent::Consensus(_),
            ))
            | None => {}
            Some(Step::Over(node)) => self.sessions.retain(|_, (home, _)| *home != node),
        }
    }
}
