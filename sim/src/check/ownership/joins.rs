//! The rule for tasks that are awaited together, which form a *join*.
//!
//! Once the owner has read an error of a join, the errors of its other tasks are *secondary*. The owner
//! may drop those, whenever they occur, because they usually follow from the first. That ends when it
//! resumes the join: it awaits one of those tasks again, replaces the failed one or extends their set.

use std::collections::BTreeMap;

use steadfast_base::runtime::NodeId;

use super::Site;

/// The code that awaits a handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Waiter {
    Task(u64),
    /// Code outside the tracked tasks of this host, such as the `main` of a process.
    Untracked(NodeId),
}

/// Identifies the handles that are awaited together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Join {
    /// Those within the `select!`, `join!` or `try_join!` at this line. All iterations of a loop are one
    /// join, because a `select!` stops at the first ready branch and may not reach the others.
    ///
    /// Without a line, those that are pending outside these macros, as in a `try_join_all`.
    Awaited(Waiter, Option<u32>),
    /// Those in a `JoinSet` with this task.
    Set(u64),
}

/// The joins of a handle.
#[derive(Clone, Copy)]
struct Membership {
    join: Join,
    /// The join that it has left. A `JoinSet` or `FuturesUnordered` polls only the handle that is ready,
    /// so the others are still there.
    previous: Join,
    /// The number of all failures before its last poll.
    failures_before: u64,
}

/// The last error that the owner of a join has read.
struct Failure {
    number: u64,
    /// The site of the task that has returned the error, if a task has.
    site: Option<Site>,
}

/// The handles that have been awaited and still exist, by the numbers of their tasks.
#[derive(Default)]
pub(super) struct Joins {
    handles: BTreeMap<u64, Membership>,
    failed: BTreeMap<Join, Failure>,
    failures: u64,
    /// The time of the latest poll of a handle, and the handles that were polled then.
    polled_at: u64,
    polled: Vec<u64>,
    /// The time at which a handle last returned its result, and its join.
    last_result: Option<(u64, Join)>,
}

impl Joins {
    /// Records a poll of the handle of a task, which was spawned at `site`.
    pub(super) fn on_poll(&mut self, now: u64, number: u64, site: &Site, join: Join) {
        if self.handles.contains_key(&number) {
            self.resume(number);
        } else if let Join::Awaited(waiter, _) = join {
            // A new task from the site of a failed one replaces it.
            let joins = Join::Awaited(waiter, None)..=Join::Awaited(waiter, Some(u32::MAX));
            let is_replaced = |_: &Join, failure: &mut Failure| failure.site.as_ref() == Some(site);
            self.failed.extract_if(joins, is_replaced).for_each(drop);
        }
        self.add(number, join);
        if std::mem::replace(&mut self.polled_at, now) != now {
            self.polled.clear();
        }
        self.polled.push(number);
    }

    /// Records that a timeout has elapsed. It has just polled its future, which it now gives up.
    pub(super) fn on_timeout(&mut self, now: u64, waiter: Waiter) {
        if self.polled_at != now {
            return;
        }
        for number in &self.polled {
            let join = self.handles.get(number).map(|handle| handle.join);
            if join == Some(Join::Awaited(waiter, None)) {
                self.handles.remove(number);
            }
        }
    }

    /// Records that the owner waits for `member` again, or for the `JoinSet` that contains it.
    pub(super) fn resume(&mut self, member: u64) {
        if let Some(handle) = self.handles.get(&member)
            && self.is_secondary(handle)
        {
            self.failed.remove(&handle.join);
        }
    }

    /// Adds a handle to the `JoinSet` that contains `member`.
    pub(super) fn add_beside(&mut self, number: u64, member: u64) {
        if !self.handles.contains_key(&member) {
            self.add(member, Join::Set(member));
        }
        let set = self.handles[&member].join;
        self.failed.remove(&set);
        self.add(number, set);
    }

    /// Records that a handle has returned its result.
    pub(super) fn on_result(&mut self, now: u64, number: u64) {
        self.last_result = self.handles.get(&number).map(|handle| (now, handle.join));
    }

    /// Returns `true` if another handle in the same macro has just returned its result.
    pub(super) fn has_lost_select(&self, now: u64, number: u64) -> bool {
        self.handles.get(&number).is_some_and(|handle| {
            matches!(handle.join, Join::Awaited(_, Some(_)))
                && self.last_result == Some((now, handle.join))
        })
    }

    /// Records that the owner has read the error of a task, which was spawned at `site`.
    pub(super) fn on_error_read(&mut self, number: u64, site: &Site) {
        if let Some(&Membership { join, previous, .. }) = self.handles.get(&number) {
            self.fail(previous, Some(site));
            self.fail(join, Some(site));
        }
    }

    /// Records that the owner has read an error of a join.
    pub(super) fn fail(&mut self, join: Join, site: Option<&Site>) {
        self.failures += 1;
        let (number, site) = (self.failures, site.cloned());
        self.failed.insert(join, Failure { number, site });
    }

    /// Removes a handle. Returns `true` if an error of its task is secondary.
    pub(super) fn remove(&mut self, number: u64) -> bool {
        let handle = self.handles.remove(&number);
        handle.is_some_and(|handle| self.is_secondary(&handle))
    }

    fn add(&mut self, number: u64, join: Join) {
        let previous = match self.handles.get(&number) {
            Some(handle) if handle.join == join => handle.previous,
            Some(handle) => handle.join,
            None => join,
        };
        let membership = Membership {
            join,
            previous,
            failures_before: self.failures,
        };
        self.handles.insert(number, membership);
    }

    fn is_secondary(&self, handle: &Membership) -> bool {
        let failure = self.failed.get(&handle.join);
        failure.is_some_and(|failure| failure.number > handle.failures_before)
    }
}
