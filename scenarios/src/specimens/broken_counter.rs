//! Counters with one planted bug each.

use super::specimen;
use super::specimen::{CaughtBy, Specimen};
use crate::catalogue::counters::scenario;
use crate::coordination::{CounterBug, CounterImpl};

pub(super) fn specimens() -> Vec<Specimen> {
    let counter = |name, story, bug| {
        let implementation = CounterImpl::Broken(bug);
        // Which bound is violated depends on the sign of the increment.
        specimen(
            scenario(name, story, implementation),
            CaughtBy::Checker("counter_bounds"),
        )
    };
    vec![
        counter(
            "lost_increment",
            "a counter is read and then written, so that of two who add at once one is lost",
            CounterBug::WritesWhatItRead,
        ),
        counter(
            "increment_counted_twice",
            "an addition that may have happened is made again",
            CounterBug::AddsAgain,
        ),
    ]
}
