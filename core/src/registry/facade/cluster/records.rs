//! The records with which nodes agree on a backend, and the decisions that follow from them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::registry::backend::Position;
use crate::runtime::NodeId;
use crate::store::{LeaseId, Revision};

/// A backend that the nodes of a cluster share. See
/// [`Registry::switch_cluster`](crate::registry::Registry::switch_cluster).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ClusterBackend {
    /// The backend `replicated`.
    Replicated,
    /// The backend `consistent`, on the system's store.
    Consistent,
}

impl ClusterBackend {
    pub(super) const fn kind(self) -> &'static str {
        match self {
            Self::Replicated => "replicated",
            Self::Consistent => "consistent",
        }
    }

    pub(super) fn of_kind(kind: &str) -> Option<Self> {
        [Self::Replicated, Self::Consistent]
            .into_iter()
            .find(|backend| backend.kind() == kind)
    }
}

impl fmt::Display for ClusterBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

/// The active backend of a node. Its record stores the text that `Display` writes.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "Label")]
pub(super) enum NodeBackend {
    Shared(ClusterBackend),
    /// A backend of this kind that does not use the system's store, so its names are separate.
    OnAnotherStore(Label),
    Other(Label),
}

const ON_ANOTHER_STORE: &str = " (on another store)";

impl NodeBackend {
    pub(super) fn of_kind(kind: &str) -> Self {
        ClusterBackend::of_kind(kind).map_or_else(|| Self::Other(kind.into()), Self::Shared)
    }

    pub(super) const fn shared(&self) -> Option<ClusterBackend> {
        match self {
            Self::Shared(backend) => Some(*backend),
            Self::OnAnotherStore(_) | Self::Other(_) => None,
        }
    }
}

impl fmt::Display for NodeBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shared(backend) => backend.fmt(f),
            Self::OnAnotherStore(kind) => write!(f, "{kind}{ON_ANOTHER_STORE}"),
            Self::Other(kind) => kind.fmt(f),
        }
    }
}

impl Serialize for NodeBackend {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

impl From<Label> for NodeBackend {
    fn from(stored: Label) -> Self {
        match stored.strip_suffix(ON_ANOTHER_STORE) {
            Some(kind) => Self::OnAnotherStore(kind.into()),
            None => Self::of_kind(&stored),
        }
    }
}

/// The record of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Choice {
    /// The result of the last committed switch. It overrides the configuration.
    pub(super) backend: Option<ClusterBackend>,
    pub(super) switch: Option<Switch>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Switch {
    pub(super) number: u64,
    pub(super) to: ClusterBackend,
    /// The participants, with the leases of their records.
    pub(super) nodes: BTreeMap<NodeId, LeaseId>,
    /// The timeout for starting the new backend.
    pub(super) start_limit: Duration,
    /// The timeout for the rest, during which changes wait.
    pub(super) pause_limit: Duration,
    /// `None` while it is undecided, and the reason if it was undone.
    pub(super) outcome: Option<Result<(), Label>>,
}

/// The record of a running node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeRecord {
    pub(super) backend: NodeBackend,
    pub(super) progress: Option<Progress>,
}

/// A node's part in a switch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) number: u64,
    pub(super) stage: Stage,
    /// The node's last write in the old backend, once it has paused.
    pub(super) old: Position,
    /// The node's last write in the new backend.
    pub(super) new: Position,
    /// A hash of the old backend's registry-wide values, once it has paused.
    pub(super) values: u64,
    /// The reason why the node wants the switch undone.
    pub(super) failure: Option<Label>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Stage {
    #[default]
    Joined,
    /// The new backend is running.
    Started,
    /// It reaches the new backends of all other nodes.
    Connected,
    /// Changes wait, and none is in flight.
    Paused,
    /// The new backend holds the node's names.
    Claimed,
    /// It has the names of all nodes. The node now accepts no change until it knows the outcome.
    Ready,
}

#[derive(Debug, Clone)]
pub(super) struct Present {
    pub(super) record: NodeRecord,
    pub(super) lease: LeaseId,
    pub(super) modified: Revision,
}

/// All records at one revision.
#[derive(Debug, Clone, Default)]
pub(super) struct Records {
    pub(super) revision: Revision,
    pub(super) choice: Choice,
    pub(super) nodes: BTreeMap<NodeId, Present>,
}

impl Records {
    pub(super) fn undecided(&self) -> Option<&Switch> {
        self.choice
            .switch
            .as_ref()
            .filter(|switch| switch.outcome.is_none())
    }

    /// Returns the outcome of a switch. A node that has missed it treats it as undone, and then
    /// follows the cluster on its own.
    pub(super) fn outcome(&self, number: u64) -> Option<Result<(), Label>> {
        match &self.choice.switch {
            Some(switch) if switch.number == number => switch.outcome.clone(),
            Some(_) | None => Some(Err("another switch has followed it".into())),
        }
    }

    /// Returns `true` if no node takes part in a switch.
    pub(super) fn is_idle(&self) -> bool {
        let mut nodes = self.nodes.values();
        self.undecided().is_none() && nodes.all(|node| node.record.progress.is_none())
    }

    /// Returns `true` if more nodes use `replicated` than `consistent`, apart from `own`, whose
    /// record is that of an earlier start.
    pub(super) fn are_most_others_replicated(&self, own: NodeId) -> bool {
        let users = |backend| {
            let others = self.nodes.iter().filter(|(node, _)| **node != own);
            others
                .filter(|(_, present)| present.record.backend.shared() == Some(backend))
                .count()
        };
        users(ClusterBackend::Replicated) > users(ClusterBackend::Consistent)
    }

    pub(super) fn all_use(&self, backend: ClusterBackend) -> bool {
        self.nodes
            .values()
            .all(|node| node.record.backend.shared() == Some(backend))
    }

    pub(super) fn absent(&self, members: BTreeSet<NodeId>) -> Vec<NodeId> {
        members
            .into_iter()
            .filter(|node| !self.nodes.contains_key(node))
            .collect()
    }

    pub(super) fn leases(&self) -> BTreeMap<NodeId, LeaseId> {
        self.nodes
            .iter()
            .map(|(node, present)| (*node, present.lease))
            .collect()
    }

    pub(super) fn progress(&self, switch: &Switch, node: NodeId) -> Option<&Progress> {
        let progress = self.nodes.get(&node)?.record.progress.as_ref();
        progress.filter(|progress| progress.number == switch.number)
    }

    /// Returns the record that ends the current switch, if its outcome follows from the nodes'.
    pub(super) fn decide(&self) -> Option<Choice> {
        let switch = self.undecided()?;
        let leases = self.leases();
        let mut is_ready = true;
        for node in switch.nodes.keys().chain(leases.keys()) {
            if switch.nodes.get(node) != leases.get(node) {
                let why =
                    format!("{node} has started, stopped or lost its connection to the store");
                return self.end(Err(why.into()));
            }
            let progress = self.progress(switch, *node);
            if let Some(why) = progress.and_then(|progress| progress.failure.as_ref()) {
                return self.end(Err(format!("on {node}, {why}").into()));
            }
            is_ready &= progress.is_some_and(|progress| progress.stage == Stage::Ready);
        }
        self.end(Ok(())).filter(|_| is_ready)
    }

    /// Returns the record that ends the current switch, if there is one.
    pub(super) fn end(&self, outcome: Result<(), Label>) -> Option<Choice> {
        let switch = self.undecided()?.clone();
        Some(Choice {
            backend: if outcome.is_ok() {
                Some(switch.to)
            } else {
                self.choice.backend
            },
            switch: Some(Switch {
                outcome: Some(outcome),
                ..switch
            }),
        })
    }

    /// Returns `true` if more nodes use the other cluster backend than that of node `me`.
    pub(super) fn is_outnumbered(&self, me: NodeId) -> bool {
        let backend = |node: &Present| node.record.backend.shared();
        let Some(own) = self.nodes.get(&me).and_then(backend) else {
            return false;
        };
        let all = || self.nodes.values().filter_map(backend);
        2 * all().filter(|kind| *kind == own).count() < all().count()
    }

    /// Returns a node that should share the names of node `me`, but uses another backend.
    pub(super) fn mismatch(&self, me: NodeId) -> Option<(NodeId, &NodeBackend)> {
        let own = &self.nodes.get(&me)?.record;
        let differs = |other: &NodeRecord| {
            other.backend != own.backend
                && [own, other].iter().all(|record| record.progress.is_none())
                && [own, other]
                    .iter()
                    .any(|record| record.backend.shared().is_some())
        };
        let found = self.nodes.iter().find(|(_, other)| differs(&other.record));
        found.map(|(node, present)| (*node, &present.record.backend))
    }
}

#[cfg(test)]
mod tests {
    use super::{ClusterBackend, NodeBackend};
    use crate::registry::consistent::{decoded, encoded};

    #[test]
    fn backend_of_a_node_is_stored_as_the_text_of_earlier_releases() {
        let elsewhere = NodeBackend::OnAnotherStore("consistent".into());
        let cases = [
            (
                "replicated",
                NodeBackend::Shared(ClusterBackend::Replicated),
            ),
            ("consistent (on another store)", elsewhere),
            ("local", NodeBackend::Other("local".into())),
        ];
        for (text, backend) in cases {
            assert_eq!(encoded(&backend), encoded(&text));
            assert_eq!(decoded(&encoded(&text)), Some(backend));
        }
    }
}
