//! The replication protocol: membership, propagation of steps, and anti-entropy.
//!
//! Local changes are pushed to all members. Anti-entropy repairs message loss: at every
//! interval, a node sends a hash of its state to a few peers, and if the hashes differ,
//! both exchange their sequence numbers per owner. Missing data is pulled from its owner.
//! If the owner does not respond, it is pulled from a peer that is further ahead, because
//! an owner's data is valid regardless of which node relays it.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use xxhash_rust::xxh3::Xxh3;

use super::effect::Effect;
use super::feed::MemberUpdate;
use super::holdings::{Applied, Holdings};
use super::meta::Written;
use super::peer::{Arrival, OriginStatus, Peer};
use super::replica::Replica;
use super::responses::chunked;
use super::row::{Origin, Record, Row, Step};
use super::snapshot::Reassembly;
use super::wire::{Body, Head, Packet, PartPosition};
use crate::label::Label;
use crate::membership::Member;
use crate::registry::data::Cause;
use crate::runtime::{NodeId, Timestamp};

/// A deferred pull request from a node.
#[derive(Debug, Clone, Copy)]
pub(super) struct DeferredPull {
    requester: Member,
    of: Member,
    after: Option<(u64, u64)>,
}

/// Membership handling.
impl Replica {
    /// Maximum number of deferred pull requests from non-members.
    const DEFERRED_PULLS_MAX: usize = 1_024;

    /// Returns `true` if the origin belongs to a current member.
    pub(super) fn is_member(&self, origin: Origin) -> bool {
        let peer = self.peers.get(&origin.node);
        peer.is_some_and(|peer| peer.up && peer.member == origin.member())
    }

    /// Handles a message from a non-member. The sender may have joined without this node
    /// knowing yet, so a pull request is deferred until then. Data is discarded, and
    /// recovered later by a pull or by anti-entropy.
    pub(super) fn defer(&mut self, from: Origin, body: &Body) {
        match body {
            // The sender may be a former member, and this only retracts its own data.
            Body::Ended => self.origin_ended(from),
            Body::Pull { of, from: after } => {
                if self.deferred_pulls.len() < Self::DEFERRED_PULLS_MAX {
                    let requester = from.member();
                    let of = *of;
                    let after = *after;
                    let pull = DeferredPull {
                        requester,
                        of,
                        after,
                    };
                    self.deferred_pulls.insert(from.node, pull);
                }
            }
            Body::Summary { .. }
            | Body::Digest { .. }
            | Body::PullParts { .. }
            | Body::Delta { .. }
            | Body::Part { .. }
            | Body::Meta { .. } => {}
        }
    }

    /// Applies a membership update.
    pub(super) fn update_members(&mut self, update: MemberUpdate, now: Timestamp) {
        if self.ended {
            return self.notify_ended(update);
        }
        match update {
            MemberUpdate::All(members) => {
                let gone = self.up().map(|(_, peer)| peer.member);
                let gone: Vec<_> = gone.filter(|member| !members.contains(member)).collect();
                for member in gone {
                    self.member_down(member);
                }
                for member in members {
                    self.member_up(member, now);
                }
            }
            MemberUpdate::Up(member) => self.member_up(member, now),
            MemberUpdate::Down(member) | MemberUpdate::Left(member) => self.member_down(member),
        }
        self.resolve();
    }

    /// Notifies rejoining members of the termination, since they may still hold this
    /// replica's rows.
    fn notify_ended(&mut self, update: MemberUpdate) {
        let members = match update {
            MemberUpdate::All(members) => members,
            MemberUpdate::Up(member) => vec![member],
            MemberUpdate::Down(_) | MemberUpdate::Left(_) => return,
        };
        for member in members {
            if member.node == self.me.node {
                continue;
            }
            let peer = self.peers.entry(member.node);
            let peer = peer.or_insert_with(|| Peer::new(member));
            if !peer.up {
                peer.up = true;
                self.send(member.node, Body::Ended);
            }
        }
    }

    fn member_up(&mut self, member: Member, now: Timestamp) {
        if member.node == self.me.node {
            return;
        }
        let known = self.peers.entry(member.node);
        let known = known.or_insert_with(|| Peer::new(member));
        if known.member != member {
            // Ignore an older incarnation unless the newer one is down.
            if known.up && known.member.incarnation > member.incarnation {
                return;
            }
            self.mark_down(member.node);
            self.peers.insert(member.node, Peer::new(member));
        }
        let Some(peer) = self.peers.get_mut(&member.node).filter(|peer| !peer.up) else {
            return;
        };
        peer.up = true;
        self.pull(member.node, now);
        let pull = self.deferred_pulls.remove(&member.node);
        if let Some(pull) = pull.filter(|pull| pull.requester == member) {
            self.serve_pull(member.node, pull.of, pull.after, now);
        }
    }

    fn member_down(&mut self, member: Member) {
        let Some(peer) = self.peers.get_mut(&member.node) else {
            return;
        };
        // Ignore a stale update about an older incarnation.
        if peer.member.incarnation > member.incarnation {
            return;
        }
        self.mark_down(member.node);
    }

    /// Marks a node as down and removes its rows. Keeps the state needed to reject stale
    /// messages.
    fn mark_down(&mut self, node: NodeId) {
        self.stop_arrival(node);
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        peer.up = false;
        let member = peer.member;
        let holdings = peer.drop_state();
        self.ready.remove(&node);
        if let Some(holdings) = holdings {
            self.depart(member, holdings);
        }
    }

    /// Records an observed origin. A newer life permanently supersedes the previous one.
    /// Only the membership determines which incarnation of a node is a member.
    pub(super) fn observe_origin(&mut self, origin: Origin, now: Timestamp) {
        let peer = self.peers.get_mut(&origin.node);
        let Some(peer) = peer.filter(|peer| peer.member == origin.member()) else {
            return;
        };
        if peer.life.is_none() {
            peer.life = Some(origin.life);
            return;
        }
        if peer.compare(origin) != OriginStatus::New {
            return;
        }
        let was_up = peer.up;
        self.mark_down(origin.node);
        if let Some(peer) = self.peers.get_mut(&origin.node) {
            peer.up = was_up;
            peer.reset_for(origin);
        }
        self.pull(origin.node, now);
    }

    /// Handles the termination of an origin by removing its rows permanently.
    pub(super) fn origin_ended(&mut self, origin: Origin) {
        let Some(peer) = self.peers.get_mut(&origin.node) else {
            return;
        };
        if peer.compare(origin) != OriginStatus::Known {
            return;
        }
        peer.ended = true;
        let was_up = peer.up;
        self.mark_down(origin.node);
        if let Some(peer) = self.peers.get_mut(&origin.node) {
            peer.up = was_up;
        }
    }
}

/// Handling of incoming messages.
impl Replica {
    /// Handles a message. Its steps are buffered until [`advance`](Self::advance).
    pub(super) fn receive(&mut self, packet: Packet, now: Timestamp) {
        let Packet { from, clock, body } = packet;
        if from.node == self.me.node {
            return;
        }
        if self.ended {
            self.respond_ended(from.node, &body);
            return;
        }
        if !self.is_member(from) {
            self.defer(from, &body);
            return;
        }
        self.clock = self.clock.max(clock);
        self.alone = false;
        self.observe_origin(from, now);
        if let Some(peer) = self.peers.get_mut(&from.node)
            && peer.compare(from) == OriginStatus::Known
        {
            peer.unanswered_pulls = 0;
        }
        match body {
            Body::Summary { hash } => self.compare_summary(from.node, hash),
            Body::Digest {
                heads,
                meta,
                respond,
            } => self.compare_digest(from.node, heads, meta, respond, now),
            Body::Pull { of, from: after } => self.serve_pull(from.node, of, after, now),
            Body::PullParts {
                origin,
                sequence,
                parts,
            } => self.serve_parts(from.node, origin, sequence, &parts, now),
            Body::Delta {
                origin,
                after,
                steps,
            } => self.receive_steps(origin, after, steps, now),
            Body::Part {
                origin,
                sequence,
                part,
                parts,
                records,
            } => {
                let position = PartPosition {
                    sequence,
                    part,
                    parts,
                };
                self.receive_part(from.node, origin, position, records, now);
            }
            Body::Meta { fields } => self.receive_meta(fields),
            Body::Ended => self.origin_ended(from),
        }
        self.resolve();
    }

    /// Responds with `Ended` to requests received after termination.
    fn respond_ended(&mut self, to: NodeId, body: &Body) {
        match body {
            Body::Summary { .. }
            | Body::Digest { .. }
            | Body::Pull { .. }
            | Body::PullParts { .. } => self.send(to, Body::Ended),
            // Two terminated replicas would otherwise exchange `Ended` in a loop.
            Body::Delta { .. } | Body::Part { .. } | Body::Meta { .. } | Body::Ended => {}
        }
    }

    fn receive_meta(&mut self, fields: Vec<(Label, Written)>) {
        for (field, written) in fields {
            self.clock = self.clock.max(written.stamp.clock);
            self.meta.merge(field, written);
        }
    }

    fn receive_steps(&mut self, origin: Origin, after: u64, steps: Vec<Step>, now: Timestamp) {
        self.observe_origin(origin, now);
        let most = self.config.pending_max;
        let peer = self.peers.get_mut(&origin.node);
        let peer = peer.filter(|peer| peer.up && peer.compare(origin) == OriginStatus::Known);
        let Some(peer) = peer else {
            return;
        };
        peer.head = peer.head.max(after + steps.len() as u64);
        peer.buffer(after, steps, most);
        if peer.has_next_step() {
            self.ready.insert(origin.node);
        } else {
            self.catch_up(origin.node, now);
        }
    }

    /// Applies up to `most` buffered steps. Returns `true` if work remains.
    pub(super) fn advance(&mut self, most: usize, now: Timestamp) -> bool {
        if self.ended {
            return false;
        }
        // Joins and departures get at most half of the budget if steps are waiting.
        let share = if self.ready.is_empty() {
            most
        } else {
            most.div_ceil(2)
        };
        let mut left = most - self.advance_bulk_work(share);
        while left > 0 {
            let after = (Excluded(self.served), Unbounded);
            let following = self.ready.range(after).next();
            let next = following.or_else(|| self.ready.first());
            let Some(node) = next.copied() else { break };
            self.served = node;
            while left > 0 && self.apply_next_step(node) {
                left -= 1;
            }
            let peer = self.peers.get(&node);
            if !peer.is_some_and(Peer::has_next_step) {
                self.ready.remove(&node);
                if let Some(peer) = self.peers.get_mut(&node) {
                    peer.end_overflowed_pull();
                }
                self.catch_up(node, now);
            }
        }
        self.resolve();
        !self.ready.is_empty() || self.has_bulk_work()
    }

    /// Applies the next step of a node, if it is buffered.
    fn apply_next_step(&mut self, node: NodeId) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else {
            return false;
        };
        let Some(step) = peer.next_step() else {
            return false;
        };
        let member = peer.member;
        let Some(holdings) = &mut peer.holdings else {
            return false;
        };
        if let Step::Registered(row) = &step {
            self.clock = self.clock.max(row.claim.stamp.clock);
        }
        let applied = if step.is_valid(holdings.sequence + 1, member) {
            holdings.apply(&step)
        } else {
            // An invalid step still uses its number, or it would block all later ones.
            holdings.sequence += 1;
            Applied::Nothing
        };
        self.apply_to_view(node, applied);
        true
    }

    fn receive_part(
        &mut self,
        sender: NodeId,
        origin: Origin,
        position: PartPosition,
        records: Vec<Record>,
        now: Timestamp,
    ) {
        let sequence = position.sequence;
        self.observe_origin(origin, now);
        let peer = self.peers.get_mut(&origin.node);
        let peer = peer.filter(|peer| {
            let newer = peer.applied().is_none_or(|applied| applied < sequence);
            let known = peer.up && peer.compare(origin) == OriginStatus::Known;
            known
                && !peer.is_arriving()
                && newer
                && sequence >= peer.high_water
                && peer.pull.is_some()
        });
        let Some(peer) = peer else {
            return;
        };
        peer.head = peer.head.max(sequence);
        // Each sender splits a snapshot itself, so parts from two senders cannot be combined.
        let same = |reassembly: &Reassembly| {
            reassembly.sender == sender && reassembly.sequence == sequence
        };
        let newer = |reassembly: &Reassembly| reassembly.sequence < sequence;
        if peer.reassembly.as_ref().is_none_or(newer) {
            peer.reassembly = Reassembly::new(sender, sequence, position.parts, Self::WINDOW);
        }
        let Some(reassembly) = &mut peer.reassembly else {
            return;
        };
        if !same(reassembly) || !reassembly.insert(position.part, records) {
            return;
        }
        if let Some(pull) = &mut peer.pull {
            *pull = now;
        }
        if reassembly.is_complete() {
            if let Some(reassembly) = peer.reassembly.take() {
                let records: Vec<_> = reassembly.records().collect();
                let before = peer.row_count();
                let most = self.config.apply_batch_max;
                // Even a small snapshot waits for a departure, which would remove its rows again.
                if records.len().max(before) > most || self.is_departing(origin.node) {
                    self.arrive(Arrival::new(origin.node, sequence, records));
                } else {
                    let snapshot = Holdings::from_records(sequence, records);
                    self.apply_snapshot(origin.node, snapshot, now);
                }
            }
        } else if reassembly.has_all_requested() {
            let parts = reassembly.request_missing(self.window);
            let body = Body::PullParts {
                origin,
                sequence,
                parts,
            };
            self.send(sender, body);
        }
    }

    /// Replaces a node's state with a snapshot in a single step.
    fn apply_snapshot(&mut self, node: NodeId, mut snapshot: Holdings, now: Timestamp) {
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        let member = peer.member;
        let mut before = peer.holdings.take().unwrap_or_default();
        peer.snapshots += 1;
        let claims = snapshot.rows.values().map(|row| row.claim.stamp.clock);
        self.clock = self.clock.max(claims.max().unwrap_or(0));
        snapshot.rows.retain(|_, row| row.is_of(member));
        // Remove the rows of scopes that were closed or changed their key kind.
        let changed = before.scopes.iter().filter(|(scope, claim)| {
            let now = snapshot.scopes.get(*scope);
            now.is_none_or(|now| now.keys != claim.keys)
        });
        let changed: Vec<_> = changed.map(|(scope, _)| scope.clone()).collect();
        let (gone, kept): (BTreeMap<_, _>, BTreeMap<_, _>) = before
            .rows
            .into_iter()
            .partition(|(_, row)| changed.contains(&row.claim.key.scope));
        before.rows = kept;
        let scopes: Vec<_> = snapshot.scopes.keys().chain(&changed).cloned().collect();
        peer.holdings = Some(Holdings {
            sequence: snapshot.sequence,
            scopes: snapshot.scopes,
            rows: before.rows.clone(),
        });
        for row in gone.values() {
            self.hide(node, row, Cause::ScopeClosed);
        }
        for scope in &scopes {
            self.recompute_scope(scope);
        }
        let entries = snapshot.rows.len() as u64;
        self.replace_rows(node, &before.rows, snapshot.rows);
        self.emit_synced(member, entries);
        let more = self.peers.get(&node).is_some_and(Peer::has_next_step);
        if more {
            self.ready.insert(node);
        } else {
            self.catch_up(node, now);
        }
    }

    fn replace_rows(
        &mut self,
        node: NodeId,
        before: &BTreeMap<u64, Arc<Row>>,
        after: BTreeMap<u64, Arc<Row>>,
    ) {
        let mut changes = Vec::new();
        for (number, row) in before {
            if !after.contains_key(number) {
                changes.push(Applied::Removed(row.clone(), Cause::Unregistered));
            }
        }
        for (number, row) in &after {
            match before.get(number) {
                None => changes.push(Applied::Added(row.clone())),
                Some(known) if known.metadata != row.metadata => {
                    changes.push(Applied::Replaced(row.clone()));
                }
                Some(_) => {}
            }
        }
        let peer = self.peers.get_mut(&node);
        if let Some(holdings) = peer.and_then(|peer| peer.holdings.as_mut()) {
            holdings.rows = after;
        }
        for applied in changes {
            self.apply_to_view(node, applied);
        }
    }
}

/// Anti-entropy and fetching of missing data.
impl Replica {
    /// Maximum number of snapshot parts in flight.
    pub(super) const WINDOW: usize = 8;
    /// Number of pulls without a response from the owner before a relay is tried.
    pub(super) const PULLS_BEFORE_RELAY: u32 = 2;
    /// Time for which an unused snapshot is cached.
    const SNAPSHOT_IDLE_MAX: Duration = Duration::from_secs(10);
    /// The sequence number that marks a terminated origin, so that anti-entropy propagates
    /// the termination.
    const ENDED: u64 = u64::MAX;
    /// Maximum encoded size of a head, in bytes.
    const HEAD_LEN: usize = 32;

    /// Pushes local changes to all members.
    pub(super) fn flush(&mut self) {
        let last = self.log.last();
        let up = self.up_nodes();
        if self.pushed < last {
            // If the log has evicted unsent steps, an empty delta makes the members detect
            // the gap and pull.
            let bodies = if self.log.retains_after(self.pushed) {
                self.deltas(self.pushed)
            } else {
                vec![self.delta(last, Vec::new())]
            };
            for body in bodies {
                self.broadcast(&up, body);
            }
            self.pushed = last;
        }
        let fields = std::mem::take(&mut self.meta_unsent);
        if !fields.is_empty() {
            for body in self.meta_bodies(|field| fields.contains(field)) {
                self.broadcast(&up, body);
            }
        }
    }

    /// Runs one anti-entropy round, retries timed-out requests and evicts unused snapshots.
    /// `below(n)` must return a number in `0..n`.
    pub(super) fn tick(&mut self, now: Timestamp, below: &mut dyn FnMut(u64) -> u64) {
        if self.ended {
            return;
        }
        self.snapshot_cache
            .evict_before(now - Self::SNAPSHOT_IDLE_MAX);
        for node in self.up_nodes() {
            self.retry_pull(node, now);
        }
        self.pull_lagging(now);
        let mut candidates = self.up_nodes();
        let hash = self.summary();
        for _ in 0..self.config.sync_fanout {
            if candidates.is_empty() {
                return;
            }
            let chosen = below(candidates.len() as u64);
            let chosen = usize::try_from(chosen)
                .unwrap_or(0)
                .min(candidates.len() - 1);
            let to = candidates.swap_remove(chosen);
            self.send(to, Body::Summary { hash });
        }
    }

    /// Terminates the replica permanently and notifies all members.
    pub(super) fn end(&mut self) {
        self.ended = true;
        self.broadcast_end();
    }

    /// Broadcasts the termination if the replica has terminated. Returns `true` if so.
    pub(super) fn broadcast_end(&mut self) -> bool {
        if self.ended {
            let up = self.up_nodes();
            self.broadcast(&up, Body::Ended);
        }
        self.ended
    }

    fn up_nodes(&self) -> Vec<NodeId> {
        self.up().map(|(node, _)| node).collect()
    }

    fn broadcast(&mut self, to: &[NodeId], body: Body) {
        if !to.is_empty() {
            self.out.push(Effect::SendAll(to.to_vec(), body));
        }
    }

    /// Returns the applied sequence number of each origin, including this node's.
    fn heads(&self) -> Vec<Head> {
        let others = self.up().filter_map(|(_, peer)| {
            let origin = peer.origin()?;
            let sequence = if peer.ended {
                Self::ENDED
            } else {
                peer.applied()?
            };
            Some(Head { origin, sequence })
        });
        let origin = self.me;
        let sequence = self.own.sequence;
        let mut heads: Vec<_> = others.chain([Head { origin, sequence }]).collect();
        heads.sort_unstable();
        heads
    }

    /// Returns a hash that is equal on nodes with the same heads and registry-wide values.
    pub(super) fn summary(&self) -> u64 {
        let mut hash = Xxh3::new();
        for head in self.heads() {
            hash.update(&head.origin.node.0.to_le_bytes());
            hash.update(&head.origin.incarnation.0.to_le_bytes());
            hash.update(&head.origin.life.to_le_bytes());
            hash.update(&head.sequence.to_le_bytes());
        }
        hash.update(&self.meta.hash().to_le_bytes());
        hash.digest()
    }

    pub(super) fn compare_summary(&mut self, from: NodeId, hash: u64) {
        if hash != self.summary() {
            self.send_digest(from, true);
        }
    }

    fn send_digest(&mut self, to: NodeId, respond: bool) {
        let heads = self.heads();
        let meta = self.meta.hash();
        let chunks = heads.chunks((self.payload_max / Self::HEAD_LEN).max(1));
        let last = chunks.len() - 1;
        let bodies = chunks.enumerate().map(|(index, heads)| Body::Digest {
            heads: heads.to_vec(),
            meta,
            respond: respond && index == last,
        });
        for body in bodies.collect::<Vec<_>>() {
            self.send(to, body);
        }
    }

    pub(super) fn compare_digest(
        &mut self,
        from: NodeId,
        heads: Vec<Head>,
        meta: u64,
        respond: bool,
        now: Timestamp,
    ) {
        for Head { origin, sequence } in heads {
            self.observe_origin(origin, now);
            if sequence == Self::ENDED {
                self.origin_ended(origin);
                continue;
            }
            let peer = self.peers.get_mut(&origin.node);
            let known = peer.filter(|peer| peer.compare(origin) == OriginStatus::Known);
            let Some(peer) = known.filter(|peer| peer.up) else {
                continue;
            };
            peer.head = peer.head.max(sequence);
            if peer.applied().is_none_or(|applied| applied < sequence) {
                if from != origin.node {
                    peer.relay = Some(from);
                }
                self.catch_up(origin.node, now);
            }
        }
        if meta != self.meta.hash() {
            for body in self.meta_bodies(|_| true) {
                self.send(from, body);
            }
        }
        if respond {
            // Requesting a response in turn would never end the exchange.
            self.send_digest(from, false);
        }
    }

    fn meta_bodies(&self, requested: impl Fn(&Label) -> bool) -> Vec<Body> {
        let fields = self.meta.all().filter(|(field, _)| requested(field));
        let fields = fields.map(|(field, written)| (field.clone(), written.clone()));
        let chunks = chunked(fields, self.payload_max);
        chunks.map(|fields| Body::Meta { fields }).collect()
    }

    /// Pulls a node's missing steps, if any.
    pub(super) fn catch_up(&mut self, node: NodeId, now: Timestamp) {
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        if peer.discard_applied() {
            peer.behind_since.get_or_insert(now);
            self.pull(node, now);
            return;
        }
        peer.behind_since = None;
        peer.overflowed = false;
        peer.relay = None;
        if peer.pull.take().is_some() {
            self.pull_lagging(now);
        }
    }

    /// Sends a pull for a node's missing data, unless one is in flight or the concurrency
    /// limit is reached.
    pub(super) fn pull(&mut self, node: NodeId, now: Timestamp) {
        let pulls = self.peers.values().filter(|peer| peer.pull.is_some());
        let busy = pulls.count() >= self.config.pulls_max;
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        if busy || peer.pull.is_some() || !peer.up || peer.ended {
            return;
        }
        let target = match peer.relay {
            Some(relay) if peer.unanswered_pulls >= self.pulls_before_relay => relay,
            Some(_) | None => node,
        };
        if target == node {
            peer.unanswered_pulls = peer.unanswered_pulls.saturating_add(1);
        } else {
            // If the relay does not respond either, the owner is tried again.
            peer.relay = None;
        }
        peer.pull = Some(now);
        peer.last_pull = Some(now);
        let from = peer.life.zip(peer.applied());
        let of = peer.member;
        self.send(target, Body::Pull { of, from });
    }

    /// Pulls other missing data up to the concurrency limit. The least recently pulled node
    /// comes first, so that unresponsive nodes cannot starve the others.
    fn pull_lagging(&mut self, now: Timestamp) {
        let is_behind = |peer: &Peer| peer.applied().is_none_or(|applied| applied < peer.head);
        let behind = self
            .up()
            .filter(|(_, peer)| peer.pull.is_none() && is_behind(peer));
        let mut behind: Vec<_> = behind.map(|(node, peer)| (peer.last_pull, node)).collect();
        behind.sort_unstable();
        for (_, node) in behind {
            self.pull(node, now);
        }
    }

    /// Retries snapshot parts that timed out. A pull that got no response at all is
    /// abandoned to free its slot.
    fn retry_pull(&mut self, node: NodeId, now: Timestamp) {
        let limit = self.config.answer_limit;
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        if peer.is_arriving() {
            return;
        }
        let Some(pull) = &mut peer.pull else { return };
        if now.since(*pull) < limit {
            return;
        }
        *pull = now;
        if let (Some(origin), Some(reassembly)) = (peer.origin(), &mut peer.reassembly)
            && reassembly.retry(self.part_retries)
        {
            let sender = reassembly.sender;
            let sequence = reassembly.sequence;
            let parts = reassembly.request_missing(self.window);

            let body = Body::PullParts {
                origin,
                sequence,
                parts,
            };
            self.send(sender, body);
            return;
        }
        peer.reassembly = None;
        peer.pull = None;
    }
}
