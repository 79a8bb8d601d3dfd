//! A checker that requires commits whenever a quorum is running and connected.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::event::{Event, LogEntry, LogPosition, StoreEvent};
use steadfast::runtime::NodeId;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::fault::{Fault, Target};
use steadfast_sim::trace::{FaultEvent, NodeEvent, Record, RunEvent, TraceEvent};

use crate::common::{checker_metadata, invariants, listed};

invariants! {
    QUORUM_COMMITS = "quorum_commits": "a connected quorum keeps committing";
    VOTERS_COMMITTED = "confirmed_voters_are_committed":
        "an acknowledged change of voters is committed";
    TARGET_ELECTED = "confirmed_transfer_elects_its_target":
        "an acknowledged transfer of leadership has elected its target";
}

type Nodes = BTreeSet<NodeId>;

/// A step of the only caller that changes the voters.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum AdminCall {
    /// `change_voters` has succeeded.
    Changed(Nodes),
    /// `remove_node` has succeeded, or `change_voters` on the leader that it removes.
    Removed(NodeId),
    /// `transfer_lead` is about to be called.
    Transfers,
    /// `transfer_lead` to another node has succeeded.
    Transferred(NodeId),
}

impl fmt::Display for AdminCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Changed(voters) => write!(f, "the voters were changed to [{voters:?}]"),
            Self::Removed(node) => write!(f, "{node} was removed"),
            Self::Transfers => f.write_str("requests a transfer of leadership"),
            Self::Transferred(node) => write!(f, "the leadership was transferred to {node}"),
        }
    }
}

/// Checks that the store commits entries while its quorum is undisturbed. The plan may contain only
/// crashes and cuts, and every node must keep writing.
///
/// A *quorum* is a group of running nodes that reach each other and no other running node, and that
/// includes a majority of every voter set that can still take effect. A learner counts once it has
/// received its promotion, because it cannot be elected before.
///
/// | invariant | violated when |
/// |---|---|
/// | `quorum_commits` | one quorum exists for longer than the limit and commits nothing |
/// | `confirmed_voters_are_committed` | [`AdminCall::Changed`] has other voters than the last committed entry, or that entry has the node of [`AdminCall::Removed`] |
/// | `confirmed_transfer_elects_its_target` | the node of [`AdminCall::Transferred`] has not been elected since the request |
#[derive(Default)]
pub(crate) struct QuorumProgress {
    limit: Duration,
    running: Nodes,
    /// The targets of the active cuts, by episode.
    cuts: BTreeMap<u32, Target>,
    /// The voter sets of the last committed membership entry, and of those that may follow it.
    memberships: BTreeMap<LogPosition, Vec<Nodes>>,
    /// The positions of the membership entries in each node's log, by index.
    logs: BTreeMap<NodeId, BTreeMap<u64, LogPosition>>,
    committed: Option<LogPosition>,
    /// The quorum, and the time at which it formed or last committed.
    quorum: Option<(Nodes, u64)>,
    /// The nodes that have been elected since the last request for a transfer.
    elected: Nodes,
    is_finished: bool,
}

impl QuorumProgress {
    pub(crate) fn new(limit: Duration) -> Self {
        Self {
            limit,
            ..Self::default()
        }
    }

    /// Returns a checker of each [`AdminCall`] that requires no progress, and so allows more faults.
    pub(crate) fn confirmations_only() -> Self {
        Self::new(Duration::MAX)
    }

    fn observe_call(&mut self, call: &AdminCall, findings: &mut Findings) {
        let committed = self.memberships.values().next();
        let sets = committed.map(Vec::as_slice).unwrap_or_default();
        let is_voter = |node| sets.iter().any(|voters| voters.contains(node));
        let (is_committed, confirmed) = match call {
            AdminCall::Changed(voters) => (sets == std::slice::from_ref(voters), listed(voters)),
            AdminCall::Removed(node) => (!is_voter(node), format!("all but {node}")),
            AdminCall::Transfers => return self.elected.clear(),
            AdminCall::Transferred(node) if self.elected.contains(node) => return,
            AdminCall::Transferred(_) => {
                let detail = format!("{call}, but only {} were elected", listed(&self.elected));
                return findings.violated(TARGET_ELECTED, detail);
            }
        };
        if !is_committed {
            let sets = Vec::from_iter(sets.iter().map(listed)).join(" jointly with ");
            let detail = format!("the confirmed voters are {confirmed}, but {sets} are committed");
            findings.violated(VOTERS_COMMITTED, detail);
        }
    }

    fn stored(&mut self, node: NodeId, entries: &[LogEntry]) {
        for entry in entries {
            let Some(voters) = &entry.voters else {
                continue;
            };
            let log = self.logs.entry(node).or_default();
            log.insert(entry.at.index, entry.at);
            if Some(entry.at) > self.committed {
                self.memberships.insert(entry.at, voters.clone());
            }
        }
    }

    fn applied(&mut self, node: NodeId, since: u64, last: LogPosition) {
        if Some(last) <= self.committed {
            return;
        }
        let log = self.logs.entry(node).or_default();
        let applied = log.range(since..).map(|(_, position)| *position);
        let applied = applied.take_while(|position| position.index <= last.index);
        let first = self.committed.and(self.memberships.keys().next().copied());
        let latest = applied.max().max(first);
        self.memberships
            .retain(|position, _| Some(*position) == latest || *position > last);
        self.committed = Some(last);
        self.quorum = None;
    }

    fn observe_store(&mut self, node: NodeId, event: &StoreEvent) {
        match event {
            StoreEvent::Opened { entries, .. } => {
                self.logs.remove(&node);
                self.stored(node, entries);
            }
            StoreEvent::Stored { entries, .. } => self.stored(node, entries),
            StoreEvent::Truncated { since, .. } => {
                self.logs.entry(node).or_default().split_off(since);
            }
            StoreEvent::Applied { since, last, .. } => self.applied(node, *since, *last),
            StoreEvent::Led { .. } => self.elected.extend([node]),
            StoreEvent::Voted { .. } | StoreEvent::Installed { .. } => {}
        }
    }

    /// Returns the running nodes that `node` reaches in at least one direction, and itself.
    fn neighbours(&self, node: NodeId) -> Nodes {
        let is_reached = |other: &NodeId| !self.is_cut(node, *other) || !self.is_cut(*other, node);
        self.running.iter().copied().filter(is_reached).collect()
    }

    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        from != to && self.cuts.values().any(|cut| cut.covers_link(from, to))
    }

    fn is_quorum(&self, group: &Nodes) -> bool {
        let has_vote = |node: &NodeId| {
            let own = self.logs.get(node).and_then(|log| log.values().last());
            let own = own.and_then(|position| self.memberships.get(position));
            let committed = self.memberships.values().next();
            own.into_iter()
                .chain(committed)
                .flatten()
                .any(|voters| voters.contains(node))
        };
        let voting: Nodes = group.iter().copied().filter(has_vote).collect();
        let has_majority = |voters: &Nodes| voters.intersection(&voting).count() * 2 > voters.len();
        let is_connected = |node: &NodeId| {
            self.neighbours(*node) == *group && !group.iter().any(|to| self.is_cut(*node, *to))
        };
        self.memberships.values().flatten().all(has_majority) && group.iter().all(is_connected)
    }

    fn update_quorum(&mut self, now: u64) {
        let mut groups = self.running.iter().map(|node| self.neighbours(*node));
        let found = groups.find(|group| self.committed.is_some() && self.is_quorum(group));
        if found.as_ref() != self.quorum.as_ref().map(|(group, _)| group) {
            self.quorum = found.map(|group| (group, now));
        }
    }

    fn check(&mut self, now: u64, findings: &mut Findings) {
        let Some((group, since)) = &self.quorum else {
            return;
        };
        if Duration::from_nanos(now - since) > self.limit {
            let detail = format!(
                "{} are a connected quorum, but commit nothing for {:?}",
                listed(group.iter()),
                self.limit
            );
            findings.violated(QUORUM_COMMITS, detail);
            self.is_finished = true;
        }
    }
}

impl Checker for QuorumProgress {
    checker_metadata!(name: "raft_progress", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if self.is_finished {
            return;
        }
        self.check(record.time, findings);
        if let Some(call) = findings.fact(record) {
            self.observe_call(&call, findings);
        }
        match (&record.event, record.node) {
            (TraceEvent::Core(Event::Store(event)), Some(node)) => self.observe_store(node, event),
            (TraceEvent::Node(NodeEvent::Started { .. }), Some(node)) => {
                self.running.insert(node);
            }
            (TraceEvent::Node(NodeEvent::Crashed { .. }), Some(node)) => {
                self.running.remove(&node);
            }
            (
                TraceEvent::Fault(FaultEvent::Fired {
                    episode,
                    fault: Fault::Cut { .. },
                    target,
                }),
                _,
            ) => {
                self.cuts.insert(*episode, target.clone());
            }
            (TraceEvent::Fault(FaultEvent::Healed { episode, .. }), _) => {
                self.cuts.remove(episode);
            }
            (TraceEvent::Run(RunEvent::CoreHealed { .. }), _) => self.is_finished = true,
            _ => return,
        }
        self.update_quorum(record.time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confirmation_must_match_the_committed_voters_and_a_new_election() {
        use AdminCall::{Changed, Removed, Transferred, Transfers};
        let nodes = |ids: &[u32]| Nodes::from_iter(ids.iter().copied().map(NodeId));
        let (single, joint) = (vec![nodes(&[1, 2])], vec![nodes(&[1, 2]), nodes(&[3])]);
        let check = |committed: &Vec<Nodes>, calls: Vec<AdminCall>, expected: Option<&str>| {
            let mut checker = QuorumProgress::new(Duration::MAX);
            let position = LogPosition {
                term: 1,
                leader: NodeId(1),
                index: 1,
            };
            checker.memberships.insert(position, committed.clone());
            checker.elected = nodes(&[2]);
            let mut findings = Findings::new();
            for call in calls {
                let event = findings.attach(call);
                let record = Record {
                    index: 0,
                    time: 0,
                    node: None,
                    event,
                };
                checker.observe(&record, &mut findings);
            }
            let violation = findings.violations().first();
            assert_eq!(violation.map(|found| found.invariant.as_str()), expected);
        };
        let (uncommitted, unelected) = (Some(VOTERS_COMMITTED), Some(TARGET_ELECTED));
        let removed = || Removed(NodeId(3));
        check(&single, vec![Changed(nodes(&[1, 2])), removed()], None);
        check(&single, vec![Changed(nodes(&[1]))], uncommitted);
        check(&joint, vec![Changed(nodes(&[1, 2]))], uncommitted);
        check(&joint, vec![removed()], uncommitted);
        check(&single, vec![Transferred(NodeId(2))], None);
        check(&single, vec![Transferred(NodeId(1))], unelected);
        check(&single, vec![Transfers, Transferred(NodeId(2))], unelected);
    }
}
