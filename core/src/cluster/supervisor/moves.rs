//! The pace at which a host stops the children that must or should run elsewhere. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::rounds::Rounds;
use crate::label::Label;
use crate::runtime::Timestamp;
use crate::types::Key;

/// Children are handed over in waves, so that none waits for all the others.
pub(super) const WAVE_LEN: usize = 252;
pub(super) const WAVE_INTERVAL: Duration = Duration::from_millis(20);
/// The time without progress after which a wave no longer waits for the earlier ones.
pub(super) const STALL_MAX: Duration = Duration::from_millis(500);
/// The number of times per second at which a type is rebalanced.
const REBALANCE_TICKS: u32 = 10;

/// The children of one type that are placed on other nodes.
struct Rebalancing {
    keys: Vec<Key>,
    per_second: u32,
    next_at: Timestamp,
}

#[derive(Default)]
pub(super) struct Moves {
    required: Rounds<Key>,
    /// The children of earlier waves whose release has yet to be confirmed. A wave waits only for
    /// these, because the writes of other children can keep the host backlogged indefinitely.
    unsettled: BTreeSet<Key>,
    wave_at: Timestamp,
    /// The time of the last wave, or of the last such confirmation.
    progress_at: Timestamp,
    optional: BTreeMap<Label, Rebalancing>,
}

impl Moves {
    pub(super) fn require(&mut self, key: Key) {
        self.required.extend([key]);
    }

    /// Returns the number of required moves that wait for a wave.
    pub(super) fn required(&self) -> usize {
        self.required.len()
    }

    /// Forgets a child whose instance has exited.
    pub(super) fn forget(&mut self, key: &Key) {
        self.required.remove(key);
    }

    pub(super) fn cancel_optional(&mut self) {
        self.optional.clear();
    }

    /// Adds a move that evens out the load, at a rate above zero.
    pub(super) fn suggest(&mut self, key: Key, per_second: u32) {
        let new = || Rebalancing {
            keys: Vec::new(),
            per_second,
            next_at: Timestamp::ZERO,
        };
        let rebalancing = self.optional.entry(key.scope.clone()).or_insert_with(new);
        rebalancing.keys.push(key);
    }

    /// Records that the store has confirmed the release of a child.
    pub(super) fn settle(&mut self, key: &Key, now: Timestamp) {
        if self.unsettled.remove(key) {
            self.progress_at = now;
        }
    }

    /// Returns the children to stop now, each with whether its move is optional.
    pub(super) fn take(
        &mut self,
        now: Timestamp,
        wave_len: usize,
        interval: Duration,
        stall_max: Duration,
        is_backlogged: bool,
    ) -> Vec<(Key, bool)> {
        let mut keys = Vec::new();
        if !is_backlogged && self.required.is_empty() || now >= self.progress_at + stall_max {
            // A child that has stayed on this host is never released.
            self.unsettled.clear();
        }
        if now < self.wave_at || self.required.is_empty() && self.optional.is_empty() {
            return keys;
        }
        self.wave_at = now + interval;
        if !is_backlogged || self.unsettled.is_empty() {
            for key in std::iter::from_fn(|| self.required.pop()).take(wave_len) {
                self.unsettled.insert(key.clone());
                keys.push((key, false));
            }
            self.progress_at = now;
        }
        self.optional.retain(|_, rebalancing| {
            if !is_backlogged && now >= rebalancing.next_at {
                let count = rebalancing.per_second.div_ceil(REBALANCE_TICKS);
                rebalancing.next_at =
                    now + Duration::from_secs(count.into()) / rebalancing.per_second;
                let kept = rebalancing.keys.len().saturating_sub(count as usize);
                keys.extend(rebalancing.keys.drain(kept..).map(|key| (key, true)));
            }
            !rebalancing.keys.is_empty()
        });
        keys
    }

    /// Returns the time of the next call to [`take`](Self::take).
    pub(super) fn deadline(&self) -> Timestamp {
        if self.required.is_empty() && self.optional.is_empty() {
            return Timestamp::MAX;
        }
        self.wave_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Timestamp {
        Timestamp::ZERO + Duration::from_millis(millis)
    }

    #[test]
    fn wave_of_a_backlogged_host_waits_only_for_earlier_waves() {
        let wave =
            |moves: &mut Moves, millis| moves.take(at(millis), 1, WAVE_INTERVAL, STALL_MAX, true);
        let [other, first, second, third] = ["0", "1", "2", "3"].map(|name| Key::new("a", name));
        let mut moves = Moves::default();
        for key in [&first, &second, &third] {
            moves.require(key.clone());
        }
        assert_eq!(wave(&mut moves, 0), [(first.clone(), false)]);
        assert_eq!(wave(&mut moves, 50), []);
        moves.settle(&first, at(100));
        moves.require(first);
        assert_eq!(wave(&mut moves, 100), [(second, false)]);
        moves.settle(&other, at(500));
        assert_eq!(wave(&mut moves, 600), [(third, false)]);
    }

    #[test]
    fn optional_moves_keep_their_rate_and_wait_for_a_backlog() {
        for (per_second, is_backlogged, expected) in
            [(1, false, 2), (500, false, 1_000), (500, true, 0)]
        {
            let mut moves = Moves::default();
            for number in 0..5_000 {
                moves.suggest(Key::new("a", number.to_string()), per_second);
            }
            let take = |now| moves.take(now, WAVE_LEN, WAVE_INTERVAL, STALL_MAX, is_backlogged);
            assert_eq!((0..2_000).map(at).flat_map(take).count(), expected);
        }
    }
}
