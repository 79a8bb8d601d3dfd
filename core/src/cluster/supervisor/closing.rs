//! The rounds in which a stopping or suspended node hands over its children, as a state machine.
//! Performs no I/O.
//!
//! Children depend on workers, local actors and each other, and these depend on children, so no
//! fixed order suits all of them. A *round* hands over the instances that run at its beginning. If a
//! process of this node then sends to a child that no other node can run, the host starts it again,
//! until the next round. A suspended host starts only the children that other children need.
//!
//! The rounds continue until no such child runs and no message is queued. Only a [limit](Limits) ends
//! them earlier. `slot/model_tests.rs` searches this machine together with a slot.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::runtime::Timestamp;
use crate::types::Key;

/// The time within which waiting senders reach a child that has started.
const DELIVERY_TIME: Duration = Duration::from_millis(100);
/// The number of rounds after which that time doubles, and how often it does. A long conversation
/// would otherwise pay for a handover with each message.
const SHORT_ROUNDS: u32 = 3;
const DOUBLINGS_MAX: u32 = 4;
/// The number of pauses that each caller gets in any case, because each handler may use the whole
/// `stop_limit`.
const PAUSES_MIN: u32 = 8;
/// The time that `start` hooks can add to the limit of the rounds, as a multiple of that limit.
const HOOKS_FACTOR: u32 = 5;
/// The number of election timeouts in which a store replaces its leader, even after split votes.
const ELECTIONS: u32 = 10;
/// That time for a store whose timeout is short or unknown.
pub(super) const FAILOVER_MIN: Duration = Duration::from_secs(2);
/// The time after which a node stops even if other hosts are still handing over.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(600);

/// The limits of a stop, which derive from the configured timeouts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Limits {
    pub(super) stop_limit: Duration,
    /// The time for which a store with a quorum may have no leader.
    pub(super) failover: Duration,
}

impl Limits {
    pub(crate) fn new(stop_limit: Duration, election: Duration) -> Self {
        let failover = election.saturating_mul(ELECTIONS).max(FAILOVER_MIN);
        Self {
            stop_limit,
            failover,
        }
    }

    /// Returns the limit of work that needs the store, whose leader may stop meanwhile.
    pub(super) const fn total(self) -> Duration {
        self.stop_limit.saturating_add(self.failover)
    }
}

/// The queued messages of a node that have no caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Casts {
    None,
    Queued,
    /// One waits for a handover on another node, which bounds its own duration.
    AwaitHandover,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Closing {
    /// The time at which the first round began.
    began_at: Option<Timestamp>,
    /// The current round, or zero before the first.
    round: u32,
    /// The last round that the host has completed, or `None` while the node has no host.
    completed: Option<u32>,
    /// The children that senders on this node wait for, and that no other node can run.
    wanted: BTreeSet<Key>,
    /// Whether the host has started one of them in the current round.
    has_restarted: bool,
    /// The time that counts towards the limit, and the start of the part that it lacks.
    spent: Duration,
    counts_since: Option<Timestamp>,
    /// The time in which successful `start` hooks have run, and the end of the last one.
    in_hooks: Duration,
    hook_ended_at: Timestamp,
}

impl Closing {
    pub(super) const fn began_at(&self) -> Option<Timestamp> {
        self.began_at
    }

    /// Begins the first round, unless that has happened.
    pub(super) fn begin(&mut self, now: Timestamp) {
        self.began_at.get_or_insert(now);
        self.round = self.round.max(1);
    }

    /// Records that the node has gained or lost its host. A new one takes the current round again.
    pub(super) fn set_host(&mut self, has_host: bool) {
        self.completed = has_host.then_some(0);
    }

    /// Returns the round that the host has yet to complete.
    pub(super) fn due_round(&self) -> Option<u32> {
        (self.completed? < self.round).then_some(self.round)
    }

    pub(super) const fn complete(&mut self, round: u32) {
        self.completed = Some(round);
    }

    /// Returns `true` if the host starts the children that no other node can run.
    pub(super) const fn takes_requests(&self) -> bool {
        self.completed.is_some() && self.round > 0
    }

    pub(super) fn want(&mut self, key: Key) {
        self.wanted.insert(key);
    }

    pub(super) fn is_wanted(&self, key: &Key) -> bool {
        self.wanted.contains(key)
    }

    pub(super) fn on_start(&mut self, key: &Key) {
        self.wanted.remove(key);
        self.has_restarted = true;
    }

    /// Extends the limit by the time of a `start` hook, which only the rounds have made necessary.
    pub(super) fn exclude_hook(&mut self, began_at: Timestamp, now: Timestamp) {
        self.in_hooks += now.since(began_at.max(self.hook_ended_at));
        self.hook_ended_at = now;
    }

    /// Returns the pause before [`next_round`](Self::next_round), or `None` if the rounds are over.
    /// No round may be due. The caller has taken `pauses` so far.
    pub(super) fn pause(
        &mut self,
        now: Timestamp,
        casts: Casts,
        limits: Limits,
        pauses: u32,
    ) -> Option<Duration> {
        self.spent += now.since(self.counts_since.take().unwrap_or(now));
        let is_excused = !self.has_restarted
            && casts == Casts::AwaitHandover
            && now.since(self.began_at?) < WAIT_MAX;
        let extension = self
            .in_hooks
            .min(limits.total().saturating_mul(HOOKS_FACTOR));
        let limit = limits.total().saturating_add(extension);
        let remaining = limit.saturating_sub(self.spent);
        let is_overdue = remaining.is_zero() && pauses >= PAUSES_MIN && !is_excused;
        if is_overdue || !self.has_restarted && casts == Casts::None {
            return None;
        }
        self.counts_since = (!is_excused).then_some(now);
        let doublings = self.round.saturating_sub(SHORT_ROUNDS).min(DOUBLINGS_MAX);
        Some(remaining.clamp(DELIVERY_TIME, DELIVERY_TIME * (1 << doublings)))
    }

    /// Begins a round for the children that have started again, if there are any.
    pub(super) fn next_round(&mut self) {
        self.round += u32::from(std::mem::take(&mut self.has_restarted));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_start_hooks_extend_the_limit_once_and_up_to_a_bound() {
        let at = |seconds| Timestamp::ZERO + Duration::from_secs(seconds);
        let limits = Limits::new(Duration::from_secs(10), Duration::ZERO);
        for (hook, expected) in [(3, 15), (500, 72)] {
            let (mut closing, mut now) = (Closing::default(), at(0));
            closing.exclude_hook(at(0), at(hook));
            closing.exclude_hook(at(1), at(hook));
            while let Some(pause) = closing.pause(now, Casts::Queued, limits, PAUSES_MIN) {
                now = now + pause;
            }
            assert_eq!(now, at(expected));
        }
    }

    #[test]
    fn wait_for_a_message_ends_at_the_limit_unless_another_node_hands_over() {
        let second = Duration::from_secs(1);
        for (casts, stop_limit, election, expected) in [
            (Casts::None, 10, 0, Duration::ZERO),
            (Casts::Queued, 10, 0, 12 * second),
            (Casts::Queued, 0, 2, 20 * second),
            (Casts::AwaitHandover, 10, 0, WAIT_MAX + 12 * second),
        ] {
            let limits = Limits::new(stop_limit * second, election * second);
            let (mut closing, mut now) = (Closing::default(), Timestamp::ZERO);
            closing.begin(now);
            while let Some(pause) = closing.pause(now, casts, limits, PAUSES_MIN) {
                now = now + pause;
                closing.next_round();
            }
            assert_eq!(now.since(Timestamp::ZERO), expected, "{casts:?}");
        }
    }
}
