//! Checks that no participant enters a double barrier before all have arrived, or leaves
//! before all are leaving.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use steadfast::Label;
use steadfast::event::{BarrierEvent, CoordinationEvent, SessionEvent};
use steadfast::runtime::NodeId;
use steadfast::store::{LeaseId, Revision};

use super::generation::{Generation, Participant};
use super::input::Input;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::Record;

invariants! {
    NO_EARLY_ENTRY = "nobody_passes_before_all_are_there":
        "no participant enters before all have arrived";
    NO_EARLY_LEAVE = "nobody_leaves_before_all_do":
        "no participant leaves before all have started to leave";
    PARTICIPANT_LIMIT = "no_more_than_expected_pass":
        "at most the expected number of participants enter";
    COUNTED_BEFORE_ENTRY = "whoever_passes_was_counted":
        "a participant enters only a generation that counted it";
    RESET_WAKES_ALL = "a_reset_answers_all_who_wait": "a reset wakes every waiter";
}

/// A note that a workload records before a participant starts to leave:
/// `leaves BARRIER as SESSION`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leaving<'a> {
    /// The barrier.
    pub barrier: &'a str,
    /// The participant's session.
    pub session: LeaseId,
}

impl fmt::Display for Leaving<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "leaves {} as {}", self.barrier, self.session.0)
    }
}

impl<'a> Leaving<'a> {
    /// Parses a note. Returns `None` if it is of another kind.
    #[must_use]
    pub fn of(note: &'a str) -> Option<Self> {
        let (barrier, session) = note.strip_prefix("leaves ")?.rsplit_once(" as ")?;
        let session = LeaseId(session.parse().ok()?);
        Some(Self { barrier, session })
    }
}

/// Maximum time that a participant is still counted after its node crashed or it withdrew
/// without a response. In these scenarios, no session outlives its lease by more than this.
const SESSION_TTL_MAX: Duration = Duration::from_secs(10);

/// Time after a reset within which every waiter must receive a result.
const RESET_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of most recent generations kept per barrier.
const GENERATIONS_MAX: usize = 1_024;

/// Checks double barriers. Assumes that no node is paused, that clock drift is small, that
/// a session has one call at a time, and that it does not rejoin a barrier after a call was
/// dropped.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | no participant enters before all have arrived | a participant passes a generation that cannot have reached the expected count | `nobody_passes_before_all_are_there` |
/// | a participant enters only a generation that counted it | a participant passes a generation in which it was not counted | `whoever_passes_was_counted` |
/// | at most the expected number of participants enter | more participants than expected pass in one generation | `no_more_than_expected_pass` |
/// | no participant leaves before all have started to leave | a participant leaves while another is present and has not started to leave | `nobody_leaves_before_all_do` |
/// | a reset wakes every waiter | a participant waiting at a reset receives no result within 5 s | `a_reset_answers_all_who_wait` |
///
/// A pass may be emitted before the last arrival, so attendance is checked at the end of
/// the run. A participant whose withdrawal was confirmed does not count. One whose node
/// crashed or whose call was dropped may have been counted without emitting an event.
/// Memory is bounded by 1,024 generations per barrier, their participants, and the sessions
/// of the run.
#[derive(Debug, Default)]
pub struct DoubleBarriers {
    barriers: BTreeMap<Label, BTreeMap<Revision, Generation>>,
    /// The live sessions and their nodes.
    sessions: BTreeMap<LeaseId, NodeId>,
    /// Sessions that may have been counted without an event, and when each was last seen.
    unconfirmed: BTreeMap<LeaseId, u64>,
    /// The time of the latest record.
    now: u64,
    workload: Workload,
}

/// The assumptions that the checker may make about the workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Workload {
    /// It records [`Leaving`] notes and meets the documented assumptions.
    #[default]
    Known,
    /// It may do anything, so only attendance can be checked.
    Unknown,
}

impl DoubleBarriers {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            barriers: BTreeMap::new(),
            sessions: BTreeMap::new(),
            unconfirmed: BTreeMap::new(),
            now: 0,
            workload: Workload::Known,
        }
    }

    /// Creates a checker that needs no [`Leaving`] notes, and assumes nothing about session
    /// TTLs, partitions, dropped calls or the number of participants per session.
    pub(crate) fn for_any_workload() -> Self {
        Self {
            workload: Workload::Unknown,
            ..Self::new()
        }
    }

    /// Returns a generation of a barrier, creating it if necessary.
    fn generation(
        &mut self,
        barrier: &Label,
        generation: Revision,
        findings: &mut Findings,
    ) -> &mut Generation {
        let generations = self.barriers.entry(barrier.clone()).or_default();
        let needs_room =
            !generations.contains_key(&generation) && generations.len() >= GENERATIONS_MAX;
        let evicted = if needs_room {
            generations.pop_first()
        } else {
            None
        };
        // `finish` will not see an evicted generation, so check it now.
        if let Some((oldest, evicted)) = evicted {
            check_attendance(
                barrier,
                oldest,
                &evicted,
                &self.unconfirmed,
                self.workload,
                findings,
            );
        }
        generations.entry(generation).or_default()
    }

    /// Returns a session's state and the reset time for each generation that it is part of.
    fn of_session(
        &mut self,
        barrier: &str,
        session: LeaseId,
    ) -> impl Iterator<Item = (&mut Participant, Option<u64>)> {
        let generations = self
            .barriers
            .get_mut(barrier)
            .into_iter()
            .flat_map(BTreeMap::values_mut);
        generations.filter_map(move |generation| {
            let reset = generation.reset;
            let participant = generation.members.get_mut(&session)?;
            Some((participant, reset))
        })
    }

    fn passed(
        &mut self,
        barrier: &Label,
        generation: Revision,
        session: LeaseId,
        now: u64,
        findings: &mut Findings,
    ) {
        // A barrier without arrivals is not a double barrier. An unknown workload may use one
        // name for both kinds, so there the same holds for each generation.
        let Some(generations) = self.barriers.get(barrier) else {
            return;
        };
        if self.workload != Workload::Known && !generations.contains_key(&generation) {
            return;
        }
        let known = self.generation(barrier, generation, findings);
        let subject = format!("{session} passes {barrier} in {generation}");
        match known.members.get_mut(&session) {
            Some(participant) => *participant = Participant::Inside,
            None => findings.violated(COUNTED_BEFORE_ENTRY, subject.as_str()),
        }
        if let Some(detail) = known.left_behind.remove(&session) {
            findings.violated(NO_EARLY_LEAVE, detail);
        }
        known.passed += 1;
        known.last_passed = Some(now);
        if known.passed > known.expected {
            let detail = format!("{subject}, as one of {}", known.passed);
            findings.violated(PARTICIPANT_LIMIT, detail);
        }
    }

    fn left(
        &mut self,
        barrier: &Label,
        generation: Revision,
        session: LeaseId,
        findings: &mut Findings,
    ) {
        let workload = self.workload;
        let known = self.generation(barrier, generation, findings);
        known.members.insert(session, Participant::Absent);
        if workload == Workload::Unknown {
            return;
        }
        let counted = known
            .members
            .values()
            .filter(|participant| **participant != Participant::Cancelled);
        // If the count exceeds the expected number, some participant has withdrawn without
        // confirmation yet, possibly one that appears to be waiting.
        let certain = counted.count() as u64 <= known.expected;
        for (other, participant) in &known.members {
            if !participant.blocks() {
                continue;
            }
            let detail = format!("{session} left {barrier} {generation}, {other} {participant}");
            if *participant == Participant::Inside {
                return findings.violated(NO_EARLY_LEAVE, detail);
            }
            // The waiter may have been replaced, with neither change confirmed yet. Only its
            // pass shows that it was still there.
            if certain {
                known.left_behind.entry(*other).or_insert(detail);
            }
        }
    }

    /// Handles a participant that receives a result or withdraws.
    fn finished_waiting(&mut self, barrier: &str, session: LeaseId, findings: &mut Findings) {
        if self.workload == Workload::Unknown {
            return;
        }
        let now = self.now;
        for (participant, reset) in self.of_session(barrier, session) {
            check_reset_delay(barrier, session, *participant, reset, now, findings);
        }
    }

    fn observe_barrier(
        &mut self,
        node: NodeId,
        event: &BarrierEvent,
        now: u64,
        findings: &mut Findings,
    ) {
        use BarrierEvent as E;
        match event {
            E::Arrived {
                barrier,
                session,
                generation,
                expected,
                ..
            } => {
                self.sessions.insert(*session, node);
                let known = self.generation(barrier, *generation, findings);
                known.expected = *expected;
                let earlier = known.members.insert(*session, Participant::Waiting);
                known.further_calls += u64::from(earlier.is_some());
            }
            E::Passed {
                barrier,
                session,
                generation,
            } => {
                self.finished_waiting(barrier, *session, findings);
                self.passed(barrier, *generation, *session, now, findings);
            }
            E::Left {
                barrier,
                session,
                generation,
            } => self.left(barrier, *generation, *session, findings),
            E::Withdrawn {
                barrier,
                session,
                generation,
            } => {
                self.finished_waiting(barrier, *session, findings);
                if generation.is_none() {
                    self.unconfirmed.insert(*session, now);
                }
                for (participant, _) in self.of_session(barrier, *session) {
                    participant.withdraw();
                }
                // A participant that saw the reset before its arrival was confirmed may
                // have been counted.
                if let Some(generation) = generation {
                    let known = self.generation(barrier, *generation, findings);
                    if known.reset.is_some() {
                        known.further_calls += u64::from(known.members.contains_key(session));
                        known.members.entry(*session).or_insert(Participant::Absent);
                    }
                }
            }
            E::Reset {
                barrier,
                generation,
            } => {
                let known = self.generation(barrier, *generation, findings);
                known.reset.get_or_insert(now);
            }
            E::Refused {
                barrier, session, ..
            } => {
                self.finished_waiting(barrier, *session, findings);
                for (participant, _) in self.of_session(barrier, *session) {
                    participant.reject();
                }
            }
            E::Held { .. } | E::Lifted { .. } => {}
        }
    }

    fn observe_session(&mut self, node: NodeId, event: &SessionEvent) {
        match event {
            SessionEvent::Opened { session, .. } => {
                self.sessions.insert(*session, node);
            }
            SessionEvent::Ended { session, .. } => {
                // A crash can still come before a waiter is notified of the session's end.
                let mut generations = self.barriers.values().flat_map(BTreeMap::values);
                if !generations.any(|generation| {
                    generation.members.get(session) == Some(&Participant::Waiting)
                }) {
                    self.sessions.remove(session);
                }
            }
            SessionEvent::Removed { .. } => {}
        }
    }

    /// Handles a node crash, after which no events are emitted for its sessions.
    fn node_down(&mut self, node: NodeId, now: u64) {
        let lost: Vec<_> = self
            .sessions
            .extract_if(.., |_, owner| *owner == node)
            .map(|(session, _)| session)
            .collect();
        for session in lost {
            self.unconfirmed.insert(session, now);
            let generations = self.barriers.values_mut();
            for generation in generations.flat_map(BTreeMap::values_mut) {
                if let Some(participant) = generation.members.get_mut(&session) {
                    participant.node_crashed();
                }
            }
        }
    }
}

/// Checks that a participant waiting at a reset is notified in time.
fn check_reset_delay(
    barrier: &str,
    session: LeaseId,
    participant: Participant,
    reset: Option<u64>,
    now: u64,
    findings: &mut Findings,
) {
    let (Participant::Waiting, Some(reset)) = (participant, reset) else {
        return;
    };
    let late = Duration::from_nanos(now.saturating_sub(reset));
    if late > RESET_TIMEOUT {
        let detail = format!("{session} waits {late:?} after the reset of {barrier}");
        findings.violated(RESET_WAKES_ALL, detail);
    }
}

/// Checks that a passed generation can have reached the expected count.
fn check_attendance(
    barrier: &Label,
    name: Revision,
    generation: &Generation,
    unconfirmed: &BTreeMap<LeaseId, u64>,
    workload: Workload,
    findings: &mut Findings,
) {
    let Some(passed) = generation.last_passed else {
        return;
    };
    // An unknown workload may rejoin after a withdrawal, and its sessions may have any TTL.
    let is_lenient = workload == Workload::Unknown;
    let oldest = passed.saturating_sub(SESSION_TTL_MAX.as_nanos() as u64);
    let counted = generation
        .members
        .iter()
        .filter(|(_, participant)| is_lenient || **participant != Participant::Cancelled)
        .count() as u64;
    // Its sessions may also have several participants. Only then can a member have an unseen call.
    let further = if is_lenient {
        generation.further_calls
    } else {
        0
    };
    let possible = unconfirmed.iter().filter(|(session, last_seen)| {
        (is_lenient || **last_seen >= oldest)
            && (further > 0 || !generation.members.contains_key(session))
    });
    let possible = further + possible.count() as u64;
    if counted + possible < generation.expected {
        let expected = generation.expected;
        let detail = format!(
            "{barrier} passed in {name} with {counted} (+{possible} possible) of {expected} arrivals"
        );
        findings.violated(NO_EARLY_ENTRY, detail);
    }
}

impl Checker for DoubleBarriers {
    checker_metadata!(name: "assemblies", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let now = record.time;
        self.now = now;
        if let Some(leaving) = record.note().and_then(Leaving::of) {
            for (participant, _) in self.of_session(leaving.barrier, leaving.session) {
                participant.start_leaving();
            }
            return;
        }
        match Input::from_record(record) {
            Some(Input::Event(node, CoordinationEvent::Barrier(event))) => {
                self.observe_barrier(node, event, now, findings);
            }
            Some(Input::Event(node, CoordinationEvent::Session(event))) => {
                self.observe_session(node, event);
            }
            Some(Input::NodeReset(node)) => self.node_down(node, now),
            Some(Input::Event(..)) | None => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        for (barrier, generations) in &self.barriers {
            for (name, generation) in generations {
                check_attendance(
                    barrier,
                    *name,
                    generation,
                    &self.unconfirmed,
                    self.workload,
                    findings,
                );
                if self.workload == Workload::Unknown {
                    continue;
                }
                for (session, participant) in &generation.members {
                    check_reset_delay(
                        barrier,
                        *session,
                        *participant,
                        generation.reset,
                        self.now,
                        findings,
                    );
                }
            }
        }
    }
}
