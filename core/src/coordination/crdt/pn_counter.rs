//! A replicated counter that is changed without coordination (CRDT).

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::process::impl_into_exit_reason;

/// The changes of one participant. Both sums only grow, so the higher ones are the later
/// ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Part {
    increments: u64,
    decrements: u64,
}

impl Part {
    fn merged(self, other: Self) -> Self {
        Self {
            increments: self.increments.max(other.increments),
            decrements: self.decrements.max(other.decrements),
        }
    }
}

/// A state-based PN-counter CRDT (Shapiro et al., 2011). Each participant updates its own
/// replica and sends it to the others, which [merge](Self::merge) it. This is a plain value
/// that performs no I/O.
///
/// Replicas that have seen the same updates have the same value, regardless of the order or
/// number of merges. The counter remains available during partitions. If readers must see
/// every acknowledged update, use [`Counter`](crate::coordination::Counter).
///
/// **A participant must update only one replica.** A participant that has lost its replica
/// must use a new name or restore a replica with all its updates; otherwise its new updates
/// are mistaken for old ones.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(
    from = "BTreeMap<P, Part>",
    bound(serialize = "P: Serialize", deserialize = "P: Deserialize<'de> + Ord")
)]
pub struct PnCounter<P>(
    /// Omits empty parts, so that equal counters have equal maps.
    BTreeMap<P, Part>,
);

impl<P: Ord> PnCounter<P> {
    /// Creates a counter with the value 0.
    #[must_use]
    pub const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Returns the sum of all updates that this replica has seen.
    #[must_use]
    pub fn value(&self) -> i128 {
        // Overflow would require more participants than fit in memory.
        let of = |part: &Part| i128::from(part.increments) - i128::from(part.decrements);
        self.0.values().map(of).sum()
    }

    /// Returns the sum of one participant's updates that this replica has seen.
    #[must_use]
    pub fn value_of(&self, participant: &P) -> i128 {
        let part = self.0.get(participant).copied().unwrap_or_default();
        i128::from(part.increments) - i128::from(part.decrements)
    }

    /// Adds `by`, which may be negative, as this participant.
    ///
    /// # Errors
    ///
    /// Returns [`Overflow`](PnCounterError::Overflow) if the sum of the participant's
    /// increments, or of its decrements, would exceed 64 bits. The counter is then
    /// unchanged.
    pub fn add(&mut self, participant: P, by: i64) -> Result<(), PnCounterError>
    where
        P: fmt::Display,
    {
        if by == 0 {
            return Ok(());
        }
        let mut part = self.0.get(&participant).copied().unwrap_or_default();
        let total = if by > 0 {
            &mut part.increments
        } else {
            &mut part.decrements
        };
        let Some(grown) = total.checked_add(by.unsigned_abs()) else {
            let participant = participant.to_string().into();
            return Err(PnCounterError::Overflow { participant, by });
        };
        *total = grown;
        self.0.insert(participant, part);
        Ok(())
    }

    /// Merges the updates that another replica has seen into this one.
    pub fn merge(&mut self, other: &Self)
    where
        P: Clone,
    {
        for (participant, theirs) in &other.0 {
            match self.0.get_mut(participant) {
                Some(part) => *part = part.merged(*theirs),
                None => {
                    self.0.insert(participant.clone(), *theirs);
                }
            }
        }
    }
}

impl<P: Ord> Default for PnCounter<P> {
    fn default() -> Self {
        Self::new()
    }
}

impl<P: Ord> From<BTreeMap<P, Part>> for PnCounter<P> {
    fn from(mut parts: BTreeMap<P, Part>) -> Self {
        parts.retain(|_, part| *part != Part::default());
        Self(parts)
    }
}

impl<P: fmt::Debug> fmt::Debug for PnCounter<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(&self.0).finish()
    }
}

/// A PN-counter could not be changed. It is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PnCounterError {
    /// The sum of the participant's increments, or of its decrements, would exceed 2⁶⁴ - 1.
    /// Not retryable; other participants are unaffected.
    #[error("{participant} cannot add {by}: its total would exceed 64 bits")]
    Overflow {
        /// The participant.
        participant: Label,
        /// The amount to add.
        by: i64,
    },
}

impl_into_exit_reason!(PnCounterError);

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use proptest::prelude::*;

    use super::*;

    type Count = PnCounter<u8>;

    fn merged(a: &Count, b: &Count) -> Count {
        let mut merged = a.clone();
        merged.merge(b);
        merged
    }

    /// Generates additions by the given participants.
    fn changes(participants: Range<u8>) -> impl Strategy<Value = Vec<(u8, i64)>> {
        prop::collection::vec((participants, -9..10_i64), 0..8)
    }

    fn with_changes(mut counter: Count, changes: &[(u8, i64)]) -> Count {
        for (participant, by) in changes {
            counter.add(*participant, *by).unwrap();
        }
        counter
    }

    fn sum(changes: &[(u8, i64)]) -> i128 {
        changes.iter().map(|(_, by)| i128::from(*by)).sum()
    }

    /// Generates replicas in which each participant's part may be arbitrarily stale.
    fn replica() -> impl Strategy<Value = Count> {
        changes(0..3).prop_map(|changes| with_changes(Count::new(), &changes))
    }

    #[test]
    fn overflow_fails_and_leaves_the_counter_unchanged() {
        let mut counter = Count::new();
        for by in [i64::MIN, i64::MIN + 1] {
            counter.add(1, by).unwrap();
        }
        let full = counter.clone();
        assert_eq!(full.value(), 1 - (1 << 64));
        let (participant, by) = ("1".into(), -1);
        let error = PnCounterError::Overflow { participant, by };
        assert_eq!(counter.add(1, -1), Err(error));
        assert_eq!(counter, full);
        counter.add(1, i64::MAX).unwrap();
        counter.add(2, -1).unwrap();
        assert_eq!(counter.value(), -(1 << 63) - 1);
        assert_eq!(counter.value_of(&2), -1);
    }

    proptest! {
        #[test]
        fn merge_is_commutative_associative_and_idempotent(
            a in replica(), b in replica(), c in replica(),
        ) {
            prop_assert_eq!(merged(&a, &b), merged(&b, &a));
            prop_assert_eq!(merged(&merged(&a, &b), &c), merged(&a, &merged(&b, &c)));
            prop_assert_eq!(merged(&a, &a), a.clone());
            let both = merged(&a, &b);
            prop_assert_eq!(merged(&both, &a), both);
        }

        #[test]
        fn merge_after_a_partition_keeps_all_updates(
            before in changes(0..4), left in changes(0..2), right in changes(2..4),
        ) {
            let whole = with_changes(Count::new(), &before);
            let a = with_changes(whole.clone(), &left);
            let b = with_changes(whole.clone(), &right);
            let healed = merged(&a, &b);
            prop_assert_eq!(healed.value(), sum(&before) + sum(&left) + sum(&right));
            let of_each: i128 = (0..4).map(|participant| healed.value_of(&participant)).sum();
            prop_assert_eq!(of_each, healed.value());
            // An old copy that arrives late changes nothing.
            prop_assert_eq!(merged(&healed, &whole), healed);
        }

        #[test]
        fn adding_zero_leaves_the_counter_unchanged(a in replica(), participant in 0..4_u8) {
            let mut same = a.clone();
            same.add(participant, 0).unwrap();
            prop_assert_eq!(same, a);
        }
    }
}
