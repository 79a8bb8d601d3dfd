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
            "a client reads what its own node has, which may have been left behind",
            ClientBehavior::ReadsLocally,
        ),
        client(
            "hopeful_write",
            "a client takes a write for done of which nobody knows whether it happened",
            ClientBehavior::TakesUnknownForDone,
        ),
        client(
            "forgotten_write",
            "a client takes a write for failed that happens later all the same",
            ClientBehavior::TakesUnknownForFailed,
        ),
        client(
            "retry_applied_twice",
            "a client sends a change again that may have happened, and goes by the last answer",
            ClientBehavior::AsksAgain,
        ),
        client(
            "lost_update",
            "a client compares what it has read, and then writes, whatever came between",
            ClientBehavior::ComparesItself,
        ),
        specimen(
            scenario(
                "commit_without_quorum",
                "each node of a store is started as if it were the only one, and decides alone",
                ClientBehavior::Correct,
                Way::Alone,
            ),
            CaughtBy::Checker("raft_logs"),
        ),
    ]
}
