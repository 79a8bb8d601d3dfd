//! Switches between tasks at operations of tokio that are ready.
//!
//! On a runtime with several threads, another task can run between any two operations of a poll. A
//! simulated node has one thread, so the task must yield for that. It does when its cooperative budget
//! has run out, and so some polls begin with little or none.
//!
//! A lock is acquired before the budget is checked, so its task yields while holding it. The others then
//! queue up, and get the lock before that task can take it again.
//!
//! Unlike a thread that loses its core, a task can notice that it yields. `search::confirmation` discards
//! the failures that follow from this.
//!
//! Rejected: wrappers of `tokio::sync` that yield before each acquisition. A task could notice that too,
//! and their types would differ from tokio's.

use std::cell::Cell;
use std::task::{Context, Poll, Waker};

use tokio::task::coop::{self, RestoreOnPending};

use crate::plan::{Key, Preemption};

/// The number of a task's first polls, in which most races are decided.
const EARLY_POLLS: u64 = 8;

/// The mean number of polls for each one with a small budget, among the early and the later polls.
const EARLY_PERIOD: u64 = 2;
const LATE_PERIOD: u64 = 16;

/// The largest of the small budgets.
const UNITS_MAX: u64 = 3;

/// The number of operations that one poll completes in place, which is the size of tokio's budget.
const IN_PLACE_MAX: usize = 128;

thread_local! {
    /// Whether the running poll has a small budget, after which other tasks may run.
    static IS_SWITCHING: Cell<bool> = const { Cell::new(false) };
}

/// Returns `true` if the running task must yield only because it is preempted. On a real runtime, it
/// would still have a budget.
#[must_use]
pub fn is_preempted() -> bool {
    IS_SWITCHING.get() && !coop::has_budget_remaining()
}

/// The small budget of one poll. Dropping it restores the task's own.
struct Switch {
    _limit: Option<RestoreOnPending>,
}

impl Switch {
    fn after(units: usize) -> Self {
        IS_SWITCHING.set(true);
        Self {
            _limit: limit_budget(units),
        }
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        IS_SWITCHING.set(false);
    }
}

/// Polls one task, and makes it yield as its plan requires.
#[derive(Debug)]
pub(super) struct Preemptor {
    preemption: Preemption,
    budgets: Budgets,
    /// Whether the last poll in place has yielded, and so has woken the task.
    has_yielded: bool,
}

impl Preemptor {
    pub(super) const fn new(preemption: Preemption, key: Key) -> Self {
        let budgets = Budgets::new(key);
        Self {
            preemption,
            budgets,
            has_yielded: false,
        }
    }

    /// Calls `poll`, which must run within a task of tokio.
    pub(super) fn poll<T>(&mut self, mut poll: impl FnMut() -> Poll<T>) -> Poll<T> {
        match self.preemption {
            Preemption::Never => poll(),
            Preemption::Switching => {
                let _switch = self.budgets.next_budget().map(Switch::after);
                poll()
            }
            Preemption::InPlace => self.poll_in_place(poll),
        }
    }

    /// Polls without a budget, and then with one unit for as long as the task uses it.
    fn poll_in_place<T>(&mut self, mut poll: impl FnMut() -> Poll<T>) -> Poll<T> {
        // If the poll that a yield causes yielded too, a task that waits would never sleep.
        let mut units = usize::from(std::mem::take(&mut self.has_yielded));
        for _ in 0..IN_PLACE_MAX {
            let _limit = limit_budget(units);
            let polled = poll();
            if polled.is_ready() || coop::has_budget_remaining() {
                return polled;
            }
            self.has_yielded = true;
            units = 1;
        }
        Poll::Pending
    }
}

/// Decides which polls of one task have a small budget.
#[derive(Debug)]
struct Budgets {
    key: Key,
    polls: u64,
    /// Whether the previous poll had one.
    was_limited: bool,
}

impl Budgets {
    const fn new(key: Key) -> Self {
        Self {
            key,
            polls: 0,
            was_limited: false,
        }
    }

    /// Returns the number of operations after which the next poll must yield, if it is limited.
    fn next_budget(&mut self) -> Option<usize> {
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

/// Consumes the cooperative budget of the running task, except for `units`. Returns a guard that
/// restores it.
fn limit_budget(units: usize) -> Option<RestoreOnPending> {
    // tokio does not expose the size of a budget, only that it fits into a byte. Dropping a unit that has
    // made no progress restores the budget from before it was taken.
    let context = &mut Context::from_waker(Waker::noop());
    let mut taken = Vec::new();
    while taken.len() < usize::from(u8::MAX)
        && coop::has_budget_remaining()
        && let Poll::Ready(unit) = coop::poll_proceed(context)
    {
        taken.push(unit);
    }
    for _ in 0..units {
        drop(taken.pop());
    }
    let mut taken = taken.into_iter();
    let first = taken.next();
    taken.for_each(|unit| unit.made_progress());
    first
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
                let limit = limit_budget(units);
                let mut completed = 0;
                while coop::has_budget_remaining() {
                    coop::consume_budget().await;
                    completed += 1;
                }
                drop(limit);
                assert!(coop::has_budget_remaining());
                completed
            });
            assert_eq!(completed, units);
        }
    }

    #[test]
    fn poll_after_a_limited_one_can_make_progress() {
        let mut task = Budgets::new(Key::new(0, "preemptions"));
        let budgets = Vec::from_iter((0..10_000).map(|_| task.next_budget()));
        assert!(budgets.contains(&Some(0)) && budgets.contains(&Some(3)));
        for [earlier, later] in budgets.array_windows() {
            assert!(earlier.is_none() || *later != Some(0));
        }
    }
}
