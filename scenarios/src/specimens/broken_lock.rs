//! Locks with one planted bug each, and a resource that ignores fencing tokens.

use std::sync::Arc;
use std::time::Duration;

use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, Scenario};

use super::specimen;
use super::specimen::{CaughtBy, Specimen};
use crate::catalogue::locks::scenario;
use crate::coordination::{LockBug, LockClient, LockImpl, TTL};
use crate::fault_profiles;

/// A session TTL so long that, in most runs, only a crash makes the session expire.
const LONG: Duration = Duration::from_secs(4);

/// A session TTL so short that a brief outage makes the session expire.
const SHORT: Duration = Duration::from_millis(600);

/// Builds a scenario with a broken lock. A bug that appears on session expiry needs short
/// sessions, long hold times and partitions; the other bugs need sessions that stay alive.
fn broken(name: &'static str, story: &'static str, bug: LockBug) -> Arc<dyn Scenario> {
    let connected: fn(&Plan) -> Vec<Episode> = fault_profiles::of_connected_replicas;
    let (ttl, hold_max, faults) = match bug {
        LockBug::OutlivesItsSession => (SHORT, 1_500, fault_profiles::of_punctual_replicas as _),
        LockBug::ChecksThenTakes
        | LockBug::ReleasesAnyone
        | LockBug::Inverted
        | LockBug::LeavesItsPlace
        | LockBug::MissesWakeUps
        | LockBug::CountsByClock => (LONG, 250, connected),
    };
    let client = LockClient {
        implementation: LockImpl::Broken(bug),
        ttl,
        hold_max,
        looks: false,
        strict: true,
    };
    scenario(name, story, faults, client)
}

pub(super) fn specimens() -> Vec<Specimen> {
    let lock = |name, story, bug, caught_by| specimen(broken(name, story, bug), caught_by);
    let holders = |invariant| CaughtBy::Invariant {
        checker: "lock_holders",
        invariant,
    };
    vec![
        lock(
            "double_grant",
            "check-then-act race: two clients find a lock free and both acquire it",
            LockBug::ChecksThenTakes,
            holders("holders_fit"),
        ),
        lock(
            "late_unlock",
            "a retried release removes the lock of the next holder",
            LockBug::ReleasesAnyone,
            holders("holders_fit"),
        ),
        lock(
            "inverted_lock",
            "an inverted conflict check excludes requests for different locks instead of the \
             same lock",
            LockBug::Inverted,
            holders("holders_fit"),
        ),
        lock(
            "zombie_request",
            "a timed-out lock request stays in the queue and blocks later requests",
            LockBug::LeavesItsPlace,
            CaughtBy::Stalled,
        ),
        lock(
            "lost_wake_up",
            "a waiter misses a release that happened before it started to watch",
            LockBug::MissesWakeUps,
            CaughtBy::Stalled,
        ),
        lock(
            "clock_token",
            "fencing tokens are derived from skewed node clocks",
            LockBug::CountsByClock,
            holders("tokens_grow"),
        ),
        lock(
            "stale_lease",
            "a lock holder does not check whether its session has expired",
            LockBug::OutlivesItsSession,
            CaughtBy::Checker("lock_holders"),
        ),
    ]
}

/// Returns a specimen with correct locks and a resource that ignores fencing tokens.
pub(super) fn unfenced() -> Specimen {
    let client = LockClient {
        implementation: LockImpl::Library,
        ttl: TTL,
        hold_max: 250,
        looks: false,
        strict: false,
    };
    specimen(
        scenario(
            "unfenced",
            "the resource accepts stale fencing tokens from paused lock holders",
            fault_profiles::of_replicas,
            client,
        ),
        CaughtBy::Checker("fencing"),
    )
}
