//! A vector clock.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::process::impl_into_exit_reason;

/// The causal order of two events, according to their vector clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Causality {
    /// The event happened before the other.
    Before,
    /// The event happened after the other.
    After,
    /// The events have the same clock.
    Equal,
    /// Neither happened before the other.
    Concurrent,
}

/// A vector clock (Fidge and Mattern, 1988): the number of known events of each
/// participant. This is a plain value that performs no I/O.
///
/// A participant [increments](Self::increment) its own count with each event, sends the
/// clock along with every message, and [merges](Self::merge) what it receives. A
/// participant that a clock does not mention has count 0. Entries are never removed.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(
    from = "BTreeMap<P, u64>",
    bound(serialize = "P: Serialize", deserialize = "P: Deserialize<'de> + Ord")
)]
pub struct VectorClock<P>(
    /// Omits zeros, so that equal clocks have equal maps.
    BTreeMap<P, u64>,
);

impl<P: Ord> VectorClock<P> {
    /// Creates a clock with all counts at zero.
    #[must_use]
    pub const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Returns the count of a participant.
    #[must_use]
    pub fn get(&self, participant: &P) -> u64 {
        self.0.get(participant).copied().unwrap_or(0)
    }

    /// Returns the participants with a nonzero count, and their counts, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&P, u64)> {
        self.0
            .iter()
            .map(|(participant, count)| (participant, *count))
    }

    /// Increments a participant's count and returns the new count.
    ///
    /// # Errors
    ///
    /// Returns [`Overflow`](VectorClockError::Overflow) if the count is at its maximum. The
    /// clock is then unchanged.
    pub fn increment(&mut self, participant: P) -> Result<u64, VectorClockError>
    where
        P: fmt::Display,
    {
        let Some(count) = self.get(&participant).checked_add(1) else {
            let participant = participant.to_string().into();
            return Err(VectorClockError::Overflow { participant });
        };
        self.0.insert(participant, count);
        Ok(count)
    }

    /// Merges another clock into this one, keeping the higher count of each participant.
    pub fn merge(&mut self, other: &Self)
    where
        P: Clone,
    {
        for (participant, count) in &other.0 {
            if self.get(participant) < *count {
                self.0.insert(participant.clone(), *count);
            }
        }
    }

    /// Returns the causal order of this clock relative to `other`.
    #[must_use]
    pub fn compare(&self, other: &Self) -> Causality {
        match (self.is_within(other), other.is_within(self)) {
            (true, true) => Causality::Equal,
            (true, false) => Causality::Before,
            (false, true) => Causality::After,
            (false, false) => Causality::Concurrent,
        }
    }

    /// Returns `true` if no count is higher than in `other`.
    fn is_within(&self, other: &Self) -> bool {
        self.iter()
            .all(|(participant, count)| count <= other.get(participant))
    }
}

impl<P: Ord> Default for VectorClock<P> {
    fn default() -> Self {
        Self::new()
    }
}

impl<P: Ord> From<BTreeMap<P, u64>> for VectorClock<P> {
    fn from(mut counts: BTreeMap<P, u64>) -> Self {
        counts.retain(|_, count| *count > 0);
        Self(counts)
    }
}

/// Equivalent to [`compare`](VectorClock::compare); concurrent clocks are unordered.
impl<P: Ord> PartialOrd for VectorClock<P> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        match self.compare(other) {
            Causality::Before => Some(Ordering::Less),
            Causality::After => Some(Ordering::Greater),
            Causality::Equal => Some(Ordering::Equal),
            Causality::Concurrent => None,
        }
    }
}

impl<P: fmt::Debug> fmt::Debug for VectorClock<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(&self.0).finish()
    }
}

/// A vector clock could not be incremented. It is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum VectorClockError {
    /// The participant's count is at its maximum of 2⁶⁴ - 1. Not retryable; other
    /// participants are unaffected.
    #[error("the count of {participant} has reached its maximum")]
    Overflow {
        /// The participant.
        participant: Label,
    },
}

impl_into_exit_reason!(VectorClockError);

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Clock = VectorClock<u8>;

    /// Generates clocks with few participants and low counts, so that they are often
    /// ordered. Some counts are explicit zeros.
    fn clock() -> impl Strategy<Value = Clock> {
        prop::collection::btree_map(0..3_u8, 0..4_u64, 0..4).prop_map(Clock::from)
    }

    fn merged(a: &Clock, b: &Clock) -> Clock {
        let mut merged = a.clone();
        merged.merge(b);
        merged
    }

    fn is_at_most(a: &Clock, b: &Clock) -> bool {
        matches!(a.compare(b), Causality::Before | Causality::Equal)
    }

    #[test]
    fn receipt_of_a_message_is_after_its_sending() {
        let mut a = Clock::new();
        let mut b = Clock::new();
        a.increment(1).unwrap();
        b.increment(2).unwrap();
        assert_eq!(a.compare(&b), Causality::Concurrent);
        assert_eq!(a.partial_cmp(&b), None);
        b.merge(&a);
        assert_eq!(b.increment(2), Ok(2));
        assert_eq!(a.compare(&b), Causality::Before);
        assert_eq!(b.compare(&a), Causality::After);
        assert_eq!(b.iter().collect::<Vec<_>>(), [(&1, 1), (&2, 2)]);
    }

    #[test]
    fn overflow_fails_and_leaves_the_clock_unchanged() {
        let full = Clock::from(BTreeMap::from([(7, u64::MAX)]));
        let mut clock = full.clone();
        let participant = "7".into();
        let error = VectorClockError::Overflow { participant };
        assert_eq!(clock.increment(7), Err(error));
        assert_eq!(clock, full);
        assert_eq!(clock.increment(8), Ok(1));
    }

    proptest! {
        #[test]
        fn compare_agrees_with_the_individual_counts(a in clock(), b in clock()) {
            let mut orders = (0..4).map(|participant| a.get(&participant).cmp(&b.get(&participant)));
            let less = orders.clone().any(Ordering::is_lt);
            let greater = orders.any(Ordering::is_gt);
            let expected = match (less, greater) {
                (false, false) => Causality::Equal,
                (true, false) => Causality::Before,
                (false, true) => Causality::After,
                (true, true) => Causality::Concurrent,
            };
            prop_assert_eq!(a.compare(&b), expected);
            prop_assert_eq!(a == b, expected == Causality::Equal);
        }

        #[test]
        fn missing_participant_counts_as_zero(a in clock(), participant in 0..4_u8) {
            let mut counts: BTreeMap<_, _> = a.iter().map(|(of, count)| (*of, count)).collect();
            counts.entry(participant).or_insert(0);
            let explicit = Clock::from(counts);
            prop_assert_eq!(explicit.compare(&a), Causality::Equal);
            prop_assert_eq!(&explicit, &a);
        }

        #[test]
        fn merge_is_the_least_upper_bound(a in clock(), b in clock(), c in clock()) {
            let both = merged(&a, &b);
            prop_assert!(is_at_most(&a, &both) && is_at_most(&b, &both));
            for participant in 0..4 {
                let higher = a.get(&participant).max(b.get(&participant));
                prop_assert_eq!(both.get(&participant), higher);
            }
            let above = is_at_most(&a, &c) && is_at_most(&b, &c);
            prop_assert_eq!(above, is_at_most(&both, &c));
        }

        #[test]
        fn merge_is_commutative_associative_and_idempotent(a in clock(), b in clock(), c in clock()) {
            prop_assert_eq!(merged(&a, &b), merged(&b, &a));
            prop_assert_eq!(merged(&merged(&a, &b), &c), merged(&a, &merged(&b, &c)));
            prop_assert_eq!(merged(&a, &a), a);
        }

        #[test]
        fn incremented_clock_is_strictly_later(a in clock(), participant in 0..4_u8) {
            let mut later = a.clone();
            let count = later.increment(participant);
            prop_assert_eq!(count, Ok(a.get(&participant) + 1));
            prop_assert_eq!(a.compare(&later), Causality::Before);
            prop_assert!(a < later);
        }
    }
}
