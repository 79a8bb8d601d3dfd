//! Consensus implementations with one planted bug each.

use super::specimen;
use super::specimen::{CaughtBy, Specimen};
use crate::catalogue::agreements::scenario;
use crate::coordination::{ConsensusBug, ConsensusImpl};

pub(super) fn specimens() -> Vec<Specimen> {
    let consensus = |name, story, bug, invariant| {
        let implementation = ConsensusImpl::Broken(bug);
        let checker = "decisions";
        let caught_by = CaughtBy::Invariant { checker, invariant };
        specimen(scenario(name, story, implementation), caught_by)
    };
    vec![
        consensus(
            "lonely_decision",
            "a proposer that sees no decision treats its own proposal as decided",
            ConsensusBug::TrustsItsView,
            "one_value_is_decided",
        ),
        consensus(
            "decision_by_clock",
            "the proposal with the earliest timestamp wins, although node clocks are skewed",
            ConsensusBug::TrustsClocks,
            "one_value_is_decided",
        ),
        consensus(
            "aborted_and_decided",
            "an indeterminate proposal is reported as aborted although it may have been decided",
            ConsensusBug::TakesUnknownForNothing,
            "what_came_to_nothing_is_not_decided",
        ),
    ]
}
