//! Replicated stores with one operator error each.

use super::specimen;
use super::specimen::{CaughtBy, Specimen};
use crate::catalogue::rolling_restart::Operator;
use crate::catalogue::store_members::Newcomer;
use crate::catalogue::{rolling_restart, store_members};

pub(super) fn specimens() -> Vec<Specimen> {
    vec![
        specimen(
            store_members::scenario(
                "second_beginning",
                "a joining node is misconfigured as the only voter and bootstraps a second cluster",
                Newcomer::Begins,
            ),
            CaughtBy::Invariant {
                checker: "raft_logs",
                invariant: "logs_match",
            },
        ),
        specimen(
            rolling_restart::scenario(
                "hasty_restarts",
                "a rolling restart stops the next node before the previous one is back, losing \
                 the quorum",
                Operator::Hasty,
            ),
            CaughtBy::Invariant {
                checker: "service",
                invariant: "writes_go_on",
            },
        ),
    ]
}
