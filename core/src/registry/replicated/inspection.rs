//! Statistics, audits, export and import of a replica.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::conflict::Claim;
use super::log::Log;
use super::peer::Peer;
use super::replica::Replica;
use super::row::{Row, ScopeClaim, Step};
use super::snapshot::SnapshotCache;
use super::view::{Contender, View};
use crate::label::Label;
use crate::membership::Member;
use crate::registry::backend::{BackendSnapshot, TransferEntry};
use crate::registry::data::{Key, Keys, RegistryError};
use crate::runtime::{NodeId, Timestamp};

/// The state of replication with one other node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerStats {
    /// The newest known incarnation of the node.
    pub member: Member,
    /// Whether the peer is a cluster member. Its entries are visible only if it is.
    pub up: bool,
    /// Number of the peer's entries known locally.
    pub entries: usize,
    /// Number of the peer's changes applied, or `None` before the first snapshot.
    pub applied: Option<u64>,
    /// Number of changes that the peer is known to have made.
    pub known: u64,
    /// Number of buffered out-of-order changes.
    pub pending: usize,
    /// Time for which known changes have been missing.
    pub behind_for: Duration,
    /// Number of the peer's snapshots applied.
    pub snapshots: u64,
}

/// Returns the statistics of all peers, sorted by node.
pub(super) fn peer_stats(replica: &Replica, now: Timestamp) -> Vec<PeerStats> {
    let peers = replica.peers.values();
    peers
        .map(|peer| PeerStats {
            member: peer.member,
            up: peer.up,
            entries: peer.row_count(),
            applied: peer.applied(),
            known: peer.head,
            pending: peer.pending.len(),
            behind_for: peer
                .behind_since
                .map_or(Duration::ZERO, |since| now.since(since)),
            snapshots: peer.snapshots,
        })
        .collect()
}

/// Returns the members whose changes have been missing for longer than `lag_max`, and those
/// whose buffer overflowed.
pub(super) fn lagging_peers(replica: &Replica, now: Timestamp) -> (Vec<NodeId>, Vec<NodeId>) {
    let is_late = |peer: &Peer| {
        let since = peer.behind_since;
        since.is_some_and(|since| now.since(since) > replica.config.lag_max)
    };
    let late = replica.up().filter(|(_, peer)| is_late(peer));
    let full = replica.up().filter(|(_, peer)| peer.overflowed);
    (
        late.map(|(node, _)| node).collect(),
        full.map(|(node, _)| node).collect(),
    )
}

/// Exports the local registrations with their claim stamps. Remote ones are only counted.
pub(super) fn export(replica: &Replica) -> BackendSnapshot {
    let own = replica.own.rows.values().filter_map(|row| {
        let entry = contender(replica, replica.me.node, row)?.entry()?;
        Some(TransferEntry {
            entry,
            claimed: Some(row.claim.stamp),
        })
    });
    let mut entries: Vec<_> = own.collect();
    entries.sort_by_key(|transfer| transfer.entry.revision);
    let scopes = replica.view.scopes().iter();
    let meta = replica.meta.present();
    BackendSnapshot {
        scopes: scopes
            .map(|(name, scope)| (name.clone(), scope.keys))
            .collect(),
        revision: replica.view.revision(),
        remote_entries: replica.view.visible_count() - entries.len(),
        entries,
        meta: meta
            .map(|(field, value)| (field.clone(), value.clone()))
            .collect(),
    }
}

/// Loads the state exported by another backend of this node.
pub(super) fn import(
    replica: &mut Replica,
    snapshot: BackendSnapshot,
) -> Result<(), RegistryError> {
    let limit = replica.config.entries_max;
    if snapshot.entries.len() > limit {
        let what = "the number of registrations on this node";
        return Err(RegistryError::limit_reached(what, limit));
    }
    for (scope, keys) in &snapshot.scopes {
        replica.open_scope(scope, *keys)?;
    }
    for row in snapshot.entries {
        let TransferEntry { entry, claimed } = row;
        let fresh = replica.stamp();
        let number = replica.own.sequence + 1;
        let stamp = claimed.unwrap_or(fresh);
        replica.clock = replica.clock.max(stamp.clock);
        let claim = Claim::new(entry.key.clone(), entry.process, entry.priority, stamp);
        replica.commit(Step::Registered(Arc::new(Row {
            number,
            claim,
            metadata: entry.metadata.clone(),
            handle: entry.handle.clone(),
        })));
    }
    for (field, value) in snapshot.meta {
        replica.write_field(field, Some(value));
    }
    replica.resolve();
    Ok(())
}

/// Drops all registrations of a terminated replica. Keeps the peer list for broadcasting
/// the termination.
pub(super) fn clear(replica: &mut Replica) -> impl Sized + use<> {
    let config = &replica.config;
    let own = std::mem::take(&mut replica.own);
    replica.log = Log::new(config.log_steps_max, config.log_bytes_max);
    replica.snapshot_cache = SnapshotCache::default();
    replica.splitters.clear();
    replica.held.clear();
    replica.ready.clear();
    replica.deferred_pulls.clear();
    let arrivals = std::mem::take(&mut replica.arrivals);
    let bulk_work = (arrivals, std::mem::take(&mut replica.departures));
    let peers = replica.peers.values_mut();
    let peer_holdings: Vec<_> = peers.filter_map(Peer::drop_state).collect();
    let view = View::new(replica.registry.clone(), config.resolver.clone());
    let view = std::mem::replace(&mut replica.view, view);
    (own, peer_holdings, view, bulk_work)
}

fn contender<'a>(replica: &'a Replica, owner: NodeId, row: &Row) -> Option<&'a Contender> {
    let mut contenders = replica.view.contenders(&row.claim.key).iter();
    contenders.find(|contender| contender.is(owner, row.number))
}

/// Returns inconsistencies between the view and the owners' holdings, between visible
/// entries and the conflict rules, and between local rows and live processes.
pub(super) fn audit(replica: &Replica, lives: &dyn Fn(&Row) -> bool) -> Vec<Label> {
    let mut problems: Vec<Label> = Vec::new();

    let mut backed = 0;
    for (owner, holdings) in replica.all_holdings() {
        for row in holdings.rows.values() {
            let claim = holdings.scopes.get(&row.claim.key.scope);
            let kind = claim.map(|ScopeClaim { keys, .. }| *keys);
            let expected = kind.is_some() && replica.view.keys(&row.claim.key.scope) == kind;
            let known = contender(replica, owner, row);
            if known.is_some() != expected {
                let key = &row.claim.key;
                let number = row.number;
                problems.push(format!("{key}, row {number} of {owner}: not in view").into());
            }
            if known.is_some_and(|known| known.row.metadata != row.metadata) {
                problems.push(format!("{}: old metadata in view", row.claim.key).into());
            }
            backed += usize::from(expected);
        }
    }
    let all: usize = names(replica)
        .map(|(_, _, contenders)| contenders.len())
        .sum();
    if all != backed {
        problems.push(format!("{all} rows in view, {backed} have an owner").into());
    }
    audit_names(replica, &mut problems);
    audit_own(replica, lives, &mut problems);
    problems
}

fn names(replica: &Replica) -> impl Iterator<Item = (Key, Keys, &[Contender])> {
    let scopes = replica.view.scopes().iter();
    scopes.flat_map(|(scope, view)| {
        let names = view.names.iter();
        names.map(move |(name, contenders)| {
            (Key::new(scope, name), view.keys, contenders.as_slice())
        })
    })
}

fn audit_names(replica: &Replica, problems: &mut Vec<Label>) {
    let mut visible = 0;
    for (key, keys, contenders) in names(replica) {
        let seen = contenders
            .iter()
            .filter(|contender| contender.entry().is_some())
            .count();
        visible += seen;
        let expected = match keys {
            Keys::Unique => 1,
            Keys::Duplicate => contenders.len(),
        };
        if seen != expected || expected == 0 {
            problems.push(format!("{key}: {seen} shown, not {expected}").into());
        }
        let best = contenders.first().and_then(Contender::entry);
        if best.is_none() {
            problems.push(format!("{key}: the best claim is not shown").into());
        }
        if keys == Keys::Unique && replica.view.lost_conflict(replica.me.node, &key).is_some() {
            problems.push(format!("{key} lost a conflict but was not released").into());
        }
    }
    if visible != replica.view.visible_count() {
        let counted = replica.view.visible_count();
        problems.push(format!("{visible} shown, {counted} counted").into());
    }
}

fn audit_own(replica: &Replica, lives: &dyn Fn(&Row) -> bool, problems: &mut Vec<Label>) {
    for row in replica.own.rows.values().filter(|row| !lives(row)) {
        let key = &row.claim.key;
        let process = row.claim.process;
        problems.push(format!("{process} has ended and holds {key}").into());
    }
    let held: usize = replica.held.values().map(BTreeSet::len).sum();
    let rows = replica.own.rows.len();
    if held != rows || replica.own.sequence != replica.log.last() {
        let sequence = replica.own.sequence;
        let last = replica.log.last();
        let what = format!("{rows} own rows, {held} by process; step {sequence}, log {last}");
        problems.push(what.into());
    }
}
