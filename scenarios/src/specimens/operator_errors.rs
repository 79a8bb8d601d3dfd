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
                "a node that is to join is told that it decides, and begins a store of its own",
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
                "the next node is restarted before the one before it is back",
                Operator::Hasty,
            ),
            CaughtBy::Invariant {
                checker: "service",
                invariant: "writes_go_on",
            },
        ),
    ]
}
