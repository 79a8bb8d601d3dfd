//! Checks log matching and the durability of committed entries.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::Label;
use steadfast::event::{LogEntry, LogPosition, StoreEvent};
use steadfast::runtime::NodeId;

use super::disk::Disk;
use super::input::{Input, Voters, store_name};
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::Record;

invariants! {
    LOG_MATCHING = "logs_match": "entries at the same position are identical on all nodes";
    DURABLE_COMMITS = "committed_stays": "a committed entry is never lost or replaced";
    LEADER_COMPLETENESS = "leader_has_committed_entries": "a new leader has every committed entry";
    COMMITTED_BY_QUORUM = "committed_by_a_quorum": "a committed entry is stored on a quorum";
    APPLIED_IN_ORDER = "applied_in_order": "entries are applied once, in order and without gaps";
    DURABLE_SYNCS = "synced_survives": "fsynced entries are durable across restarts";
    ONE_CHANGE_AT_A_TIME = "one_change_at_a_time": "at most one membership change is uncommitted";
    OWN_TERM_COMMITS_FIRST = "own_term_commits_first":
        "a leader commits in its term before changing the membership";
}

/// The leadership under which an entry was written. Later ones compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Author {
    term: u64,
    leader: NodeId,
}

const fn author(position: LogPosition) -> Author {
    Author {
        term: position.term,
        leader: position.leader,
    }
}

/// The first copy of an entry that any node stored.
#[derive(Debug, Clone, Copy)]
struct Written {
    content: u64,
    /// The author of the preceding entry, if that node's log still had it.
    predecessor: Option<Author>,
}

/// The state of one store across all nodes.
#[derive(Debug, Default)]
struct Log {
    disks: BTreeMap<NodeId, Disk>,
    /// The contents of wiped disks. A leader still counts entries that were acknowledged
    /// before the wipe.
    lost: BTreeMap<NodeId, Disk>,
    /// The nodes whose files were corrupted. They may restart without some entries.
    corrupted: BTreeSet<NodeId>,
    written: BTreeMap<LogPosition, Written>,
    /// The entries that some node has treated as committed, without gaps.
    committed: BTreeMap<u64, LogEntry>,
    /// For each of those entries, the latest leader that may have committed it.
    committers: BTreeMap<u64, Option<Author>>,
    /// The latest leader that has been elected or has committed.
    latest_leader: Option<Author>,
    /// Nodes that truncated a committed entry and must install a snapshot next.
    truncated_committed: BTreeMap<NodeId, LogEntry>,
    /// The voters of the last committed configuration entry.
    voters: Voters,
}

/// Checks the entries that nodes store and when they treat them as committed.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | entries at the same position are identical on all nodes | two logs have different entries, or different predecessors, at the same position | `logs_match` |
/// | a committed entry is stored on a quorum | a node treats an entry as committed that no majority has stored | `committed_by_a_quorum` |
/// | a committed entry is never lost or replaced | an applied entry or a later leader's entry differs from the committed one, or a node that follows the leader that committed an entry truncates it, and no snapshot replaces it | `committed_stays` |
/// | a new leader has every committed entry | the latest leader lacks a committed entry when it is elected | `leader_has_committed_entries` |
/// | at most one membership change is uncommitted | a leader changes the voters before the previous change is committed | `one_change_at_a_time` |
/// | a leader commits in its term before changing the membership | a leader changes the membership before a quorum has an entry of its term | `own_term_commits_first` |
/// | entries are applied once, in order and without gaps | a node applies an entry twice, skips one, or applies one that it does not have | `applied_in_order` |
/// | fsynced entries are durable across restarts | a restarted node lacks an entry that it had on disk, and its files were not corrupted | `synced_survives` |
///
/// Memory is bounded by the number of entries in the run.
#[derive(Debug, Default)]
pub struct RaftLogs {
    logs: BTreeMap<Label, Log>,
}

impl RaftLogs {
    /// Creates the checker.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            logs: BTreeMap::new(),
        }
    }
}

impl Log {
    /// Stores entries on a node's disk, and checks them against all other logs.
    fn wrote(&mut self, node: NodeId, entries: &[LogEntry], findings: &mut Findings) {
        let disk = self.disks.entry(node).or_default();
        for entry in entries {
            let index = entry.at.index;
            let previous = index.checked_sub(1).and_then(|index| disk.entry(index));
            let before = previous.map(|entry| author(entry.at));
            let first = *self.written.entry(entry.at).or_insert(Written {
                content: entry.content,
                predecessor: before,
            });
            let follows_another = before
                .zip(first.predecessor)
                .is_some_and(|(one, other)| one != other);
            if first.content != entry.content || follows_another {
                let detail = format!("{node} differs from another log at {}", at(entry.at));
                findings.violated(LOG_MATCHING, detail);
            }
            // A leader before the one that committed the entry may still replicate another one.
            if let Some(committed) = self.committed.get(&index)
                && committed.at != entry.at
                && Some(author(entry.at)) >= self.committers[&index]
            {
                let new = at(entry.at);
                let old = at(committed.at);
                let detail = format!("{node} stores {new} in place of {old}, which was committed");
                findings.violated(DURABLE_COMMITS, detail);
            }
            disk.store(entry);
        }
    }

    fn truncated(&mut self, node: NodeId, since: u64) {
        let disk = self.disks.entry(node).or_default();
        // A node outside the quorum can still obey an earlier leader, which may lack the entry.
        let follows = disk.since(since).last().map(|entry| author(entry.at));
        let committed = disk.since(since).find(|entry| {
            let index = entry.at.index;
            self.committed.get(&index) == Some(entry) && follows >= self.committers[&index]
        });
        if let Some(entry) = committed {
            self.truncated_committed.insert(node, entry.clone());
        }
        disk.truncate(since);
    }

    /// Reports a node that continues without a committed entry that it truncated.
    fn check_truncation(&mut self, node: NodeId, findings: &mut Findings) {
        if let Some(entry) = self.truncated_committed.remove(&node) {
            let detail = format!("{node} truncates {}, which was committed", at(entry.at));
            findings.violated(DURABLE_COMMITS, detail);
        }
    }

    fn led(&mut self, node: NodeId, term: u64, findings: &mut Findings) {
        let leadership = Some(Author { term, leader: node });
        // A leader that is already superseded need not have the entries of its successors.
        if leadership <= self.latest_leader {
            return;
        }
        self.latest_leader = leadership;
        let disk = self.disks.entry(node).or_default();
        if let Some((_, last)) = self.committed.last_key_value()
            && !disk.holds(last)
        {
            let detail = format!(
                "{node} leads in term {term} without {}, which was committed",
                at(last.at)
            );
            findings.violated(LEADER_COMPLETENESS, detail);
        }
    }

    fn installed(&mut self, node: NodeId, last: LogPosition, findings: &mut Findings) {
        let committed = self.committed.get(&last.index);
        if committed.is_some_and(|entry| entry.at != last) {
            let detail = format!(
                "{node} has a snapshot of {}, where another entry was committed",
                at(last)
            );
            findings.violated(DURABLE_COMMITS, detail);
        }
        self.truncated_committed.remove(&node);
        self.disks.entry(node).or_default().install(last);
    }

    fn applied(&mut self, node: NodeId, since: u64, last: LogPosition, findings: &mut Findings) {
        let disk = self.disks.entry(node).or_default();
        let next = disk.applied.map_or(0, |applied| applied + 1);
        if since != next {
            let detail = format!("{node} applies entry {since}, and {next} is next");
            findings.violated(APPLIED_IN_ORDER, detail);
        }
        disk.applied = Some(last.index);
        self.latest_leader = self.latest_leader.max(Some(author(last)));
        for index in since..=last.index {
            let entry = self.disks[&node].entry(index).cloned();
            let Some(entry) = entry.filter(|entry| index < last.index || entry.at == last) else {
                let detail = format!("{node} applies entry {index}, which it does not have");
                findings.violated(APPLIED_IN_ORDER, detail);
                return;
            };
            match self.committed.get(&index) {
                None => self.commit(node, entry, findings),
                Some(other) if *other == entry => {}
                Some(other) => {
                    let detail = format!(
                        "{node} applies {}, where {} was committed",
                        at(entry.at),
                        at(other.at)
                    );
                    findings.violated(DURABLE_COMMITS, detail);
                }
            }
        }
    }

    /// Returns whether a majority of each voter set has the entry.
    fn is_held(&self, entry: &LogEntry, voters: &Voters) -> bool {
        let held = |voter: &NodeId| {
            let disks = [self.disks.get(voter), self.lost.get(voter)];
            disks.into_iter().flatten().any(|disk| disk.holds(entry))
        };
        let majority =
            |set: &BTreeSet<NodeId>| set.iter().filter(|voter| held(voter)).count() * 2 > set.len();
        voters.iter().all(majority)
    }

    /// Checks a leader's own entry, which may be a configuration change.
    fn proposed(&self, node: NodeId, entry: &LogEntry, findings: &mut Findings) {
        let Some(disk) = self.disks.get(&node) else {
            return;
        };
        if entry.at.leader != node || entry.voters.is_none() {
            return;
        }
        let before = disk.before(entry.at.index);
        let change = before
            .rev()
            .find_map(|entry| Some((entry, entry.voters.as_ref()?)));
        if let Some((change, _)) = change.filter(|(change, voters)| !self.is_held(change, voters)) {
            let detail = format!(
                "{node} changes the voters in {} while {} is uncommitted",
                at(entry.at),
                at(change.at)
            );
            findings.violated(ONE_CHANGE_AT_A_TIME, detail);
        }
        let voters = change.map_or(&self.voters, |(_, voters)| voters);
        let mut own = disk
            .before(entry.at.index)
            .filter(|earlier| author(earlier.at) == author(entry.at));
        let is_new = entry.at.index > 0 && !self.written.contains_key(&entry.at);
        // After a restart, the leader's log may no longer contain the entry that it committed.
        let mut committed = self.committed.values().map(|entry| author(entry.at));
        let has_committed = committed.next_back() == Some(author(entry.at));
        if is_new && !has_committed && !own.any(|earlier| self.is_held(earlier, voters)) {
            let detail = format!(
                "{node} changes the membership in {} before a quorum has an entry of that term",
                at(entry.at)
            );
            findings.violated(OWN_TERM_COMMITS_FIRST, detail);
        }
    }

    /// Handles the first node that treats an entry as committed.
    fn commit(&mut self, node: NodeId, entry: LogEntry, findings: &mut Findings) {
        if let Some(voters) = &entry.voters {
            self.voters.clone_from(voters);
        }
        let has_quorum = |voters: &Voters| self.is_held(&entry, voters);
        // A leader uses the latest configuration in its log, whether committed or not.
        let mut later = self.disks[&node]
            .since(entry.at.index + 1)
            .filter_map(|entry| entry.voters.as_ref());
        if !has_quorum(&self.voters) && !later.any(has_quorum) {
            let holders: Vec<String> = self
                .disks
                .iter()
                .filter(|(_, disk)| disk.holds(&entry))
                .map(|(node, _)| node.to_string())
                .collect();
            let detail = format!(
                "{node} treats {} as committed, but it is on disk only at {}",
                at(entry.at),
                if holders.is_empty() {
                    "no node".to_owned()
                } else {
                    holders.join(", ")
                }
            );
            findings.violated(COMMITTED_BY_QUORUM, detail);
        }
        self.committers.insert(entry.at.index, self.latest_leader);
        self.committed.insert(entry.at.index, entry);
    }

    fn opened(
        &mut self,
        node: NodeId,
        snapshot: Option<LogPosition>,
        entries: &[LogEntry],
        findings: &mut Findings,
    ) {
        self.truncated_committed.remove(&node);
        let disk = self.disks.entry(node).or_default();
        // A corrupted disk may lose entries. Like those of a wiped one, they still count as stored.
        let before = self.corrupted.contains(&node).then(|| disk.clone());
        let lost = disk.open(snapshot, entries);
        if let Some(before) = before {
            if lost.is_some() || !disk.covers_snapshot_of(&before) {
                self.lost.insert(node, before);
            }
        } else if let Some(lost) = lost {
            let detail = format!(
                "{node} restarts without {}, which it had on disk",
                at(lost.at)
            );
            findings.violated(DURABLE_SYNCS, detail);
        }
        self.wrote(node, entries, findings);
    }
}

fn at(position: LogPosition) -> String {
    let LogPosition {
        term,
        leader,
        index,
    } = position;
    format!("entry {index} of term {term} of {leader}")
}

impl Checker for RaftLogs {
    checker_metadata!(name: "raft_logs", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let (node, event) = match Input::from_record(record) {
            Some(Input::Event(node, event)) => (node, event),
            Some(Input::Wiped(target)) => {
                for log in self.logs.values_mut() {
                    log.lost.extend(
                        log.disks
                            .extract_if(.., |node, _| target.covers_node(*node)),
                    );
                }
                return;
            }
            Some(Input::Corrupted(target)) => {
                for log in self.logs.values_mut() {
                    let nodes = log.disks.keys().filter(|node| target.covers_node(**node));
                    log.corrupted.extend(nodes);
                }
                return;
            }
            None => return,
        };
        let log = self.logs.entry(store_name(event).clone()).or_default();
        match event {
            StoreEvent::Opened {
                snapshot, entries, ..
            } => log.opened(node, *snapshot, entries, findings),
            StoreEvent::Stored { entries, .. } => {
                log.check_truncation(node, findings);
                for entry in entries {
                    log.proposed(node, entry, findings);
                    log.wrote(node, std::slice::from_ref(entry), findings);
                }
            }
            StoreEvent::Truncated { since, .. } => log.truncated(node, *since),
            StoreEvent::Installed { last, .. } => log.installed(node, *last, findings),
            StoreEvent::Applied { since, last, .. } => log.applied(node, *since, *last, findings),
            StoreEvent::Led { term, .. } => log.led(node, *term, findings),
            StoreEvent::Voted { .. } => {}
        }
    }
}
