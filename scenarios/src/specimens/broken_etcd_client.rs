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
            "an engine asks another member of an etcd cluster for a write that one may have done",
            WireBug::RepeatsWrites,
        ),
        engine(
            "nearby_etcd_read",
            "an engine reads from the nearest member of an etcd cluster, which may be cut off",
            WireBug::ReadsNearby,
        ),
        engine(
            "forgotten_etcd_place",
            "a watch of an etcd cluster that loses its member goes on elsewhere, but from now on",
            WireBug::ForgetsPlace,
        ),
    ]
}
