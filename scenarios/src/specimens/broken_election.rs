//! Leader elections with one planted bug each.

use super::specimen;
use super::specimen::{CaughtBy, Specimen};
use crate::catalogue::elections::scenario;
use crate::coordination::{ElectionBug, ElectionImpl};
use crate::fault_profiles;

pub(super) fn specimens() -> Vec<Specimen> {
    let election = |name, story, bug, checker, invariant| {
        let caught_by = CaughtBy::Invariant { checker, invariant };
        let implementation = ElectionImpl::Broken(bug);
        let faults = fault_profiles::of_connected_replicas;
        specimen(scenario(name, story, faults, implementation), caught_by)
    };
    vec![
        election(
            "two_leaders",
            "a candidate that sees nobody leading leads, though another one did the same",
            ElectionBug::LeadsWhatSeemsFree,
            "leaderships",
            "one_leads",
        ),
        election(
            "clock_term",
            "terms come from the clocks of the nodes, which differ",
            ElectionBug::CountsByClock,
            "leaderships",
            "terms_grow",
        ),
        election(
            "backward_observer",
            "an observer that gets no answer shows the leader that it knew at first",
            ElectionBug::ShowsThePast,
            "observers",
            "an_observer_never_goes_back",
        ),
    ]
}
