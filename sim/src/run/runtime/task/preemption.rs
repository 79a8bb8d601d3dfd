//! Switches between tasks at operations of tokio that are ready.
//!
//! On a runtime with several threads, another task can run between any two operations of a poll. A
//! simulated node has one thread, so the task must yield for that. It does when its cooperative budget
//! has run out, and so some polls begin with little or none. tokio's own tasks do too, because one that
//! runs right after its waker inherits the rest of that task's budget, which is at least one unit.
//!
//! A lock is acquired before the budget is checked, so its task yields while holding it. The others then
//! queue up, and get the lock before that task can take it again.
//!
//! Rejected: wrappers of `tokio::sync` that yield before each acquisition. Their types would differ from
//! tokio's, and unlike an exhausted budget, their yield would make `select!` and `timeout` cancel a future
//! that is ready.

use std::task::{Context, Poll, Waker};

use tokio::task::coop;

use crate::plan::Key;

/// The number of a task's first polls, in which most races are decided.
const EARLY_POLLS: u64 = 8;

/// The mean number of polls for each one with a small budget, among the early and the later polls.
const EARLY_PERIOD: u64 = 2;
const LATE_PERIOD: u64 = 16;

/// The largest of the small budgets.
const UNITS_MAX: u64 = 3;

/// Decides which polls of one task have a small budget.
#[derive(Debug)]
pub(super) struct Preemptions {
    key: Key,
    polls: u64,
    /// Whether the previous poll had one.
    was_limited: bool,
}

impl Preemptions {
    pub(super) const fn new(key: Key) -> Self {
        Self {
            key,
            polls: 0,
            was_limited: false,
        }
    }

    /// Returns the number of operations after which the next poll must yield, if it is limited.
    pub(super) fn next_budget(&mut self) -> Option<usize> {
        self.polls += 1;
        let key = self.key.with(self.polls);
        let period = if self.polls <= EARLY_POLLS {
            EARLY_PERIOD
        } else {
            LATE_PERIOD
        };
        // The operation at which the task has yielded must now complete.
        let units_min = u64::from(self.was_limited);
        self.was_limited = key.below(period) == 0;
        let units = units_min + key.with_text("units").below(UNITS_MAX + 1 - units_min);
        self.was_limited.then_some(units as usize)
    }
}

/// Consumes the cooperative budget of the running task, except for `units`.
pub(super) fn limit_budget(units: usize) {
    // tokio does not expose the size of a budget, only that it fits into a byte.
    let context = &mut Context::from_waker(Waker::noop());
    let mut taken = Vec::new();
    while taken.len() < usize::from(u8::MAX)
        && coop::has_budget_remaining()
        && let Poll::Ready(unit) = coop::poll_proceed(context)
    {
        taken.push(unit);
    }
    let mut returned = taken.split_off(taken.len().saturating_sub(units));
    taken.iter().for_each(coop::RestoreOnPending::made_progress);
    // Dropping a unit restores the budget from before it was taken, so the oldest must be last.
    returned.reverse();
    drop(returned);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limited_budget_has_exactly_the_given_units() {
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        let runtime = runtime.unwrap();
        for units in 0..=3 {
            let completed = runtime.block_on(async {
                limit_budget(units);
                let mut completed = 0;
                while coop::has_budget_remaining() {
                    coop::consume_budget().await;
                    completed += 1;
                }
                completed
            });
            assert_eq!(completed, units);
        }
    }

    #[test]
    fn poll_after_a_limited_one_can_make_progress() {
        let mut preemptions = Preemptions::new(Key::new(0, "preemptions"));
        let budgets = Vec::from_iter((0..10_000).map(|_| preemptions.next_budget()));
        assert!(budgets.contains(&Some(0)) && budgets.contains(&Some(3)));
        for [earlier, later] in budgets.array_windows() {
            assert!(earlier.is_none() || *later != Some(0));
        }
    }
}
