//! The faults and restarts of a run, with the nodes that each affects.
//!
//! A disturbance has no duration. It counts until the driver has observed a settled state, and for
//! a call that was running meanwhile, until that call returns.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use steadfast::event::{Event, LogEntry, LogPosition, StoreEvent};
use steadfast::runtime::NodeId;
use steadfast_sim::__private::is_disruptive;
use steadfast_sim::fault::Fault;
use steadfast_sim::trace::{FaultEvent, NodeEvent, Record, TraceEvent};

use super::notes::Note;
use super::plan::ends_program;
use super::settings::Engine;

/// The kind of a disturbance. Each permits whatever the earlier ones do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Cause {
    /// A stop or removal that began while all nodes were ready.
    PlannedStop,
    /// Any other graceful stop or removal, a failed start, or a full store.
    Restart,
    Accident,
}

struct Disturbance {
    cause: Cause,
    /// Empty if it affects all nodes.
    nodes: Vec<NodeId>,
    /// Whether the store has needed one of them since it began: as its leader, or for its first write.
    is_needed: bool,
}

impl Disturbance {
    fn affects(&self, node: NodeId) -> bool {
        self.nodes.is_empty() || self.nodes.contains(&node)
    }
}

/// The first disturbance that counted at some point of the run.
#[derive(Clone, Copy, Default)]
pub(super) struct Mark(usize);

/// The progress of a Raft log towards the first write of a client, which waits for every voter.
#[derive(Clone, Copy, Default)]
enum FirstWrite {
    #[default]
    NoLog,
    /// The first entry of the latest leader, which is its own.
    Pending(LogPosition),
    Stored,
}

impl FirstWrite {
    const fn is_pending(self) -> bool {
        matches!(self, Self::Pending(_))
    }

    fn after(self, entry: &LogEntry) -> Self {
        match self {
            Self::NoLog => Self::Pending(entry.at),
            Self::Pending(first)
                if (entry.at.term, entry.at.leader) > (first.term, first.leader) =>
            {
                Self::Pending(entry.at)
            }
            Self::Pending(first) if entry.at > first && entry.voters.is_none() => Self::Stored,
            Self::Pending(_) | Self::Stored => self,
        }
    }
}

#[derive(Default)]
pub(super) struct Disturbances {
    all: Vec<Disturbance>,
    settled: Mark,
    /// The number of disturbances when the driver began to settle, unless a fault was active.
    settling: Option<usize>,
    /// The episodes that are the operator's steps.
    planned: BTreeSet<u32>,
    /// The nodes of the episodes that have fired, but have had no effect yet.
    fired: BTreeMap<u32, Vec<NodeId>>,
    active: BTreeSet<u32>,
    is_up: BTreeMap<NodeId, bool>,
    /// The leader of the store that each running node follows.
    leaders: BTreeMap<NodeId, NodeId>,
    first_write: FirstWrite,
    engine: Option<Engine>,
    voters: Vec<NodeId>,
    pub(super) removed: Option<NodeId>,
}

impl Disturbances {
    pub(super) fn observe(&mut self, record: &Record) {
        if let TraceEvent::Fault(event) = &record.event {
            return self.observe_fault(event);
        }
        let Some(node) = record.node else { return };
        if let TraceEvent::Node(event) = &record.event {
            self.observe_node(node, event);
        } else if let TraceEvent::Core(Event::Store(StoreEvent::Led { .. })) = &record.event {
            self.follow(node, node);
        } else if let TraceEvent::Core(Event::Store(StoreEvent::Stored { entries, .. })) =
            &record.event
            && let Some(last) = entries.last()
        {
            self.follow(node, last.at.leader);
            self.first_write = entries.iter().fold(self.first_write, FirstWrite::after);
            if self.first_write.is_pending() {
                for disturbance in &mut self.all {
                    disturbance.is_needed = true;
                }
            }
        }
    }

    pub(super) fn note(&mut self, note: &Note) {
        match note {
            Note::Store { engine, voters } => {
                self.engine = Some(*engine);
                self.voters.clone_from(voters);
            }
            Note::Step(episode) => self.planned.extend([*episode]),
            Note::Disturbs(cause) => self.add(*cause, Vec::new()),
            Note::StartFails(member) => self.add(Cause::Restart, vec![member.node]),
            Note::Revokes(_) => self.add(Cause::Accident, Vec::new()),
            Note::Stops(member) => self.add(Cause::PlannedStop, vec![member.node]),
            Note::Removed(node) => self.removed = Some(*node),
            Note::Settling => self.settling = self.active.is_empty().then_some(self.all.len()),
            Note::Settled if self.can_settle() => self.settled = Mark(self.all.len()),
            _ => {}
        }
    }

    /// Returns whether nothing has disturbed the driver's attempt to settle. An event can trigger a
    /// fault at any time, and the driver does not see faults.
    pub(super) fn can_settle(&self) -> bool {
        self.settling == Some(self.all.len())
    }

    fn add(&mut self, cause: Cause, nodes: Vec<NodeId>) {
        let is_needed = self.first_write.is_pending()
            || self.leaders.values().any(|leader| nodes.contains(leader));
        self.all.push(Disturbance {
            cause,
            nodes,
            is_needed,
        });
    }

    fn follow(&mut self, node: NodeId, leader: NodeId) {
        if self.leaders.insert(node, leader) != Some(leader) {
            for disturbance in &mut self.all[self.settled.0..] {
                disturbance.is_needed |= disturbance.affects(leader);
            }
        }
    }

    fn observe_fault(&mut self, event: &FaultEvent) {
        match event {
            FaultEvent::Fired {
                episode,
                fault,
                target,
            } if is_disruptive(*fault) && !self.planned.contains(episode) => {
                // A pause counts as effective too late, and a crash also keeps a stopped node down.
                if *fault == Fault::Pause || ends_program(*fault) {
                    let is_stop = *fault == Fault::Stop;
                    let cause = [Cause::Accident, Cause::Restart][usize::from(is_stop)];
                    self.active.insert(*episode);
                    self.add(cause, target.nodes());
                } else {
                    self.fired.insert(*episode, target.nodes());
                }
            }
            FaultEvent::Effective { episode } => {
                if let Some(nodes) = self.fired.remove(episode) {
                    self.active.insert(*episode);
                    self.add(Cause::Accident, nodes);
                }
            }
            FaultEvent::Healed { episode, .. } => {
                self.fired.remove(episode);
                self.active.remove(episode);
            }
            FaultEvent::Armed { .. } | FaultEvent::Fired { .. } => {}
        }
    }

    fn observe_node(&mut self, node: NodeId, event: &NodeEvent) {
        if let NodeEvent::Started { .. } = event {
            self.is_up.insert(node, true);
        } else if let NodeEvent::Stopping { .. } | NodeEvent::Crashed { .. } = event {
            self.is_up.insert(node, false);
            self.leaders.remove(&node);
            // The nodes cannot hand over before the quorum of etcd ends.
            let up = self.is_up.values().filter(|is_up| **is_up).count();
            if up * 2 <= self.is_up.len() && self.engine == Some(Engine::Etcd) {
                self.add(Cause::Accident, Vec::new());
            }
        }
    }

    /// Returns whether the operator has removed the node, whose calls to cluster actors then fail.
    pub(super) fn is_removed(&self, node: NodeId) -> bool {
        self.removed == Some(node)
    }

    pub(super) const fn mark(&self) -> Mark {
        self.settled
    }

    /// Returns the disturbances that have counted at any point since the mark was taken.
    pub(super) fn since(&self, mark: Mark) -> Exposure<'_> {
        Exposure(self, &self.all[mark.0..])
    }

    pub(super) fn current(&self) -> Exposure<'_> {
        self.since(self.settled)
    }
}

/// Some disturbances. Its methods consider those of at least the given cause.
#[derive(Clone, Copy)]
pub(super) struct Exposure<'a>(&'a Disturbances, &'a [Disturbance]);

impl<'a> Exposure<'a> {
    fn of(self, cause: Cause) -> impl Iterator<Item = &'a Disturbance> {
        self.1
            .iter()
            .filter(move |disturbance| disturbance.cause >= cause)
    }

    pub(super) fn has(self, cause: Cause) -> bool {
        self.of(cause).next().is_some()
    }

    pub(super) fn affects(self, node: NodeId, cause: Cause) -> bool {
        self.of(cause).any(|disturbance| disturbance.affects(node))
    }

    /// Returns the number of the store's voters that they affect, and that of all its voters.
    fn count_voters(self) -> (usize, usize) {
        let Disturbances { is_up, removed, .. } = self.0;
        let is_raft = self.0.engine == Some(Engine::Raft);
        let members = is_up.keys().filter(|node| Some(**node) != *removed);
        // The quorum of Raft does not include its learners.
        let voters = members.filter(|node| !is_raft || self.0.voters.contains(node));
        let affected = (voters.clone()).filter(|node| self.affects(**node, Cause::PlannedStop));
        (affected.count(), voters.count())
    }

    /// Returns whether they leave no majority of a Raft store's voters unaffected. The stop that ends
    /// the quorum suspends all hosts.
    pub(super) fn may_suspend(self) -> bool {
        let (affected, voters) = self.count_voters();
        self.0.engine == Some(Engine::Raft) && affected * 2 >= voters
    }

    /// Returns whether they affect this node or its store. One of three or more voters must not
    /// matter unless it is needed, but a client of etcd may be connected to any.
    pub(super) fn affects_store_of(self, node: NodeId, cause: Cause) -> bool {
        let (affected, voters) = self.count_voters();
        let has_spare = self.0.engine == Some(Engine::Raft) && voters > 2;
        let lacks_quorum = affected > usize::from(has_spare);
        self.of(cause)
            .any(|disturbance| lacks_quorum || disturbance.is_needed || disturbance.affects(node))
    }
}
