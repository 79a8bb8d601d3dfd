//! Conflict resolution for a name registered on two nodes.
//!
//! Each node resolves a conflict by comparing the claims. If a claim, such as its priority,
//! could change in the meantime, both sides might give up the name.

use std::cmp::{Ordering, Reverse};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{Key, Rule, Stamp};
use crate::runtime::panic_text;

/// A claim to a name, containing all inputs to conflict resolution. It is fixed at
/// registration, so that all nodes reach the same decision regardless of later changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Claim {
    /// The name.
    pub key: Key,
    /// The claiming process.
    pub process: ProcessId,
    /// The priority of the first registration. Re-registering does not change it.
    pub priority: i32,
    /// The logical time of the registration.
    pub stamp: Stamp,
}

impl Claim {
    pub(super) const fn new(key: Key, process: ProcessId, priority: i32, stamp: Stamp) -> Self {
        Self {
            key,
            process,
            priority,
            stamp,
        }
    }
}

/// A user-defined function that ranks claims. The highest rank keeps the name.
///
/// It ranks claims individually instead of comparing pairs, so the order is total by
/// construction and all nodes agree. It must depend only on the claim and be identical on
/// all nodes. It runs while the registry is locked, so it must be fast and must not use the
/// registry. If it panics, the claim ranks below all others. Ties are broken by the
/// built-in rules.
#[derive(Clone)]
pub struct Resolver(Arc<dyn Fn(&Claim) -> u64 + Send + Sync>);

impl Resolver {
    /// Creates a resolver from a ranking function.
    pub fn new(rank: impl Fn(&Claim) -> u64 + Send + Sync + 'static) -> Self {
        Self(Arc::new(rank))
    }
}

/// Two resolvers are equal if one is a clone of the other.
impl PartialEq for Resolver {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Resolver {}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver(..)")
    }
}

/// The resolver's rank for a claim. `None`, the lowest rank, if there is no resolver or it
/// panicked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank(Option<u64>);

impl Rank {
    pub(super) const LOWEST: Self = Self(None);

    /// Ranks a claim with the resolver, if any.
    ///
    /// # Errors
    ///
    /// Returns the panic message if the resolver panics. The claim then has the lowest rank.
    pub(super) fn compute(claim: &Claim, resolver: Option<&Resolver>) -> Result<Self, Label> {
        let Some(Resolver(rank)) = resolver else {
            return Ok(Self::LOWEST);
        };
        // The claim is immutable, and the resolver is responsible for its own state.
        match catch_unwind(AssertUnwindSafe(|| rank(claim))) {
            Ok(rank) => Ok(Self(Some(rank))),
            Err(panic) => Err(panic_text(&*panic).into()),
        }
    }
}

/// A claim and the resolver's rank for it.
#[derive(Clone, Copy)]
pub(super) struct RankedClaim<'a> {
    pub(super) claim: &'a Claim,
    pub(super) rank: Rank,
}

#[cfg(test)]
impl<'a> RankedClaim<'a> {
    pub(super) fn new(claim: &'a Claim, resolver: Option<&Resolver>) -> Self {
        let rank = Rank::compute(claim, resolver).unwrap_or(Rank::LOWEST);
        Self { claim, rank }
    }
}

/// The outcome of comparing two claims to a name.
pub(super) struct Decision {
    /// `Less` if the first claim wins.
    pub(super) order: Ordering,
    /// The first rule that distinguishes the claims.
    pub(super) rule: Rule,
}

/// Compares two claims to a name by rank, then priority, then age, then process id.
pub(super) fn decide(one: RankedClaim<'_>, other: RankedClaim<'_>) -> Decision {
    let by_rank = Reverse(one.rank).cmp(&Reverse(other.rank));
    let by_priority = Reverse(one.claim.priority).cmp(&Reverse(other.claim.priority));
    let by_stamp = one.claim.stamp.cmp(&other.claim.stamp);
    for (order, rule) in [
        (by_rank, Rule::Resolver),
        (by_priority, Rule::Priority),
        (by_stamp, Rule::Earlier),
    ] {
        if order.is_ne() {
            return Decision { order, rule };
        }
    }
    Decision {
        order: one.claim.process.cmp(&other.claim.process),
        rule: Rule::Identity,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::registry::tests::mock_host::process_on;

    fn claim(node: u32, priority: i32, clock: u64) -> Claim {
        let alone = false;
        let stamp = Stamp { alone, clock };
        Claim::new(Key::new("s", "k"), process_on(node, 1), priority, stamp)
    }

    fn winner(claims: [&Claim; 2], resolver: Option<&Resolver>) -> (u32, Rule) {
        let [one, other] = claims.map(|claim| RankedClaim::new(claim, resolver));
        let Decision { order, rule } = decide(one, other);
        let winner = if order.is_lt() { one } else { other };
        (winner.claim.process.node.0, rule)
    }

    #[test]
    fn each_rule_breaks_ties_of_the_previous_ones() {
        let plain = claim(2, 0, 5);
        assert_eq!(winner([&plain, &claim(1, 0, 5)], None), (1, Rule::Identity));
        assert_eq!(winner([&plain, &claim(1, 0, 6)], None), (2, Rule::Earlier));
        assert_eq!(winner([&plain, &claim(3, 1, 9)], None), (3, Rule::Priority));
        let last = Resolver::new(|claim| u64::from(claim.process.node.0));
        let strong = claim(1, 9, 1);
        assert_eq!(winner([&plain, &strong], Some(&last)), (2, Rule::Resolver));
    }

    #[test]
    fn resolver_panic_ranks_the_claim_last() {
        let panicking = Resolver::new(|claim| {
            assert!(claim.process.node.0 != 1, "not this one");
            0
        });
        let bad = claim(1, 9, 1);
        let good = claim(2, 0, 9);
        assert_eq!(winner([&bad, &good], Some(&panicking)), (2, Rule::Resolver));
        let failed = Rank::compute(&bad, Some(&panicking));
        assert!(failed.is_err_and(|text| text.contains("not this one")));
    }

    fn claims() -> impl Strategy<Value = Claim> {
        (1..4_u32, -1..2_i32, 0..4_u64)
            .prop_map(|(node, priority, clock)| claim(node, priority, clock))
    }

    proptest! {
        #[test]
        fn claims_are_totally_ordered(a in claims(), b in claims(), c in claims(), ranked: bool) {
            let resolver = ranked.then(|| Resolver::new(|claim| claim.stamp.clock % 2));
            let rank = |claim| RankedClaim::new(claim, resolver.as_ref());
            let order = |one, other| decide(rank(one), rank(other)).order;
            prop_assert_eq!(order(&a, &b), order(&b, &a).reverse());
            prop_assert_eq!(order(&a, &b).is_eq(), a == b);
            if order(&a, &b).is_lt() && order(&b, &c).is_lt() {
                prop_assert!(order(&a, &c).is_lt());
            }
        }
    }
}
