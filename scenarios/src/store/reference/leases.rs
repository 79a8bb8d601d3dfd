//! The definite state of a store's leases, inferred from the responses that clients
//! received.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other responses do not refer to leases"
)]

use std::collections::{BTreeMap, BTreeSet};

use steadfast::store::Limits;

use super::call::{Rejection, Response};
use crate::common;

/// The fraction of a lease's TTL that is guaranteed to elapse before it expires, given the
/// clock drift in these scenarios.
const GUARANTEED_FRACTION: f64 = 0.9;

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
    is_uncertain: bool,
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

/// A description of the error in a response, if there is one.
pub(super) type Mismatch = Option<String>;

impl Leases {
    /// Records a grant request whose outcome may remain unknown.
    pub(super) fn may_be_granted(&mut self, lease: u64, ttl_ms: u64) {
        if let Some(lease) = self.known.get_mut(&lease) {
            lease.is_uncertain = true;
            lease.others.insert(ttl_ms);
        }
    }

    /// Records a revocation request.
    pub(super) fn revoke(&mut self, lease: u64) {
        self.revoked.insert(lease);
        if let Some(lease) = self.known.get_mut(&lease) {
            lease.is_uncertain = true;
        }
    }

    /// Returns whether renewals must keep a lease. One that was requested before the store was
    /// available may have spent its TTL in the first election.
    pub(super) fn must_last(&self, lease: u64, available_at: Option<u64>) -> bool {
        let requested_at = self.known.get(&lease).map(|lease| lease.renewed);
        available_at.is_some() && requested_at >= available_at && !self.revoked.contains(&lease)
    }

    /// Returns whether a lease definitely exists at `now`.
    pub(super) fn is_alive(&self, lease: u64, now: u64) -> bool {
        self.known
            .get(&lease)
            .is_some_and(|lease| lease.is_alive(now))
    }

    /// Returns whether a lease was definitely gone at time `at`.
    pub(super) fn was_gone(&self, lease: u64, at: u64) -> bool {
        let lease = self.known.get(&lease).filter(|lease| !lease.is_uncertain);
        lease
            .and_then(|lease| lease.gone)
            .is_some_and(|gone| gone < at)
    }

    fn living(&self, now: u64) -> usize {
        self.known
            .values()
            .filter(|lease| lease.is_alive(now))
            .count()
    }

    /// Checks and records the response to a grant of `wanted` with a TTL. `uncertain` is
    /// the number of other grants that may have been applied.
    pub(super) fn granted(
        &mut self,
        (wanted, ttl_ms): (Option<u64>, u64),
        response: &Response,
        (invoked_at, now): (u64, u64),
        uncertain: usize,
        limits: &Limits,
    ) -> Mismatch {
        let new = |ttl_ms, is_uncertain| Lease {
            ttl_ms,
            granted: now,
            renewed: invoked_at,
            gone: None,
            is_uncertain,
            others: BTreeSet::new(),
        };
        match response {
            Response::Granted {
                lease, ttl_ms: ttl, ..
            } => {
                let is_alive = self.is_alive(*lease, now);
                let living = self.living(now);
                self.known.insert(*lease, new(*ttl, false));
                let is_other_id = wanted.is_some_and(|wanted| wanted != *lease);
                let expected_ttl = ttl_ms.max(limits.lease_ttl_min.as_millis() as u64);
                if is_other_id || *ttl != expected_ttl {
                    return Some(format!(
                        "lease {lease} was granted for {ttl} ms, expected {expected_ttl} ms"
                    ));
                }
                if is_alive {
                    return Some(format!(
                        "lease {lease} was granted although it already exists"
                    ));
                }
                (living >= limits.leases_max).then(|| {
                    format!(
                        "lease {lease} was granted over the limit, with {living} other live leases"
                    )
                })
            }
            Response::KeptAlive(lease) => {
                self.known.insert(*lease, new(ttl_ms, true));
                None
            }
            Response::Rejected(Rejection::LeaseExists(lease)) => {
                let is_wrong = wanted != Some(*lease) || self.was_gone(*lease, invoked_at);
                is_wrong.then(|| format!("a grant wrongly reported that lease {lease} exists"))
            }
            Response::Rejected(Rejection::TooManyLeases(max)) => {
                let possible = self
                    .known
                    .values()
                    .filter(|lease| lease.gone.is_none_or(|gone| gone >= invoked_at));
                let possible = possible.count() + uncertain;
                (*max != limits.leases_max || possible < *max).then(|| {
                    format!(
                        "a grant was rejected at a limit of {max} leases, but at \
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
    pub(super) fn check_response(
        &mut self,
        lease: u64,
        response: &Response,
        (invoked_at, now): (u64, u64),
        changes: bool,
    ) -> Mismatch {
        let gone = self.was_gone(lease, invoked_at);
        let known = self.known.get_mut(&lease)?;
        if known.granted > invoked_at {
            // The response may refer to an earlier grant of this ID.
            known.is_uncertain |= matches!(response, Response::Revoked(_));
            return None;
        }
        match response {
            Response::Renewed(ttl_ms) => {
                known.renewed = known.renewed.max(invoked_at);
                (gone || !known.may_have_ttl(*ttl_ms)).then(|| {
                    format!(
                        "lease {lease} was renewed for {ttl_ms} ms, but {}",
                        known.describe(gone)
                    )
                })
            }

            Response::Lease {
                ttl_ms, left_ms, ..
            } => (gone || !known.may_have_ttl(*ttl_ms) || left_ms > ttl_ms).then(|| {
                format!(
                    "lease {lease} has {left_ms} of {ttl_ms} ms left, but {}",
                    known.describe(gone)
                )
            }),
            Response::Revoked(_) => {
                known.gone.get_or_insert(now);
                gone.then(|| format!("lease {lease} was revoked although it had already ended"))
            }
            Response::Rejected(Rejection::NoLease(_)) => {
                let is_alive = known.is_alive(now);
                if changes {
                    known.gone.get_or_insert(now);
                }
                is_alive.then(|| format!("lease {lease} expired early"))
            }
            _ => None,
        }
    }

    /// Checks a listing of all leases.
    pub(super) fn listed(
        &self,
        listed: &[u64],
        (invoked_at, now): (u64, u64),
        all_known: bool,
    ) -> Mismatch {
        if !listed.is_sorted_by(|one, next| one < next) {
            return Some(format!(
                "the lease list is not sorted: {}",
                common::listed(listed)
            ));
        }
        let missing = self.known.iter().find(|(id, lease)| {
            lease.granted < invoked_at && lease.is_alive(now) && !listed.contains(id)
        });
        if let Some((id, _)) = missing {
            return Some(format!(
                "lease {id} is missing in the list: {}",
                common::listed(listed)
            ));
        }
        let extra = listed.iter().find(|lease| {
            self.was_gone(**lease, invoked_at) || (all_known && !self.known.contains_key(lease))
        });
        extra.map(|lease| format!("lease {lease} is listed but does not exist"))
    }
}

impl Lease {
    fn describe(&self, is_gone: bool) -> String {
        let state = if is_gone { " and has ended" } else { "" };
        format!("it was granted for {} ms{state}", self.ttl_ms)
    }

    fn may_have_ttl(&self, ttl_ms: u64) -> bool {
        ttl_ms == self.ttl_ms || self.others.contains(&ttl_ms)
    }

    fn is_alive(&self, now: u64) -> bool {
        let certain = (self.ttl_ms as f64 * GUARANTEED_FRACTION * 1e6) as u64;
        !self.is_uncertain && self.gone.is_none() && now < self.renewed + certain
    }
}
