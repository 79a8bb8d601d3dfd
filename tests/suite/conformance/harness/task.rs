//! A task wrapper that reports polls and completion to the journal.

use std::future::Future;
use std::panic::Location;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use steadfast::Label;
use steadfast::runtime::{Clock, Identity};
use steadfast_sim::trace::{TaskEvent, TaskId};

use super::journal::Journal;

/// Task counters and the task being polled. With several threads, only the counters are
/// meaningful.
#[derive(Default)]
pub(crate) struct Tasks {
    started: AtomicU64,
    polls: AtomicU64,
    polled: AtomicU64,
}

impl Tasks {
    /// Returns the number of task polls so far.
    pub(crate) fn polls(&self) -> u64 {
        self.polls.load(Ordering::Relaxed)
    }
}

/// An instrumented task.
pub(crate) struct InstrumentedTask<R: Clock, F> {
    runtime: R,
    journal: Journal,
    id: TaskId,
    task: Option<Pin<Box<F>>>,
}

impl<R: Clock + Identity, F: Future<Output = ()>> InstrumentedTask<R, F> {
    /// Wraps a task that is about to be spawned.
    pub(crate) fn new(
        runtime: R,
        journal: Journal,
        name: Label,
        location: &Location<'_>,
        task: F,
    ) -> Self {
        let tasks = journal.tasks();
        let id = |ordinal| TaskId {
            node: runtime.node(),
            incarnation: runtime.incarnation(),
            ordinal,
        };
        let owner = tasks.polled.load(Ordering::Relaxed);
        let new = id(tasks.started.fetch_add(1, Ordering::Relaxed) + 1);
        let spawned = TaskEvent::Spawned {
            task: new,
            owner: (owner != 0).then(|| id(owner)),
            name,
            place: format!("{}:{}", location.file(), location.line()).into(),
        };
        journal.write_task(runtime.now(), spawned);
        Self {
            runtime,
            journal,
            id: new,
            task: Some(Box::pin(task)),
        }
    }
}

impl<R: Clock, F: Future<Output = ()>> InstrumentedTask<R, F> {
    /// Polls the task.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(task) = &mut self.task else {
            return Poll::Ready(());
        };
        let tasks = self.journal.tasks();
        tasks.polls.fetch_add(1, Ordering::Relaxed);
        let outer = tasks.polled.swap(self.id.ordinal, Ordering::Relaxed);
        // Core's tasks catch their panics, so this poll does not unwind.
        let polled = task.as_mut().poll(context);
        tasks.polled.store(outer, Ordering::Relaxed);
        if polled.is_ready() {
            self.record_exit("returned");
        }
        polled
    }
}

impl<R: Clock, F> InstrumentedTask<R, F> {
    fn record_exit(&mut self, end: &str) {
        if self.task.take().is_some() {
            let task = self.id;
            let end = end.into();
            let ended = TaskEvent::Ended { task, end };
            self.journal.write_task(self.runtime.now(), ended);
        }
    }
}

impl<R: Clock, F> Drop for InstrumentedTask<R, F> {
    fn drop(&mut self) {
        self.record_exit("aborted");
    }
}
