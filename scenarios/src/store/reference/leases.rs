//! The definite state of a store's leases, inferred from the responses that clients
//! received.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "what is not named is no answer about leases"
)]

use std::collections::{BTreeMap, BTreeSet};

use super::call::{Bounds, Refusal, Told};

/// The fraction of a lease's TTL that is guaranteed to elapse before it expires, given the
/// clock drift in these scenarios.
const CERTAIN: f64 = 0.9;

/// A granted lease.
#[derive(Debug, Clone)]
struct Lease {
    ttl_ms: u64,
    /// The time at which the grant was acknowledged.
    granted: u64,
    /// The invocation time of the last acknowledged renewal.
    renewed: u64,
    /// The time since which the lease is known to be gone.
    gone: Option<u64>,
    /// Whether the lease may have ended or been granted again without any client observing
    /// it.
    doubtful: bool,
    /// The TTLs with which it may have been granted again.
    others: BTreeSet<u64>,
}

/// All granted leases.
#[derive(Debug, Default)]
pub(super) struct Leases {
    known: BTreeMap<u64, Lease>,
    /// The leases whose revocation was requested.
    revoked: BTreeSet<u64>,
}

/// A description of what is wrong with a response, if anything.
pub(super) type Wrong = Option<String>;

impl Leases {
    /// Records a grant request whose outcome may remain unknown.
    pub(super) fn may_be_granted(&mut self, lease: u64, ttl_ms: u64) {
        if let Some(lease) = self.known.get_mut(&lease) {
            lease.doubtful = true;
            lease.others.insert(ttl_ms);
        }
    }

    /// Records a revocation request.
    pub(super) fn revoke(&mut self, lease: u64) {
        self.revoked.insert(lease);
        if let Some(lease) = self.known.get_mut(&lease) {
            lease.doubtful = true;
        }
    }

    /// Returns whether the revocation of a lease was requested.
    pub(super) fn was_revoked(&self, lease: u64) -> bool {
        self.revoked.contains(&lease)
    }

    /// Returns whether a lease definitely exists at `now`.
    pub(super) fn lives(&self, lease: u64, now: u64) -> bool {
        self.known.get(&lease).is_some_and(|lease| lease.lives(now))
    }

    /// Returns whether a lease was definitely gone at time `at`.
    pub(super) fn was_gone(&self, lease: u64, at: u64) -> bool {
        let lease = self.known.get(&lease).filter(|lease| !lease.doubtful);
        lease
            .and_then(|lease| lease.gone)
            .is_some_and(|gone| gone < at)
    }

    fn living(&self, now: u64) -> usize {
        self.known.values().filter(|lease| lease.lives(now)).count()
    }

    /// Checks and records the response to a grant of `wanted` with a TTL. `uncertain` is
    /// the number of other grants that may have been applied.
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
                    return Some(format!(
                        "lease {lease} was granted for {ttl} ms, expected {right_time} ms"
                    ));
                }
                if lives {
                    return Some(format!(
                        "lease {lease} was granted although it already exists"
                    ));
                }
                (living >= bounds.leases).then(|| {
                    format!(
                        "lease {lease} was granted over the limit, with {living} other live leases"
                    )
                })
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
            .then(|| format!("the grant of {wanted:?} wrongly reported that lease {lease} exists")),
            Told::Refused(Refusal::TooManyLeases(most)) => {
                let possible = self
                    .known
                    .values()
                    .filter(|lease| lease.gone.is_none_or(|gone| gone >= asked));
                let possible = possible.count() + uncertain;
                (*most != bounds.leases || possible < *most).then(|| {
                    format!(
                        "a grant was rejected at a limit of {most} leases, but at \
                        most {possible} exist"
                    )
                })
            }
            _ => None,
        }
    }

    /// Checks and records the response to a lease query, renewal or revocation. A new
    /// leader may reset the TTL of a lease that is not being renewed, so only a write
    /// (`changes`) proves that a lease is gone.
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
            // The response may refer to an earlier grant of this ID.
            known.doubtful |= matches!(answer, Told::Revoked(_));
            return None;
        }
        match answer {
            Told::Renewed(ttl_ms) => {
                known.renewed = known.renewed.max(asked);
                (gone || !known.may_last(*ttl_ms)).then(|| {
                    format!(
                        "lease {lease} was renewed for {ttl_ms} ms, which contradicts {known:?}"
                    )
                })
            }

            Told::Lease {
                ttl_ms, left_ms, ..
            } => (gone || !known.may_last(*ttl_ms) || left_ms > ttl_ms).then(|| {
                format!(
                    "lease {lease} has {left_ms} of {ttl_ms} ms left, which contradicts {known:?}"
                )
            }),
            Told::Revoked(_) => {
                known.gone.get_or_insert(now);
                gone.then(|| format!("lease {lease} was revoked although it had already ended"))
            }
            Told::Refused(Refusal::NoLease(_)) => {
                let lives = known.lives(now);
                if changes {
                    known.gone.get_or_insert(now);
                }
                lives.then(|| format!("lease {lease} expired early"))
            }
            _ => None,
        }
    }

    /// Checks a listing of all leases.
    pub(super) fn listed(
        &self,
        listed: &[u64],
        (asked, now): (u64, u64),
        all_known: bool,
    ) -> Wrong {
        if !listed.is_sorted_by(|one, next| one < next) {
            return Some(format!("the lease list {listed:?} is not sorted"));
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
        ghost.map(|lease| format!("lease {lease} is listed in {listed:?} but does not exist"))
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
