//! Checks that an election has one leader at a time and that terms increase.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::Label;
use steadfast::coordination::FencingToken;
use steadfast::event::{CoordinationEvent, ElectionEvent};
use steadfast::runtime::NodeId;
use steadfast::store::LeaseId;

use super::input::Input;
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::Record;

invariants! {
    ONE_LEADER = "one_leads": "an election has at most one leader at a time";
    MONOTONIC_TERMS = "terms_grow": "terms increase monotonically";
    ONLY_LATEST_RESUMES = "only_the_last_leader_goes_on":
        "only the latest leadership can be resumed";
    ONLY_LEADER_RESIGNS = "only_a_leader_ends": "only the leader resigns or loses leadership";
}

#[derive(Debug, Clone, Copy)]
struct Leadership {
    node: NodeId,
    session: LeaseId,
    term: FencingToken,
}

#[derive(Debug, Default)]
struct Election {
    leader: Option<Leadership>,
    /// The highest term so far.
    term: Option<FencingToken>,
    /// Sessions whose leadership was resumed by another, and that have yet to emit its end.
    succeeded: BTreeSet<LeaseId>,
}

/// The way in which a leadership begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    /// With a new term.
    Elected,
    /// With the term of the previous leader.
    Resumed,
}

/// The way in which a leadership ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Resigned,
    Lost,
}

/// Checks that leaderships do not overlap. Assumes that no node is paused and that clock
/// drift is small.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | an election has at most one leader at a time | a session is elected, or resumes leadership, while another one is leader | `one_leads` |
/// | terms increase monotonically | a new leader's term is not higher than all earlier ones | `terms_grow` |
/// | only the latest leadership can be resumed | a leadership other than the latest is resumed | `only_the_last_leader_goes_on` |
/// | only the leader resigns or loses leadership | a session that is not the leader resigns or loses leadership | `only_a_leader_ends` |
///
/// A crash ends the node's leaderships. Memory is bounded by one leader per election.
#[derive(Debug, Default)]
pub struct Leaderships {
    elections: BTreeMap<Label, Election>,
}

impl Leaderships {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            elections: BTreeMap::new(),
        }
    }

    fn started(
        &mut self,
        name: &Label,
        leadership: Leadership,
        start: Start,
        findings: &mut Findings,
    ) {
        let election = self.elections.entry(name.clone()).or_default();
        let Leadership {
            node,
            session,
            term,
        } = leadership;
        let subject = format!("{session} on {node} leads {name} with {term}");
        // Within a node, leadership moves between sessions atomically.
        let is_transferred = |other: &Leadership| {
            start == Start::Resumed && other.term == term && other.node == node
        };
        if let Some(predecessor) = election.leader.filter(is_transferred)
            && predecessor.session != session
        {
            election.succeeded.insert(predecessor.session);
        }
        if let Some(other) = election.leader.filter(|other| !is_transferred(other)) {
            let Leadership {
                node,
                session,
                term,
            } = other;
            let detail = format!("{subject}, and so does {session} on {node} with {term}");
            findings.violated(ONE_LEADER, detail);
        }
        if start == Start::Resumed {
            if election.term.is_some_and(|last| last != term) {
                let last = election.term.map(|last| last.to_string());
                let detail = format!("{subject} again, after {}", last.unwrap_or_default());
                findings.violated(ONLY_LATEST_RESUMES, detail);
            }
        } else if let Some(before) = election.term.filter(|before| *before >= term) {
            findings.violated(MONOTONIC_TERMS, format!("{subject}, after {before}"));
        }
        election.term = election.term.max(Some(term));
        election.leader = Some(leadership);
    }

    fn ended(&mut self, name: &Label, session: LeaseId, end: End, findings: &mut Findings) {
        let election = self.elections.entry(name.clone()).or_default();
        if election.leader.map(|leader| leader.session) == Some(session) {
            election.leader = None;
            return;
        }
        // A former leader emits its end after its successor's start, if it was taken over.
        let was_succeeded = election.succeeded.remove(&session);
        if was_succeeded {
            return;
        }
        let how = match end {
            End::Resigned => "resigned",
            End::Lost => "lost",
        };
        let detail = format!("{session} {how} {name}, which it does not lead");
        findings.violated(ONLY_LEADER_RESIGNS, detail);
    }

    fn observe_election(&mut self, node: NodeId, event: &ElectionEvent, findings: &mut Findings) {
        use ElectionEvent as E;
        match event {
            E::Elected {
                election,
                session,
                term,
                ..
            }
            | E::Resumed {
                election,
                session,
                term,
            } => {
                let leadership = Leadership {
                    node,
                    session: *session,
                    term: *term,
                };
                let start = if matches!(event, E::Resumed { .. }) {
                    Start::Resumed
                } else {
                    Start::Elected
                };
                self.started(election, leadership, start, findings);
            }
            E::Resigned {
                election, session, ..
            } => self.ended(election, *session, End::Resigned, findings),
            E::Lost {
                election, session, ..
            } => self.ended(election, *session, End::Lost, findings),
            E::Withdrawn {
                election,
                session,
                term: Some(term),
            } => {
                let election = self.elections.entry(election.clone()).or_default();
                let is_withdrawn = |leadership: &Leadership| {
                    leadership.session == *session && leadership.term == *term
                };
                election.leader = election
                    .leader
                    .filter(|leadership| !is_withdrawn(leadership));
            }
            E::Campaigned { .. }
            | E::Proclaimed { .. }
            | E::Refused { .. }
            | E::Withdrawn { term: None, .. }
            | E::Removed { .. }
            | E::Observed { .. } => {}
        }
    }
}

impl Checker for Leaderships {
    checker_metadata!(name: "leaderships", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match Input::from_record(record) {
            Some(Input::Event(node, CoordinationEvent::Election(event))) => {
                self.observe_election(node, event, findings);
            }
            Some(Input::NodeReset(node)) => {
                for election in self.elections.values_mut() {
                    election.leader = election.leader.filter(|leadership| leadership.node != node);
                }
            }
            Some(Input::Event(..)) | None => {}
        }
    }
}
