//! etcd client engines with one planted bug each.

use super::specimen;
use super::specimen::{CaughtBy, Specimen};
use crate::catalogue::store_registers::{Way, scenario};
use crate::store::{ClientBehavior, Followers, HISTORY, WireBug};

pub(super) fn specimens() -> Vec<Specimen> {
    let engine = |name, story, bug| {
        let way = Way::Etcd(Some(bug));
        let (checker, invariant) = match bug {
            WireBug::RepeatsWrites | WireBug::ReadsNearby => (HISTORY, "linearizable"),
            WireBug::ForgetsPlace => (Followers::NAME, Followers::EVERY_CHANGE),
        };
        specimen(
            scenario(name, story, ClientBehavior::Correct, way),
            CaughtBy::Invariant { checker, invariant },
        )
    };
    vec![
        engine(
            "repeated_etcd_write",
            "the etcd client retries an indeterminate write on another member",
            WireBug::RepeatsWrites,
        ),
        engine(
            "nearby_etcd_read",
            "the etcd client reads locally from the nearest member, which may be partitioned and \
             stale",
            WireBug::ReadsNearby,
        ),
        engine(
            "forgotten_etcd_place",
            "an etcd watch reconnects to another member at the current revision and skips events",
            WireBug::ForgetsPlace,
        ),
    ]
}
