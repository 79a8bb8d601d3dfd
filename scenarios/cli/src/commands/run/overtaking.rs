//! The failed runs that have completed before an earlier one.
//!
//! A sweep delivers its results in order, so it would lose these when it is cut short.

use std::cell::RefCell;

use steadfast_sim::Outcome;
use steadfast_sim::sweep::SeedResult;

/// Each run, and whether its plan is that of its seed. The sweep's own buffer bounds their number.
#[derive(Default)]
pub(super) struct Overtaking(RefCell<Vec<(SeedResult, bool)>>);

impl Overtaking {
    pub(super) fn completed(&self, result: &SeedResult, is_from_seed: bool) {
        if result.planned.run.report.outcome != Outcome::Passed {
            self.0.borrow_mut().push((result.clone(), is_from_seed));
        }
    }

    pub(super) fn delivered(&self, result: &SeedResult) {
        self.0.borrow_mut().retain(|(other, _)| other != result);
    }

    pub(super) fn into_undelivered(self) -> Vec<(SeedResult, bool)> {
        self.0.into_inner()
    }
}
