//! A program's use of tasks, whose bodies are programs too.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{Context, ExitReason, ProcessId};
use steadfast::runtime::{BoxFuture, Clock as _};
use steadfast::supervision::ShutdownPolicy;
use steadfast::supervision::tasks::{
    LateTasks, OnTimeout, StartTaskError, StreamOptions, Task, TaskError, TaskSpec, TaskStream,
    TaskSupervisorRef, WaitMany, Waited, wait_many,
};
use steadfast_sim::check::Obligation;

use super::outcomes::{Act, Fact};
use super::process::{self, Guard, Program};
use super::timing::limit;
use super::{Group, fork, specs};
use crate::common::{EXPECTED_ERRORS, ensure, invariants};

invariants! {
    RECORDS_CALLER = "a task knows for whom it works": "a task records its caller";
    EXPECTED_RESULT = "a task ends as it must": "a task has the expected result";
    TASK_LISTED = "a task is listed": "a running task is listed";
    RESULT_ONCE = "a result is returned once": "a task's result is returned once";
    NO_EARLY_TIMEOUT = "a task has its time": "a task does not time out early";
    REJECTED_AT_LIMIT = "tasks are refused only if there are too many":
        "a task is rejected only at the task limit";
    WITHIN_TASK_LIMIT = "there are no more tasks than allowed":
        "the number of tasks stays within the limit";
    WAIT_REACHES_COUNT = "enough tasks are waited for":
        "a wait returns at the requested count or the timeout";
    UNFINISHED_POLICY = "late tasks are dealt with as asked":
        "unfinished tasks are handled according to the policy";
    STREAM_WITHIN_LIMIT = "a stream keeps to its bound":
        "a task stream stays within its concurrency limit";
    STREAM_COMPLETE = "a stream gives every result": "a task stream yields every result";
    STREAM_ORDERED = "a stream gives each result in its place":
        "a task stream yields results in the requested order";
    pub(crate) SIGNAL_NEEDS_LINK = "only the failure of a linked task sends a signal";
}

pub(super) type Handle = Task<Guard>;

/// Returns the time within which a process must exit, unless its policy has none.
const fn exit_limit(policy: ShutdownPolicy) -> Option<Duration> {
    match policy {
        ShutdownPolicy::Brutal => Some(Duration::ZERO),
        ShutdownPolicy::Timeout(limit) => Some(limit),
        ShutdownPolicy::Infinite => None,
    }
}

impl Group {
    pub(super) fn owe_exit(&self, task: ProcessId, policy: ShutdownPolicy) {
        if let Some(limit) = exit_limit(policy) {
            let exit = Obligation::new(format!("{task} exits")).within(limit);
            self.runtime.owe(exit.unless_process_exits(task));
        }
    }
}

fn check_caller(task: &Context, caller: ProcessId) {
    ensure!(task, task.callers().first() == Some(&caller), RECORDS_CALLER:
        "`callers` of {} does not begin with {caller}", task.id());
}

fn work(context: Context, group: Arc<Group>, caller: ProcessId) -> BoxFuture<'static, Guard> {
    check_caller(&context, caller);
    Box::pin(async move {
        let creator = context.id();
        let mut is_armed = false;
        if let Some(mut program) = Program::new(context, group.clone()).await {
            program.run().await;
            is_armed = group.has_bad_values && program.rng.chance(0.5);
        }
        group.state.lock().returned.push(creator);
        Guard {
            group,
            creator,
            is_value: true,
            is_armed,
        }
    })
}

impl Program {
    /// Starts a task, and returns its handle if it has one.
    fn start_task(&mut self) -> Option<Handle> {
        let mut spec = TaskSpec::new("task");
        let mut policy = self.group.task_policy;
        if self.rng.chance(0.5) {
            policy = specs::shutdown(&mut self.rng);
            spec = spec.shutdown(policy);
        }
        let (tasks, group) = (&self.group.tasks, self.group.clone());
        let caller = self.context.id();
        let started = match self.rng.between(0, 6) {
            0 => tasks
                .start_child(&self.context, spec, move |task| {
                    check_caller(&task, caller);
                    process::run(task, group)
                })
                .map(|_| None),
            1..=3 => tasks
                .spawn_async(&self.context, spec, move |task| work(task, group, caller))
                .inspect(|task| self.note(Act::StartsLinked(task.id())))
                .map(Some),
            _ => tasks
                .spawn_async_nolink(&self.context, spec, move |task| work(task, group, caller))
                .inspect(|task| self.unlinked.push(task.id()))
                .map(Some),
        };
        let (listed, max) = (tasks.tasks(), self.group.tasks_max);
        let is_within_limit = listed.len() <= max && listed.len() == tasks.task_count();
        let (len, count) = (listed.len(), tasks.task_count());
        ensure!(self, is_within_limit, WITHIN_TASK_LIMIT:
            "`tasks` lists {len} and `task_count` is {count}, with a limit of {max}");
        if let Err(StartTaskError::MaxChildren { limit }) = started {
            let count = listed.len();
            ensure!(self, limit == max && count == max, REJECTED_AT_LIMIT:
                "a task was rejected for a limit of {limit}, with {count} of {max} running");
        }
        let task = started.ok()??;
        let is_listed =
            (listed.iter()).any(|(id, name)| *id == task.id() && name.starts_with("task#"));
        ensure!(self, is_listed, TASK_LISTED:
            "`tasks` omits the new task {}", task.id());
        self.group.add(task.id());
        self.owned.push((task.id(), policy));
        Some(task)
    }

    /// Records that each task whose handle is gone must exit, within the policy of its spec.
    pub(super) fn owe_exits(&mut self) {
        for (task, policy) in std::mem::take(&mut self.owned) {
            if self.handles.iter().any(|handle| handle.id() == task) {
                self.owned.push((task, policy));
            } else {
                self.group.owe_exit(task, policy);
            }
        }
    }

    /// Checks the result of a task against the way in which its body has ended.
    fn check_result(&self, task: ProcessId, result: Result<Option<Guard>, TaskError>) {
        let reason = match result {
            Ok(Some(mut value)) => {
                value.is_armed = false;
                ensure!(self, value.creator == task, EXPECTED_RESULT:
                    "the result of {task} is the value of {}", value.creator);
                return self.note(Act::Joins(task, None));
            }
            Err(TaskError::TimedOut { .. }) => return,
            Ok(None) | Err(TaskError::SupervisorEnded { .. }) => None,
            Err(TaskError::Exited { reason, .. }) => Some(reason),
            Err(error) => {
                return ensure!(self, false, EXPECTED_RESULT: "{task} failed: {error}");
            }
        };
        // A supervisor that panics in the destructor of one value drops the others.
        let is_lost =
            !self.group.has_bad_values && self.group.state.lock().returned.contains(&task);
        ensure!(self, !is_lost, EXPECTED_RESULT:
            "{task} returned a value, but its result has none");
        if let Some(reason) = &reason {
            self.group.runtime.fact(Fact::Returned(reason.clone()));
        }
        self.note(Act::Joins(task, reason));
    }

    /// Checks a signal that has arrived through a link, in case it is from a task of this process.
    pub(super) fn check_link_signal(&self, from: ProcessId, reason: &ExitReason) {
        let own = self.context.id();
        let state = self.group.state.lock();
        let is_explicit = state.links.contains(&(from, own)) || state.links.contains(&(own, from));
        if state.callers.contains(&(from, own)) && !is_explicit {
            // The signal of a normal exit stays queued until the handle is used or dropped.
            let is_held = self.handles.iter().any(|task| task.id() == from);
            let is_due =
                (*reason != ExitReason::Normal || is_held) && !self.unlinked.contains(&from);
            ensure!(self, is_due, SIGNAL_NEEDS_LINK:
                "its task {from} sent the signal `{reason}`");
        }
    }

    pub(super) async fn use_task(&mut self) {
        if self.handles.is_empty() || self.rng.chance(0.3) {
            let task = self.start_task();
            self.handles.extend(task);
            self.group.pause(&mut self.rng).await;
        }
        let Some(id) = self.handles.last().map(Task::id) else {
            return;
        };
        let limit = limit(&mut self.rng);
        let due = if self.has_exited(id) {
            Duration::ZERO
        } else {
            limit
        };
        if self.rng.chance(0.3) {
            // The handle outlives a cancellation of this step.
            let last = self.handles.len() - 1;
            let polled = Task::poll_for(&mut self.handles[last], limit);
            if let Some(result) = self.group.in_time("poll_for", due, polled).await {
                self.check_result(id, result.map(Some));
                let mut task = self.handles.remove(last);
                let again = task.poll_for(Duration::ZERO).await;
                let is_taken = matches!(again, Some(Err(TaskError::AnswerTaken { .. })));
                ensure!(self, is_taken, RESULT_ONCE:
                    "a second `poll_for` of {id} did not fail");
                let error = Task::kill(task).await.err();
                let is_taken = matches!(error, Some(TaskError::AnswerTaken { .. }));
                ensure!(self, is_taken, RESULT_ONCE:
                    "`kill` of {id} did not fail after `poll_for` had taken the result");
            }
        } else if let Some(task) = self.handles.pop_if(|_| self.rng.chance(0.8)) {
            self.note(Act::MayUnlink(id));
            let result = match self.rng.between(0, 4) {
                0 => return drop(task),
                1 => {
                    self.owned.retain(|(other, _)| *other != id);
                    return task.ignore();
                }
                2 => {
                    let deadline = self.group.runtime.now() + limit;
                    let wait = self.group.in_time("wait", due, Task::wait(task, limit));
                    let result = wait.await.map(Some);
                    if let Err(TaskError::TimedOut { limit: named, .. }) = &result {
                        let early = deadline.since(self.group.runtime.now());
                        ensure!(self, *named == limit && early.is_zero(), NO_EARLY_TIMEOUT:
                            "`wait({limit:?})` of {id} timed out {early:?} early, as {named:?}");
                    }
                    result
                }
                _ => self.shut_down(task).await,
            };
            self.check_result(id, result);
        }
    }

    async fn shut_down(&mut self, task: Handle) -> Result<Option<Guard>, TaskError> {
        let (id, policy) = (task.id(), specs::shutdown(&mut self.rng));
        // This request replaces the policy of the spec, even if the call is cancelled.
        self.owned.retain(|(other, _)| *other != id);
        self.group.owe_exit(id, policy);
        let due = self.has_exited(id).then_some(Duration::ZERO);
        let call = Task::shutdown(task, policy);
        let result = match due.or(exit_limit(policy)) {
            Some(due) => self.group.in_time("shutdown", due, call).await,
            None => call.await,
        };
        let has_timed_out = matches!(result, Err(TaskError::TimedOut { .. }));
        ensure!(self, !has_timed_out, EXPECTED_RESULT: "`shutdown` of {id} timed out");
        result
    }

    pub(super) async fn wait_for_many(&mut self) {
        for _ in 0..self.rng.between(0, 3) {
            let task = self.start_task();
            self.handles.extend(task);
        }
        self.group.pause(&mut self.rng).await;
        let policies = [LateTasks::Keep, LateTasks::Ignore, LateTasks::Kill];
        let options = WaitMany::new(limit(&mut self.rng))
            .count(self.rng.one_of(&[0, 1, 2, usize::MAX, usize::MAX]))
            .late(self.rng.one_of(&policies));
        let late = options.late;
        let ids = Vec::from_iter(self.handles.iter().map(Task::id));
        ids.iter().for_each(|id| self.note(Act::MayUnlink(*id)));
        let deadline = self.group.runtime.now() + options.limit;
        let wait = wait_many(std::mem::take(&mut self.handles), options);
        let results = self.group.in_time("wait_many", options.limit, wait).await;
        let has_expired = self.group.runtime.now() >= deadline;
        let done = results
            .iter()
            .filter(|waited| matches!(waited, Waited::Done(_)))
            .count();
        let is_enough = done == options.count.min(ids.len());
        let is_complete = results.len() == ids.len() && (is_enough || has_expired);
        let (len, total, count) = (results.len(), ids.len(), options.count);
        ensure!(self, is_complete, WAIT_REACHES_COUNT:
            "`wait_many` for {count} of {total} tasks returned {len}, with {done} done");
        for (id, waited) in ids.into_iter().zip(results) {
            let (outcome, follows_policy) = match waited {
                Waited::Done(result) => {
                    let is_late = matches!(result, Err(TaskError::TimedOut { .. }));
                    self.check_result(id, result.map(Some));
                    ("timed out", !is_late)
                }
                Waited::Pending(task) => {
                    self.handles.push(task);
                    ("kept", is_enough || late == LateTasks::Keep)
                }
                Waited::Ignored => {
                    self.owned.retain(|(other, _)| *other != id);
                    ("ignored", has_expired && late == LateTasks::Ignore)
                }
                Waited::Killed(_) => {
                    self.group.owe_exit(id, ShutdownPolicy::Brutal);
                    self.check_result(id, Ok(None));
                    ("killed", has_expired && late == LateTasks::Kill)
                }
            };
            let when = if has_expired { "after" } else { "before" };
            ensure!(self, follows_policy, UNFINISHED_POLICY:
                "`wait_many` with `{late:?}` {outcome} {id} {when} its timeout");
        }
    }

    pub(super) async fn stream(&mut self) {
        let rng = &mut fork(&mut self.rng);
        let is_ordered = rng.chance(0.5);
        let on_timeout = rng.one_of(&[OnTimeout::Kill, OnTimeout::Exit]);
        let limit = limit(rng).max(Duration::from_nanos(1));
        let concurrency = rng.one_of(&[1, 2, 4]);
        let options = StreamOptions::new(concurrency)
            .ordered(is_ordered)
            .waiting_max(rng.one_of(&[1, 2, 100]))
            .timeout(limit, on_timeout)
            .keep_inputs();
        let (tasks, group) = (&self.group.tasks, self.group.clone());
        let caller = self.context.id();
        let running = Arc::new(());
        let body = move |task, input: u64| {
            // Each body holds a weak reference until it returns or is dropped.
            let slot = Arc::downgrade(&running);
            let count = slot.weak_count();
            ensure!(group.runtime, count <= concurrency, STREAM_WITHIN_LIMIT:
                "a stream of {caller} runs {count} tasks, with a limit of {concurrency}");
            let work = work(task, group.clone(), caller);
            async move {
                let _slot = slot;
                (input, work.await)
            }
        };
        let mut left = Vec::from_iter(0..rng.between(0, 5));
        let stream = if rng.chance(0.5) {
            tasks.stream(&self.context, left.clone(), options, body)
        } else {
            tasks.stream_nolink(&self.context, left.clone(), options, body)
        };
        let Ok(mut stream) = stream else {
            return ensure!(self, false, EXPECTED_ERRORS:
                "`stream` rejected valid options");
        };
        for _ in 0..rng.between(1, 8) {
            let next = async {
                let next = self
                    .group
                    .in_time("next", limit, TaskStream::next(&mut stream));
                let (input, is_last) = match next.await {
                    None => {
                        return ensure!(self, left.is_empty(), STREAM_COMPLETE:
                            "a stream ended without the results for the inputs {left:?}");
                    }
                    Some(Ok((input, value))) => {
                        self.check_result(value.creator, Ok(Some(value)));
                        (Some(input), false)
                    }
                    Some(Err(failed)) => {
                        let is_late = matches!(failed.error, TaskError::TimedOut { .. });
                        if let TaskError::Exited { process, .. } = failed.error {
                            self.check_result(process, Err(failed.error));
                        }
                        (failed.input, is_late && on_timeout == OnTimeout::Exit)
                    }
                };
                let index = left.iter().position(|other| Some(*other) == input);
                let is_due = index.is_some_and(|index| index == 0 || !is_ordered || is_last);
                let found = input.map_or("no input".into(), |input| format!("input {input}"));
                ensure!(self, is_due, STREAM_ORDERED:
                    "a stream yielded the result for {found} while {left:?} were pending");
                left.retain(|other| Some(*other) != input && !is_last);
            };
            self.group.attempt(rng, Box::pin(next)).await;
            self.group.pause(rng).await;
        }
    }

    pub(super) async fn stop_tasks(&self) {
        let node = self.context.node();
        let supervisor = self.group.tasks.id();
        let path = supervisor.and_then(|id| node.path(id));
        let is_descendant = path.is_some_and(|path| self.context.path().starts_with(&*path));
        TaskSupervisorRef::stop(&self.group.tasks).await;
        if let Some(supervisor) = supervisor.filter(|_| !is_descendant) {
            self.require_exit("stop", supervisor);
        }
    }
}
