//! Store clients that misinterpret results, and a misconfigured store.

use super::specimen;
use super::specimen::{CaughtBy, Specimen};
use crate::catalogue::store_registers::{Way, scenario};
use crate::store::{ClientBehavior, HISTORY};

pub(super) fn specimens() -> Vec<Specimen> {
    let client = |name, story, behavior| {
        let checker = HISTORY;
        let invariant = "linearizable";
        specimen(
            scenario(name, story, behavior, Way::Embedded),
            CaughtBy::Invariant { checker, invariant },
        )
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
            ClientBehavior::TakesUnknownForDone,
        ),
        client(
            "forgotten_write",
            "a client treats an indeterminate write as failed, but the write is applied later",
            ClientBehavior::TakesUnknownForFailed,
        ),
        client(
            "retry_applied_twice",
            "a client retries an indeterminate write and reports only the last result",
            ClientBehavior::AsksAgain,
        ),
        client(
            "lost_update",
            "a client implements compare-and-set as a non-atomic read followed by a write",
            ClientBehavior::ComparesItself,
        ),
        specimen(
            scenario(
                "commit_without_quorum",
                "each store node is configured as the only voter and commits without a quorum",
                ClientBehavior::Correct,
                Way::Alone,
            ),
            CaughtBy::Checker("raft_logs"),
        ),
    ]
}
