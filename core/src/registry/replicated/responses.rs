//! The responses to pulls: the steps that the log still has, or the parts of a snapshot.

use std::time::Duration;

use super::replica::Replica;
use super::row::{Origin, Step};
use super::snapshot::{Snapshot, Splitter};
use super::wire::{self, Body};
use crate::membership::Member;
use crate::runtime::{NodeId, Timestamp};

impl Replica {
    /// Time for which a snapshot is reused, provided that the log still has all later steps
    /// and none is a removal.
    pub(super) const SNAPSHOT_REUSE: Duration = Duration::from_secs(1);

    /// Responds to a pull with the changes of `of` since `from`.
    pub(super) fn serve_pull(
        &mut self,
        to: NodeId,
        of: Member,
        from: Option<(u64, u64)>,
        now: Timestamp,
    ) {
        if of == self.me.member() {
            // Sequence numbers are per life, so a position in another one requires a snapshot.
            let after = from.filter(|(life, _)| *life == self.me.life);
            let after = after.map(|(_, after)| after);
            match after.filter(|after| self.log.retains_after(*after)) {
                // Without a response, the pull would occupy a slot until it times out.
                Some(after) if after >= self.log.last() => {
                    let empty = self.delta(self.log.last(), Vec::new());
                    self.send(to, empty);
                }
                Some(after) => {
                    for body in self.deltas(after) {
                        self.send(to, body);
                    }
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

    pub(super) fn delta(&self, after: u64, steps: Vec<Step>) -> Body {
        let origin = self.me;
        Body::Delta {
            origin,
            after,
            steps,
        }
    }

    /// Packs the local steps after `after` into messages. The log must still have them.
    pub(super) fn deltas(&self, mut after: u64) -> Vec<Body> {
        let chunks = chunked(self.log.after(after).cloned(), self.payload_max);
        let bodies = chunks.map(|steps| {
            let start = after;
            after += steps.len() as u64;
            self.delta(start, steps)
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
        let current = holdings.sequence;
        let log = &self.log;
        let is_own = origin == self.me;
        let is_usable = |sequence: u64, created_at: Timestamp| {
            let fresh = now.since(created_at) < self.snapshot_reuse;
            // A restarted requester resolves conflicts against this snapshot, and must not
            // lose to a claim that was released before its request.
            sequence == current
                || (is_own
                    && fresh
                    && log.retains_after(sequence)
                    && !log.after(sequence).any(Step::is_removal))
        };
        let is_usable_snapshot =
            |snapshot: &Snapshot| is_usable(snapshot.sequence, snapshot.created_at);
        if let Some(snapshot) = self.snapshot_cache.newest(origin, now, is_usable_snapshot) {
            let sequence = snapshot.sequence;
            return self.send_first_parts(to, origin, sequence, now);
        }
        let mut splitters = self
            .splitters
            .iter_mut()
            .filter(|splitter| splitter.origin == origin);
        if let Some(splitter) =
            splitters.find(|splitter| is_usable(splitter.sequence, splitter.created_at))
        {
            if !splitter.requesters.contains(&to) {
                splitter.requesters.push(to);
            }
            return;
        }
        let records: Vec<_> = holdings.records().collect();
        let many = records.len() > self.config.apply_batch_max;
        let mut splitter = Splitter::new(origin, current, records, self.payload_max, now);
        splitter.requesters.push(to);
        if many {
            self.splitters.push_back(splitter);
        } else {
            self.continue_split(splitter, usize::MAX);
        }
    }

    /// Processes up to `most` records of a requested snapshot, and sends its first parts
    /// once it is complete. Returns the number of records processed.
    pub(super) fn continue_split(&mut self, mut splitter: Splitter, most: usize) -> usize {
        let processed = splitter.advance(most, wire::len);
        if !splitter.is_complete() {
            self.splitters.push_front(splitter);
            return processed;
        }
        let origin = splitter.origin;
        let sequence = splitter.sequence;
        let created_at = splitter.created_at;
        let requesters = std::mem::take(&mut splitter.requesters);
        self.snapshot_cache.insert(splitter);
        for to in requesters {
            self.send_first_parts(to, origin, sequence, created_at);
        }
        processed
    }

    fn send_first_parts(&mut self, to: NodeId, origin: Origin, sequence: u64, now: Timestamp) {
        let parts: Vec<_> = (0..).take(Self::WINDOW).collect();
        self.send_parts(to, origin, sequence, &parts, now);
    }

    /// Sends the requested snapshot parts, or a new snapshot if that one was evicted.
    pub(super) fn serve_parts(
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
        requested: &[u32],
        now: Timestamp,
    ) -> bool {
        let has_sequence = |snapshot: &Snapshot| snapshot.sequence == sequence;
        let Some(snapshot) = self.snapshot_cache.newest(origin, now, has_sequence) else {
            return false;
        };
        let parts = snapshot.parts();
        let requested = requested.iter().take(Self::WINDOW);
        let found = requested.filter_map(|part| Some((*part, snapshot.part(*part)?.to_vec())));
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

/// Splits items into chunks of at most `payload_max` bytes. An oversized item gets its own
/// chunk.
pub(super) fn chunked<T: serde::Serialize>(
    items: impl Iterator<Item = T>,
    payload_max: usize,
) -> impl Iterator<Item = Vec<T>> {
    let mut items = items.map(|item| (wire::len(&item), item)).peekable();
    std::iter::from_fn(move || {
        let (len, first) = items.next()?;
        let mut used = len;
        let mut chunk = vec![first];
        while let Some((len, item)) = items.next_if(|(len, _)| used + len <= payload_max) {
            used += len;
            chunk.push(item);
        }
        Some(chunk)
    })
}
