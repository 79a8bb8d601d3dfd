//! Finds a system that serves only a part of its operations after the faults, as with a dead shard.
//!
//! A correct system may also fail a share of them, for example in conflicts. That share does not
//! depend on the faults, so the operations before the first denial serve as the reference.

use std::collections::BTreeMap;

use super::evidence::{Completion, Evidence, Kind};

/// The number of successes in a row that always shows a recovery.
const STREAK_MAX: u64 = 100;

/// A shorter reference is significant only if nearly all operations fail.
const REFERENCE_MIN: u64 = 10;

/// The accepted probability of blaming the faults for a constant share of denials.
const SIGNIFICANCE: f64 = 1e-6;

/// The successes in a row of one kind of operation in the history.
#[derive(Default)]
struct Streak {
    /// Those before the first denial, if there was one.
    first: Option<u64>,
    current: u64,
}

/// The streaks of all kinds.
#[derive(Default)]
pub(super) struct Streaks(BTreeMap<Kind, Streak>);

impl Streaks {
    pub(super) fn add(&mut self, completion: &Completion) {
        // The share of empty receives depends on the pace of the producers.
        if completion.kind == Kind::Receive {
            return;
        }
        let streak = self.0.entry(completion.kind.clone()).or_default();
        match completion.evidence {
            Evidence::Served | Evidence::Answered => streak.current += 1,
            Evidence::Refused => {}
            Evidence::Denied(_) => {
                streak.first.get_or_insert(streak.current);
                streak.current = 0;
            }
        }
    }

    /// Returns a comparison for each kind that has not repeated its first streak since its last
    /// denial, or for which `is_in_doubt` holds.
    pub(super) fn comparisons(&self, is_in_doubt: impl Fn(&Kind) -> bool) -> Comparisons {
        let open = self.0.iter().filter_map(|(kind, streak)| {
            let reference = streak.first.unwrap_or(streak.current);
            let comparison = Comparison {
                reference,
                ..Comparison::default()
            };
            let is_needed = is_in_doubt(kind) || !comparison.is_recovery(streak.current);
            (is_needed && reference >= REFERENCE_MIN).then(|| (kind.clone(), comparison))
        });
        Comparisons(open.collect())
    }
}

/// The operations of one kind in the repetition, beside those that began the history.
#[derive(Default)]
struct Comparison {
    /// The number of successes with which the history began.
    reference: u64,
    successes: u64,
    /// Those after the first success. Earlier ones belong to the recovery, or to a total outage.
    denials: u64,
    last_error: String,
    streak: u64,
    is_round_denied: bool,
}

impl Comparison {
    fn is_recovery(&self, streak: u64) -> bool {
        streak >= self.reference.min(STREAK_MAX)
    }

    /// Returns the probability that the reference has no denial, if all orders of its operations and
    /// the later ones are equally likely. This is Fisher's exact test.
    #[expect(clippy::cast_precision_loss, reason = "the counts are far below 2^53")]
    fn probability(&self) -> f64 {
        let later = self.successes + self.denials;
        (0..self.denials)
            .map(|placed| (later - placed) as f64 / (self.reference + later - placed) as f64)
            .product()
    }
}

/// The kinds that must succeed as reliably as at first when the clients run again.
#[derive(Default)]
pub(super) struct Comparisons(BTreeMap<Kind, Comparison>);

impl Comparisons {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, completion: &Completion) {
        let Some(comparison) = self.0.get_mut(&completion.kind) else {
            return;
        };
        match &completion.evidence {
            Evidence::Served | Evidence::Answered => {
                comparison.successes += 1;
                comparison.streak += 1;
                if comparison.is_recovery(comparison.streak) {
                    self.0.remove(&completion.kind);
                }
            }
            Evidence::Refused => {}
            Evidence::Denied(error) => {
                comparison.denials += u64::from(comparison.successes > 0);
                comparison.last_error.clone_from(error);
                comparison.streak = 0;
                comparison.is_round_denied = true;
            }
        }
    }

    /// Closes the comparisons without a denial in the round that has ended.
    pub(super) fn end_round(&mut self) {
        self.0.retain(|_, comparison| comparison.is_round_denied);
        for comparison in self.0.values_mut() {
            comparison.is_round_denied = false;
        }
    }

    /// Describes the first kind whose denials are too many to be chance.
    pub(super) fn describe_outage(&self) -> Option<String> {
        let mut comparisons = self.0.iter();
        let (kind, comparison) =
            comparisons.find(|(_, comparison)| comparison.probability() < SIGNIFICANCE)?;
        Some(format!(
            "the system has stopped serving a part of the {kind}: the first {} of the run \
             succeeded, but when the clients ran again without faults, {} of {} did not complete \
             with `ok`\nthe last result: {}",
            comparison.reference,
            comparison.denials,
            comparison.successes + comparison.denials,
            comparison.last_error
        ))
    }
}
