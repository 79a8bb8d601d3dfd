//! Runs openraft's tasks in one process.
//!
//! openraft spawns several tasks per read, which would be expensive as separate processes.
//! New tasks are polled first, and the others only when woken, in wake-up order.
//!
//! In production, other threads can run between any two of these polls. The simulator reaches those
//! interleavings by lowering the runner's budget. `FuturesUnordered` has no such budget, and would
//! poll all woken tasks in one step of a simulation.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};

use super::current_runtime::Work;
use crate::sync::Mutex;

/// The number of polls after which the runner yields to other tasks on its thread.
const POLL_BUDGET: usize = 64;

struct Queue {
    /// `false` once the runner has been dropped.
    open: bool,
    /// The number of the newest task.
    started: u64,
    /// Tasks that have not been polled.
    new: VecDeque<(u64, Work)>,
    /// Tasks that were woken.
    ready: VecDeque<Arc<TaskWaker>>,
    runner: Option<Waker>,
}

/// Starts tasks. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Tasks(Arc<Mutex<Queue>>);

/// Wakes one task.
struct TaskWaker {
    number: u64,
    /// Whether the task is in the ready queue.
    queued: AtomicBool,
    tasks: Weak<Mutex<Queue>>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        let was_queued = self.queued.swap(true, Ordering::AcqRel);
        if was_queued {
            return;
        }
        let Some(tasks) = self.tasks.upgrade() else {
            return;
        };
        let runner = {
            let mut queue = tasks.lock();
            queue.ready.push_back(self);
            queue.runner.take()
        };
        if let Some(runner) = runner {
            runner.wake();
        }
    }
}

impl Tasks {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Queue {
            open: true,
            started: 0,
            new: VecDeque::new(),
            ready: VecDeque::new(),
            runner: None,
        })))
    }

    /// Starts a task. If the process has exited, the task is dropped.
    pub(crate) fn start(&self, work: Work) {
        let (runner, rejected) = {
            let mut queue = self.0.lock();
            if queue.open {
                queue.started += 1;
                let number = queue.started;
                queue.new.push_back((number, work));
                (queue.runner.take(), None)
            } else {
                (None, Some(work))
            }
        };
        // Not under the lock: a task may start others when it is dropped.
        drop(rejected);
        if let Some(runner) = runner {
            runner.wake();
        }
    }

    /// Returns a future that runs all tasks. Dropping it drops them.
    pub(crate) fn run(&self) -> Runner {
        Runner {
            budget: POLL_BUDGET,
            tasks: self.clone(),
            running: BTreeMap::new(),
        }
    }
}

struct Task {
    work: Work,
    task_waker: Arc<TaskWaker>,
    waker: Waker,
}

/// Runs tasks. Never completes.
pub(crate) struct Runner {
    tasks: Tasks,
    /// See [`POLL_BUDGET`].
    pub(crate) budget: usize,
    running: BTreeMap<u64, Task>,
}

impl Runner {
    /// Returns the next task to poll. If there is none, registers `waker`.
    fn next(&mut self, waker: &Waker) -> Option<u64> {
        let mut queue = self.tasks.0.lock();
        if let Some((number, work)) = queue.new.pop_front() {
            let task_waker = Arc::new(TaskWaker {
                number,
                queued: AtomicBool::new(false),
                tasks: Arc::downgrade(&self.tasks.0),
            });
            let waker = Waker::from(task_waker.clone());
            let task = Task {
                work,
                task_waker,
                waker,
            };
            self.running.insert(number, task);
            return Some(number);
        }
        let Some(task_waker) = queue.ready.pop_front() else {
            queue.runner = Some(waker.clone());
            return None;
        };
        Some(task_waker.number)
    }
}

impl Future for Runner {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        for _ in 0..self.budget {
            let Some(number) = self.next(context.waker()) else {
                return Poll::Pending;
            };
            // A woken task may have completed since.
            let Some(task) = self.running.get_mut(&number) else {
                continue;
            };
            // The flag is cleared before the poll, so that a wakeup during it queues the task
            // again. A swap, unlike a store, acquires the writes of the wakers that found it set.
            task.task_waker.queued.swap(false, Ordering::AcqRel);
            let mut task_context = Context::from_waker(&task.waker);
            if task.work.as_mut().poll(&mut task_context).is_ready() {
                self.running.remove(&number);
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        let (new, ready) = {
            let mut queue = self.tasks.0.lock();
            queue.open = false;
            (
                std::mem::take(&mut queue.new),
                std::mem::take(&mut queue.ready),
            )
        };
        // Not under the lock: tasks may start others when they are dropped.
        drop((new, ready));
        self.running.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;

    fn poll(runner: &mut Runner) {
        let mut context = Context::from_waker(Waker::noop());
        assert!(Pin::new(runner).poll(&mut context).is_pending());
    }

    /// Records the polls and the latest waker of a task.
    #[derive(Default)]
    struct Probe {
        polls: AtomicUsize,
        waker: Mutex<Option<Waker>>,
    }

    /// Returns a task that completes when it is polled for the second time.
    fn twice(probe: &Arc<Probe>) -> Work {
        let probe = probe.clone();
        Box::pin(std::future::poll_fn(move |context| {
            *probe.waker.lock() = Some(context.waker().clone());
            match probe.polls.fetch_add(1, Ordering::Relaxed) {
                0 => Poll::Pending,
                _ => Poll::Ready(()),
            }
        }))
    }

    #[test]
    fn task_is_polled_only_when_woken() {
        let tasks = Tasks::new();
        let mut runner = tasks.run();
        let [one, other] = [Arc::default(), Arc::default()];
        tasks.start(twice(&one));
        tasks.start(twice(&other));
        poll(&mut runner);
        poll(&mut runner);
        let waker = other.waker.lock().clone().unwrap();
        waker.wake_by_ref();
        waker.wake_by_ref();
        poll(&mut runner);
        assert_eq!(one.polls.load(Ordering::Relaxed), 1);
        assert_eq!(other.polls.load(Ordering::Relaxed), 2);
        // Waking a completed task has no effect.
        waker.wake();
        poll(&mut runner);
        assert_eq!(runner.running.len(), 1);
    }

    #[test]
    fn task_started_by_another_task_runs() {
        let tasks = Tasks::new();
        let mut runner = tasks.run();
        let probe = Arc::default();
        let started = tasks.clone();
        let next = twice(&probe);
        tasks.start(Box::pin(async move { started.start(next) }));
        poll(&mut runner);
        assert_eq!(probe.polls.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn task_started_after_the_runner_exits_is_dropped() {
        let tasks = Tasks::new();
        let mut runner = tasks.run();
        let kept = Arc::new(());
        let hold = |kept: Arc<()>| -> Work {
            Box::pin(async move {
                std::future::pending::<()>().await;
                drop(kept);
            })
        };
        tasks.start(hold(kept.clone()));
        poll(&mut runner);
        tasks.start(hold(kept.clone()));
        drop(runner);
        tasks.start(hold(kept.clone()));
        assert_eq!(Arc::strong_count(&kept), 1);
    }
}
