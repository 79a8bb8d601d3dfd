//! What is known for certain of the leases of a store, from what clients were told.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "what is not named is no answer about leases"
)]

use std::collections::{BTreeMap, BTreeSet};

use super::call::{Bounds, Refusal, Told};

/// Of the time of a lease, the part that certainly passes before it ends, whatever clocks do
/// in these scenarios.
const CERTAIN: f64 = 0.9;

/// A lease that somebody was granted.
#[derive(Debug, Clone)]
struct Lease {
    ttl_ms: u64,
    /// When its grant was told.
    granted: u64,
    /// When its last renewal was asked for that was answered.
    renewed: u64,
    /// Since when it is known to be gone.
    gone: Option<u64>,
    /// Whether it may have ended, or been granted again, without anybody having been told.
    doubtful: bool,
    /// For which times it may have been granted again.
    others: BTreeSet<u64>,
}

/// All leases that somebody was granted.
#[derive(Debug, Default)]
pub(super) struct Leases {
    known: BTreeMap<u64, Lease>,
    /// Those that somebody has asked to revoke.
    revoked: BTreeSet<u64>,
}

/// What is wrong with an answer.
pub(super) type Wrong = Option<String>;

impl Leases {
    /// Somebody asks for a lease, and may not be told the outcome.
    pub(super) fn may_be_granted(&mut self, lease: u64, ttl_ms: u64) {
        if let Some(lease) = self.known.get_mut(&lease) {
            lease.doubtful = true;
            lease.others.insert(ttl_ms);
        }
    }

    /// Somebody asks to revoke a lease.
    pub(super) fn revoke(&mut self, lease: u64) {
        self.revoked.insert(lease);
        if let Some(lease) = self.known.get_mut(&lease) {
            lease.doubtful = true;
        }
    }

    /// Whether somebody has asked to revoke it.
    pub(super) fn was_revoked(&self, lease: u64) -> bool {
        self.revoked.contains(&lease)
    }

    /// Whether it certainly exists now.
    pub(super) fn lives(&self, lease: u64, now: u64) -> bool {
        self.known.get(&lease).is_some_and(|lease| lease.lives(now))
    }

    /// Whether it was certainly gone at a time.
    pub(super) fn was_gone(&self, lease: u64, at: u64) -> bool {
        let lease = self.known.get(&lease).filter(|lease| !lease.doubtful);
        lease
            .and_then(|lease| lease.gone)
            .is_some_and(|gone| gone < at)
    }

    fn living(&self, now: u64) -> usize {
        self.known.values().filter(|lease| lease.lives(now)).count()
    }

    /// Takes the answer to a grant of `wanted` for a time. `uncertain` is how many other grants
    /// may have been carried out.
    pub(super) fn granted(
        &mut self,
        (wanted, ttl_ms): (Option<u64>, u64),
        answer: &Told,
        (asked, now): (u64, u64),
        uncertain: usize,
        bounds: &Bounds,
    ) -> Wrong {
        match answer {
            Told::Granted {
                lease, ttl_ms: ttl, ..
            } => {
                let (lives, living) = (self.lives(*lease, now), self.living(now));
                let known = Lease {
                    ttl_ms: *ttl,
                    granted: now,
                    renewed: asked,
                    gone: None,
                    doubtful: false,
                    others: BTreeSet::new(),
                };
                self.known.insert(*lease, known);
                let wrong = wanted.is_some_and(|wanted| wanted != *lease);
                let right_time = ttl_ms.max(bounds.ttl_min_ms);
                if wrong || *ttl != right_time {
                    return Some(format!("lease {lease} for {ttl} ms, not {right_time} ms"));
                }
                if lives {
                    return Some(format!("lease {lease} was granted, and exists"));
                }
                (living >= bounds.leases)
                    .then(|| format!("lease {lease} was granted beside {living} others"))
            }
            Told::Kept(lease) => {
                let known = Lease {
                    ttl_ms,
                    granted: now,
                    renewed: asked,
                    gone: None,
                    doubtful: true,
                    others: BTreeSet::new(),
                };
                self.known.insert(*lease, known);
                None
            }
            Told::Refused(Refusal::LeaseExists(lease)) => (wanted != Some(*lease)
                || self.was_gone(*lease, asked))
            .then(|| format!("lease {lease} is said to exist, {wanted:?} was asked for")),
            Told::Refused(Refusal::TooManyLeases(most)) => {
                let possible = self
                    .known
                    .values()
                    .filter(|lease| lease.gone.is_none_or(|gone| gone >= asked));
                let possible = possible.count() + uncertain;
                (*most != bounds.leases || possible < *most)
                    .then(|| format!("{most} leases are too many, and there are {possible}"))
            }
            _ => None,
        }
    }

    /// Takes the answer to a question about a lease, or to its renewal or revocation. A lease
    /// that is not renewed any more may get its time again from a new leader: only `changes` of
    /// the store find for certain that it is gone.
    pub(super) fn answered(
        &mut self,
        lease: u64,
        answer: &Told,
        (asked, now): (u64, u64),
        changes: bool,
    ) -> Wrong {
        let gone = self.was_gone(lease, asked);
        let known = self.known.get_mut(&lease)?;
        if known.granted > asked {
            // The answer may be about the time before this grant.
            known.doubtful |= matches!(answer, Told::Revoked(_));
            return None;
        }
        match answer {
            Told::Renewed(ttl_ms) => {
                known.renewed = known.renewed.max(asked);
                (gone || !known.may_last(*ttl_ms))
                    .then(|| format!("lease {lease} was renewed for {ttl_ms} ms, as {known:?}"))
            }

            Told::Lease {
                ttl_ms, left_ms, ..
            } => (gone || !known.may_last(*ttl_ms) || left_ms > ttl_ms)
                .then(|| format!("lease {lease} has {left_ms} of {ttl_ms} ms, as {known:?}")),
            Told::Revoked(_) => {
                known.gone.get_or_insert(now);
                gone.then(|| format!("lease {lease} was revoked, which was gone"))
            }
            Told::Refused(Refusal::NoLease(_)) => {
                let lives = known.lives(now);
                if changes {
                    known.gone.get_or_insert(now);
                }
                lives.then(|| format!("lease {lease} is gone before its time"))
            }
            _ => None,
        }
    }

    /// Looks at a list of all leases.
    pub(super) fn listed(
        &self,
        listed: &[u64],
        (asked, now): (u64, u64),
        all_known: bool,
    ) -> Wrong {
        if !listed.is_sorted_by(|one, next| one < next) {
            return Some(format!("{listed:?} is in no order"));
        }
        let missing = self
            .known
            .iter()
            .find(|(id, lease)| lease.granted < asked && lease.lives(now) && !listed.contains(id));
        if let Some((id, _)) = missing {
            return Some(format!("lease {id} is missing in {listed:?}"));
        }
        let ghost = listed.iter().find(|lease| {
            self.was_gone(**lease, asked) || (all_known && !self.known.contains_key(lease))
        });
        ghost.map(|lease| format!("there is no lease {lease}, of {listed:?}"))
    }
}

impl Lease {
    fn may_last(&self, ttl_ms: u64) -> bool {
        ttl_ms == self.ttl_ms || self.others.contains(&ttl_ms)
    }

    fn lives(&self, now: u64) -> bool {
        let certain = (self.ttl_ms as f64 * CERTAIN * 1e6) as u64;
        !self.doubtful && self.gone.is_none() && now < self.renewed + certain
    }
}
