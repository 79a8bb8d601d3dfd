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
            "check-then-act race: two candidates see no leader and both become leader",
            ElectionBug::LeadsWhatSeemsFree,
            "leaderships",
            "one_leads",
        ),
        election(
            "clock_term",
            "election terms are derived from skewed node clocks",
            ElectionBug::CountsByClock,
            "leaderships",
            "terms_grow",
        ),
        election(
            "backward_observer",
            "an observer whose read fails falls back to the first leader that it saw",
            ElectionBug::ShowsThePast,
            "observers",
            "an_observer_never_goes_back",
        ),
    ]
}
