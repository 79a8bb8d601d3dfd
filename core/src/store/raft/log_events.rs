//! Events about a node's log.

use openraft::EntryPayload;
use xxhash_rust::xxh3::xxh3_64;

use super::adapter::{Entry, LogId, Vote};
use crate::event::{Event, LogEntry, LogPosition, StoreEvent};
use crate::label::Label;
use crate::process::Node;
use crate::runtime::NodeId;

/// Emits the log events of one store.
#[derive(Clone)]
pub(crate) struct LogEvents {
    store: Label,
    node: Node,
}

impl LogEvents {
    pub(crate) fn of(node: &Node, store: Label) -> Self {
        let node = node.clone();
        Self { store, node }
    }

    fn emit(&self, event: StoreEvent) {
        self.node.emit(&Event::Store(event));
    }

    pub(crate) fn opened(
        &self,
        vote: Option<Vote>,
        snapshot: Option<LogId>,
        entries: Vec<LogEntry>,
    ) {
        self.emit(StoreEvent::Opened {
            store: self.store.clone(),
            term: vote.map_or(0, |vote| vote.leader_id().term),
            snapshot: snapshot.map(position),
            entries,
        });
    }

    pub(crate) fn voted(&self, vote: &Vote) {
        // A committed vote was not cast by this node: it records a leader that others
        // elected.
        if vote.is_committed() {
            return;
        }
        let Some(candidate) = vote.leader_id().voted_for() else {
            return;
        };
        self.emit(StoreEvent::Voted {
            store: self.store.clone(),
            term: vote.leader_id().term,
            candidate: NodeId(candidate),
        });
    }

    pub(crate) fn led(&self, term: u64) {
        let store = self.store.clone();
        self.emit(StoreEvent::Led { store, term });
    }

    /// Reports the leader that the node follows, unless it equals `last`.
    pub(crate) fn follow(
        &self,
        own: u32,
        (term, leader): (u64, Option<u32>),
        last: &mut Option<(u64, u32)>,
    ) {
        let Some(leader) = leader.filter(|leader| *leader != own) else {
            return;
        };
        if *last != Some((term, leader)) {
            *last = Some((term, leader));
            let node = &self.node;
            let leader = NodeId(leader);
            let reporter = node.reporter();
            reporter.follows(node.runtime(), &self.store, leader, term);
        }
    }

    pub(crate) fn stored(&self, entries: Vec<LogEntry>) {
        let store = self.store.clone();
        self.emit(StoreEvent::Stored { store, entries });
    }

    pub(crate) fn truncated(&self, since: u64) {
        let store = self.store.clone();
        self.emit(StoreEvent::Truncated { store, since });
    }

    pub(crate) fn installed(&self, last: LogId) {
        self.emit(StoreEvent::Installed {
            store: self.store.clone(),
            last: position(last),
        });
    }

    /// Logs the progress of a snapshot transfer to this node.
    pub(crate) fn receiving(&self, bytes: u64, total_bytes: u64) {
        let reporter = self.node.reporter();
        reporter.receiving(self.node.runtime(), &self.store, bytes, total_bytes);
    }

    /// Logs that a stopping leader has not transferred leadership.
    pub(crate) fn step_down_failed(&self, error: &dyn std::fmt::Display) {
        let reporter = self.node.reporter();
        reporter.step_down_failed(self.node.runtime(), &self.store, &error.to_string());
    }

    pub(crate) fn applied(&self, since: LogId, last: LogId) {
        self.emit(StoreEvent::Applied {
            store: self.store.clone(),
            since: since.index,
            last: position(last),
        });
    }
}

pub(crate) fn position(log_id: LogId) -> LogPosition {
    LogPosition {
        term: log_id.leader_id.term,
        leader: NodeId(log_id.leader_id.node_id),
        index: log_id.index,
    }
}

/// Converts an entry to its representation in events.
pub(crate) fn log_entry(entry: &Entry) -> LogEntry {
    let bytes = super::codec::encode(&entry.payload);
    let voters = match &entry.payload {
        EntryPayload::Membership(members) => {
            let sets = members.get_joint_config().iter();
            let sets = sets.map(|set| set.iter().copied().map(NodeId).collect());
            Some(sets.collect())
        }
        EntryPayload::Blank | EntryPayload::Normal(_) => None,
    };
    LogEntry {
        at: position(entry.log_id),
        content: xxh3_64(&bytes),
        voters,
    }
}
