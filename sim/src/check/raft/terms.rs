//! Checks that every leader is elected by a majority and that no vote is retracted.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::Label;
use steadfast::event::{LogEntry, StoreEvent};
use steadfast::runtime::NodeId;

use super::input::{Input, Voters, store_name};
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::Record;

invariants! {
    LEADS_ONCE_PER_TERM = "a_lead_begins_once": "a node becomes leader at most once per term";
    ELECTED_BY_QUORUM = "elected_by_a_quorum": "a leader has the votes of a quorum";
    MONOTONIC_VOTES = "votes_grow": "a node never votes for an earlier candidacy";
    DURABLE_VOTES = "votes_survive": "votes are durable across restarts";
}

/// A term and a candidate in it. Later candidacies compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Candidacy {
    term: u64,
    candidate: NodeId,
}

/// The state of one store across all nodes.
#[derive(Debug, Default)]
struct Votes {
    /// The nodes that voted for each candidacy.
    voted: BTreeMap<Candidacy, BTreeSet<NodeId>>,
    /// The latest vote of each node.
    last: BTreeMap<NodeId, Candidacy>,
    /// The nodes whose files were corrupted. They may restart in an earlier term.
    corrupted: BTreeSet<NodeId>,
    /// The configuration changes in each node's log, by index.
    changes: BTreeMap<NodeId, BTreeMap<u64, Voters>>,
    /// The changes that some node has applied.
    committed: BTreeMap<u64, Voters>,
    /// The voters of each candidacy, according to the candidate's log when it started.
    needed: BTreeMap<Candidacy, Voters>,
    /// The last term in which each node became leader since it started.
    led: BTreeMap<NodeId, u64>,
}

/// Checks Raft's election safety, in the variant where a term may have several successive
/// leaders with increasing node IDs.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | a leader has the votes of a quorum | a node becomes leader without the votes of a majority | `elected_by_a_quorum` |
/// | a node becomes leader at most once per term | a node becomes leader twice in one term | `a_lead_begins_once` |
/// | a node never votes for an earlier candidacy | a node votes for an earlier candidacy than before | `votes_grow` |
/// | votes are durable across restarts | a restarted node has lost a vote, and its files were not corrupted | `votes_survive` |
///
/// Memory is bounded by the number of votes and configuration changes in the run.
#[derive(Debug, Default)]
pub struct RaftTerms {
    stores: BTreeMap<Label, Votes>,
}

impl RaftTerms {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            stores: BTreeMap::new(),
        }
    }
}

impl Votes {
    fn led(&mut self, node: NodeId, term: u64, findings: &mut Findings) {
        let previous = self.led.insert(node, term);
        if previous == Some(term) {
            let detail = format!("{node} becomes leader twice in term {term}");
            findings.violated(LEADS_ONCE_PER_TERM, detail);
        }
        let candidacy = Candidacy {
            term,
            candidate: node,
        };
        let no_votes = BTreeSet::new();
        let voted = self.voted.get(&candidacy).unwrap_or(&no_votes);
        // A joint configuration requires a majority of each of its sets.
        let mut sets = self.needed.get(&candidacy).into_iter().flatten();
        if sets.any(|set| set.intersection(voted).count() * 2 <= set.len()) {
            let voted: Vec<String> = voted.iter().map(ToString::to_string).collect();
            let detail = format!(
                "{node} leads in term {term} with the votes of [{}]",
                voted.join(" ")
            );
            findings.violated(ELECTED_BY_QUORUM, detail);
        }
    }

    fn voted(&mut self, node: NodeId, vote: Candidacy, findings: &mut Findings) {
        let Candidacy { term, candidate } = vote;
        if let Some(last) = self.last.get(&node)
            && *last > vote
        {
            let Candidacy {
                term: before,
                candidate: other,
            } = last;
            let detail = format!(
                "{node} votes for {candidate} in term {term}, after {other} in term {before}"
            );
            findings.violated(MONOTONIC_VOTES, detail);
        }
        self.last.insert(node, vote);
        self.voted.entry(vote).or_default().insert(node);
        // A candidate uses the latest configuration in its log, whether committed or not.
        let configuration = self.changes.get(&node).and_then(|all| all.values().last());
        if candidate == node
            && let Some(voters) = configuration
        {
            self.needed.insert(vote, voters.clone());
        }
    }

    fn opened(&mut self, node: NodeId, term: u64, findings: &mut Findings) {
        self.led.remove(&node);
        if self.corrupted.contains(&node) {
            self.last.remove(&node);
        }
        if let Some(Candidacy { term: before, .. }) = self.last.get(&node)
            && *before > term
        {
            let detail = format!("{node} restarts in term {term}, after a vote in term {before}");
            findings.violated(DURABLE_VOTES, detail);
        }
    }

    fn stored(&mut self, node: NodeId, entries: &[LogEntry]) {
        let changes = entries.iter().filter_map(|entry| {
            let voters = entry.voters.clone()?;
            Some((entry.at.index, voters))
        });
        self.changes.entry(node).or_default().extend(changes);
    }

    /// Replaces the log up to `last` with a snapshot. Some node has already applied its
    /// entries.
    fn covered(&mut self, node: NodeId, last: u64) {
        let changes = self.changes.entry(node).or_default();
        *changes = changes.split_off(&(last + 1));
        let latest = self.committed.range(..=last).next_back();
        changes.extend(latest.map(|(index, voters)| (*index, voters.clone())));
    }

    fn applied(&mut self, node: NodeId, since: u64, last: u64) {
        let changes = self.changes.entry(node).or_default().range(since..);
        let applied = changes
            .take_while(|(index, _)| **index <= last)
            .map(|(index, voters)| (*index, voters.clone()));
        self.committed.extend(applied);
    }
}

impl Checker for RaftTerms {
    checker_metadata!(name: "raft_terms", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let (node, event) = match Input::from_record(record) {
            Some(Input::Event(node, event)) => (node, event),
            Some(Input::Wiped(target)) => {
                for votes in self.stores.values_mut() {
                    votes.last.retain(|node, _| !target.covers_node(*node));
                }
                return;
            }
            Some(Input::Corrupted(target)) => {
                for votes in self.stores.values_mut() {
                    let nodes = votes.last.keys().filter(|node| target.covers_node(**node));
                    votes.corrupted.extend(nodes);
                }
                return;
            }
            None => return,
        };
        let votes = self.stores.entry(store_name(event).clone()).or_default();
        match event {
            StoreEvent::Opened {
                term,
                snapshot,
                entries,
                ..
            } => {
                votes.opened(node, *term, findings);
                votes.changes.remove(&node);
                if let Some(last) = snapshot {
                    votes.covered(node, last.index);
                }
                votes.stored(node, entries);
            }
            StoreEvent::Voted {
                term, candidate, ..
            } => {
                let vote = Candidacy {
                    term: *term,
                    candidate: *candidate,
                };
                votes.voted(node, vote, findings);
            }
            StoreEvent::Led { term, .. } => votes.led(node, *term, findings),
            StoreEvent::Stored { entries, .. } => votes.stored(node, entries),
            StoreEvent::Truncated { since, .. } => {
                votes.changes.entry(node).or_default().split_off(since);
            }
            StoreEvent::Installed { last, .. } => votes.covered(node, last.index),
            StoreEvent::Applied { since, last, .. } => votes.applied(node, *since, last.index),
        }
    }
}
