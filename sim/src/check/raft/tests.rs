//! Tests of the checkers of Raft's invariants.

use std::collections::BTreeSet;

use steadfast::event::{Event, LogEntry, LogPosition, StoreEvent};
use steadfast::runtime::{Incarnation, NodeId};

use crate::check::Checker;
use crate::check::builtin::{RaftLogs, RaftTerms};
use crate::check::fixture::Trace;
use crate::fault::{Corruption, Fault, Target};
use crate::trace::{NodeEvent, TraceEvent};

const fn at(term: u64, index: u64) -> LogPosition {
    LogPosition {
        term,
        leader: NodeId(1),
        index,
    }
}

fn entry(term: u64, index: u64) -> LogEntry {
    LogEntry {
        at: at(term, index),
        content: term * 1_000 + index,
        voters: None,
    }
}

/// A configuration entry with these voter sets.
fn change(term: u64, index: u64, sets: &[&[u32]]) -> LogEntry {
    let set = |nodes: &[u32]| nodes.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
    LogEntry {
        voters: Some(sets.iter().map(|nodes| set(nodes)).collect()),
        ..entry(term, index)
    }
}

impl Trace {
    fn store(self, event: StoreEvent) -> Self {
        self.core(Event::Store(event))
    }

    fn log_opened(self, term: u64, snapshot: Option<LogPosition>, entries: &[LogEntry]) -> Self {
        self.store(StoreEvent::Opened {
            store: "s".into(),
            term,
            snapshot,
            entries: entries.to_vec(),
        })
    }

    fn stored(self, entries: &[LogEntry]) -> Self {
        self.store(StoreEvent::Stored {
            store: "s".into(),
            entries: entries.to_vec(),
        })
    }

    /// Makes `node` the current one, and stores entries on it.
    fn stored_on(self, node: u32, entries: &[LogEntry]) -> Self {
        self.on(node, 1).stored(entries)
    }

    fn truncated(self, since: u64) -> Self {
        let store = "s".into();
        self.store(StoreEvent::Truncated { store, since })
    }

    fn installed(self, last: LogPosition) -> Self {
        let store = "s".into();
        self.store(StoreEvent::Installed { store, last })
    }

    fn applied(self, since: u64, last: LogPosition) -> Self {
        let store = "s".into();
        self.store(StoreEvent::Applied { store, since, last })
    }

    fn voted(self, term: u64, candidate: u32) -> Self {
        self.store(StoreEvent::Voted {
            store: "s".into(),
            term,
            candidate: NodeId(candidate),
        })
    }

    /// Lets `node` vote for n1 in term 3, and makes n1 the current node.
    fn supported_by(self, node: u32) -> Self {
        self.on(node, 1).voted(3, 1).on(1, 1)
    }

    fn led(self, term: u64) -> Self {
        let store = "s".into();
        self.store(StoreEvent::Led { store, term })
    }

    fn passes(&self, mut checker: impl Checker) {
        assert_eq!(self.clone().violated(&mut checker), [""; 0]);
    }

    fn violates(&self, mut checker: impl Checker, invariant: &str) {
        let violated = self.clone().violated(&mut checker);
        assert_eq!(violated.first().map(String::as_str), Some(invariant));
    }

    fn corrupted(self, node: u32) -> Self {
        let fault = Fault::Corrupt(Corruption::Truncate);
        self.fired(0, fault, Target::Node(NodeId(node)))
    }

    fn wiped(self, node: u32) -> Self {
        let incarnation = Incarnation(1);
        let crashed = NodeEvent::Crashed {
            incarnation,
            wiped: true,
        };
        self.push(Some(NodeId(node)), TraceEvent::Node(crashed))
    }
}

fn first_entries() -> [LogEntry; 3] {
    [change(1, 0, &[&[1, 2, 3]]), entry(1, 1), entry(1, 2)]
}

/// Three nodes, of which the first two have entries 0 to 2.
fn group() -> Trace {
    let opened = |trace: Trace, node| trace.on(node, 1).log_opened(0, None, &[]);
    let stored = |trace, node| opened(trace, node).stored(&first_entries());
    opened([1, 2].into_iter().fold(Trace::new(), stored), 3)
}

/// The same group, after n1 has applied those entries.
fn committed() -> Trace {
    group().on(1, 1).applied(0, at(1, 2))
}

#[test]
fn entries_stored_by_majority_may_be_committed() {
    let trace = committed()
        .stored_on(3, &[change(1, 0, &[&[1, 2, 3]]), entry(1, 1)])
        .applied(0, at(1, 1))
        .stored(&[entry(1, 2)])
        .applied(2, at(1, 2));
    trace.passes(RaftLogs::new());
}

#[test]
fn commit_without_majority_is_reported() {
    let trace = group().stored_on(1, &[entry(1, 3)]);
    trace.clone().applied(0, at(1, 2)).passes(RaftLogs::new());
    let alone = trace.applied(0, at(1, 3));
    alone.violates(RaftLogs::new(), "committed_by_a_quorum");
}

#[test]
fn joint_configuration_requires_both_majorities() {
    let joint = [change(1, 3, &[&[1, 2, 3], &[3, 4, 5]])];
    let commit = |trace: Trace| trace.on(1, 1).applied(0, at(1, 3));
    let old = group().stored_on(1, &joint).stored_on(2, &joint);
    commit(old.clone()).violates(RaftLogs::new(), "committed_by_a_quorum");
    let entries = [&first_entries()[..], &joint].concat();
    commit(old.stored_on(3, &entries).stored_on(4, &entries)).passes(RaftLogs::new());
}

#[test]
fn commit_may_use_a_later_configuration() {
    // The new voter applies entries that the old majority does not have.
    let new = change(1, 4, &[&[4]]);
    let trace = group().stored_on(4, &[&first_entries()[..], &[entry(1, 3), new]].concat());
    trace.applied(0, at(1, 4)).passes(RaftLogs::new());
}

#[test]
fn voter_change_requires_previous_change_on_a_majority() {
    let joint = change(1, 3, &[&[1, 2, 3], &[1, 2, 4]]);
    let next = change(1, 4, &[&[1, 2, 4]]);
    let trace = group().stored_on(1, std::slice::from_ref(&joint));
    let early = trace.clone().stored(std::slice::from_ref(&next));
    early.violates(RaftLogs::new(), "one_change_at_a_time");
    let agreed = trace.stored_on(2, &[joint]).on(1, 1);
    agreed.stored(&[next]).passes(RaftLogs::new());
}

#[test]
fn membership_change_requires_own_term_on_a_majority() {
    let next = [change(2, 4, &[&[1, 2, 3], &[1, 2, 4]])];
    let trace = group().stored_on(1, &[entry(2, 3)]);
    let early = trace.clone().stored(&next);
    early.violates(RaftLogs::new(), "own_term_commits_first");
    let agreed = trace.stored_on(2, &[entry(2, 3)]).on(1, 1);
    agreed.stored(&next).passes(RaftLogs::new());
}

#[test]
fn leader_without_a_committed_entry_is_reported() {
    committed().on(2, 1).led(2).passes(RaftLogs::new());
    let behind = committed().on(3, 1).led(2);
    behind.violates(RaftLogs::new(), "leader_has_committed_entries");
}

#[test]
fn node_outside_the_quorum_may_obey_an_earlier_leader() {
    let entries = first_entries();
    let trace = group()
        .stored_on(3, &entries)
        .stored_on(2, &[entry(3, 3)])
        .stored_on(1, &[entry(3, 3)])
        .applied(0, at(3, 3));
    let truncated = |node| trace.clone().on(node, 1).truncated(2);
    let replace = |node, term| truncated(node).stored(&[entry(term, 2)]);
    replace(3, 2).passes(RaftLogs::new());
    replace(2, 2).violates(RaftLogs::new(), "committed_stays");
    replace(3, 4).violates(RaftLogs::new(), "committed_stays");
}

#[test]
fn different_entries_at_one_position_are_reported() {
    let mut other = entry(1, 3);
    other.content = 0;
    let trace = group().stored_on(1, &[entry(1, 3)]).stored_on(2, &[other]);
    trace.violates(RaftLogs::new(), "logs_match");
    // The same entry, after another one.
    let trace = group()
        .stored_on(1, &[entry(2, 3), entry(3, 4)])
        .stored_on(2, &[entry(1, 3), entry(3, 4)]);
    trace.violates(RaftLogs::new(), "logs_match");
}

#[test]
fn replacing_committed_entry_is_reported() {
    let cut = committed().on(2, 1).truncated(2);
    let again = cut.clone().stored(&[entry(1, 2)]);
    again.violates(RaftLogs::new(), "committed_stays");
    cut.installed(at(1, 2)).passes(RaftLogs::new());
    let snapshot = committed().on(3, 1).installed(at(2, 1));
    snapshot.violates(RaftLogs::new(), "committed_stays");
    let other = [change(1, 0, &[&[1, 2, 3]]), entry(1, 1), entry(2, 2)];
    let replaced = committed().stored_on(3, &other).applied(0, at(2, 2));
    replaced.violates(RaftLogs::new(), "committed_stays");
    // An uncommitted entry may be replaced.
    let trace = group().on(1, 1).applied(0, at(1, 1)).on(2, 1).truncated(2);
    trace.stored(&[entry(2, 2)]).passes(RaftLogs::new());
}

#[test]
fn entries_must_be_applied_in_order() {
    for (since, last) in [(1, 2), (0, 3)] {
        let trace = group().on(1, 1).applied(since, at(1, last));
        trace.violates(RaftLogs::new(), "applied_in_order");
    }
    let trace = group().on(1, 1).applied(0, at(1, 1));
    let repeated = trace.clone().applied(1, at(1, 2));
    repeated.violates(RaftLogs::new(), "applied_in_order");
    trace.applied(2, at(1, 2)).passes(RaftLogs::new());
}

#[test]
fn snapshot_replaces_the_entries_that_it_covers() {
    let trace = committed()
        .on(3, 1)
        .installed(at(1, 2))
        .stored(&[entry(1, 3)])
        .stored_on(1, &[entry(1, 3)])
        .on(3, 1)
        .applied(3, at(1, 3));
    trace.passes(RaftLogs::new());
    let restarted = trace.on(3, 2).log_opened(1, Some(at(1, 2)), &[entry(1, 3)]);
    restarted.applied(3, at(1, 3)).passes(RaftLogs::new());
}

#[test]
fn restarted_node_must_keep_its_entries_unless_wiped() {
    let entries = first_entries();
    let more = [&entries[..], &[entry(1, 3)]].concat();
    // An in-flight write may have reached the disk.
    let longer = group().on(2, 2).log_opened(1, None, &more);
    longer.passes(RaftLogs::new());
    let lost = group().on(2, 2).log_opened(1, None, &entries[..2]);
    lost.violates(RaftLogs::new(), "synced_survives");
    let wiped = group().wiped(2).on(2, 2).log_opened(0, None, &[]);
    wiped.passes(RaftLogs::new());
    // The leader still counts entries that were acknowledged before the wipe.
    let counted = group().wiped(2).on(1, 1).applied(0, at(1, 2));
    counted.passes(RaftLogs::new());
}

/// A group whose first node is a candidate in term 3.
fn candidacy() -> Trace {
    group().on(1, 1).voted(3, 1)
}

#[test]
fn leader_requires_votes_of_majority() {
    candidacy().supported_by(3).led(3).passes(RaftTerms::new());
    let alone = candidacy().led(3);
    alone.violates(RaftTerms::new(), "elected_by_a_quorum");
    let other = candidacy().on(3, 1).voted(3, 2).on(1, 1).led(3);
    other.violates(RaftTerms::new(), "elected_by_a_quorum");
    // A joint configuration requires both majorities.
    let joint = change(1, 3, &[&[1, 2, 3], &[3, 4, 5]]);
    let candidate = group().stored_on(1, &[joint]).voted(3, 1);
    let trace = candidate.supported_by(2).supported_by(4);
    let early = trace.clone().led(3);
    early.violates(RaftTerms::new(), "elected_by_a_quorum");
    trace.supported_by(5).led(3).passes(RaftTerms::new());
}

#[test]
fn voters_are_taken_from_log_at_start_of_candidacy() {
    // Truncated changes do not count, nor do changes written after the candidacy starts.
    let [old, new] = [&[1, 2, 3][..], &[1][..]];
    let cut = group()
        .stored_on(1, &[change(1, 3, &[new])])
        .truncated(3)
        .voted(3, 1)
        .stored(&[change(3, 3, &[new])]);
    cut.led(3).violates(RaftTerms::new(), "elected_by_a_quorum");
    // A change that is covered by a snapshot counts.
    let changed = [change(1, 3, &[old, new]), change(1, 4, &[new])];
    let trace = group().stored_on(2, &changed).applied(0, at(1, 4));
    let installed = trace.clone().on(1, 1).installed(at(1, 4));
    installed.voted(3, 1).led(3).passes(RaftTerms::new());
    let opened = trace.on(1, 2).log_opened(1, Some(at(1, 4)), &[]);
    opened.voted(3, 1).led(3).passes(RaftTerms::new());
}

#[test]
fn vote_for_earlier_candidacy_is_reported() {
    let trace = Trace::new().on(1, 1).log_opened(0, None, &[]).voted(3, 2);
    let later = trace.clone().voted(3, 2).voted(3, 3).voted(4, 1);
    later.passes(RaftTerms::new());
    let earlier = trace.clone().voted(3, 1);
    earlier.violates(RaftTerms::new(), "votes_grow");
    trace.voted(2, 3).violates(RaftTerms::new(), "votes_grow");
}

#[test]
fn restarted_node_must_keep_its_vote_unless_wiped() {
    let trace = Trace::new().on(1, 1).log_opened(0, None, &[]).voted(3, 2);
    let again = trace.clone().on(1, 2).log_opened(3, None, &[]);
    again.voted(3, 2).passes(RaftTerms::new());
    let forgotten = trace.clone().on(1, 2).log_opened(2, None, &[]);
    forgotten.violates(RaftTerms::new(), "votes_survive");
    let wiped = trace.wiped(1).on(1, 2).log_opened(0, None, &[]);
    wiped.passes(RaftTerms::new());
}

#[test]
fn only_a_corrupted_node_may_restart_without_its_entries() {
    let running = group().corrupted(2).on(2, 1).applied(0, at(1, 2));
    let restart = |node| running.clone().on(node, 2).log_opened(0, None, &[]);
    restart(2).passes(RaftLogs::new());
    restart(1).violates(RaftLogs::new(), "synced_survives");
}

#[test]
fn only_a_corrupted_node_may_restart_without_its_vote() {
    let restart = |trace: Trace| trace.on(1, 2).log_opened(0, None, &[]);
    restart(candidacy().corrupted(1)).passes(RaftTerms::new());
    restart(candidacy().corrupted(2)).violates(RaftTerms::new(), "votes_survive");
}
