//! Starts work in every way that the library offers, and abandons it at random points. The
//! work fails, panics in destructors and panics while it is being stopped. See
//! `docs/guarantees.md`. In simulation, the nodes also run groups of random programs.

use std::sync::Arc;
use std::time::Duration;

use steadfast::coordination::{Coordinator, CoordinatorOptions, Mutex, SessionOptions};
use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason, Node, ProcessSpec};
use steadfast::runtime::{Entropy as _, EntropyStream, Observer as _, Spawner as _, timeout};
use steadfast::store::{LocalOptions, LocalStore};
use steadfast::supervision::tasks::{
    LateTasks, OnTimeout, StreamOptions, Task, TaskSupervisor, TaskSupervisorOptions,
    TaskSupervisorRef, WaitMany, wait_many,
};
use steadfast::supervision::{
    ChildSpec, DynamicSupervisor, DynamicSupervisorSpec, Restart, ShutdownPolicy, Strategy,
    Supervisor, SupervisorSpec,
};
use steadfast_sim::{Scenario, Simulated as _, TestError};

use crate::common::panics::{self, PanicOnDrop};
use crate::common::tree::{local_top_supervisor, one_for_one, start_top};
use crate::common::{Cancel, Rng, await_safety_end, fault_profiles, poll_at_most};
use crate::supervision::workload::programs::outcomes::Outcomes;
use crate::supervision::workload::programs::{Focus, run_group};

/// The lifetime of work that nothing stops. Far longer than the grace period of an orphan.
const LONG: Duration = Duration::from_millis(700);
/// The shutdown policy of all work.
const SHUTDOWN: ShutdownPolicy = ShutdownPolicy::Timeout(Duration::from_millis(30));
/// The number of actions that each incarnation starts.
const ACTIONS: u32 = 80;

/// The number of groups of programs that each incarnation starts.
const GROUPS: u32 = 20;

type Outcome = Result<(), ExitReason>;

/// An error that the workload raises on purpose.
const ERROR: std::fmt::Error = std::fmt::Error;

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "ownership",
        "work of every kind is abandoned and panics while it stops; nothing is orphaned and no \
         failure is lost",
    )
    .plan(|plan| {
        plan.topology.nodes = 2;
        plan.episodes = fault_profiles::nodes(plan);
    })
    .boot(|node, _plan| boot(node))
    .drive(await_safety_end)
    .checker(Outcomes::default)
    .build()
}

async fn boot(node: Node) -> Result<(), TestError> {
    let options = TaskSupervisorOptions::default().shutdown(SHUTDOWN);
    let (task_supervisor, tasks) = TaskSupervisor::child_spec("tasks", options);
    // Each node has a store of its own, so the nodes hold the same lock independently.
    let (store, handle) = LocalStore::child_spec(node.runtime(), "store", LocalOptions::default());
    let coordinator = Coordinator::new(&node, "locks", handle, CoordinatorOptions::default());
    let pool = DynamicSupervisorSpec::new();
    let top = one_for_one(1_000)
        .child(task_supervisor)
        .child(store)
        .child(coordinator.child_spec())
        .child(ChildSpec::dynamic_supervisor("pool", pool))
        .child(ChildSpec::worker("owner", move |context| {
            run(context, tasks.clone(), coordinator.clone())
        }));
    start_top(&node, top).await?;
    // The checks of the programs assume that each poll is atomic.
    if node.runtime().is_audited() {
        node.start(ProcessSpec::new("programs"), run_groups)?;
    }
    Ok(())
}

/// Runs groups of programs in turn, and ends each in a random way.
async fn run_groups(context: Context) -> Result<(), TestError> {
    let runtime = context.runtime();
    let rng = &mut Rng::new(runtime.stream("groups").next_u64(), "groups");
    let node = context.node().clone();
    let parent = DynamicSupervisor::start(&node, "groups", DynamicSupervisorSpec::new()).await?;
    for _ in 0..GROUPS {
        run_group(context.node(), &parent, Focus::Any, rng).await?;
    }
    Ok(())
}

/// Runs each action in a process of its own, and kills some of them.
async fn run(context: Context, tasks: TaskSupervisorRef, coordinator: Coordinator) -> Outcome {
    let mut rng = context.runtime().stream("owner");
    for _ in 0..ACTIONS {
        let tasks = tasks.clone();
        let coordinator = coordinator.clone();
        let spec = ProcessSpec::new("action").trap_exit(rng.chance(0.5));
        let started = context.spawn_child(spec, |context| {
            let rng = context
                .runtime()
                .stream(&format!("action {}", context.id()));
            let action = Action {
                context,
                tasks,
                coordinator,
                rng,
            };
            action.run()
        });
        let action = context.track_failure(started)?;
        context.sleep(Duration::from_millis(rng.below(80))).await;
        if rng.chance(0.2) {
            context.node().kill(action);
        }
        while context.try_signal().is_some() {}
    }
    std::future::pending().await
}

/// The behaviour of a piece of work.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Behavior {
    PanicsInDestructor,
    RunsLong,
    PanicsWhileStopping,
    Panics,
    Returns,
}

/// Runs work with a random behaviour.
async fn work(context: Context) {
    let mut rng = context.runtime().stream(&format!("work {}", context.id()));
    let behavior = match rng.below(6) {
        0 => Behavior::PanicsInDestructor,
        1 => Behavior::RunsLong,
        2 => Behavior::PanicsWhileStopping,
        3 => Behavior::Panics,
        _ => Behavior::Returns,
    };

    let mut destructor = PanicOnDrop::armed_if(behavior == Behavior::PanicsInDestructor);
    context.sleep(Duration::from_millis(rng.below(40))).await;
    match behavior {
        Behavior::PanicsInDestructor | Behavior::RunsLong => context.sleep(LONG).await,
        Behavior::PanicsWhileStopping => {
            context.trap_exit(true);
            let stop = timeout(context.runtime(), LONG, context.exit_requested()).await;
            assert!(stop.is_err(), "injected panic during shutdown");
        }
        Behavior::Panics => panic!("injected panic"),
        Behavior::Returns => {}
    }
    destructor.disarm();
}

/// Returns a child that never acknowledges its start.
fn unready(limit: Duration) -> ChildSpec {
    let child = ChildSpec::worker("unready", work).restart(Restart::Temporary);
    child.acknowledged(limit).shutdown(SHUTDOWN)
}

struct Action {
    context: Context,
    tasks: TaskSupervisorRef,
    coordinator: Coordinator,
    rng: EntropyStream,
}

impl Action {
    async fn run(mut self) -> Outcome {
        match self.rng.below(12) {
            0 | 1 => self.use_handle().await?,
            2 => self.wait_for_many().await?,
            3 | 4 => self.stream().await?,
            5 => self.start_supervisor().await,
            6 => self.start_child().await,
            7 => self.lock().await?,
            8 => self.spawn_raw_task().await,
            9 => self.hold_failure().await?,
            10 => self.spawn_detached().await?,
            _ => self.return_bad_value().await?,
        }
        // An orphan must not be hidden by the exit of this process.
        self.context.sleep(Duration::from_millis(100)).await;
        Ok(())
    }

    fn short_delay(&mut self) -> Duration {
        Duration::from_millis(1 + self.rng.below(50))
    }

    async fn pause(&mut self) {
        let short_delay = self.short_delay();
        self.context.sleep(short_delay).await;
    }

    /// Drops the future if it does not complete soon.
    async fn abandon(&mut self, future: impl Future + Send) {
        let short_delay = self.short_delay();
        let future = poll_at_most(1 + self.rng.below(4), Cancel::AtWakeup, future);
        // Discarded: the error accounting must notice a failure in the result.
        drop(timeout(self.context.runtime(), short_delay, future).await);
    }

    fn spawn(&mut self) -> Result<Task, ExitReason> {
        let started = if self.rng.chance(0.5) {
            self.tasks.spawn_async(&self.context, "linked", work)
        } else {
            self.tasks.spawn_async_nolink(&self.context, "task", work)
        };
        Ok(self.context.track_failure(started)?)
    }

    async fn use_handle(&mut self) -> Outcome {
        let task = self.spawn()?;
        if self.rng.chance(0.2) {
            self.context.unlink(task.id());
        }
        self.pause().await;
        match self.rng.below(5) {
            0 => drop(task),
            1 => task.ignore(),
            2 => self.abandon(task.shutdown(SHUTDOWN)).await,
            3 => self.abandon(task.wait(LONG)).await,
            // Discarded: as in `abandon`.
            _ => drop(task.wait(self.short_delay()).await),
        }
        Ok(())
    }

    async fn wait_for_many(&mut self) -> Outcome {
        let tasks = vec![self.spawn()?, self.spawn()?, self.spawn()?];
        let options = WaitMany::new(self.short_delay()).late(LateTasks::Kill);
        self.abandon(wait_many(tasks, options)).await;
        Ok(())
    }

    async fn stream(&mut self) -> Outcome {
        let on_timeout = [OnTimeout::Kill, OnTimeout::Exit][self.rng.below(2) as usize];
        let options = StreamOptions::new(3).timeout(self.short_delay(), on_timeout);
        let context = &self.context;
        let step = |context, _: u32| work(context);
        let stream = if self.rng.chance(0.3) {
            self.tasks.stream(context, 0..6, options, step)
        } else {
            self.tasks.stream_nolink(context, 0..6, options, step)
        };
        let mut stream = context.track_failure(stream)?;
        for _ in 0..=self.rng.below(3) {
            // Discarded: as in `abandon`.
            drop(stream.next().await);
        }
        Ok(())
    }

    async fn start_supervisor(&mut self) {
        let mut spec = SupervisorSpec::new(Strategy::OneForOne);
        if self.rng.chance(0.7) {
            spec = spec.child(unready(self.short_delay() * 8));
        }
        let node = self.context.node().clone();
        self.abandon(Supervisor::start(&node, "starting", spec))
            .await;
    }

    async fn start_child(&mut self) {
        let Some(top) = local_top_supervisor(self.context.simulator()) else {
            return;
        };
        let child = unready(self.short_delay());
        if self.rng.chance(0.5) {
            self.abandon(top.start_child(child)).await;
        } else if let Ok(pool) = top.child_dynamic_supervisor("pool").await {
            self.abandon(pool.start_child(child)).await;
        }
    }

    async fn lock(&mut self) -> Outcome {
        let session = self.coordinator.session(SessionOptions::ttl(LONG)).await;
        let session = self.context.track_failure(session)?;
        let guard = Mutex::new(&session, "lock").lock(LONG).await;
        let _guard = self.context.track_failure(guard)?;
        self.pause().await;
        Ok(())
    }

    async fn spawn_raw_task(&mut self) {
        let task = std::future::pending();
        let _handle = self.context.runtime().spawn("raw".into(), task);
        self.pause().await;
    }

    /// Holds a failure while this process may be killed, then escalates or reports it.
    async fn hold_failure(&mut self) -> Outcome {
        let held = self.context.track_failure(Err::<(), _>(ERROR));
        self.pause().await;
        match held {
            Err(failure) if self.rng.chance(0.5) => failure.report(Severity::Warning),
            held => held?,
        }
        Ok(())
    }

    /// Starts work without a handle, and sometimes kills the task supervisor.
    async fn spawn_detached(&mut self) -> Outcome {
        let child = self.context.spawn_child(ProcessSpec::new("child"), work);
        self.context.track_failure(child)?;
        let task = self.tasks.start_child(&self.context, "detached", work);
        self.context.track_failure(task)?;
        self.pause().await;
        if let Some(supervisor) = self.tasks.id()
            && self.rng.chance(0.3)
        {
            self.context.node().kill(supervisor);
        }
        Ok(())
    }

    /// Drops the handle of a task at about the time at which the task returns a value whose
    /// destructor panics.
    async fn return_bad_value(&mut self) -> Outcome {
        let short_delay = self.short_delay();
        let bad = async move |context: Context| {
            context.sleep(short_delay).await;
            PanicOnDrop::armed_if(true)
        };
        let task = self.tasks.spawn_async(&self.context, "value", bad);
        let _task = self.context.track_failure(task)?;
        self.context.sleep(short_delay).await;
        Ok(())
    }
}
