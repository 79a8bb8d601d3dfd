//! The rule for tasks that are awaited together, as by `select!`, `try_join!` or a `JoinSet`.
//!
//! Once the owner has read the error of one, the errors of the others are *secondary*, unless it
//! awaits them again. It may drop those, whenever they occur: they usually follow from the first.
//!
//! Only polls are visible. The rule therefore omits a handle that a `select!` has never reached. It
//! includes one that has just lost a `select!` when the owner begins to await the failing task.

use steadfast::__private::collections::SortedMap;

/// Identifies the handles that are awaited together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Join {
    /// Those that one task polls at one instant, with no timeout elapsing in between.
    Poll {
        waiter: Option<u64>,
        at: u64,
        timeouts: u64,
    },
    /// Those in a `JoinSet` with this task.
    Set(u64),
}

/// The joins of a handle.
#[derive(Clone, Copy)]
struct Membership {
    latest: Join,
    /// A `select!` stops at the first ready handle, so its last poll may not reach the others.
    previous: Join,
}

/// The handles that have been awaited and still exist, by the numbers of their tasks.
#[derive(Default)]
pub(super) struct Joins {
    handles: SortedMap<u64, Membership>,
    /// The handles by their latest joins, except those whose errors are secondary.
    members: SortedMap<(Join, u64), ()>,
    /// The number of timeouts that have elapsed.
    pub(super) timeouts: u64,
}

impl Joins {
    fn add(&mut self, number: u64, latest: Join) {
        let previous = (self.handles.get(&number)).map_or(latest, |handle| handle.latest);
        self.handles.insert(number, Membership { latest, previous });
        self.members.remove(&(previous, number));
        self.members.insert((latest, number), ());
    }

    /// Records that `waiter` polls the handle of a task.
    pub(super) fn on_poll(&mut self, now: u64, number: u64, waiter: Option<u64>) {
        let (at, timeouts) = (now, self.timeouts);
        self.add(
            number,
            Join::Poll {
                waiter,
                at,
                timeouts,
            },
        );
    }

    /// Adds a handle to the `JoinSet` that contains `member`.
    pub(super) fn add_beside(&mut self, number: u64, member: u64) {
        if !self.handles.contains_key(&member) {
            self.add(member, Join::Set(member));
        }
        self.add(number, self.handles[&member].latest);
    }

    /// Records that the owner has read the error of a task.
    pub(super) fn on_error_read(&mut self, number: u64) {
        let Some(&Membership { latest, previous }) = self.handles.get(&number) else {
            return;
        };
        for join in [previous, latest] {
            let others = (join, 0)..=(join, u64::MAX);
            self.members.extract_if(others, |_, ()| true).for_each(drop);
        }
    }

    /// Removes a handle. Returns `true` if an error of its task is secondary.
    pub(super) fn remove(&mut self, number: u64) -> bool {
        let handle = self.handles.remove(&number);
        handle.is_some_and(|handle| self.members.remove(&(handle.latest, number)).is_none())
    }
}
