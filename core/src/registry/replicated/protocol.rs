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
use super::holdings::{Holdings, Moved};
use super::meta::Written;
use super::peer::{Acquaintance, Arrival, Peer};
use super::replica::Replica;
use super::row::{Origin, Record, Row, Step};
use super::snapshot::{Assembly, Cut, Cutting};
use super::wire::{self, Body, Head, Packet};
use crate::label::Label;
use crate::membership::Member;
use crate::registry::data::Cause;
use crate::runtime::{NodeId, Timestamp};

/// A deferred pull request from a node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Question {
    asker: Member,
    of: Member,
    after: Option<(u64, u64)>,
}

/// Membership handling.
impl Replica {
    /// Maximum number of deferred pull requests from non-members.
    const QUESTIONS_MAX: usize = 1_024;

    /// Returns `true` if the origin belongs to a current member.
    pub(super) fn is_member(&self, origin: Origin) -> bool {
        let peer = self.peers.get(&origin.node);
        peer.is_some_and(|peer| peer.up && peer.member == origin.member())
    }

    /// Handles a message from a non-member. The sender may have joined without this node
    /// knowing yet, so a pull request is deferred until then. Data is discarded, and
    /// recovered later by a pull or by anti-entropy.
    pub(super) fn put_off(&mut self, from: Origin, body: &Body) {
        match body {
            // The sender may be a former member, and this only retracts its own data.
            Body::Ended => self.end_of(from),
            Body::Pull { of, from: after } => {
                if self.questions.len() < Self::QUESTIONS_MAX {
                    let (asker, of, after) = (from.member(), *of, *after);
                    let question = Question { asker, of, after };
                    self.questions.insert(from.node, question);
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
    pub(super) fn member(&mut self, news: MemberUpdate, now: Timestamp) {
        if self.ended {
            return self.tell_of_the_end(news);
        }
        match news {
            MemberUpdate::All(members) => {
                let gone = self.up().map(|(_, peer)| peer.member);
                let gone: Vec<_> = gone.filter(|member| !members.contains(member)).collect();
                gone.into_iter().for_each(|member| self.down(member));
                members
                    .into_iter()
                    .for_each(|member| self.come_up(member, now));
            }
            MemberUpdate::Up(member) => self.come_up(member, now),
            MemberUpdate::Down(member) | MemberUpdate::Left(member) => self.down(member),
        }
        self.resolve();
    }

    /// Notifies rejoining members of the termination, since they may still hold this
    /// replica's rows.
    fn tell_of_the_end(&mut self, news: MemberUpdate) {
        let members = match news {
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
            if !std::mem::replace(&mut peer.up, true) {
                self.send(member.node, Body::Ended);
            }
        }
    }

    fn come_up(&mut self, member: Member, now: Timestamp) {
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
            self.forget(member.node);
            self.peers.insert(member.node, Peer::new(member));
        }
        let Some(peer) = self.peers.get_mut(&member.node).filter(|peer| !peer.up) else {
            return;
        };
        peer.up = true;
        self.ask(member.node, now);
        let question = self.questions.remove(&member.node);
        if let Some(question) = question.filter(|question| question.asker == member) {
            self.answer_pull(member.node, question.of, question.after, now);
        }
    }

    fn down(&mut self, member: Member) {
        let Some(peer) = self.peers.get_mut(&member.node) else {
            return;
        };
        // Ignore a stale update about an older incarnation.
        if peer.member.incarnation > member.incarnation {
            return;
        }
        self.forget(member.node);
    }

    /// Marks a node as down and removes its rows. Keeps the state needed to reject stale
    /// messages.
    fn forget(&mut self, node: NodeId) {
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
    pub(super) fn meet(&mut self, origin: Origin, now: Timestamp) {
        let peer = self.peers.get_mut(&origin.node);
        let Some(peer) = peer.filter(|peer| peer.member == origin.member()) else {
            return;
        };
        if peer.life.is_none() {
            peer.life = Some(origin.life);
            return;
        }
        if peer.compare(origin) != Acquaintance::New {
            return;
        }
        let was_up = peer.up;
        self.forget(origin.node);
        if let Some(peer) = self.peers.get_mut(&origin.node) {
            peer.up = was_up;
            peer.succeed(origin);
        }
        self.ask(origin.node, now);
    }

    /// Handles the termination of an origin by removing its rows permanently.
    pub(super) fn end_of(&mut self, origin: Origin) {
        let Some(peer) = self.peers.get_mut(&origin.node) else {
            return;
        };
        if peer.compare(origin) != Acquaintance::Known {
            return;
        }
        peer.ended = true;
        let was_up = peer.up;
        self.forget(origin.node);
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
            self.answer_for_the_dead(from.node, &body);
            return;
        }
        if !self.is_member(from) {
            self.put_off(from, &body);
            return;
        }
        self.clock = self.clock.max(clock);
        self.alone = false;
        self.meet(from, now);
        if let Some(peer) = self.peers.get_mut(&from.node)
            && peer.compare(from) == Acquaintance::Known
        {
            peer.silence = 0;
        }
        match body {
            Body::Summary { hash } => self.compare_summary(from.node, hash),
            Body::Digest {
                heads,
                meta,
                answer,
            } => self.compare_digest(from.node, heads, meta, answer, now),
            Body::Pull { of, from: after } => self.answer_pull(from.node, of, after, now),
            Body::PullParts {
                origin,
                sequence,
                parts,
            } => self.answer_parts(from.node, origin, sequence, &parts, now),
            Body::Delta {
                origin,
                after,
                steps,
            } => self.take_steps(origin, after, steps, now),
            Body::Part {
                origin,
                sequence,
                part,
                parts,
                records,
            } => {
                let place = (sequence, part, parts);
                self.take_part(from.node, origin, place, records, now);
            }
            Body::Meta { fields } => self.take_meta(fields),
            Body::Ended => self.end_of(from),
        }
        self.resolve();
    }

    /// Responds with `Ended` to requests received after termination.
    fn answer_for_the_dead(&mut self, to: NodeId, body: &Body) {
        match body {
            Body::Summary { .. }
            | Body::Digest { .. }
            | Body::Pull { .. }
            | Body::PullParts { .. } => self.send(to, Body::Ended),
            Body::Delta { .. } | Body::Part { .. } | Body::Meta { .. } | Body::Ended => {}
        }
    }

    fn take_meta(&mut self, fields: Vec<(Label, Written)>) {
        for (field, written) in fields {
            self.clock = self.clock.max(written.stamp.clock);
            self.meta.merge(field, written);
        }
    }

    fn take_steps(&mut self, origin: Origin, after: u64, steps: Vec<Step>, now: Timestamp) {
        self.meet(origin, now);
        let most = self.config.pending_max;
        let peer = self.peers.get_mut(&origin.node);
        let peer = peer.filter(|peer| peer.up && peer.compare(origin) == Acquaintance::Known);
        let Some(peer) = peer else {
            return;
        };
        peer.head = peer.head.max(after + steps.len() as u64);
        peer.keep(after, steps, most);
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
        let share = match self.ready.is_empty() {
            true => most,
            false => most.div_ceil(2),
        };
        let mut left = most - self.go_on(share);
        while left > 0 {
            let after = (Excluded(self.served), Unbounded);
            let next = self
                .ready
                .range(after)
                .next()
                .or_else(|| self.ready.first());
            let Some(node) = next.copied() else { break };
            self.served = node;
            while left > 0 && self.step_of(node) {
                left -= 1;
            }
            let peer = self.peers.get(&node);
            if !peer.is_some_and(Peer::has_next_step) {
                self.ready.remove(&node);
                self.catch_up(node, now);
            }
        }
        self.resolve();
        !self.ready.is_empty() || self.is_moving()
    }

    /// Applies the next step of a node, if it is buffered.
    fn step_of(&mut self, node: NodeId) -> bool {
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
        let moved = match step.is_valid(holdings.sequence + 1, member) {
            true => holdings.apply(&step),
            false => {
                holdings.sequence += 1;
                Moved::Nothing
            }
        };
        self.moved(node, moved);
        true
    }

    fn take_part(
        &mut self,
        sender: NodeId,
        origin: Origin,
        (sequence, part, parts): (u64, u32, u32),
        records: Vec<Record>,
        now: Timestamp,
    ) {
        self.meet(origin, now);
        let peer = self.peers.get_mut(&origin.node);
        let wanted = peer.filter(|peer| {
            let newer = peer.applied().is_none_or(|applied| applied < sequence);
            let known = peer.up && peer.compare(origin) == Acquaintance::Known;
            known && !peer.is_arriving() && newer && sequence >= peer.mark && peer.pull.is_some()
        });
        let Some(peer) = wanted else {
            return;
        };
        peer.head = peer.head.max(sequence);
        let same = |it: &Assembly| it.sender == sender && it.sequence == sequence;
        let newer = |it: &Assembly| it.sequence < sequence;
        if peer.assembly.as_ref().is_none_or(newer) {
            peer.assembly = Assembly::new(sender, sequence, parts, Self::WINDOW);
        }
        let Some(assembly) = peer.assembly.as_mut().filter(|it| same(it)) else {
            return;
        };
        if !assembly.take(part, records) {
            return;
        }
        if let Some(pull) = &mut peer.pull {
            *pull = now;
        }
        if assembly.is_complete() {
            if let Some(assembly) = peer.assembly.take() {
                let records: Vec<_> = assembly.records().collect();
                let before = peer.holdings.as_ref().map_or(0, |it| it.rows.len());
                let most = self.config.apply_batch_max;
                if records.len().max(before) > most || self.is_departing(origin.node) {
                    self.arrive(Arrival::new(origin.node, sequence, records));
                } else {
                    let snapshot = Holdings::from_records(sequence, records);
                    self.take_over(origin.node, snapshot, now);
                }
            }
        } else if assembly.is_waiting_for_nothing() {
            let parts = assembly.ask(Self::WINDOW);
            let body = Body::PullParts {
                origin,
                sequence,
                parts,
            };
            self.send(sender, body);
        }
    }

    /// Replaces a node's state with a snapshot in a single step.
    fn take_over(&mut self, node: NodeId, mut snapshot: Holdings, now: Timestamp) {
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
        scopes.iter().for_each(|scope| self.reconsider(scope));
        let entries = snapshot.rows.len() as u64;
        self.take_rows(node, &before.rows, snapshot.rows);
        self.emit_synced(member, entries);
        let more = self.peers.get(&node).is_some_and(Peer::has_next_step);
        if more {
            self.ready.insert(node);
        } else {
            self.catch_up(node, now);
        }
    }

    fn take_rows(
        &mut self,
        node: NodeId,
        before: &BTreeMap<u64, Arc<Row>>,
        after: BTreeMap<u64, Arc<Row>>,
    ) {
        let mut moves = Vec::new();
        for (number, row) in before {
            if !after.contains_key(number) {
                moves.push(Moved::Removed(row.clone(), Cause::Unregistered));
            }
        }
        for (number, row) in &after {
            match before.get(number) {
                None => moves.push(Moved::Added(row.clone())),
                Some(known) if known.metadata != row.metadata => {
                    moves.push(Moved::Replaced(row.clone()));
                }
                Some(_) => {}
            }
        }
        let peer = self.peers.get_mut(&node);
        if let Some(holdings) = peer.and_then(|it| it.holdings.as_mut()) {
            holdings.rows = after;
        }
        moves.into_iter().for_each(|moved| self.moved(node, moved));
    }
}

/// Anti-entropy and fetching of missing data.
impl Replica {
    /// Maximum number of snapshot parts in flight.
    pub(super) const WINDOW: usize = 8;
    /// Number of pulls without a response from the owner before a relay is tried.
    const PATIENCE: u32 = 2;
    /// Time for which a snapshot is reused, provided that the log still has all later steps
    /// and none is a removal.
    const SNAPSHOT_LIFE: Duration = Duration::from_secs(1);
    /// Time for which an unused snapshot is cached.
    const SNAPSHOT_REST: Duration = Duration::from_secs(10);
    /// The sequence number that marks a terminated origin, so that anti-entropy propagates
    /// the termination.
    const ENDED: u64 = u64::MAX;
    /// Maximum encoded size of a head, in bytes.
    const HEAD_LEN: usize = 32;

    /// Pushes local changes to all members.
    pub(super) fn flush(&mut self) {
        let (last, up) = (self.log.last(), self.up_nodes());
        if self.pushed < last {
            // If the log has evicted unsent steps, an empty delta makes the members detect
            // the gap and pull.
            let bodies = match self.log.reaches_back_to(self.pushed) {
                true => self.deltas(self.pushed),
                false => vec![self.delta(last, Vec::new())],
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
        self.cuts.forget_before(now - Self::SNAPSHOT_REST);
        for node in self.up_nodes() {
            self.ask_again(node, now);
        }
        self.ask_others(now);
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
        self.say_end();
    }

    /// Broadcasts the termination if the replica has terminated. Returns `true` if so.
    pub(super) fn say_end(&mut self) -> bool {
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
            let sequence = match peer.ended {
                true => Self::ENDED,
                false => peer.applied()?,
            };
            Some(Head { origin, sequence })
        });
        let (origin, sequence) = (self.me, self.own.sequence);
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

    fn send_digest(&mut self, to: NodeId, answer: bool) {
        let (heads, meta) = (self.heads(), self.meta.hash());
        let chunks = heads.chunks((self.room / Self::HEAD_LEN).max(1));
        let last = chunks.len() - 1;
        let bodies = chunks.enumerate().map(|(index, heads)| Body::Digest {
            heads: heads.to_vec(),
            meta,
            answer: answer && index == last,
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
        answer: bool,
        now: Timestamp,
    ) {
        for Head { origin, sequence } in heads {
            self.meet(origin, now);
            if sequence == Self::ENDED {
                self.end_of(origin);
                continue;
            }
            let peer = self.peers.get_mut(&origin.node);
            let known = peer.filter(|peer| peer.compare(origin) == Acquaintance::Known);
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
        if answer {
            self.send_digest(from, false);
        }
    }

    fn meta_bodies(&self, wanted: impl Fn(&Label) -> bool) -> Vec<Body> {
        let fields = self.meta.all().filter(|(field, _)| wanted(field));
        let fields = fields.map(|(field, written)| (field.clone(), written.clone()));
        let chunks = chunked(fields, self.room);
        chunks.map(|fields| Body::Meta { fields }).collect()
    }

    /// Pulls a node's missing steps, if any.
    pub(super) fn catch_up(&mut self, node: NodeId, now: Timestamp) {
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        if peer.tidy() {
            peer.behind_since.get_or_insert(now);
            self.ask(node, now);
            return;
        }
        peer.behind_since = None;
        peer.overflowed = false;
        peer.relay = None;
        if peer.pull.take().is_some() {
            self.ask_others(now);
        }
    }

    /// Sends a pull for a node's missing data, unless one is in flight or the concurrency
    /// limit is reached.
    pub(super) fn ask(&mut self, node: NodeId, now: Timestamp) {
        let pulls = self.peers.values().filter(|peer| peer.pull.is_some());
        let busy = pulls.count() >= self.config.pulls_max;
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        if busy || peer.pull.is_some() || !peer.up || peer.ended {
            return;
        }
        let relay = peer.relay.filter(|_| peer.silence >= Self::PATIENCE);
        let asked = relay.unwrap_or(node);
        if asked == node {
            peer.silence = peer.silence.saturating_add(1);
        } else {
            // If the relay does not respond either, the owner is tried again.
            peer.relay = None;
        }
        peer.pull = Some(now);
        peer.asked = Some(now);
        let from = peer.life.zip(peer.applied());
        let of = peer.member;
        self.send(asked, Body::Pull { of, from });
    }

    /// Pulls other missing data up to the concurrency limit. The least recently pulled node
    /// comes first, so that unresponsive nodes cannot starve the others.
    fn ask_others(&mut self, now: Timestamp) {
        let lacks = |peer: &Peer| peer.applied().is_none_or(|applied| applied < peer.head);
        let lacking = self
            .up()
            .filter(|(_, peer)| peer.pull.is_none() && lacks(peer));
        let mut lacking: Vec<_> = lacking.map(|(node, peer)| (peer.asked, node)).collect();
        lacking.sort_unstable();
        lacking
            .into_iter()
            .for_each(|(_, node)| self.ask(node, now));
    }

    /// Retries snapshot parts that timed out. A pull that got no response at all is
    /// abandoned to free its slot.
    fn ask_again(&mut self, node: NodeId, now: Timestamp) {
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
        if let (Some(origin), Some(assembly)) = (peer.origin(), &mut peer.assembly)
            && assembly.retry()
        {
            let (sender, sequence) = (assembly.sender, assembly.sequence);
            let parts = assembly.ask(Self::WINDOW);

            let body = Body::PullParts {
                origin,
                sequence,
                parts,
            };
            self.send(sender, body);
            return;
        }
        peer.assembly = None;
        peer.pull = None;
    }

    /// Responds to a pull with the changes of `of` since `from`.
    pub(super) fn answer_pull(
        &mut self,
        to: NodeId,
        of: Member,
        from: Option<(u64, u64)>,
        now: Timestamp,
    ) {
        if of == self.me.member() {
            let after = from.filter(|(life, _)| *life == self.me.life);
            let after = after.map(|(_, after)| after);
            match after.filter(|after| self.log.reaches_back_to(*after)) {
                Some(after) if after >= self.log.last() => {
                    let nothing = self.delta(self.log.last(), Vec::new());
                    self.send(to, nothing);
                }
                Some(after) => {
                    let bodies = self.deltas(after);
                    bodies.into_iter().for_each(|body| self.send(to, body));
                }
                None => self.send_snapshot(to, self.me, now),
            }
            return;
        }
        let peer = self.peers.get(&of.node).filter(|peer| peer.member == of);
        let Some((origin, sequence)) =
            peer.and_then(|peer| Some((peer.origin()?, peer.applied()?)))
        else {
            return;
        };
        if from.is_none_or(|(life, after)| (life, after) < (origin.life, sequence)) {
            self.send_snapshot(to, origin, now);
        }
    }

    fn delta(&self, after: u64, steps: Vec<Step>) -> Body {
        let origin = self.me;
        Body::Delta {
            origin,
            after,
            steps,
        }
    }

    /// Packs the local steps after `after` into messages. The log must still have them.
    fn deltas(&self, mut after: u64) -> Vec<Body> {
        let chunks = chunked(self.log.after(after).cloned(), self.room);
        let bodies = chunks.map(|steps| {
            let begins = after;
            after += steps.len() as u64;
            self.delta(begins, steps)
        });
        bodies.collect()
    }

    /// Sends the first parts of a snapshot of an origin's locally known state.
    fn send_snapshot(&mut self, to: NodeId, origin: Origin, now: Timestamp) {
        let holdings = match self.peers.get(&origin.node) {
            None if origin == self.me => &self.own,
            Some(peer) if peer.origin() == Some(origin) => match &peer.holdings {
                Some(holdings) => holdings,
                None => return,
            },
            None | Some(_) => return,
        };
        let (current, log) = (holdings.sequence, &self.log);
        let is_own = origin == self.me;
        let is_good = |sequence: u64, made: Timestamp| {
            let fresh = now.since(made) < Self::SNAPSHOT_LIFE;
            // A restarted requester resolves conflicts against this snapshot, and must not
            // lose to a claim that was released before its request.
            sequence == current
                || (is_own
                    && fresh
                    && log.reaches_back_to(sequence)
                    && !log.after(sequence).any(Step::takes_away))
        };
        let is_good_cut = |cut: &Cut| is_good(cut.sequence, cut.made);
        if let Some(cut) = self.cuts.newest(origin, now, is_good_cut) {
            let sequence = cut.sequence;
            return self.send_first_parts(to, origin, sequence, now);
        }
        let mut cuttings = self.cuttings.iter_mut().filter(|it| it.origin == origin);
        if let Some(cutting) = cuttings.find(|it| is_good(it.sequence, it.made)) {
            if !cutting.askers.contains(&to) {
                cutting.askers.push(to);
            }
            return;
        }
        let records: Vec<_> = holdings.records().collect();
        let many = records.len() > self.config.apply_batch_max;
        let mut cutting = Cutting::new(origin, current, records, self.room, now);
        cutting.askers.push(to);
        if many {
            self.cuttings.push_back(cutting);
        } else {
            self.cut(cutting, usize::MAX);
        }
    }

    /// Processes up to `most` records of a requested snapshot, and sends its first parts
    /// once it is complete. Returns the number of records processed.
    pub(super) fn cut(&mut self, mut cutting: Cutting, most: usize) -> usize {
        let cut = cutting.go_on(most, wire::len);
        if !cutting.is_complete() {
            self.cuttings.push_front(cutting);
            return cut;
        }
        let (origin, sequence, made) = (cutting.origin, cutting.sequence, cutting.made);
        let askers = std::mem::take(&mut cutting.askers);
        self.cuts.keep(cutting);
        for to in askers {
            self.send_first_parts(to, origin, sequence, made);
        }
        cut
    }

    fn send_first_parts(&mut self, to: NodeId, origin: Origin, sequence: u64, now: Timestamp) {
        let parts: Vec<_> = (0..).take(Self::WINDOW).collect();
        self.send_parts(to, origin, sequence, &parts, now);
    }

    /// Sends the requested snapshot parts, or a new snapshot if that one was evicted.
    pub(super) fn answer_parts(
        &mut self,
        to: NodeId,
        origin: Origin,
        sequence: u64,
        parts: &[u32],
        now: Timestamp,
    ) {
        if !self.send_parts(to, origin, sequence, parts, now) {
            self.send_snapshot(to, origin, now);
        }
    }

    fn send_parts(
        &mut self,
        to: NodeId,
        origin: Origin,
        sequence: u64,
        wanted: &[u32],
        now: Timestamp,
    ) -> bool {
        let is_it = |cut: &Cut| cut.sequence == sequence;
        let Some(cut) = self.cuts.newest(origin, now, is_it) else {
            return false;
        };
        let parts = cut.parts();
        let wanted = wanted.iter().take(Self::WINDOW);
        let found = wanted.filter_map(|part| Some((*part, cut.part(*part)?.to_vec())));
        let bodies = found.map(|(part, records)| Body::Part {
            origin,
            sequence,
            part,
            parts,
            records,
        });
        for body in bodies.collect::<Vec<_>>() {
            self.send(to, body);
        }
        true
    }
}

/// Splits items into chunks of at most `room` bytes. An oversized item gets its own chunk.
fn chunked<T: serde::Serialize>(
    things: impl Iterator<Item = T>,
    room: usize,
) -> impl Iterator<Item = Vec<T>> {
    let mut things = things.map(|thing| (wire::len(&thing), thing)).peekable();
    std::iter::from_fn(move || {
        let (len, first) = things.next()?;
        let (mut used, mut chunk) = (len, vec![first]);
        while let Some((len, thing)) = things.next_if(|(len, _)| used + len <= room) {
            used += len;
            chunk.push(thing);
        }
        Some(chunk)
    })
}
