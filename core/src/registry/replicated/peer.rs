//! The replication state of one peer. Its snapshot is applied, and its rows are removed,
//! incrementally, so that local callers can run in between.

use std::collections::BTreeMap;
use std::collections::btree_map::IntoValues;
use std::sync::Arc;
use std::vec::IntoIter;

use super::holdings::{Applied, Holdings};
use super::row::{Origin, Record, Row, ScopeClaim, Step};
use super::snapshot::Reassembly;
use crate::label::Label;
use crate::membership::Member;
use crate::runtime::{NodeId, Timestamp};

/// The relation of an origin to the known origin of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OriginStatus {
    /// The origin was superseded or has terminated. Its messages are ignored.
    Stale,
    /// The origin is the known one.
    Known,
    /// The origin supersedes the known one.
    New,
}

/// The replication state of one peer.
#[derive(Debug)]
pub(super) struct Peer {
    /// The newest known incarnation.
    pub(super) member: Member,
    /// Whether the peer is a cluster member. Its rows are visible only if it is.
    pub(super) up: bool,
    /// The newest known life of that incarnation.
    pub(super) life: Option<u64>,
    /// Whether that life has reported its termination.
    pub(super) ended: bool,
    /// The peer's state, once a complete snapshot has arrived.
    pub(super) holdings: Option<Holdings>,
    /// The highest step of that life ever applied. Retained while the node is down, so that
    /// no older snapshot is accepted when it returns.
    pub(super) high_water: u64,
    /// Steps received out of order.
    pub(super) pending: BTreeMap<u64, Step>,
    /// Whether steps were dropped because `pending` was full. Reset after catching up.
    pub(super) overflowed: bool,
    /// The earliest dropped step, until its predecessors have been applied.
    first_dropped: Option<u64>,
    pub(super) reassembly: Option<Reassembly>,
    /// The peer's open scopes while its snapshot is being applied.
    pub(super) arriving: Option<BTreeMap<Label, ScopeClaim>>,
    /// Time at which the in-flight pull, if any, was sent or last made progress.
    pub(super) pull: Option<Timestamp>,
    /// Time of the last pull, regardless of its outcome.
    pub(super) last_pull: Option<Timestamp>,
    /// The highest step that the peer is known to have made.
    pub(super) head: u64,
    /// Time since which this node is known to be missing steps.
    pub(super) behind_since: Option<Timestamp>,
    /// Another node that has applied more of this peer's steps.
    pub(super) relay: Option<NodeId>,
    /// Number of pulls sent to the peer since its last message.
    pub(super) unanswered_pulls: u32,
    /// Number of the peer's snapshots applied.
    pub(super) snapshots: u64,
}

impl Peer {
    pub(super) const fn new(member: Member) -> Self {
        Self {
            member,
            up: false,
            life: None,
            ended: false,
            holdings: None,
            high_water: 0,
            pending: BTreeMap::new(),
            overflowed: false,
            first_dropped: None,
            reassembly: None,
            arriving: None,
            pull: None,
            last_pull: None,
            head: 0,
            behind_since: None,
            relay: None,
            unanswered_pulls: 0,
            snapshots: 0,
        }
    }

    /// Returns `true` while a snapshot is being applied, during which the peer's steps
    /// wait.
    pub(super) const fn is_arriving(&self) -> bool {
        self.arriving.is_some()
    }

    /// Returns the peer's origin, if known.
    pub(super) fn origin(&self) -> Option<Origin> {
        let Member { node, incarnation } = self.member;
        self.life.map(|life| Origin {
            node,
            incarnation,
            life,
        })
    }

    /// Returns the number of applied steps, or `None` before the first snapshot.
    pub(super) fn applied(&self) -> Option<u64> {
        self.holdings.as_ref().map(|holdings| holdings.sequence)
    }

    pub(super) fn row_count(&self) -> usize {
        self.holdings.as_ref().map_or(0, |held| held.rows.len())
    }

    pub(super) fn compare(&self, origin: Origin) -> OriginStatus {
        let known = (self.member.incarnation, self.life);
        match (origin.incarnation, Some(origin.life)).cmp(&known) {
            std::cmp::Ordering::Less => OriginStatus::Stale,
            std::cmp::Ordering::Equal if self.ended => OriginStatus::Stale,
            std::cmp::Ordering::Equal => OriginStatus::Known,
            std::cmp::Ordering::Greater => OriginStatus::New,
        }
    }

    /// Resets the state for a newer origin of the same node. The caller must have taken the
    /// holdings first.
    pub(super) fn reset_for(&mut self, origin: Origin) {
        *self = Self {
            up: self.up && self.member == origin.member(),
            life: Some(origin.life),
            snapshots: self.snapshots,
            ..Self::new(origin.member())
        };
    }

    /// Buffers up to `most` steps until their predecessors have been applied.
    pub(super) fn buffer(&mut self, after: u64, steps: Vec<Step>, most: usize) {
        let applied = self.applied().unwrap_or(0);
        for (sequence, step) in (after + 1..).zip(steps) {
            self.head = self.head.max(sequence);
            if sequence <= applied {
                continue;
            }
            self.pending.insert(sequence, step);
            // Prefer earlier steps to later ones, which cannot be applied without them.
            if self.pending.len() > most
                && let Some((dropped, _)) = self.pending.pop_last()
            {
                self.overflowed = true;
                self.first_dropped = Some(self.first_dropped.unwrap_or(dropped).min(dropped));
            }
        }
    }

    /// Ends the pull once the steps before a dropped one are applied, so that the next pull
    /// does not wait for its timeout. The transfer of a snapshot continues.
    pub(super) fn end_overflowed_pull(&mut self) {
        let next = self.applied().unwrap_or(0) + 1;
        let reached = self.first_dropped.take_if(|dropped| *dropped <= next);
        let has_snapshot = self.reassembly.is_some() || self.is_arriving();
        if reached.is_some() && next <= self.head && !has_snapshot {
            self.pull = None;
        }
    }

    /// Takes the next step if it is buffered and a snapshot has been applied.
    pub(super) fn next_step(&mut self) -> Option<Step> {
        if self.is_arriving() {
            return None;
        }
        let next = self.applied()? + 1;
        self.pending.remove(&next)
    }

    /// Returns `true` if the next step can be applied.
    pub(super) fn has_next_step(&self) -> bool {
        let next = self.applied().map(|applied| applied + 1);
        !self.is_arriving() && next.is_some_and(|next| self.pending.contains_key(&next))
    }

    /// Discards buffered data that is already applied. Returns `true` if steps are missing.
    pub(super) fn discard_applied(&mut self) -> bool {
        let Some(applied) = self.applied() else {
            return true;
        };
        self.pending = self.pending.split_off(&(applied + 1));
        self.reassembly
            .take_if(|reassembly| reassembly.sequence <= applied);
        self.high_water = self.high_water.max(applied);
        self.head = self.head.max(applied);
        self.head > applied
    }

    /// Drops all state except that needed to reject stale messages.
    pub(super) fn drop_state(&mut self) -> Option<Holdings> {
        self.high_water = self.high_water.max(self.applied().unwrap_or(0));
        self.pending.clear();
        self.reassembly = None;
        self.arriving = None;
        self.pull = None;
        self.behind_since = None;
        self.overflowed = false;
        self.first_dropped = None;
        self.relay = None;
        self.unanswered_pulls = 0;
        self.holdings.take()
    }
}

/// A peer's snapshot that is being applied. It is hidden from readers until complete.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) node: NodeId,
    pub(super) started: bool,
    /// The unprocessed records.
    pub(super) records: IntoIter<Record>,
    /// The state built from the processed records.
    pub(super) snapshot: Holdings,
    /// The number of the last processed row.
    pub(super) last: u64,
    /// Changes to already visible entries, applied atomically at the end: removals first,
    /// then their replacements.
    pub(super) removed: Vec<Arc<Row>>,
    pub(super) deferred: Vec<Applied>,
}

/// A departed node whose rows are being removed.
#[derive(Debug)]
pub(super) struct Departure {
    pub(super) member: Member,
    pub(super) rows: IntoValues<u64, Arc<Row>>,
    pub(super) entries: u64,
    pub(super) scopes: Vec<Label>,
}

impl Arrival {
    pub(super) fn new(node: NodeId, sequence: u64, records: Vec<Record>) -> Self {
        Self {
            node,
            started: false,
            records: records.into_iter(),
            snapshot: Holdings {
                sequence,
                ..Holdings::default()
            },
            last: 0,
            removed: Vec::new(),
            deferred: Vec::new(),
        }
    }

    /// Returns the next record if it is a scope. All scopes precede the rows.
    pub(super) fn next_scope(&mut self) -> Option<Record> {
        let is_scope = matches!(self.records.as_slice().first(), Some(Record::Scope { .. }));
        if is_scope { self.records.next() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::data::Cause;

    fn origin(incarnation: u32, life: u64) -> Origin {
        Origin::from_parts(2, incarnation, life)
    }

    fn steps(count: u64) -> Vec<Step> {
        let step = |row| Step::Removed {
            row,
            cause: Cause::Exited,
        };
        (0..count).map(step).collect()
    }

    fn peer(applied: u64) -> Peer {
        let mut peer = Peer::new(origin(1, 0).member());
        peer.life = Some(5);
        peer.holdings = Some(Holdings {
            sequence: applied,
            ..Holdings::default()
        });
        peer
    }

    #[test]
    fn dropped_state_still_excludes_older_snapshots() {
        let mut peer = peer(7);
        peer.drop_state();
        assert_eq!((peer.applied(), peer.high_water), (None, 7));
    }

    #[test]
    fn origin_is_classified_as_stale_known_or_new() {
        let mut peer = Peer::new(origin(2, 0).member());
        assert_eq!(peer.compare(origin(2, 0)), OriginStatus::New);
        peer.reset_for(origin(2, 5));
        assert_eq!(peer.compare(origin(2, 5)), OriginStatus::Known);
        assert_eq!(peer.compare(origin(2, 4)), OriginStatus::Stale);
        assert_eq!(peer.compare(origin(1, 9)), OriginStatus::Stale);
        assert_eq!(peer.compare(origin(2, 6)), OriginStatus::New);
        assert_eq!(peer.compare(origin(3, 0)), OriginStatus::New);
        peer.ended = true;
        assert_eq!(peer.compare(origin(2, 5)), OriginStatus::Stale);
    }

    #[test]
    fn newer_incarnation_is_down_until_membership_reports_it() {
        let mut peer = peer(3);
        peer.up = true;
        peer.reset_for(origin(1, 6));
        assert!(peer.up, "another life of the same incarnation");
        peer.reset_for(origin(2, 1));
        assert!(!peer.up && peer.holdings.is_none() && peer.high_water == 0);
    }

    #[test]
    fn out_of_order_steps_are_buffered() {
        let mut peer = peer(3);
        peer.buffer(5, steps(2), 10);
        assert!(peer.next_step().is_none());
        peer.buffer(2, steps(3), 10);
        let mut applied = 3;
        while peer.next_step().is_some() {
            applied += 1;
            peer.holdings.as_mut().unwrap().sequence = applied;
        }
        assert_eq!((applied, peer.head), (7, 7));
        assert!(!peer.discard_applied(), "nothing is missing");
    }

    #[test]
    fn full_buffer_drops_the_latest_steps() {
        let mut peer = peer(0);
        peer.buffer(3, steps(4), 3);
        assert!(peer.overflowed);
        peer.buffer(0, steps(2), 3);
        let waiting: Vec<_> = peer.pending.keys().copied().collect();
        assert_eq!((waiting, peer.head), (vec![1, 2, 4], 7));
        assert!(peer.discard_applied(), "the rest is missing");
    }

    #[test]
    fn dropping_the_state_keeps_the_high_water_mark() {
        let mut peer = peer(7);
        assert!(!peer.discard_applied());
        assert!(peer.drop_state().is_some());
        assert_eq!((peer.high_water, peer.applied()), (7, None));
    }
}
