//! Supervisors and tasks: shutdown timeouts, limits, start errors, and calls from children.

use std::future::pending;
use std::sync::Arc;

use steadfast::process::{
    Address, Context, ExitReason, FullPolicy, ProcessSpec, Signal, SpawnError,
};
use steadfast::supervision::tasks::{
    StartTaskError, TaskError, TaskSupervisor, TaskSupervisorOptions,
};
use steadfast::supervision::{
    AutoShutdown, Backoff, ChildKind, ChildSpec, DynamicSupervisor, DynamicSupervisorSpec, Restart,
    RestartLimit, ShutdownPolicy, SpecError, StartChildError, StartError, Strategy, Supervisor,
    SupervisorCallError, SupervisorRef, SupervisorSpec,
};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, LONG, Polled, Workload, builder, expect_emitted, expect_eq, expect_matches, idle,
    kill, ms, promptly, supervise,
};
use crate::common::{Rng, actions};
use crate::supervision::workload::programs::tasks::SIGNAL_NEEDS_LINK;

/// A backoff at the limits of the valid ranges.
const WIDEST_BACKOFF: Backoff = Backoff {
    base: ms(1),
    factor: 0.0,
    cap: ms(1),
    jitter: 1.0,
    reset_after: LONG,
};

actions! {
    enum Action {
        TaskKill = "task_kill",
        BusyMailbox = "busy_mailbox",
        EndedParent = "ended_parent",
        FailStart = "fail_start",
        Kind = "kind",
        Peers = "peers",
        CallParent = "call_up",
        Pool = "pool",
        TaskLink = "task_link",
        TaskShutdown = "task_shutdown",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(6);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "supervisors apply timeouts, enforce limits and report which child failed";
    builder("supervision_model", description, WORKLOAD, run).build()
}

async fn run(world: World, context: Context) -> Checked {
    context.trap_exit(true);
    for (action, mut rng) in WORKLOAD.steps(&world) {
        let rng = &mut rng;
        match action {
            Action::FailStart => fail_start(&context, rng).await?,
            Action::Peers => peers(&world, &context).await?,
            Action::Kind => kind(&world, &context).await?,
            Action::CallParent => call_parent(&world, &context, rng).await?,
            Action::Pool => pool(&world, &context, rng).await?,
            Action::TaskLink => task_link(&context, rng).await?,
            Action::TaskShutdown => task_shutdown(&world, &context, rng).await?,
            Action::EndedParent => ended_parent(&context).await?,
            Action::BusyMailbox => busy_mailbox(&context).await?,
            Action::TaskKill => task_kill(&world, &context).await?,
        }
        expect_eq!("processes that are left", context.node().process_count(), 1)?;
        expect_eq!("a signal that is left", context.try_signal(), None)?;
    }
    Ok(())
}

/// Checks that a failed start returns the failing child and its exit reason.
async fn fail_start(context: &Context, rng: &mut Rng) -> Checked {
    let reason = ExitReason::failed("broken");
    let broken =
        ChildSpec::worker("broken", |_| async { ExitReason::failed("broken") }).acknowledged(LONG);
    let strategy = rng.one_of(&[
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
    ]);
    let spec = SupervisorSpec::new(strategy)
        .intensity(RestartLimit::INTENSITY_MAX, LONG)
        .backoff(WIDEST_BACKOFF)
        .child(idle("first"));
    let top = Supervisor::start(context.node(), "top", spec.clone()).await?;
    let added = top.start_child(broken.clone()).await.err();
    expect_eq!(
        "an added child",
        added,
        Some(StartChildError::Failed(reason.clone())),
    )?;
    invalid_specs(context, &top).await?;
    expect_eq!("children", top.count_children().await?.specs, 1)?;
    drop(top.stop(LONG).await?);
    expect_eq!(
        "a call after the end",
        top.count_children().await,
        Err(SupervisorCallError::Gone),
    )?;
    let error = Supervisor::start(context.node(), "top", spec.child(broken))
        .await
        .err();
    expect_eq!(
        "a failed start",
        error,
        Some(StartError::ChildFailed {
            child: "broken".into(),
            reason,
        }),
    )
}

/// Checks that each way to use an invalid child fails with the error that names its fault.
async fn invalid_specs(context: &Context, top: &SupervisorRef) -> Checked {
    let spec = || SupervisorSpec::new(Strategy::OneForOne);
    let nested = |spec| ChildSpec::supervisor("a", spec);
    let significant = || idle("a").significant(true);
    let pool = DynamicSupervisorSpec::new().intensity(1, ms(0));
    let shrinking = Backoff {
        factor: -1.0,
        ..WIDEST_BACKOFF
    };
    let any = spec().auto_shutdown(AutoShutdown::AnySignificant);
    for (child, words) in [
        (idle(""), "empty id"),
        (idle("a").peers(["b"]), "not a sibling"),
        (idle("a").peers(["a"]), "not a sibling"),
        (idle("a").depends_on(["b"]), "declared earlier"),
        (idle("a").depends_on(["a"]), "declared earlier"),
        (idle("a").backoff(shrinking), "invalid backoff"),
        (
            significant().restart(Restart::Transient),
            "no auto-shutdown",
        ),
        (nested(any.child(significant())), "transient or temporary"),
        (
            nested(spec().intensity(u32::MAX, LONG)),
            "above the maximum",
        ),
        (ChildSpec::dynamic_supervisor("a", pool), "is zero"),
    ] {
        let is_named = |error: &SpecError| ExitReason::error(error).to_string().contains(words);
        let added = top.start_child(child.clone()).await;
        expect_matches!("an invalid child", added, Err(StartChildError::Invalid(error)) if is_named(error))?;
        let started = Supervisor::start_with(context.node(), "invalid", move || {
            spec().child(child).into()
        })
        .await;
        expect_matches!("an invalid spec", started, Err(StartError::Invalid(error)) if is_named(error))?;
    }
    Ok(())
}

/// Checks that a child declared as a supervisor is counted as one and has no shutdown
/// timeout.
async fn kind(world: &World, context: &Context) -> Checked {
    let slow = ChildSpec::worker("slow", |context: Context| async move {
        let reason = context.exit_requested().await;
        context.sleep(ms(20_000)).await;
        reason
    });
    let top = supervise(context.node(), slow.kind(ChildKind::Supervisor)).await?;
    expect_eq!("supervisors", top.count_children().await?.supervisors, 1)?;
    let started_at = world.time();
    drop(top.stop(LONG).await?);
    expect_eq!("seconds to stop", (world.time() - started_at).as_secs(), 20)
}

/// Checks that a child receives the identity and exit reason of a peer that exits.
async fn peers(world: &World, context: &Context) -> Checked {
    let (address, mut signals) = context.mailbox(1, FullPolicy::DropNewest);
    let listener = ChildSpec::worker("listener", move |context: Context| {
        let address = address.clone();
        async move { address.try_send(context.signal().await) }
    });
    let top = supervise(context.node(), idle("first").restart(Restart::Temporary)).await?;
    top.start_child(listener.trap_exit(true).peers(["first"]))
        .await?;
    let from = top.which_child("first").await?.process;
    kill(context.node(), &top, "first").await?;
    let signal = promptly(world, "the signal of a peer", ms(5), signals.receive()).await?;
    expect_eq!(
        "the signal of a peer",
        signal,
        Some(Signal::Exit {
            from,
            reason: ExitReason::Killed,
            linked: true,
        }),
    )?;
    Ok(top.stop(LONG).await.map(drop)?)
}

/// Checks that a child's mutating call to its supervisor is rejected only while the
/// supervisor awaits that child's start.
async fn call_parent(world: &World, context: &Context, rng: &mut Rng) -> Checked {
    let top = supervise(context.node(), idle("first")).await?;
    let (address, mut results) = context.mailbox(1, FullPolicy::Reject);
    let parent = top.clone();
    let is_ready = rng.chance(0.5);
    let caller = ChildSpec::worker("caller", move |context: Context| {
        let parent = parent.clone();
        let address = address.clone();
        async move {
            if is_ready {
                context.ready();
            }
            address.try_send(parent.start_child(idle("added")).await.map(drop))?;
            context.ready();
            pending::<Result<(), ExitReason>>().await
        }
    });
    let mut child = caller.acknowledged(LONG);
    if rng.chance(0.5) {
        child = ChildSpec::supervisor(
            "nested",
            SupervisorSpec::new(Strategy::OneForOne).child(child),
        );
    }
    promptly(world, "a start", ms(5), top.start_child(child)).await??;
    let result = promptly(world, "a call from below", ms(5), results.receive()).await?;
    let expected = if is_ready {
        Ok(())
    } else {
        Err(SupervisorCallError::WouldDeadlock.into())
    };
    expect_eq!("a call from below", result, Some(expected))?;
    Ok(top.stop(LONG).await.map(drop)?)
}

/// Returns a number of additional children: usually none, and rarely enough for a bulk stop.
fn crowd(rng: &mut Rng) -> usize {
    if rng.chance(0.02) {
        rng.one_of(&[257, 600])
    } else {
        0
    }
}

/// Checks that a dynamic supervisor enforces its child limit and stops its children
/// concurrently. A bulk stop kills only the children that ignore it, and reports one warning for
/// those that have yet to be polled.
async fn pool(world: &World, context: &Context, rng: &mut Rng) -> Checked {
    let stubborn = rng.between(1, 4) as usize;
    let crowd = crowd(rng);
    let limit = stubborn + crowd;
    let spec = DynamicSupervisorSpec::new().max_children(limit);
    let pool = DynamicSupervisor::start(context.node(), "pool", spec).await?;
    for tied in [
        idle("a").peers(["b"]),
        idle("a").depends_on(["b"]),
        idle("a").significant(true),
    ] {
        expect_matches!(
            "a tied child",
            pool.start_child(tied).await,
            Err(StartChildError::Invalid(_))
        )?;
    }
    let ignore_exit = || {
        idle("job")
            .trap_exit(true)
            .shutdown(ShutdownPolicy::Timeout(ms(50)))
    };
    for _ in 0..crowd {
        let child = idle("crowd").shutdown(ShutdownPolicy::Timeout(ms(0)));
        pool.start_child(child).await?;
    }
    let mut last = None;
    for _ in 0..stubborn {
        last = Some(pool.start_child(ignore_exit()).await?.process);
    }
    let rejected = pool.start_child(ignore_exit()).await.err();
    expect_eq!(
        "one child too many",
        rejected,
        Some(StartChildError::MaxChildren { limit }),
    )?;
    let terminated = pool.terminate_child(last.ok_or("no child has started")?);
    promptly(world, "the end of a child", ms(55), terminated).await??;
    let mut starting = Polled::start(pool.start_child(ignore_exit().acknowledged(ms(20))));
    context.sleep(ms(5)).await;
    drop(promptly(world, "the end of a pool", ms(80), pool.stop(LONG)).await??);
    expect_emitted(world, stubborn + 1, "child.killed");
    expect_emitted(world, (crowd > 0).into(), "reported pool is stopping");
    expect_matches!("a start that is cut short", starting.output(), Some(Err(_)))
}

/// Checks that the caller of a linked task receives one exit signal if the task fails,
/// whether or not it awaits the task.
async fn task_link(context: &Context, rng: &mut Rng) -> Checked {
    let tasks = TaskSupervisor::start(context.node(), "tasks", TaskSupervisorOptions::default())?;
    let is_linked = rng.chance(0.7);
    let panics = rng.chance(0.5);
    let work = move |_| async move {
        assert!(!panics, "injected panic");
        pending::<()>().await;
    };
    let task = if is_linked {
        tasks.spawn_async(context, "task", work)?
    } else {
        tasks.spawn_async_nolink(context, "task", work)?
    };
    let reason = if panics {
        ExitReason::Panic("injected panic".into())
    } else {
        context.node().kill(task.id());
        ExitReason::Killed
    };
    let signal = Signal::Exit {
        from: Some(task.id()),
        reason: reason.clone(),
        linked: true,
    };
    context.sleep(ms(5)).await;
    let other = tasks.spawn_async(context, "other", |_| async { 7 })?;
    expect_eq!("a result", other.wait(LONG).await?, 7)?;
    expect_eq!(
        SIGNAL_NEEDS_LINK,
        context.try_signal(),
        is_linked.then_some(signal),
    )?;
    let result = task.wait(LONG).await;
    expect_matches!("a failed task", result, Err(TaskError::Exited { reason: found, .. }) if *found == reason)?;
    tasks.stop().await;
    Ok(())
}

/// Checks that a task that ignores an exit request is killed after its shutdown timeout,
/// however the shutdown was triggered.
async fn task_shutdown(world: &World, context: &Context, rng: &mut Rng) -> Checked {
    let policy = ShutdownPolicy::Timeout(ms(50));
    let options = TaskSupervisorOptions::default().shutdown(policy);
    let tasks = TaskSupervisor::start(context.node(), "tasks", options)?;
    let task = tasks.spawn_async_nolink(context, "deaf", ignore_exit)?;
    let variant = rng.between(0, 2);
    let crowd = crowd(rng);
    for index in 0..crowd {
        tasks.start_child(context, "crowd", move |task: Context| async move {
            task.trap_exit(index < crowd / 2);
            pending::<()>().await;
        })?;
    }
    context.sleep(ms(5)).await;
    let process = task.id();
    let started_at = world.time();
    match variant {
        0 => expect_matches!(
            "the result of a killed task",
            task.shutdown(policy).await,
            Err(TaskError::Exited {
                reason: ExitReason::Killed,
                ..
            })
        )?,
        1 => drop(task),
        _ => tasks.stop().await,
    }
    let reason = context.node().exited(process).await;
    expect_matches!(
        "the reason of a kill",
        reason,
        ExitReason::Killed | ExitReason::NoProcess
    )?;
    expect_matches!(
        "ms until it is killed",
        (world.time() - started_at).as_millis(),
        50..55
    )?;
    tasks.stop().await;
    expect_emitted(world, crowd / 2 + 1, "child.killed");
    Ok(())
}

/// Checks that a process whose body has returned cannot spawn children, even while its
/// remaining children are terminating.
async fn ended_parent(context: &Context) -> Checked {
    /// Tries to spawn a child of this process when dropped.
    struct Late(Arc<Context>, Address<Option<SpawnError>>);

    impl Drop for Late {
        fn drop(&mut self) {
            let started = self.0.spawn_child(ProcessSpec::new("late"), |_| async {});
            drop(self.1.try_send(started.err()));
        }
    }

    let (address, mut results) = context.mailbox(1, FullPolicy::Reject);
    context
        .node()
        .start(ProcessSpec::new("parent"), |parent| async move {
            let parent = Arc::new(parent);
            let late = Late(parent.clone(), address);
            parent
                .spawn_child(ProcessSpec::new("child"), |_| async move {
                    let _late = late;
                    pending::<()>().await;
                })
                .map(drop)
                .map_err(|error| ExitReason::error(&error))
        })?;
    context.sleep(ms(5)).await;
    expect_eq!(
        "a late child",
        results.receive().await,
        Some(Some(SpawnError::ParentEnding)),
    )
}

/// Checks that a process whose mailbox is never empty can still be killed.
async fn busy_mailbox(context: &Context) -> Checked {
    let process = context
        .node()
        .start(ProcessSpec::new("busy"), |context| async move {
            let (address, mut mailbox) = context.mailbox(1, FullPolicy::Reject);
            context.node().kill(context.id());
            for _ in 0..10_000 {
                address.try_send(())?;
                mailbox.receive().await;
            }
            Ok::<(), ExitReason>(())
        })?;
    expect_eq!(
        "its end",
        context.node().exited(process).await,
        ExitReason::Killed,
    )
}

/// Checks that a task can be killed before its shutdown timeout expires.
async fn task_kill(world: &World, context: &Context) -> Checked {
    let tasks = TaskSupervisor::start(context.node(), "tasks", TaskSupervisorOptions::default())?;
    let task = tasks.spawn_async_nolink(context, "deaf", ignore_exit)?;
    context.sleep(ms(5)).await;
    let mut stopping = Polled::start(tasks.stop());
    context.sleep(ms(5)).await;
    let killed = promptly(world, "a kill", ms(5), task.kill()).await?;
    expect_eq!("the result of a kill", killed, Ok(None))?;
    promptly(world, "the stop", ms(5), stopping.wait(world)).await?;
    expect_eq!(
        "a task after the end",
        tasks.start_child(context, "late", ignore_exit),
        Err(StartTaskError::NotRunning)
    )
}

/// Runs a task that ignores exit requests.
async fn ignore_exit(context: Context) {
    context.trap_exit(true);
    pending::<()>().await;
}
