//! The rule for tasks that are awaited together, as by `select!`, `try_join!` or a `JoinSet`.
//!
//! Once the owner has read the error of one, the errors of the others are *secondary*, unless it
//! awaits them again, reads another result or extends their set. It may drop those, whenever they
//! occur: they usually follow from the first.
//!
//! Only polls are visible. The rule therefore omits a handle that a `select!` has never reached. It
//! includes one that the owner polls for the first time just before it awaits the failing task.

use std::collections::{BTreeMap, BTreeSet};

use super::Group;

/// Identifies the handles that are awaited together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Join {
    /// Those that one task polls at one instant, in one [period](Joins::period).
    Poll {
        waiter: Option<u64>,
        at: u64,
        period: u64,
        /// Whether they were polled before. An owner that turns from one task to another polls both at
        /// one instant too.
        is_repeated: bool,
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
    handles: BTreeMap<u64, Membership>,
    /// The joins whose last result was an error.
    failed: BTreeSet<Join>,
    /// The joins of the last error that each waiter has read, by the site of the failed task.
    last_failures: BTreeMap<(Option<u64>, Group), [Join; 2]>,
    /// The number of timeouts and errors read, each of which separates two joins.
    pub(super) period: u64,
}

impl Joins {
    fn add(&mut self, number: u64, latest: Join) {
        let previous = (self.handles.get(&number)).map_or(latest, |handle| handle.latest);
        self.handles.insert(number, Membership { latest, previous });
    }

    /// Records that `waiter` polls the handle of a task.
    pub(super) fn on_poll(&mut self, at: u64, number: u64, waiter: Option<u64>) {
        let join = Join::Poll {
            waiter,
            at,
            period: self.period,
            is_repeated: self.handles.contains_key(&number),
        };
        self.add(number, join);
    }

    /// Records the poll of a new task's handle. If it replaces a failed task of its site, the waiter
    /// goes on awaiting the other handles that it holds, as in a `FuturesUnordered`.
    pub(super) fn on_replacement(&mut self, waiter: Option<u64>, group: Group) {
        let joins = self.last_failures.remove(&(waiter, group));
        for join in joins.into_iter().flatten() {
            self.failed.remove(&join);
        }
    }

    /// Records that the owner waits for another result from the `JoinSet` that contains `member`.
    pub(super) fn on_set_poll(&mut self, member: u64) {
        if let Some(handle) = self.handles.get(&member) {
            self.failed.remove(&handle.latest);
        }
    }

    /// Adds a handle to the `JoinSet` that contains `member`.
    pub(super) fn add_beside(&mut self, number: u64, member: u64) {
        if !self.handles.contains_key(&member) {
            self.add(member, Join::Set(member));
        }
        let set = self.handles[&member].latest;
        self.failed.remove(&set);
        self.add(number, set);
    }

    /// Records that the owner has read the result of a task, with its site if that was an error.
    pub(super) fn on_read(&mut self, number: u64, failed: Option<&Group>) {
        let Some(&Membership { latest, previous }) = self.handles.get(&number) else {
            return;
        };
        if let Some(group) = failed {
            if let Join::Poll { waiter, .. } = latest {
                self.last_failures
                    .insert((waiter, group.clone()), [previous, latest]);
            }
            self.failed.extend([previous, latest]);
            self.period += 1;
        } else {
            self.failed.remove(&previous);
            self.failed.remove(&latest);
        }
    }

    /// Removes a handle. Returns `true` if an error of its task is secondary.
    pub(super) fn remove(&mut self, number: u64) -> bool {
        let handle = self.handles.remove(&number);
        handle.is_some_and(|handle| self.failed.contains(&handle.latest))
    }
}
