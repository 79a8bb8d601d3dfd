//! Makes the tasks of a host run in an [`Order`] other than madsim's uniform choice.
//!
//! A task runs with a waker of its own, which adds it to the host's queue. If madsim polls a task out of
//! turn, that only wakes the one whose turn it is.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker, ready};
use std::time::Duration;

use steadfast_base::__private::Mutex;
use steadfast_base::runtime::{BoxFuture, Clock as _};

use super::order::RunQueue;
use crate::plan::{Key, Order};
use crate::run::runtime::{NodeInstance, SimRuntime};

/// The schedule of one incarnation.
pub(crate) struct Schedule(Mutex<Tasks>);

struct Tasks {
    queue: RunQueue,
    /// madsim's wakers. A task without one has never been polled, and so is about to be.
    wakers: BTreeMap<u64, Waker>,
}

impl Schedule {
    /// Returns `None` for the uniform choice, which madsim makes by itself.
    pub(crate) fn new(order: Order, key: Key) -> Option<Arc<Self>> {
        if order == Order::Uniform {
            return None;
        }
        let tasks = Tasks {
            queue: RunQueue::new(order, key),
            wakers: BTreeMap::new(),
        };
        Some(Arc::new(Self(Mutex::new(tasks))))
    }

    /// Changes the queue, and then makes madsim poll the task whose turn it is.
    fn pass_turn(&self, change: impl FnOnce(&mut Tasks)) {
        let mut tasks = self.0.lock();
        change(&mut tasks);
        let next = tasks.queue.choose();
        let waker = next.and_then(|next| tasks.wakers.get(&next).cloned());
        drop(tasks);
        waker.into_iter().for_each(Waker::wake);
    }
}

/// The waker of a scheduled task.
struct Enqueue {
    schedule: Weak<Schedule>,
    number: u64,
}

impl Wake for Enqueue {
    fn wake(self: Arc<Self>) {
        let Some(schedule) = self.schedule.upgrade() else {
            return;
        };
        // The choice waits for madsim's next poll, because the same event may wake further tasks.
        let mut tasks = schedule.0.lock();
        tasks.queue.wake(self.number);
        let waker = tasks.wakers.get(&self.number).cloned();
        drop(tasks);
        waker.into_iter().for_each(Waker::wake);
    }
}

/// The place of a task in the schedule of its host.
pub(super) struct Scheduled {
    schedule: Arc<Schedule>,
    number: u64,
    waker: Waker,
    stall: Option<BoxFuture<'static, ()>>,
}

impl Scheduled {
    pub(super) fn new(schedule: &Arc<Schedule>) -> Self {
        let number = schedule.0.lock().queue.add();
        let enqueue = Enqueue {
            schedule: Arc::downgrade(schedule),
            number,
        };
        Self {
            schedule: schedule.clone(),
            number,
            waker: Arc::new(enqueue).into(),
            stall: None,
        }
    }

    /// Calls `poll` if it is the task's turn. `context` is madsim's.
    pub(super) fn poll(
        &mut self,
        instance: &Arc<NodeInstance>,
        context: &Context<'_>,
        poll: impl FnOnce(&mut Context<'_>) -> Poll<()>,
    ) -> Poll<()> {
        let number = self.number;
        let mut tasks = self.schedule.0.lock();
        (tasks.wakers.entry(number)).or_insert_with(|| context.waker().clone());
        if tasks.queue.choose() != Some(number) {
            drop(tasks);
            self.schedule.pass_turn(|_| {});
            return Poll::Pending;
        }
        let now = Duration::from_nanos(instance.shared.now());
        let delay = tasks.queue.begin_poll(number, now);
        drop(tasks);
        if let Some(delay) = delay {
            self.stall = Some(Box::pin(SimRuntime(instance.clone()).sleep(delay)));
        }
        let polled = self.poll_after_stall(poll);
        self.schedule
            .pass_turn(|tasks| tasks.queue.end_poll(number));
        polled
    }

    fn poll_after_stall(&mut self, poll: impl FnOnce(&mut Context<'_>) -> Poll<()>) -> Poll<()> {
        let context = &mut Context::from_waker(&self.waker);
        if let Some(stall) = &mut self.stall {
            ready!(stall.as_mut().poll(context));
            self.stall = None;
        }
        poll(context)
    }
}

impl Drop for Scheduled {
    fn drop(&mut self) {
        // The waker must be dropped outside the lock.
        let mut waker = None;
        self.schedule.pass_turn(|tasks| {
            tasks.queue.remove(self.number);
            waker = tasks.wakers.remove(&self.number);
        });
    }
}
