//! A bounded stream of tasks.

use std::collections::VecDeque;
use std::fmt;
use std::iter::Fuse;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context as PollContext, Poll};

use super::error::{StreamOptionsError, TaskError};
use super::handle::TaskSupervisorRef;
use super::options::{OnTimeout, StreamOptions, TaskSpec};
use super::task::Task;
use crate::failure::Unread;
use crate::process::Context;
use crate::runtime::audit::Owner;
use crate::runtime::{Clock as _, Timestamp};
use crate::supervision::ShutdownPolicy;

/// The task for one input of a stream failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamError<I> {
    /// The cause of the failure.
    pub error: TaskError,
    /// The input, if [`StreamOptions::keep_inputs`] is set.
    pub input: Option<I>,
}

impl<I> fmt::Display for StreamError<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

impl<I: fmt::Debug> std::error::Error for StreamError<I> {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.error.source()
    }
}

type Item<I, T> = Result<T, StreamError<I>>;

/// The task of one input, or its result.
struct Slot<I, T> {
    input: Option<I>,
    state: State<T>,
    _owner: Option<Owner>,
}

enum State<T> {
    Running { task: Task<T>, limit: Timeout },
    Done(Unread<Result<T, TaskError>>),
}

/// The timeout state of a running task.
enum Timeout {
    At(Timestamp),
    /// The task timed out and is being killed. The error is its result.
    Elapsed(TaskError),
}

/// A stream that runs a task for each input with bounded concurrency and yields the
/// results. Created by [`TaskSupervisorRef::stream`].
///
/// Tasks start only while [`next`](Self::next) is awaited, but keep running between calls.
/// At most `max_concurrency` exist at any time, including those being killed. Dropping the
/// stream stops its tasks, and reports the failures that it has not yielded as incidents.
#[must_use = "a stream does nothing unless `next` is awaited"]
pub struct TaskStream<'a, Inputs: Iterator, W, T> {
    tasks: TaskSupervisorRef,
    caller: &'a Context,
    inputs: Fuse<Inputs>,
    options: StreamOptions<Inputs::Item>,
    linked: bool,
    work: Arc<W>,
    /// The tasks and the results that have not been yielded, in the order of their inputs.
    slots: VecDeque<Slot<Inputs::Item, T>>,
    /// The number of slots that are [`State::Running`].
    running: usize,
    finished: bool,
}

impl<'a, Inputs, W, F, T> TaskStream<'a, Inputs, W, T>
where
    Inputs: Iterator,
    Inputs::Item: Send + 'static,
    T: Send + 'static,
    W: Fn(Context, Inputs::Item) -> F + Send + Sync + 'static,
    F: Future<Output = T> + Send + 'static,
{
    pub(super) fn new(
        tasks: TaskSupervisorRef,
        caller: &'a Context,
        inputs: Inputs,
        options: StreamOptions<Inputs::Item>,
        linked: bool,
        work: W,
    ) -> Result<Self, StreamOptionsError> {
        options.check()?;
        Ok(Self {
            tasks,
            caller,
            inputs: inputs.fuse(),
            options,
            linked,
            work: Arc::new(work),
            slots: VecDeque::new(),
            running: 0,
            finished: false,
        })
    }

    /// Returns the next result, or `None` if the stream is exhausted.
    ///
    /// # Errors
    ///
    /// Yields [`TaskError::TimedOut`] if a task timed out, [`TaskError::Exited`] if it
    /// failed, and [`TaskError::NotStarted`] if the task supervisor rejected it. The stream
    /// continues after an error, except after a timeout under [`OnTimeout::Exit`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no result and stops no task.
    pub async fn next(&mut self) -> Option<Result<T, StreamError<Inputs::Item>>> {
        while !self.finished {
            self.fill();
            if let Some(item) = self.take_item() {
                return Some(item);
            }
            if self.slots.is_empty() {
                self.finished = true;
                break;
            }
            if self.progress().await == Wakeup::TimedOut
                && let Some(item) = self.handle_timeouts()
            {
                return Some(item);
            }
        }
        None
    }

    /// Starts as many tasks as the bounds allow.
    fn fill(&mut self) {
        while self.running < self.options.max_concurrency
            && self.slots.len() - self.running < self.options.waiting_max
        {
            let Some(input) = self.inputs.next() else {
                return;
            };
            let slot = self.start(input);
            if matches!(slot.state, State::Running { .. }) {
                self.running += 1;
            }
            self.slots.push_back(slot);
        }
    }

    fn start(&self, input: Inputs::Item) -> Slot<Inputs::Item, T> {
        let options = &self.options;
        let kept = options.clone_input.map(|clone_input| clone_input(&input));
        let work = self.work.clone();
        let spec = TaskSpec::new(options.name.clone());
        let body = move |context| async move { work(context, input).await };
        let started = self
            .tasks
            .shared()
            .and_then(|shared| Task::start(shared, self.caller, spec, self.linked, body));
        let deadline = self.caller.runtime().now() + options.timeout;
        let owner = started.as_ref().ok().map(|task| task.owner("stream"));
        let state = match started {
            Ok(task) => State::Running {
                task,
                limit: Timeout::At(deadline),
            },
            Err(rejected) => State::Done(Unread::new(Err(rejected.into()))),
        };
        Slot {
            input: kept,
            state,
            _owner: owner,
        }
    }

    /// Takes the next result.
    fn take_item(&mut self) -> Option<Item<Inputs::Item, T>> {
        let index = if self.options.ordered {
            self.slots.front()?.is_done().then_some(0)?
        } else {
            self.slots.iter().position(Slot::is_done)?
        };
        let Slot { input, state, .. } = self.slots.remove(index)?;
        match state {
            State::Done(result) => {
                Some(result.read().map_err(|error| StreamError { error, input }))
            }
            State::Running { .. } => None,
        }
    }

    /// Waits until a task exits or times out.
    async fn progress(&mut self) -> Wakeup {
        let deadline = self.slots.iter().filter_map(Slot::deadline).min();
        let runtime = self.caller.runtime();
        let mut timer = pin!(async {
            match deadline {
                Some(deadline) => runtime.sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        });
        std::future::poll_fn(|context| {
            let mut exited = 0;
            for slot in &mut self.slots {
                let has_exited = slot.poll(context);
                if has_exited {
                    exited += 1;
                }
            }
            if exited > 0 {
                self.running -= exited;
                return Poll::Ready(Wakeup::Exited);
            }
            timer.as_mut().poll(context).map(|()| Wakeup::TimedOut)
        })
        .await
    }

    /// Handles tasks that have timed out. Returns the final item if that terminates the
    /// stream.
    fn handle_timeouts(&mut self) -> Option<Item<Inputs::Item, T>> {
        let now = self.caller.runtime().now();
        let timeout = self.options.timeout;
        for slot in &mut self.slots {
            let (task, limit) = match &mut slot.state {
                State::Running { task, limit } => match limit {
                    Timeout::At(deadline) if *deadline <= now => (task, limit),
                    Timeout::At(_) | Timeout::Elapsed(_) => continue,
                },
                State::Done(_) => continue,
            };
            let failure = task.timed_out(timeout);
            match self.options.on_timeout {
                OnTimeout::Kill => {
                    *limit = Timeout::Elapsed(failure.into_error());
                    task.begin_stop(ShutdownPolicy::Brutal);
                }
                OnTimeout::Exit => {
                    let error = failure.error().clone();
                    let input = slot.input.take();
                    self.caller.exit(self.caller.id(), &failure.escalate());
                    self.finished = true;
                    self.slots.clear();
                    self.running = 0;
                    return Some(Err(StreamError { error, input }));
                }
            }
        }
        None
    }
}

/// The reason a wait completed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wakeup {
    Exited,
    TimedOut,
}

impl<I, T> Slot<I, T> {
    const fn is_done(&self) -> bool {
        matches!(self.state, State::Done(_))
    }

    const fn deadline(&self) -> Option<Timestamp> {
        match &self.state {
            State::Running {
                limit: Timeout::At(deadline),
                ..
            } => Some(*deadline),
            State::Running {
                limit: Timeout::Elapsed(_),
                ..
            }
            | State::Done(_) => None,
        }
    }

    /// Returns `true` if this slot's task completed during this poll.
    fn poll(&mut self, context: &mut PollContext<'_>) -> bool {
        let State::Running { task, limit } = &mut self.state else {
            return false;
        };
        let result = match limit {
            Timeout::At(_) => task.poll_result(context),
            // A late value is discarded; a failure is returned.
            Timeout::Elapsed(timed_out) => task.poll_stopped(context).map(|unread| {
                unread.map(|stopped| stopped.and_then(|_late| Err(timed_out.clone())))
            }),
        };
        match result {
            Poll::Ready(result) => {
                self.state = State::Done(result);
                true
            }
            Poll::Pending => false,
        }
    }
}

impl<Inputs: Iterator, W, T> fmt::Debug for TaskStream<'_, Inputs, W, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskStream")
            .field("running", &self.running)
            .field("waiting", &(self.slots.len() - self.running))
            .finish_non_exhaustive()
    }
}
