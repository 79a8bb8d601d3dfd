//! The hosts of a cluster, and the choice of a child's node among them. Performs no I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::record::{HostRecord, Record};
use crate::cluster::messaging::hash;
use crate::label::Label;
use crate::runtime::NodeId;
use crate::store::{LeaseId, Revision};
use crate::types::Key;

/// The number of lost nodes from which each start of a child selects a node independently.
const SCATTERED_FROM: usize = 2;

/// A node's most recent lease, and the types that it accepts under it.
#[derive(Clone, PartialEq, Eq)]
struct Offer {
    lease: LeaseId,
    child_types: Vec<Label>,
    /// Whether it is drained or isolated, and so runs only the children that no other node can.
    is_avoided: bool,
    is_starting: bool,
}

/// A host's key in the store.
#[derive(Clone)]
pub(super) struct StoredHost {
    pub(super) created: Revision,
    pub(super) modified: Revision,
    /// `None` if it is unreadable. Such a host still owns its children.
    pub(super) record: Option<HostRecord>,
}

/// The hosts, the drained nodes and the interrupted actors in a view of the store.
#[derive(Clone, Default)]
pub(super) struct Hosts {
    records: BTreeMap<LeaseId, StoredHost>,
    /// The drained nodes, each with the revision of its latest drain.
    drained: BTreeMap<NodeId, Revision>,
    /// The actors that have an [`interrupted_key`](super::record::interrupted_key). A start needs
    /// them as of its record, as it does the hosts.
    pub(super) interrupted: BTreeSet<Key>,
    /// Whether a read has reached its limit, so that any actor may be missing from `interrupted`.
    pub(super) is_truncated: bool,
    offers: BTreeMap<NodeId, Offer>,
    isolated: BTreeSet<NodeId>,
}

impl Hosts {
    pub(super) fn count(&self) -> usize {
        self.records.len()
    }

    /// Returns `true` unless an actor is known not to be in `interrupted`.
    pub(super) fn may_be_marked(&self, actor: &Key) -> bool {
        self.is_truncated || self.interrupted.contains(actor)
    }

    /// Replaces or removes a host. Returns `true` if that may change the node of a child.
    pub(super) fn set(&mut self, lease: LeaseId, host: Option<StoredHost>) -> bool {
        let is_added_or_removed = match host {
            Some(host) => self.records.insert(lease, host).is_none(),
            None => self.records.remove(&lease).is_some(),
        };
        self.update_offers() || is_added_or_removed
    }

    /// Like [`set`](Self::set), for the mark of a drained node.
    pub(super) fn set_drained(&mut self, node: NodeId, at: Option<Revision>) -> bool {
        match at {
            Some(at) => self.drained.insert(node, at),
            None => self.drained.remove(&node),
        };
        // Even a repeated drain moves the children that have returned to the node.
        self.update_offers() || at.is_some()
    }

    /// Returns `true` if every child has the same node with both.
    pub(super) fn places_like(&self, other: &Self) -> bool {
        self.offers == other.offers
            && self.drained == other.drained
            && self.leases().eq(other.leases())
    }

    fn update_offers(&mut self) -> bool {
        let mut records = Vec::from_iter(&self.records);
        records.sort_by_key(|(_, host)| host.created);
        let newest = records.into_iter().filter_map(|(lease, host)| {
            let record = host.record.as_ref()?;
            Some((record.node, (*lease, record)))
        });
        let newest = BTreeMap::from_iter(newest);
        let unreachable = newest.iter();
        let unreachable = unreachable.map(|(node, (_, host))| (*node, &host.extension.unreachable));
        let is_available = |node: &NodeId| {
            let (_, host) = newest[node];
            !self.drained.contains_key(node) && !host.child_types.is_empty()
        };
        self.isolated = isolated(&unreachable.collect(), is_available);
        let offers = newest.into_iter().map(|(node, (lease, host))| {
            let offer = Offer {
                lease,
                child_types: host.child_types.clone(),
                is_avoided: self.drained.contains_key(&node) || self.isolated.contains(&node),
                is_starting: host.extension.is_starting,
            };
            (node, offer)
        });
        let before = std::mem::replace(&mut self.offers, offers.collect());
        before != self.offers
    }

    /// Returns a node whose host has a release before 0.1.7, which would drop parts of the records.
    pub(super) fn outdated_node(&self) -> Option<NodeId> {
        let outdated = self.records().find(|host| !host.extension.reads_backlog);
        outdated.map(|host| host.node)
    }

    pub(super) fn is_alive(&self, lease: LeaseId) -> bool {
        self.records.contains_key(&lease)
    }

    pub(super) fn record(&self, lease: LeaseId) -> Option<&HostRecord> {
        self.records.get(&lease)?.record.as_ref()
    }

    /// Returns the revision of a host's key.
    pub(super) fn revision(&self, lease: LeaseId) -> Revision {
        let host = self.records.get(&lease);
        host.map_or(Revision::NONE, |host| host.modified)
    }

    pub(super) fn leases(&self) -> impl Iterator<Item = LeaseId> {
        self.records.keys().copied()
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.offers.keys().copied()
    }

    pub(super) fn lease_of(&self, node: NodeId) -> Option<LeaseId> {
        self.offers.get(&node).map(|offer| offer.lease)
    }

    pub(super) fn drained(&self) -> impl Iterator<Item = NodeId> {
        self.drained.keys().copied()
    }

    /// Returns the revision of a node's latest drain, if it is drained.
    pub(super) fn drained_at(&self, node: NodeId) -> Option<Revision> {
        self.drained.get(&node).copied()
    }

    pub(super) fn is_isolated(&self, node: NodeId) -> bool {
        self.isolated.contains(&node)
    }

    /// Returns `true` if the node that had this lease is known to have outlived it.
    pub(super) fn has_survived(&self, lease: LeaseId) -> bool {
        self.records()
            .any(|host| host.extension.survived.contains(&lease))
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &HostRecord> {
        self.records
            .values()
            .filter_map(|host| host.record.as_ref())
    }

    fn offers_for<'a>(
        &'a self,
        child_type: &'a Label,
        refused: &'a [LeaseId],
    ) -> impl Iterator<Item = (&'a NodeId, &'a Offer)> + Clone {
        self.offers.iter().filter(|(_, offer)| {
            offer.child_types.contains(child_type) && !refused.contains(&offer.lease)
        })
    }

    /// Returns the nodes on which a child may keep running, in ascending order.
    pub(super) fn candidates(&self, child_type: &Label, refused: &[LeaseId]) -> Vec<NodeId> {
        let offers = self.offers_for(child_type, refused);
        let must_use_avoided = offers.clone().all(|(_, offer)| offer.is_avoided);
        let candidates = offers.filter(|(_, offer)| must_use_avoided || !offer.is_avoided);
        candidates.map(|(node, _)| *node).collect()
    }

    /// Returns the hosts that a child can try: the candidates, and the drained nodes. Its senders
    /// could not reach it on an isolated one.
    pub(super) fn able<'a>(
        &'a self,
        child_type: &'a Label,
        refused: &'a [LeaseId],
    ) -> impl Iterator<Item = (NodeId, LeaseId)> + Clone {
        let offers = self.offers_for(child_type, refused);
        let must_use_avoided = offers.clone().all(|(_, offer)| offer.is_avoided);
        let able = offers.filter(move |(node, _)| must_use_avoided || !self.is_isolated(**node));
        able.map(|(node, offer)| (*node, offer.lease))
    }

    /// Returns the best of those hosts, in ascending order. A host is worse if the child has failed
    /// to start there, and the more recently the worse, so that they take turns. Otherwise it is
    /// worse if it is still starting, or else if it is drained.
    pub(super) fn preferred(
        &self,
        child_type: &Label,
        refused: &[LeaseId],
        avoided: &[LeaseId],
    ) -> Vec<NodeId> {
        let ranked = self.able(child_type, refused).map(|(node, lease)| {
            let failed = avoided.iter().position(|avoided| *avoided == lease);
            let offer = &self.offers[&node];
            ((failed, offer.is_starting, offer.is_avoided), node)
        });
        let best = ranked.clone().map(|(rank, _)| rank).min();
        let best = ranked.filter(|(rank, _)| Some(*rank) == best);
        best.map(|(_, node)| node).collect()
    }

    /// Returns the node that activates an actor for its reminders, which usually also runs it.
    pub(super) fn responsible_for_alarm(&self, actor: &Key) -> Option<NodeId> {
        let nodes = self.preferred(&actor.scope, &[], &[]);
        by_hash(actor, &Record::new(Vec::new().into()), &nodes)
    }

    /// Returns the nodes among which a child is placed.
    pub(super) fn choices(&self, child_type: &Label, record: &Record) -> Vec<NodeId> {
        let extension = &record.extension;
        let is_usable = |lease: LeaseId| !extension.avoided.contains(&lease);
        let is_available = |node: &NodeId| {
            let candidates = self.candidates(child_type, &extension.refused);
            candidates.contains(node) && self.lease_of(*node).is_some_and(is_usable)
        };
        match extension.pinned.filter(is_available) {
            Some(pinned) => vec![pinned],
            None => self.preferred(child_type, &extension.refused, &extension.avoided),
        }
    }
}

/// Returns the hosts that should leave their children to better connected ones.
///
/// Of two hosts that cannot reach each other, this is the one that is drained or leaving, or else
/// the one that reaches fewer hosts, or else those with the higher IDs. Both must report the other,
/// because a host that has crashed reports nothing. The best host is never among them.
fn isolated(
    unreachable: &BTreeMap<NodeId, &BTreeSet<NodeId>>,
    is_available: impl Fn(&NodeId) -> bool,
) -> BTreeSet<NodeId> {
    let reach = |node: &NodeId| {
        let hosts = unreachable.keys();
        let reached = Vec::from_iter(hosts.filter(|host| !unreachable[node].contains(host)));
        (reached.len(), Reverse(reached))
    };
    // A drained host need not yield to one that is about to yield to a third.
    let rank = |node: &NodeId| {
        let is_better = |other: &NodeId| {
            unreachable.contains_key(other) && is_available(other) && reach(other) > reach(node)
        };
        let is_preferred = is_available(node) && !unreachable[node].iter().any(is_better);
        (is_preferred, reach(node))
    };
    let yields_to = |node: &NodeId, other: &NodeId| {
        let is_mutual = unreachable.get(other).is_some_and(|its| its.contains(node));
        is_mutual && rank(other) > rank(node)
    };
    let isolated = unreachable
        .iter()
        .filter(|(node, others)| others.iter().any(|other| yields_to(node, other)));
    isolated.map(|(node, _)| *node).collect()
}

/// Selects a node by rendezvous hashing, a form of consistent hashing.
pub(super) fn by_hash(key: &Key, record: &Record, nodes: &[NodeId]) -> Option<NodeId> {
    let is_scattered = record.extension.lost.len() >= SCATTERED_FROM;
    let salt = if is_scattered { record.starts << 32 } else { 0 };
    let nodes = nodes.iter().copied();
    nodes.max_by_key(|node| hash(key, salt | u64::from(node.0)))
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::record::HostExtension;
    use super::*;

    /// Returns hosts of the type `a` whose leases are their IDs, each with those it cannot reach.
    pub(in super::super) fn hosts(nodes: &[(u32, &[u32])]) -> Hosts {
        let mut hosts = Hosts::default();
        for (node, unreachable) in nodes {
            let record = HostRecord {
                node: NodeId(*node),
                child_types: vec!["a".into()],
                extension: HostExtension {
                    unreachable: unreachable.iter().copied().map(NodeId).collect(),
                    ..HostExtension::default()
                },
            };
            let host = StoredHost {
                created: Revision(1),
                modified: Revision(1),
                record: Some(record),
            };
            hosts.set(LeaseId((*node).into()), Some(host));
        }
        hosts
    }

    fn candidates(hosts: &Hosts, refused: &[LeaseId]) -> Vec<u32> {
        let nodes = hosts.candidates(&"a".into(), refused).into_iter();
        nodes.map(|node| node.0).collect()
    }

    #[test]
    fn hosts_that_cannot_reach_each_other_leave_the_children_to_one_side() {
        let alone = hosts(&[(1, &[2, 3]), (2, &[1]), (3, &[1])]);
        assert_eq!(candidates(&alone, &[]), [2, 3]);
        let halves = hosts(&[(1, &[2, 3]), (2, &[1, 4]), (3, &[1, 4]), (4, &[2, 3])]);
        assert_eq!(candidates(&halves, &[]), [1, 4]);
        let crashed = hosts(&[(1, &[]), (2, &[1]), (3, &[1])]);
        assert_eq!(candidates(&crashed, &[]), [1, 2, 3]);
    }

    #[test]
    fn drained_node_runs_only_the_children_that_no_other_can() {
        let mut hosts = hosts(&[(1, &[]), (2, &[])]);
        assert!(hosts.set_drained(NodeId(1), Some(Revision(1))));
        assert_eq!(candidates(&hosts, &[]), [2]);
        assert_eq!(candidates(&hosts, &[LeaseId(2)]), [1]);
    }

    #[test]
    fn drained_host_yields_to_one_that_it_cannot_reach() {
        let mut hosts = hosts(&[(1, &[2]), (2, &[1])]);
        assert_eq!(candidates(&hosts, &[]), [1]);
        hosts.set_drained(NodeId(1), Some(Revision(1)));
        assert_eq!(candidates(&hosts, &[]), [2]);
        assert!(!hosts.is_isolated(NodeId(2)));
    }

    #[test]
    fn drained_host_does_not_yield_to_an_isolated_one() {
        let mut hosts = hosts(&[(1, &[2]), (2, &[1, 3]), (3, &[2])]);
        hosts.set_drained(NodeId(1), Some(Revision(1)));
        assert_eq!(candidates(&hosts, &[]), [3]);
        assert!(!hosts.is_isolated(NodeId(1)));
    }

    #[test]
    fn removing_a_node_changes_only_the_placement_of_its_children() {
        let nodes = [1, 2, 3].map(NodeId);
        let record = Record::new(Vec::new().into());
        let mut counts = [0; 3];
        for number in 0..3_000 {
            let key = Key::new("type", number.to_string());
            let node = by_hash(&key, &record, &nodes).unwrap();
            counts[node.0 as usize - 1] += 1;
            assert!(node == nodes[2] || by_hash(&key, &record, &nodes[..2]) == Some(node));
        }
        assert!(counts.iter().all(|count| (900..1_100).contains(count)));
    }
}
