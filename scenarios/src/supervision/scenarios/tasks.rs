//! Tasks panic, hang, and are awaited, cancelled and dropped. The outcome of each task is
//! known in advance and compared with the actual result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason, Node, ProcessId, Signal};
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream};
use steadfast::supervision::tasks::{
    LateTasks, OnTimeout, StartTaskError, StreamOptions, Task, TaskError, TaskSpec, TaskSupervisor,
    TaskSupervisorOptions, TaskSupervisorRef, WaitMany, Waited, wait_many,
};
use steadfast::supervision::{ChildSpec, ShutdownPolicy, Strategy, SupervisorSpec};
use steadfast_sim::check::ChildFailures;
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use crate::common::tree::{start_top, top_supervisor};
use crate::common::{Draw, Mutex, fail, fault_profiles, panics};

/// Maximum number of concurrent tasks.
const TASKS_MAX: usize = 12;
/// Timeout of each task in a stream.
const STREAM_LIMIT: Duration = Duration::from_millis(50);

/// Number of completed rounds, summed over all nodes.
#[derive(Default)]
struct Rounds(AtomicU64);

/// Number of running tasks per stream.
#[derive(Default)]
struct Running(Mutex<BTreeMap<u64, usize>>);

/// A guard that counts one running task of a stream.
struct Place(Arc<Running>, u64);

impl Place {
    fn take(context: &Context<SimRuntime>, stream: u64, most: usize) -> Self {
        let running = context.runtime().shared_state::<Running>();
        let count = {
            let mut streams = running.0.lock();
            let count = streams.entry(stream).or_default();
            *count += 1;
            *count
        };
        let what = || format!("{count} tasks are running, limit is {most}");
        claim(context, count <= most, "a stream keeps to its bound", what);
        Self(running, stream)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut streams = self.0.0.lock();
        if let Some(count) = streams.get_mut(&self.1) {
            *count -= 1;
        }
    }
}

/// Fails the run unless `holds` is true.
fn claim(context: &Context<SimRuntime>, holds: bool, what: &str, seen: impl FnOnce() -> String) {
    if !holds {
        fail(context.runtime(), what, seen());
    }
}

/// The predetermined behaviour of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Panics,
    Hangs,
    /// Exits some time after it receives an exit request.
    Lingers,
    Returns,
}

fn fate_of(fate: u64) -> Fate {
    match fate % 11 {
        0 => Fate::Panics,
        1 => Fate::Hangs,
        2 => Fate::Lingers,
        _ => Fate::Returns,
    }
}

/// Returns whether a task with this fate exits without being stopped.
fn ends_by_itself(fate: u64) -> bool {
    matches!(fate_of(fate), Fate::Panics | Fate::Returns)
}

/// Runs a task on behalf of `employer`, with the behaviour that `fate` selects.
async fn run_task(context: Context<SimRuntime>, fate: u64, employer: ProcessId) -> u64 {
    let callers = context.callers();
    claim(
        &context,
        callers.last() == Some(&employer),
        "a task knows for whom it works",
        || format!("{employer} is not the immediate caller in {callers:?}"),
    );
    context.sleep(Duration::from_millis(fate % 97)).await;
    match fate_of(fate) {
        Fate::Panics => panic!("a task was told to panic"),
        Fate::Hangs => std::future::pending().await,
        Fate::Lingers => {
            context.trap_exit(true);
            context.exit_requested().await;
            context.sleep(Duration::from_millis(fate % 31)).await;
            fate
        }
        Fate::Returns => fate,
    }
}

struct Employer {
    context: Context<SimRuntime>,
    tasks: TaskSupervisorRef<SimRuntime>,
    draw: EntropyStream,
    /// Linked tasks whose failures may arrive as exit signals.
    linked: BTreeSet<ProcessId>,
}

impl Employer {
    fn claim(&self, holds: bool, what: &str, seen: impl FnOnce() -> String) {
        claim(&self.context, holds, what, seen);
    }

    /// Checks that `result` is valid for a task with this fate. `stopped` is whether the
    /// task was requested to stop.
    fn check(&self, result: &Result<Option<u64>, TaskError>, fate: u64, stopped: bool) {
        let right = match result {
            Ok(Some(value)) => *value == fate && fate_of(fate) != Fate::Panics,
            Ok(None) => stopped,
            Err(TaskError::Exited { reason, .. }) => {
                let panicked = ExitReason::Panic("a task was told to panic".into());
                *reason == panicked && fate_of(fate) == Fate::Panics
                    || *reason == ExitReason::Killed && stopped
            }
            Err(TaskError::TimedOut { .. }) => !stopped,
            // The task supervisor is killed occasionally.
            Err(_) => true,
        };
        self.claim(right, "a task ends as it must", || {
            format!("task {:?} {fate} returned {result:?}", fate_of(fate))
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
            self.claim(full, "tasks are refused only if there are too many", || {
                format!("{count} of {limit}")
            });
            return Ok(None);
        }
        let count = self.tasks.task_count();
        self.claim(
            count <= TASKS_MAX && count == self.tasks.tasks().len(),
            "there are no more tasks than allowed",
            || format!("{count} of {TASKS_MAX}"),
        );
        Ok(Some(self.context.track_failure(started)?))
    }

    fn spawn(
        &mut self,
        fate: u64,
        linked: bool,
    ) -> Result<Option<Task<SimRuntime, u64>>, ExitReason> {
        let employer = self.context.id();
        let work = move |task| run_task(task, fate, employer);
        let spec = TaskSpec::new("job").shutdown(ShutdownPolicy::Timeout(Duration::from_millis(9)));
        let (context, tasks) = (&self.context, &self.tasks);
        let started = if linked {
            tasks.spawn_async(context, spec, work)
        } else {
            tasks.spawn_async_nolink(context, spec, work)
        };
        let task = self.started(started)?;
        if let Some(task) = &task {
            let listed = self.tasks.tasks();
            let mut listed = listed.iter();
            self.claim(
                listed.any(|(process, name)| *process == task.id() && name.starts_with("job#")),
                "a task is listed",
                || format!("{task:?} is missing from the list"),
            );
            if linked {
                self.linked.insert(task.id());
            }
        }
        Ok(task)
    }

    /// Awaits, polls, shuts down, kills, ignores or drops one task.
    async fn deal_with(&mut self, mut task: Task<SimRuntime, u64>, fate: u64, choice: u64) {
        let begun = self.context.runtime().now();
        let (result, stopped) = match choice % 6 {
            0 => {
                let limit = Duration::from_millis(60);
                let result = task.wait(limit).await.map(Some);
                let after = self.context.runtime().now().since(begun);
                let late = matches!(result, Err(TaskError::TimedOut { limit: told, .. })
                    if after < limit || told != limit);
                self.claim(!late, "a task has its time", || {
                    format!("{result:?}, {after:?}")
                });
                (result, false)
            }
            1 => match task.poll_for(Duration::from_millis(20)).await {
                Some(result) => {
                    let again = task.poll_for(Duration::from_millis(1)).await;
                    self.claim(
                        matches!(again, Some(Err(TaskError::AnswerTaken { .. }))),
                        "an answer is given once",
                        || format!("{again:?}"),
                    );
                    (result.map(Some), false)
                }
                None => (task.wait(Duration::from_millis(100)).await.map(Some), false),
            },
            2 => {
                let policy = ShutdownPolicy::Timeout(Duration::from_millis(10));
                (task.shutdown(policy).await, true)
            }
            3 => (task.kill().await, true),
            4 if ends_by_itself(fate) => {
                task.ignore();
                (Ok(None), true)
            }
            // Dropping the handle must not leave the task running.
            _ => {
                drop(task);
                (Ok(None), true)
            }
        };
        self.check(&result, fate, stopped);
        self.settle(result);
    }

    /// Waits for several tasks at once.
    async fn deal_with_many(&mut self, fate: u64) -> Result<(), ExitReason> {
        let (mut tasks, mut fates) = (Vec::new(), Vec::new());
        for step in 0..4 {
            let fate = fate.wrapping_add(step * 3);
            if let Some(task) = self.spawn(fate, false)? {
                tasks.push(task);
                fates.push(fate);
            }
        }
        let late = match fate % 3 {
            0 => LateTasks::Keep,
            1 if fates.iter().copied().all(ends_by_itself) => LateTasks::Ignore,
            _ => LateTasks::Kill,
        };
        let enough = 1 + fate as usize % 4;
        let limit = Duration::from_millis(20 + fate % 80);
        let begun = self.context.runtime().now();
        let options = WaitMany::new(limit).count(enough).late(late);
        let waited = wait_many(tasks, options).await;
        let over = self.context.runtime().now().since(begun) >= limit;
        let done = |waited: &Waited<SimRuntime, u64>| matches!(waited, Waited::Done(_));
        let done = waited.iter().filter(|waited| done(waited)).count();
        let complete = waited.len() == fates.len() && (over || done == enough.min(fates.len()));
        self.claim(complete, "enough tasks are waited for", || {
            format!("{done} of {enough} in {limit:?}: {waited:?}")
        });
        for (waited, fate) in waited.into_iter().zip(fates) {
            let fits = match &waited {
                Waited::Done(_) => true,
                Waited::Pending(_) => done >= enough || late == LateTasks::Keep,
                Waited::Ignored => over && late == LateTasks::Ignore,
                Waited::Killed(_) => over && late == LateTasks::Kill,
            };
            self.claim(fits, "late tasks are dealt with as asked", || {
                format!("{late:?} gives {waited:?}")
            });
            match waited {
                Waited::Done(result) => {
                    let result = result.map(Some);
                    self.check(&result, fate, late == LateTasks::Kill);
                    self.settle(result);
                }
                Waited::Killed(error) => self.settle::<()>(Err(error)),
                Waited::Pending(_) | Waited::Ignored => {}
            }
        }
        Ok(())
    }

    /// Runs a stream of tasks and consumes some of its results.
    async fn run_stream(&mut self, fate: u64) -> Result<(), ExitReason> {
        let (most, ordered) = (1 + self.draw.below(4) as usize, self.draw.chance(0.5));
        let options = StreamOptions::new(most)
            .name("step")
            .ordered(ordered)
            .waiting_max(1 + self.draw.below(3) as usize)
            .timeout(STREAM_LIMIT, OnTimeout::Kill)
            .keep_inputs();
        let employer = self.context.id();
        let fates: Vec<_> = (0..8).map(|step| fate.wrapping_add(step)).collect();
        let work = move |task: Context<SimRuntime>, input| async move {
            let _place = Place::take(&task, fate, most);
            run_task(task, input, employer).await
        };
        let stream = self
            .tasks
            .stream_nolink(&self.context, fates.clone(), options, work);
        let mut stream = self.context.track_failure(stream)?;
        let enough = self.draw.below(10) as usize;
        let mut left = fates;
        for _ in 0..enough {
            let Some(item) = stream.next().await else {
                self.claim(left.is_empty(), "a stream gives every result", || {
                    format!("{left:?} are missing")
                });
                break;
            };
            let (input, result) = match item {
                Ok(value) => (Some(value), Ok(Some(value))),
                Err(failed) => (failed.input, Err(failed.error)),
            };
            let place = left.iter().position(|fate| Some(*fate) == input);
            self.claim(
                place.is_some_and(|place| place == 0 || !ordered),
                "a stream gives each result in its place",
                || format!("received the result for {input:?} while {left:?} were outstanding"),
            );
            if let Some(place) = place {
                let fate = left.remove(place);
                let refused = matches!(result, Err(TaskError::NotStarted(_)));
                if !refused {
                    self.check(&result, fate, false);
                }
            }
        }
        Ok(())
    }

    /// Handles pending signals. Returns the exit reason if an exit was requested.
    fn listen(&mut self) -> Option<ExitReason> {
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
            self.claim(
                known && reason != ExitReason::Normal,
                "only the failure of a linked task is told",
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
    let draw = runtime.stream(&format!("work of {}", context.id()));
    let mut employer = Employer {
        context,
        tasks,
        draw,
        linked: BTreeSet::new(),
    };
    loop {
        let pause = Duration::from_millis(20 + employer.draw.below(100));
        runtime.sleep(pause).await;
        if let Some(reason) = employer.listen() {
            return Ok(reason);
        }
        let fate = employer.draw.next_u64() >> 1;
        match employer.draw.below(6) {
            0 => {
                let id = employer.context.id();
                // Nothing stops this task, so it must exit by itself.
                let fate = if ends_by_itself(fate) { fate } else { fate + 2 };
                let work = move |task| async move {
                    run_task(task, fate, id).await;
                };
                let started = employer
                    .tasks
                    .start_child(&employer.context, "errand", work);
                employer.started(started)?;
            }
            1 => employer.run_stream(fate).await?,
            2 => employer.deal_with_many(fate).await?,
            choice => {
                if let Some(task) = employer.spawn(fate, choice == 3)? {
                    let choice = employer.draw.next_u64();
                    employer.deal_with(task, fate, choice).await;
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
    let mut draw = Draw::new(plan.seed, "tasks");
    plan.topology.nodes = draw.between(1, 2) as u32;
    plan.episodes = fault_profiles::of_nodes(plan);
}

async fn boot(node: Node<SimRuntime>) -> Result<(), TestError> {
    let options = TaskSupervisorOptions::default()
        .max_children(TASKS_MAX)
        .shutdown(ShutdownPolicy::Timeout(Duration::from_millis(200)));
    let (crew, tasks) = TaskSupervisor::child_spec("tasks", options);
    let top = SupervisorSpec::new(Strategy::RestForOne)
        .intensity(50, Duration::from_secs(1))
        .child(crew)
        .child(
            ChildSpec::worker("employer", move |context| run_tasks(context, tasks.clone()))
                .trap_exit(true),
        );
    start_top(&node, top).await
}

async fn drive(world: World) -> Result<(), TestError> {
    let mut draw = Draw::new(world.plan().seed, "kills");
    for _ in 0..draw.between(0, 4) {
        world
            .sleep(draw.time(Duration::from_millis(300), Duration::from_secs(3)))
            .await;
        for id in world.plan().topology.ids() {
            let Some(leader) = top_supervisor(&world, id) else {
                continue;
            };
            let Ok(info) = leader.which_child("tasks").await else {
                continue;
            };
            if let (Some(node), Some(process)) = (world.node(id), info.process) {
                node.kill(process);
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
