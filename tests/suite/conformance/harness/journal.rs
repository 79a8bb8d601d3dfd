//! An ordered, timestamped log of the events that core emits.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use steadfast::event::{Event, ProcessEvent, SupervisionEvent};
use steadfast::process::{ExitReason, ProcessId};
use steadfast::runtime::{Incarnation, NodeId, Timestamp};
use steadfast_sim::trace::render::{Options, render};
use steadfast_sim::trace::{NodeEvent, Record, RunEvent, TaskEvent, TraceEvent};

use super::task::Tasks;

/// A timestamped event.
#[derive(Debug, Clone)]
pub(crate) struct JournalEntry {
    /// The emission time, on the node's clock.
    pub(crate) at: Timestamp,
    /// The event.
    pub(crate) event: Event,
}

impl JournalEntry {
    /// Returns the process and its path if this is a spawn event.
    pub(crate) fn spawned(&self) -> Option<(ProcessId, &str)> {
        let Event::Process(ProcessEvent::Spawned { process, path, .. }) = &self.event else {
            return None;
        };
        Some((*process, path.as_str()))
    }

    /// Returns the process and reason if this is an exit event.
    pub(crate) const fn exited(&self) -> Option<(ProcessId, &ExitReason)> {
        if let Event::Process(ProcessEvent::Exited { process, reason }) = &self.event {
            Some((*process, reason))
        } else {
            None
        }
    }

    /// Returns the event if it is a supervision event.
    pub(crate) const fn supervision(&self) -> Option<&SupervisionEvent> {
        if let Event::Supervision(event) = &self.event {
            Some(event)
        } else {
            None
        }
    }
}

/// A journal position: the number of preceding events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Mark(pub(super) usize);

/// A recorded task event.
struct TaskEntry {
    /// The number of core events that precede it.
    index: usize,
    at: Timestamp,
    event: TaskEvent,
}

#[derive(Default)]
struct State {
    written: u64,
    entries: Vec<JournalEntry>,
    tasks: Vec<TaskEntry>,
    readers: Vec<Waker>,
}

/// Records events and wakes waiters. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Journal {
    state: Arc<Mutex<State>>,
    tasks: Arc<Tasks>,
    only_counts: bool,
}

impl Journal {
    /// Creates a journal that only counts, for cases with many events.
    pub(crate) fn only_counts() -> Self {
        Self {
            only_counts: true,
            ..Self::default()
        }
    }

    /// Returns the number of events written.
    pub(crate) fn event_count(&self) -> u64 {
        self.lock().written
    }

    /// Returns the task statistics.
    pub(crate) fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    /// Records a task event.
    pub(crate) fn write_task(&self, at: Timestamp, event: TaskEvent) {
        if self.only_counts {
            return;
        }
        let mut state = self.lock();
        let index = state.entries.len();
        state.tasks.push(TaskEntry { index, at, event });
    }

    /// Records an event.
    pub(crate) fn write(&self, at: Timestamp, event: Event) {
        let readers = {
            let mut state = self.lock();
            state.written += 1;
            if self.only_counts {
                return;
            }
            state.entries.push(JournalEntry { at, event });
            std::mem::take(&mut state.readers)
        };
        for waker in readers {
            waker.wake();
        }
    }

    /// Returns the current end of the journal.
    pub(crate) fn mark(&self) -> Mark {
        Mark(self.lock().entries.len())
    }

    /// Calls `find` with the events before `mark`.
    pub(crate) fn read_before<T>(&self, mark: Mark, find: impl FnOnce(&[JournalEntry]) -> T) -> T {
        find(&self.lock().entries[..mark.0])
    }

    /// Calls `find` with the events since `mark`.
    pub(crate) fn read<T>(&self, mark: Mark, find: impl FnOnce(&[JournalEntry]) -> T) -> T {
        find(&self.lock().entries[mark.0..])
    }

    /// Returns `Ready` if `find` finds a value in the events since `mark`. Otherwise wakes
    /// the task at the next event.
    pub(crate) fn poll_for<T>(
        &self,
        mark: Mark,
        find: impl FnOnce(&[JournalEntry]) -> Option<T>,
        context: &Context<'_>,
    ) -> Poll<T> {
        let mut state = self.lock();
        if let Some(found) = find(&state.entries[mark.0..]) {
            return Poll::Ready(found);
        }
        let is_current = |reader: &Waker| reader.will_wake(context.waker());
        if !state.readers.iter().any(is_current) {
            state.readers.push(context.waker().clone());
        }
        Poll::Pending
    }

    /// Converts the events to a single-node trace whose graceful shutdown began at
    /// `stopping` and has finished.
    pub(crate) fn records(&self, stopping: Mark) -> Vec<Record> {
        const NODE: NodeId = NodeId(1);
        let incarnation = Incarnation(1);
        let state = self.lock();
        let last = state.entries.last();
        let last = last.map_or(Timestamp::ZERO, |entry| entry.at);
        let mut tasks = state.tasks.iter().peekable();
        let started = TraceEvent::Node(NodeEvent::Started { incarnation });
        let mut events = vec![(Timestamp::ZERO, started)];
        for index in 0..=state.entries.len() {
            if index == stopping.0 {
                let now = events.last().map_or(last, |(at, _)| *at);
                let stopping = NodeEvent::Stopping { incarnation };
                events.push((now, TraceEvent::Node(stopping)));
            }
            while let Some(task) = tasks.next_if(|task| task.index <= index) {
                events.push((task.at, TraceEvent::Task(task.event.clone())));
            }
            if let Some(entry) = state.entries.get(index) {
                events.push((entry.at, TraceEvent::Core(entry.event.clone())));
            }
        }
        let orderly = true;
        let stopped = NodeEvent::Stopped {
            incarnation,
            orderly,
        };
        events.push((last, TraceEvent::Node(stopped)));
        events.push((last, TraceEvent::Run(RunEvent::Finished)));
        let records = events.into_iter().enumerate();
        let records = records.map(|(index, (at, event))| Record {
            index: index as u64,
            time: at.0,
            node: Some(NODE),
            event,
        });
        records.collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Display for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let records = self.records(self.mark());
        f.write_str(&last_lines(&records))
    }
}

/// Renders the tail of a trace for a failure message.
pub(crate) fn last_lines(records: &[Record]) -> String {
    const SHOWN: usize = 60;
    let text = render(records, Options::STORY);
    let lines: Vec<_> = text.lines().collect();
    let hidden = lines.len().saturating_sub(SHOWN);
    let shown = lines[hidden..].join("\n");
    format!("after {hidden} other lines:\n{shown}\n")
}
