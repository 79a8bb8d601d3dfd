//! Checks task streams and `wait_many` against a schedule computed from the task durations.

use std::sync::Arc;

use steadfast::process::{Context, Signal};
use steadfast::supervision::tasks::{
    LateTasks, OnTimeout, StreamOptions, StreamOptionsError, TaskError, TaskSupervisor,
    TaskSupervisorOptions, TaskSupervisorRef, WaitMany, Waited, wait_many,
};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, Workload, builder, expect_emitted, expect_eq, expect_matches, ms,
};
use crate::common::{Rng, actions};

/// Task durations in seconds. All subset sums are distinct.
const SECONDS: [u64; 5] = [1, 2, 4, 8, 16];

actions! {
    enum Action {
        Stream = "stream",
        TimeOut = "late",
        WaitMany = "wait_many",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(4);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "task streams and `wait_many` return results in the order and at the times \
        their options specify";
    builder("task_stream_model", description, WORKLOAD, run).build()
}

async fn work(context: Context, seconds: u64) -> u64 {
    context.sleep(ms(seconds * 1_000)).await;
    seconds
}

struct Model<'a> {
    world: &'a World,
    context: &'a Context,
    tasks: TaskSupervisorRef,
    inputs: [u64; 5],
}

impl Model<'_> {
    async fn stream(&self, rng: &mut Rng) -> Checked {
        let mut free_at = vec![0; rng.between(1, 4) as usize];
        let is_ordered = rng.chance(0.5);
        let mut expected = self.inputs.map(|seconds| {
            free_at.sort();
            free_at[0] += seconds;
            (free_at[0], seconds)
        });
        if !is_ordered {
            expected.sort();
        }
        let options = StreamOptions::new(free_at.len())
            .ordered(is_ordered)
            .timeout(ms(17_000), OnTimeout::Exit);
        let mut stream = self
            .tasks
            .stream(self.context, self.inputs, options, work)?;
        let started_at = self.world.time();
        let mut due = 0;
        for (end, seconds) in expected {
            due = end.max(due);
            let result = stream.next().await.transpose()?;
            expect_eq!(
                "result, second",
                (result, (self.world.time() - started_at).as_secs()),
                (Some(seconds), due),
            )?;
        }
        expect_matches!("end of stream", stream.next().await, None)?;
        expect_eq!("tasks after the last result", self.tasks.task_count(), 0)
    }

    /// Checks that a task that times out is killed, or terminates the stream and its
    /// caller.
    async fn time_out(&self, rng: &mut Rng) -> Checked {
        let on_timeout = rng.one_of(&[OnTimeout::Kill, OnTimeout::Exit]);
        let options = || {
            StreamOptions::new(1)
                .timeout(ms(5_000), on_timeout)
                .keep_inputs()
        };
        let stream = |options| {
            self.tasks
                .stream_nolink(self.context, self.inputs, options, work)
        };
        for (invalid, error) in [
            (StreamOptions::new(0), StreamOptionsError::NoConcurrency),
            (options().waiting_max(0), StreamOptionsError::NoRoom),
            (
                options().timeout(ms(0), on_timeout),
                StreamOptionsError::NoTime,
            ),
        ] {
            expect_eq!("invalid options", stream(invalid).err(), Some(error))?;
        }
        let mut stream = stream(options())?;
        for seconds in self.inputs {
            let started_at = self.world.time();
            let result = stream
                .next()
                .await
                .map(|result| result.map_err(|error| error.input));
            expect_eq!(
                "stream item",
                result,
                Some(if seconds < 5 {
                    Ok(seconds)
                } else {
                    Err(Some(seconds))
                }),
            )?;
            expect_eq!(
                "task duration in seconds",
                (self.world.time() - started_at).as_secs(),
                seconds.min(5),
            )?;
            if seconds > 5 && on_timeout == OnTimeout::Exit {
                expect_matches!(
                    "the caller's signal",
                    self.context.try_signal(),
                    Some(Signal::Exit { .. })
                )?;
                break;
            }
        }
        expect_matches!("end of stream", stream.next().await, None)?;
        expect_eq!(
            "the ended stream",
            &*format!("{stream:?}"),
            "TaskStream { running: 0, waiting: 0, .. }"
        )?;
        self.context.sleep(ms(5)).await;
        expect_eq!(
            "tasks after the end of the stream",
            self.tasks.task_count(),
            0
        )
    }

    async fn wait_many(&self, rng: &mut Rng) -> Checked {
        let count = rng.between(1, 5) as usize;
        let late = rng.one_of(&[LateTasks::Keep, LateTasks::Ignore, LateTasks::Kill]);
        let spawn = |seconds| {
            self.tasks
                .spawn_async_nolink(self.context, "task", move |task| work(task, seconds))
        };
        let tasks = self
            .inputs
            .into_iter()
            .map(spawn)
            .collect::<Result<_, _>>()?;
        let started_at = self.world.time();
        let end = SECONDS[count - 1].min(5);
        let waited = wait_many(tasks, WaitMany::new(ms(5_000)).count(count).late(late)).await;
        expect_eq!(
            "seconds waited",
            (self.world.time() - started_at).as_secs(),
            end
        )?;
        let late = if end < 5 { LateTasks::Keep } else { late };
        for (seconds, waited) in self.inputs.into_iter().zip(&waited) {
            expect_matches!(
                "in time, late tasks, result",
                (seconds <= end, late, waited),
                (true, _, Waited::Done(Ok(_)))
                    | (false, LateTasks::Keep, Waited::Pending(_))
                    | (false, LateTasks::Ignore, Waited::Ignored)
                    | (
                        false,
                        LateTasks::Kill,
                        Waited::Killed(TaskError::TimedOut { .. })
                    )
            )?;
            if let Waited::Done(Ok(value)) = waited {
                expect_eq!("the value of a task", *value, seconds)?;
            }
        }
        self.context.sleep(ms(5)).await;
        let running = SECONDS
            .iter()
            .filter(|seconds| **seconds > end && late != LateTasks::Kill);
        expect_eq!(
            "tasks still running",
            self.tasks.task_count(),
            running.clone().count()
        )?;
        drop(waited);
        self.context.sleep(ms(5)).await;
        expect_emitted(self.world, 0, "failure.incident");
        let ignored = running.filter(|_| late == LateTasks::Ignore);
        expect_eq!(
            "tasks after the drop of their handles",
            self.tasks.task_count(),
            ignored.count()
        )
    }
}

async fn run(world: World, context: Context) -> Checked {
    context.trap_exit(true);
    for (action, mut rng) in WORKLOAD.steps(&world) {
        let mut inputs = SECONDS;
        inputs.sort_by_cached_key(|_| rng.between(0, 99));
        let tasks =
            TaskSupervisor::start(context.node(), "tasks", TaskSupervisorOptions::default())?;
        let model = Model {
            world: &world,
            context: &context,
            tasks,
            inputs,
        };
        match action {
            Action::Stream => model.stream(&mut rng).await?,
            Action::TimeOut => model.time_out(&mut rng).await?,
            Action::WaitMany => model.wait_many(&mut rng).await?,
        }
        expect_eq!("a signal that is left", context.try_signal(), None)?;
        model.tasks.stop().await;
    }
    Ok(())
}
