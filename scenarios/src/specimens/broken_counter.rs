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
            "a counter uses a non-atomic read-modify-write, so concurrent increments are lost",
            CounterBug::WritesWhatItRead,
        ),
        counter(
            "increment_counted_twice",
            "an indeterminate increment is retried and may be applied twice",
            CounterBug::AddsAgain,
        ),
    ]
}
