//! Store specimens: clients that misinterpret results, operator errors, and etcd clients over
//! the transport in `broken_wire`.

mod broken_wire;

use crate::common::{specimen, violation};
use crate::store::scenarios::members::{self, JoinMode};
use crate::store::scenarios::registers::{Access, build};
use crate::store::scenarios::rolling_restart::{self, Operator};
use crate::store::workload::{ClientBehavior, EVERY_CHANGE, Followers, HISTORY, WRITES_COMPLETE};
use crate::{CaughtBy, Specimen};
use broken_wire::WireBug;

/// Returns the store specimens.
pub(crate) fn all() -> Vec<Specimen> {
    [broken_clients(), operator_errors(), broken_etcd_clients()].concat()
}

fn broken_clients() -> Vec<Specimen> {
    let client = |name, description, behavior| {
        let scenario = build(name, description, behavior, Access::Embedded);
        specimen(scenario, violation(HISTORY, "linearizable"))
    };
    vec![
        client(
            "stale_read",
            "a client reads from its local replica, which may be stale",
            ClientBehavior::ReadsLocally,
        ),
        client(
            "hopeful_write",
            "a client treats an indeterminate write as successful",
            ClientBehavior::AssumesSuccess,
        ),
        client(
            "forgotten_write",
            "a client treats an indeterminate write as failed, but the write is applied later",
            ClientBehavior::AssumesFailure,
        ),
        client(
            "retry_applied_twice",
            "a client retries an indeterminate write and reports only the last result",
            ClientBehavior::Retries,
        ),
        client(
            "lost_update",
            "a client implements compare-and-set as a non-atomic read followed by a write",
            ClientBehavior::NonAtomicSwap,
        ),
        specimen(
            build(
                "commit_without_quorum",
                "each store node is configured as the only voter and commits without a quorum",
                ClientBehavior::Correct,
                Access::Alone,
            ),
            CaughtBy::Checker("raft_logs"),
        ),
    ]
}

fn operator_errors() -> Vec<Specimen> {
    vec![
        specimen(
            members::build(
                "second_beginning",
                "a joining node is misconfigured as the only voter and bootstraps a second cluster",
                JoinMode::Bootstraps,
            ),
            violation("raft_logs", "logs_match"),
        ),
        specimen(
            rolling_restart::build(
                "hasty_restarts",
                "a rolling restart stops the next node before the previous one is back, losing \
                 the quorum",
                Operator::DoesNotWait,
            ),
            violation("service", WRITES_COMPLETE),
        ),
    ]
}

fn broken_etcd_clients() -> Vec<Specimen> {
    let engine = |name, description, bug: &'static WireBug| {
        let access = Access::Etcd(Some(bug));
        let (checker, invariant) = match bug {
            WireBug::RepeatsWrites | WireBug::ReadsNearby => (HISTORY, "linearizable"),
            WireBug::ForgetsRevision => (Followers::NAME, EVERY_CHANGE),
        };
        specimen(
            build(name, description, ClientBehavior::Correct, access),
            violation(checker, invariant),
        )
    };
    vec![
        engine(
            "repeated_etcd_write",
            "the etcd client retries an indeterminate write on another member",
            &WireBug::RepeatsWrites,
        ),
        engine(
            "nearby_etcd_read",
            "the etcd client reads locally from the nearest member, which may be partitioned and \
             stale",
            &WireBug::ReadsNearby,
        ),
        engine(
            "forgotten_etcd_place",
            "an etcd watch reconnects to another member at the current revision and skips events",
            &WireBug::ForgetsRevision,
        ),
    ]
}
