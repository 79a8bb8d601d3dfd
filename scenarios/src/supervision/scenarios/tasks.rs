//! Tasks panic, hang, and are awaited, cancelled and dropped. The outcome of each task is
//! known in advance and compared with the actual result.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason, Node, ProcessId, Signal};
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream};
use steadfast::supervision::tasks::{
    LateTasks, OnTimeout, StartTaskError, StreamOptions, Task, TaskError, TaskSpec, TaskSupervisor,
    TaskSupervisorOptions, TaskSupervisorRef, WaitMany, Waited, wait_many,
};
use steadfast::supervision::{ChildSpec, ShutdownPolicy, Strategy, SupervisorSpec};
use steadfast_sim::check::builtin::ChildFailures;
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use crate::common::tree::{kill_child, start_top, top_supervisor};
use crate::common::{Mutex, Rng, fail, fault_profiles, invariants, panics};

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
    SIGNAL_NEEDS_LINK = "only the failure of a linked task sends a signal";
}

/// Maximum number of concurrent tasks.
const TASKS_MAX: usize = 12;
/// Timeout of each task in a stream.
const STREAM_LIMIT: Duration = Duration::from_millis(50);

/// Number of completed rounds, summed over all nodes.
#[derive(Default)]
struct Rounds(AtomicU64);

/// Number of running tasks per stream.
#[derive(Default)]
struct Running(Mutex<SortedMap<u64, usize>>);

/// A guard that counts one running task of a stream.
struct RunningGuard {
    running: Arc<Running>,
    stream: u64,
}

impl RunningGuard {
    fn take(context: &Context<SimRuntime>, stream: u64, max: usize) -> Self {
        let running = context.runtime().shared_state::<Running>();
        let count = {
            let mut streams = running.0.lock();
            let count = streams.entry(stream).or_default();
            *count += 1;
            *count
        };
        let detail = || format!("{count} tasks are running, limit is {max}");
        ensure(context, count <= max, STREAM_WITHIN_LIMIT, detail);
        Self { running, stream }
    }
}

impl Drop for RunningGuard {
    fn drop(&mut self) {
        let mut streams = self.running.0.lock();
        if let Some(count) = streams.get_mut(&self.stream) {
            *count -= 1;
        }
    }
}

/// Fails the run unless `holds` is true.
fn ensure(
    context: &Context<SimRuntime>,
    holds: bool,
    invariant: &str,
    detail: impl FnOnce() -> String,
) {
    if !holds {
        fail(context.runtime(), invariant, detail());
    }
}

/// The predetermined behaviour of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Behavior {
    Panics,
    Hangs,
    /// Exits some time after it receives an exit request.
    Lingers,
    Returns,
}

fn behavior_of(selector: u64) -> Behavior {
    match selector % 11 {
        0 => Behavior::Panics,
        1 => Behavior::Hangs,
        2 => Behavior::Lingers,
        _ => Behavior::Returns,
    }
}

/// Returns whether a task with this selector exits without being stopped.
fn ends_by_itself(selector: u64) -> bool {
    matches!(behavior_of(selector), Behavior::Panics | Behavior::Returns)
}

/// Runs a task on behalf of `caller`, with the behaviour that `selector` selects.
async fn run_task(context: Context<SimRuntime>, selector: u64, caller: ProcessId) -> u64 {
    let callers = context.callers();
    ensure(
        &context,
        callers.last() == Some(&caller),
        RECORDS_CALLER,
        || format!("{caller} is not the immediate caller in {callers:?}"),
    );
    context.sleep(Duration::from_millis(selector % 97)).await;
    match behavior_of(selector) {
        Behavior::Panics => panic!("injected panic in a task"),
        Behavior::Hangs => std::future::pending().await,
        Behavior::Lingers => {
            context.trap_exit(true);
            context.exit_requested().await;
            context.sleep(Duration::from_millis(selector % 31)).await;
            selector
        }
        Behavior::Returns => selector,
    }
}

/// The way in which a caller uses the handle of a task.
#[derive(Clone, Copy)]
enum HandleUse {
    Wait,
    Poll,
    Shutdown,
    Kill,
    Ignore,
    Drop,
}

impl HandleUse {
    fn generate(rng: &mut EntropyStream) -> Self {
        match rng.next_u64() % 6 {
            0 => Self::Wait,
            1 => Self::Poll,
            2 => Self::Shutdown,
            3 => Self::Kill,
            4 => Self::Ignore,
            _ => Self::Drop,
        }
    }
}

/// The work that a caller starts in one round.
enum Round {
    Detached,
    Stream,
    WaitMany,
    Single { linked: bool },
}

impl Round {
    fn generate(rng: &mut EntropyStream) -> Self {
        match rng.below(6) {
            0 => Self::Detached,
            1 => Self::Stream,
            2 => Self::WaitMany,
            3 => Self::Single { linked: true },
            _ => Self::Single { linked: false },
        }
    }
}

struct Caller {
    context: Context<SimRuntime>,
    tasks: TaskSupervisorRef<SimRuntime>,
    rng: EntropyStream,
    /// Linked tasks whose failures may arrive as exit signals.
    linked: SortedSet<ProcessId>,
}

impl Caller {
    fn ensure(&self, holds: bool, invariant: &str, detail: impl FnOnce() -> String) {
        ensure(&self.context, holds, invariant, detail);
    }

    /// Checks that `result` is valid for a task with this selector. `stopped` is whether the
    /// task was requested to stop.
    fn check(&self, result: &Result<Option<u64>, TaskError>, selector: u64, stopped: bool) {
        let is_valid = match result {
            Ok(Some(value)) => *value == selector && behavior_of(selector) != Behavior::Panics,
            Ok(None) => stopped,
            Err(TaskError::Exited { reason, .. }) => {
                let panicked = ExitReason::Panic("injected panic in a task".into());
                *reason == panicked && behavior_of(selector) == Behavior::Panics
                    || *reason == ExitReason::Killed && stopped
            }
            Err(TaskError::TimedOut { .. }) => !stopped,
            // The task supervisor is killed occasionally.
            Err(_) => true,
        };
        self.ensure(is_valid, EXPECTED_RESULT, || {
            format!(
                "task {:?} {selector} returned {result:?}",
                behavior_of(selector)
            )
        });
    }

    /// Reports the failure, if any. Every failure must be settled.
    fn settle<T>(&self, result: Result<T, TaskError>) {
        if let Err(failure) = self.context.track_failure(result) {
            failure.report(Severity::Warning);
        }
    }

    /// Returns the started task, or `None` if the task limit was reached.
    fn started<T>(&self, started: Result<T, StartTaskError>) -> Result<Option<T>, ExitReason> {
        if let Err(StartTaskError::MaxChildren { limit }) = &started {
            let count = self.tasks.task_count();
            let full = *limit == TASKS_MAX && count >= TASKS_MAX;
            self.ensure(full, REJECTED_AT_LIMIT, || format!("{count} of {limit}"));
            return Ok(None);
        }
        let count = self.tasks.task_count();
        self.ensure(
            count <= TASKS_MAX && count == self.tasks.tasks().len(),
            WITHIN_TASK_LIMIT,
            || format!("{count} of {TASKS_MAX}"),
        );
        Ok(Some(self.context.track_failure(started)?))
    }

    fn spawn(
        &mut self,
        selector: u64,
        linked: bool,
    ) -> Result<Option<Task<SimRuntime, u64>>, ExitReason> {
        let caller = self.context.id();
        let work = move |task| run_task(task, selector, caller);
        let spec = TaskSpec::new("job").shutdown(ShutdownPolicy::Timeout(Duration::from_millis(9)));
        let context = &self.context;
        let tasks = &self.tasks;
        let started = if linked {
            tasks.spawn_async(context, spec, work)
        } else {
            tasks.spawn_async_nolink(context, spec, work)
        };
        let task = self.started(started)?;
        if let Some(task) = &task {
            let listed = self.tasks.tasks();
            let mut listed = listed.iter();
            self.ensure(
                listed.any(|(process, name)| *process == task.id() && name.starts_with("job#")),
                TASK_LISTED,
                || format!("{task:?} is missing from the list"),
            );
            if linked {
                self.linked.insert(task.id());
            }
        }
        Ok(task)
    }

    /// Awaits, polls, shuts down, kills, ignores or drops one task.
    async fn use_task(&mut self, mut task: Task<SimRuntime, u64>, selector: u64) {
        let started_at = self.context.runtime().now();
        let (result, stopped) = match HandleUse::generate(&mut self.rng) {
            HandleUse::Wait => {
                let limit = Duration::from_millis(60);
                let result = task.wait(limit).await.map(Some);
                let after = self.context.runtime().now().since(started_at);
                let late = matches!(result, Err(TaskError::TimedOut { limit: reported, .. })
                    if after < limit || reported != limit);
                self.ensure(!late, NO_EARLY_TIMEOUT, || format!("{result:?}, {after:?}"));
                (result, false)
            }
            HandleUse::Poll => match task.poll_for(Duration::from_millis(20)).await {
                Some(result) => {
                    let again = task.poll_for(Duration::from_millis(1)).await;
                    self.ensure(
                        matches!(again, Some(Err(TaskError::AnswerTaken { .. }))),
                        RESULT_ONCE,
                        || format!("{again:?}"),
                    );
                    (result.map(Some), false)
                }
                None => (task.wait(Duration::from_millis(100)).await.map(Some), false),
            },
            HandleUse::Shutdown => {
                let policy = ShutdownPolicy::Timeout(Duration::from_millis(10));
                (task.shutdown(policy).await, true)
            }
            HandleUse::Kill => (task.kill().await, true),
            HandleUse::Ignore if ends_by_itself(selector) => {
                task.ignore();
                (Ok(None), true)
            }
            // Dropping the handle must not leave the task running.
            HandleUse::Ignore | HandleUse::Drop => {
                drop(task);
                (Ok(None), true)
            }
        };
        self.check(&result, selector, stopped);
        self.settle(result);
    }

    /// Waits for several tasks at once.
    async fn wait_for_many(&mut self, selector: u64) -> Result<(), ExitReason> {
        let mut tasks = Vec::new();
        let mut selectors = Vec::new();
        for step in 0..4 {
            let selector = selector.wrapping_add(step * 3);
            if let Some(task) = self.spawn(selector, false)? {
                tasks.push(task);
                selectors.push(selector);
            }
        }
        let late = match selector % 3 {
            0 => LateTasks::Keep,
            1 if selectors.iter().copied().all(ends_by_itself) => LateTasks::Ignore,
            _ => LateTasks::Kill,
        };
        let enough = 1 + selector as usize % 4;
        let limit = Duration::from_millis(20 + selector % 80);
        let started_at = self.context.runtime().now();
        let options = WaitMany::new(limit).count(enough).late(late);
        let waited = wait_many(tasks, options).await;
        let has_expired = self.context.runtime().now().since(started_at) >= limit;
        let done = |waited: &Waited<SimRuntime, u64>| matches!(waited, Waited::Done(_));
        let done = waited.iter().filter(|waited| done(waited)).count();
        let complete =
            waited.len() == selectors.len() && (has_expired || done == enough.min(selectors.len()));
        self.ensure(complete, WAIT_REACHES_COUNT, || {
            format!("{done} of {enough} in {limit:?}: {waited:?}")
        });
        for (waited, selector) in waited.into_iter().zip(selectors) {
            let is_valid = match &waited {
                Waited::Done(_) => true,
                Waited::Pending(_) => done >= enough || late == LateTasks::Keep,
                Waited::Ignored => has_expired && late == LateTasks::Ignore,
                Waited::Killed(_) => has_expired && late == LateTasks::Kill,
            };
            self.ensure(is_valid, UNFINISHED_POLICY, || {
                format!("{late:?} gives {waited:?}")
            });
            match waited {
                Waited::Done(result) => {
                    let result = result.map(Some);
                    self.check(&result, selector, late == LateTasks::Kill);
                    self.settle(result);
                }
                Waited::Killed(error) => self.settle::<()>(Err(error)),
                Waited::Pending(_) | Waited::Ignored => {}
            }
        }
        Ok(())
    }

    /// Runs a stream of tasks and consumes some of its results.
    async fn run_stream(&mut self, selector: u64) -> Result<(), ExitReason> {
        let max = 1 + self.rng.below(4) as usize;
        let ordered = self.rng.chance(0.5);
        let options = StreamOptions::new(max)
            .name("step")
            .ordered(ordered)
            .waiting_max(1 + self.rng.below(3) as usize)
            .timeout(STREAM_LIMIT, OnTimeout::Kill)
            .keep_inputs();
        let caller = self.context.id();
        let selectors: Vec<_> = (0..8).map(|step| selector.wrapping_add(step)).collect();
        let work = move |task: Context<SimRuntime>, input| async move {
            let _running = RunningGuard::take(&task, selector, max);
            run_task(task, input, caller).await
        };
        let stream = self
            .tasks
            .stream_nolink(&self.context, selectors.clone(), options, work);
        let mut stream = self.context.track_failure(stream)?;
        let enough = self.rng.below(10) as usize;
        let mut left = selectors;
        for _ in 0..enough {
            let Some(item) = stream.next().await else {
                self.ensure(left.is_empty(), STREAM_COMPLETE, || {
                    format!("{left:?} are missing")
                });
                break;
            };
            let (id, result) = match item {
                Ok(value) => (Some(value), Ok(Some(value))),
                Err(failed) => (failed.input, Err(failed.error)),
            };
            let index = left.iter().position(|selector| Some(*selector) == id);
            self.ensure(
                index.is_some_and(|index| index == 0 || !ordered),
                STREAM_ORDERED,
                || format!("received the result for {id:?} while {left:?} were outstanding"),
            );
            if let Some(index) = index {
                let selector = left.remove(index);
                let not_started = matches!(result, Err(TaskError::NotStarted(_)));
                if !not_started {
                    self.check(&result, selector, false);
                }
            }
        }
        Ok(())
    }

    /// Handles pending signals. Returns the exit reason if an exit was requested.
    fn handle_signals(&mut self) -> Option<ExitReason> {
        while let Some(signal) = self.context.try_signal() {
            let Signal::Exit {
                from,
                reason,
                linked,
            } = signal
            else {
                continue;
            };
            if !linked {
                return Some(reason);
            }
            let known = from.is_some_and(|from| self.linked.remove(&from));
            self.ensure(
                known && reason != ExitReason::Normal,
                SIGNAL_NEEDS_LINK,
                || format!("{from:?} ended: {reason}"),
            );
        }
        None
    }
}

/// Runs rounds of tasks of every kind.
async fn run_tasks(
    context: Context<SimRuntime>,
    tasks: TaskSupervisorRef<SimRuntime>,
) -> Result<ExitReason, ExitReason> {
    let runtime = context.runtime().clone();
    let rounds = runtime.shared_state::<Rounds>();
    let rng = runtime.stream(&format!("work of {}", context.id()));
    let mut caller = Caller {
        context,
        tasks,
        rng,
        linked: SortedSet::new(),
    };
    loop {
        let pause = Duration::from_millis(20 + caller.rng.below(100));
        runtime.sleep(pause).await;
        if let Some(reason) = caller.handle_signals() {
            return Ok(reason);
        }
        let selector = caller.rng.next_u64() >> 1;
        match Round::generate(&mut caller.rng) {
            Round::Detached => {
                let id = caller.context.id();
                // Nothing stops this task, so it must exit by itself.
                let selector = if ends_by_itself(selector) {
                    selector
                } else {
                    selector + 2
                };
                let work = move |task| async move {
                    run_task(task, selector, id).await;
                };
                let started = caller.tasks.start_child(&caller.context, "errand", work);
                caller.started(started)?;
            }
            Round::Stream => caller.run_stream(selector).await?,
            Round::WaitMany => caller.wait_for_many(selector).await?,
            Round::Single { linked } => {
                if let Some(task) = caller.spawn(selector, linked)? {
                    caller.use_task(task, selector).await;
                }
            }
        }
        rounds.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "tasks",
        "tasks panic, hang and are cancelled; no task is orphaned and no failure is lost",
    )
    .plan(plan)
    .boot(|node, _plan| boot(node))
    .drive(drive)
    .settle(settle)
    .checker(ChildFailures::new)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "tasks");
    plan.topology.nodes = rng.between(1, 2) as u32;
    plan.episodes = fault_profiles::nodes(plan);
}

async fn boot(node: Node<SimRuntime>) -> Result<(), TestError> {
    let options = TaskSupervisorOptions::default()
        .max_children(TASKS_MAX)
        .shutdown(ShutdownPolicy::Timeout(Duration::from_millis(200)));
    let (supervisor, tasks) = TaskSupervisor::child_spec("tasks", options);
    let top = SupervisorSpec::new(Strategy::RestForOne)
        .intensity(50, Duration::from_secs(1))
        .child(supervisor)
        .child(
            ChildSpec::worker("employer", move |context| run_tasks(context, tasks.clone()))
                .trap_exit(true),
        );
    start_top(&node, top).await
}

async fn drive(world: World) -> Result<(), TestError> {
    let mut rng = Rng::new(world.plan().seed, "kills");
    for _ in 0..rng.between(0, 4) {
        world
            .sleep(rng.time(Duration::from_millis(300), Duration::from_secs(3)))
            .await;
        for id in world.plan().topology.ids() {
            if let Some(top) = top_supervisor(&world, id) {
                kill_child(&world, &top, "tasks").await;
            }
        }
    }
    Ok(())
}

async fn settle(world: World) -> Result<(), TestError> {
    let rounds = world.shared_state::<Rounds>();
    let enough = rounds.0.load(Ordering::Relaxed) + 5;
    while rounds.0.load(Ordering::Relaxed) < enough {
        world.sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}
