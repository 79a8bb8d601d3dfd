//! Calls to busy, stopping and overloaded supervisors, spec upgrades, and tree snapshots.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use steadfast::process::{Context, ExitReason, FullPolicy};
use steadfast::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions};
use steadfast::supervision::{
    Backoff, ChildKind, ChildSpec, ChildStatus, DeleteChildError, DynamicSupervisor,
    DynamicSupervisorSpec, ReconfigureError, RestartChildError, ShutdownPolicy, StartChildError,
    StopError, Strategy, Supervisor, SupervisorCallError as CallError, SupervisorSpec,
    TerminateChildError,
};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, LONG, Polled, Workload, builder, expect_emitted, expect_eq, expect_matches, idle,
    kill, ms, promptly, supervise,
};
use crate::common::{Rng, actions};

const BACKOFF: Backoff = Backoff {
    base: ms(40),
    factor: 1.0,
    cap: ms(40),
    jitter: 0.0,
    reset_after: LONG,
};

actions! {
    enum Action {
        CancelSelf = "cancel_self",
        Cancel = "cancel",
        Flood = "flood",
        Upgrade = "upgrade",
        UpgradeWaiting = "upgrade_waiting",
        Tree = "tree",
        Busy = "busy",
        Restarting = "restarting",
        Pool = "pool",
        StopSelf = "stop_self",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(4);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "calls to a busy, upgrading or stopping supervisor return the expected result";
    builder("supervisor_call_model", description, WORKLOAD, run).build()
}

async fn run(world: World, context: Context) -> Checked {
    for (action, mut rng) in WORKLOAD.steps(&world) {
        match action {
            Action::Upgrade => upgrade(&context).await?,
            Action::UpgradeWaiting => upgrade_waiting(&context, &mut rng).await?,
            Action::Tree => tree(&context).await?,
            Action::Busy => busy(&context).await?,
            Action::Restarting => restarting(&context).await?,
            Action::Pool => pool(&world, &context).await?,
            Action::StopSelf => {
                let call = rng.one_of(&[
                    OwnStop::InPool,
                    OwnStop::Terminate,
                    OwnStop::RestartGroup,
                    OwnStop::Stop,
                ]);
                stop_self(&world, &context, call).await?;
            }
            Action::Flood => flood(&context).await?,
            Action::Cancel => cancel(&context).await?,
            Action::CancelSelf => stop_self(&world, &context, OwnStop::InRestart).await?,
        }
        expect_eq!("processes that are left", context.node().process_count(), 1)?;
    }
    Ok(())
}

/// Returns a child that takes 50 ms to stop.
fn slow(id: &str) -> ChildSpec {
    idle(id)
        .trap_exit(true)
        .shutdown(ShutdownPolicy::Timeout(ms(50)))
}

fn spec(strategy: Strategy, children: impl IntoIterator<Item = ChildSpec>) -> SupervisorSpec {
    children.into_iter().fold(
        SupervisorSpec::new(strategy).intensity(100, ms(1_000)),
        SupervisorSpec::child,
    )
}

/// Checks that a new spec takes effect at the next start, and that an invalid spec changes
/// nothing.
async fn upgrade(context: &Context) -> Checked {
    let old = [
        idle("a"),
        idle("b")
            .depends_on(["a"])
            .kind(ChildKind::Supervisor)
            .shutdown(ShutdownPolicy::Brutal),
    ];
    let top =
        Supervisor::start(context.node(), "top", spec(Strategy::DependentsForOne, old)).await?;
    for invalid in [
        spec(Strategy::OneForAll, [idle("a"), idle("a")]),
        spec(Strategy::OneForAll, [idle("a").depends_on(["b"])]),
        spec(Strategy::OneForAll, []).intensity(1, ms(0)),
        spec(
            Strategy::OneForAll,
            [ChildSpec::supervisor(
                "c",
                spec(Strategy::OneForAll, [idle("")]),
            )],
        ),
    ] {
        expect_matches!(
            "a wrong upgrade",
            top.upgrade(invalid).await,
            Err(ReconfigureError::Invalid(_))
        )?;
    }
    let nested = ChildSpec::supervisor("a", spec(Strategy::OneForOne, []));
    top.upgrade(spec(
        Strategy::DependentsForOne,
        [nested, idle("b"), idle("c")],
    ))
    .await?;
    let count = top.count_children().await?;
    expect_eq!(
        "specs, active, supervisors",
        [count.specs, count.active, count.supervisors],
        [3, 2, 1],
    )?;
    kill(context.node(), &top, "a").await?;
    context.sleep(ms(5)).await;
    top.child_supervisor("a").await?;
    expect_eq!(
        "starts of a former dependent",
        top.which_child("b").await?.starts,
        1,
    )?;
    top.terminate_child("a").await?;
    top.delete_child("a").await?;
    expect_eq!("supervisors", top.count_children().await?.supervisors, 0)?;
    Ok(top.stop(LONG).await.map(drop)?)
}

/// Removes a stopped child's dependency in an upgrade. Checks that the child starts again
/// only if it was stopped for a restart.
async fn upgrade_waiting(context: &Context, rng: &mut Rng) -> Checked {
    let old = spec(
        Strategy::DependentsForOne,
        [idle("a"), idle("b").depends_on(["a"])],
    );
    let top = Supervisor::start(context.node(), "top", old.backoff(BACKOFF)).await?;
    let by_caller = rng.chance(0.5);
    if by_caller {
        top.terminate_child("b").await?;
    } else {
        kill(context.node(), &top, "a").await?;
    }
    context.sleep(ms(5)).await;
    top.upgrade(spec(
        rng.one_of(&[Strategy::OneForOne, Strategy::DependentsForOne]),
        [idle("b")],
    ))
    .await?;
    context.sleep(BACKOFF.cap).await;
    kill(context.node(), &top, "a").await?;
    context.sleep(ms(5)).await;
    let child = top.which_child("b").await?;
    expect_matches!(
        "stopped by a caller, status, starts",
        (by_caller, child.status, child.starts),
        (true, ChildStatus::Stopped, 1) | (false, ChildStatus::Running, 2)
    )?;
    Ok(top.stop(LONG).await.map(drop)?)
}

async fn tree(context: &Context) -> Checked {
    let (child, tasks) = TaskSupervisor::child_spec("tasks", TaskSupervisorOptions::default());
    let pool = ChildSpec::dynamic_supervisor("pool", DynamicSupervisorSpec::new());
    let nested = ChildSpec::supervisor("nested", spec(Strategy::OneForOne, [child, idle("a")]));
    let top = Supervisor::start(
        context.node(),
        "top",
        spec(Strategy::OneForOne, [nested, pool]),
    )
    .await?;
    tasks.start_child(context, "task", |_| pending::<()>())?;
    let pool = top.child_dynamic_supervisor("pool").await?;
    let job = pool.start_child(idle("job")).await?.process;
    let tree = top.tree().await?;
    let text = tree.to_string();
    let lines = Vec::from_iter(text.lines());
    let prefixes = [
        "top ",
        "├─ nested ",
        "│  ├─ tasks ",
        "│  │  └─ task#1 ",
        "│  └─ a ",
        "└─ pool ",
    ];
    let has_prefixes = lines
        .iter()
        .zip(prefixes)
        .all(|(line, prefix)| line.starts_with(prefix));
    expect_matches!("a tree", &lines, lines if lines.len() == 7 && has_prefixes)?;
    expect_eq!(
        "its first line",
        lines[0],
        &format!("top {} supervisor", top.id()),
    )?;
    expect_eq!(
        "its last line",
        lines[6],
        &format!("   └─ job#1 {job} worker, running"),
    )?;
    Ok(top.stop(LONG).await.map(drop)?)
}

/// Checks that, while a child is stopping, queries return immediately and mutating calls
/// are queued, subject to their timeouts and the queue limit.
async fn busy(context: &Context) -> Checked {
    let top = Supervisor::start(
        context.node(),
        "top",
        spec(Strategy::OneForOne, [slow("a"), slow("b")]),
    )
    .await?;
    let mut terminating = Polled::start(top.terminate_child("a"));
    let limit = ms(5);
    let mut waiting = Vec::new();
    let short_timeout = top.clone().with_limit(limit);
    expect_eq!(
        "a call that waits too long",
        short_timeout.start_child(idle("c")).await.err(),
        Some(CallError::TimedOut { limit }.into()),
    )?;
    let rejected = loop {
        let mut call = Polled::start(top.delete_child("a"));
        expect_eq!(
            "a child",
            short_timeout.which_child("a").await?.status,
            ChildStatus::Stopping,
        )?;
        match call.output() {
            Some(result) => break result,
            None => waiting.push(call),
        }
    };
    expect_eq!(
        "one call too many",
        rejected,
        Err(CallError::Overloaded {
            limit: waiting.len() + 1,
        }
        .into()),
    )?;
    drop(waiting);
    context.sleep(ms(50)).await;
    expect_eq!("a termination", terminating.output(), Some(Ok(())))?;
    expect_eq!(
        "children after abandoned calls",
        top.count_children().await?.specs,
        2,
    )?;
    drop(Polled::start(top.stop(LONG)));
    context.sleep(limit).await;
    expect_eq!(
        "a call during the stop",
        top.delete_child("a").await,
        Err(CallError::Stopping.into()),
    )?;
    expect_eq!(
        "a stop that takes too long",
        top.stop(limit).await,
        Err(StopError::Killed { limit }),
    )
}

/// Checks that calls about a restarting child do not wait for the restart.
async fn restarting(context: &Context) -> Checked {
    let child = ChildSpec::worker("a", |context: Context| async move {
        context.sleep(ms(50)).await;
        context.ready();
        pending::<()>().await;
    });
    let top = supervise(context.node(), child.acknowledged(LONG))
        .await?
        .with_limit(ms(5));
    kill(context.node(), &top, "a").await?;
    context.sleep(ms(5)).await;
    expect_eq!(
        "a start",
        top.start_child(idle("a")).await.err(),
        Some(StartChildError::AlreadyPresent),
    )?;
    expect_eq!(
        "a restart",
        top.restart_child("a").await.err(),
        Some(RestartChildError::Restarting),
    )?;
    expect_eq!(
        "a deletion",
        top.delete_child("a").await,
        Err(DeleteChildError::Restarting),
    )?;
    top.terminate_child("a").await?;
    top.delete_child("a").await?;
    Ok(top.stop(LONG).await.map(drop)?)
}

/// Checks that a dynamic supervisor can be reconfigured, cancels a pending restart, and
/// rejects all calls while it stops.
async fn pool(world: &World, context: &Context) -> Checked {
    let spec = DynamicSupervisorSpec::new;
    let pool = DynamicSupervisor::start(context.node(), "pool", spec().max_children(1)).await?;
    expect_matches!(
        "wrong settings",
        pool.reconfigure(spec().intensity(1, ms(0)).flags()).await,
        Err(ReconfigureError::Invalid(_))
    )?;
    pool.reconfigure(spec().backoff(BACKOFF).flags()).await?;
    expect_emitted(world, 1, "supervisor.reconfigured");
    drop(Polled::start(pool.start_child(idle("abandoned"))));
    let first = pool.start_child(slow("a")).await?.process;
    let second = pool.start_child(slow("b")).await?.process;
    context.node().kill(first);
    context.sleep(ms(5)).await;
    pool.terminate_child(first).await?;
    expect_emitted(world, 1, "child.restart_cancelled");
    let again = pool.terminate_child(first).await;
    expect_eq!("a removed child", again, Err(TerminateChildError::NotFound))?;
    expect_eq!("children", pool.count_children().await?.specs, 1)?;
    let limit = ms(5);
    expect_eq!(
        "a call that waits too long",
        pool.clone().with_limit(limit).terminate_child(second).await,
        Err(CallError::TimedOut { limit }.into()),
    )?;
    drop(Polled::start(pool.stop(LONG)));
    context.sleep(ms(5)).await;
    expect_eq!(
        "a late start",
        pool.start_child(idle("c")).await.err(),
        Some(CallError::Stopping.into()),
    )?;
    expect_eq!(
        "a late termination",
        pool.terminate_child(second).await,
        Err(CallError::Stopping.into()),
    )?;
    expect_eq!(
        "late settings",
        pool.reconfigure(spec().flags()).await,
        Err(CallError::Stopping.into()),
    )?;
    expect_eq!("its end", pool.ended().await, ExitReason::SHUTDOWN)
}

/// A call with which a child requests its own exit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OwnStop {
    InPool,
    Terminate,
    /// Like `Terminate`, but before the child has acknowledged its restart.
    InRestart,
    RestartGroup,
    Stop,
}

/// Checks that a child's call fails immediately if it would wait for that child's own exit.
async fn stop_self(world: &World, context: &Context, call: OwnStop) -> Checked {
    let top = supervise(
        context.node(),
        ChildSpec::dynamic_supervisor("pool", DynamicSupervisorSpec::new()),
    )
    .await?;
    let pool = top.child_dynamic_supervisor("pool").await?;
    let (address, mut results) = context.mailbox(1, FullPolicy::DropNewest);
    let handles = (top.clone(), pool.clone(), address);
    let has_started = AtomicBool::new(false);
    let child = ChildSpec::worker("child", move |context: Context| {
        let (top, pool, address) = handles.clone();
        let is_first = !has_started.swap(true, Ordering::Relaxed);
        async move {
            if is_first {
                context.ready();
                context.sleep(ms(5)).await;
            }
            if is_first && call == OwnStop::InRestart {
                return Ok(());
            }
            let rejection = CallError::WouldDeadlock;
            address.try_send(match call {
                OwnStop::InPool => {
                    pool.terminate_child(context.id()).await == Err(rejection.into())
                }
                OwnStop::Terminate | OwnStop::InRestart => {
                    top.terminate_child("child").await == Err(rejection.into())
                }
                OwnStop::RestartGroup => top.restart_group("child").await == Err(rejection.into()),
                OwnStop::Stop => top.stop(LONG).await == Err(StopError::WouldDeadlock),
            })
        }
    });
    let child = child.trap_exit(true).acknowledged(LONG);
    if call == OwnStop::InPool {
        pool.start_child(child).await?;
    } else {
        top.start_child(child).await?;
    }
    expect_eq!(
        "it is refused",
        promptly(world, "a call about the caller", ms(10), results.receive()).await?,
        Some(true),
    )?;
    expect_matches!(
        "the stop",
        top.stop(LONG).await,
        Ok(_) | Err(StopError::Gone)
    )
}

/// Checks that the call queue is bounded, and that the old process of a restarted child is
/// not found.
async fn flood(context: &Context) -> Checked {
    let pool =
        DynamicSupervisor::start(context.node(), "pool", DynamicSupervisorSpec::new()).await?;
    let process = pool.start_child(idle("a")).await?.process;
    context.node().kill(process);
    let rejected = (0..100_000)
        .find_map(|count| Some((count, Polled::start(pool.count_children()).output()?)));
    expect_matches!("calls before, \
        result", rejected, Some((count, Err(CallError::Overloaded { limit }))) if count == limit)?;
    context.sleep(ms(5)).await;
    expect_eq!(
        "an earlier process",
        pool.terminate_child(process).await,
        Err(TerminateChildError::NotFound),
    )?;
    Ok(pool.stop(LONG).await.map(drop)?)
}

/// Terminates a child during its restart delay, and checks that its siblings restart
/// without it.
async fn cancel(context: &Context) -> Checked {
    let both = spec(Strategy::OneForAll, [idle("a"), idle("b")]).backoff(BACKOFF);
    let top = Supervisor::start(context.node(), "top", both).await?;
    kill(context.node(), &top, "a").await?;
    context.sleep(ms(5)).await;
    top.terminate_child("a").await?;
    context.sleep(BACKOFF.cap).await;
    let found = [
        top.which_child("a").await?.status,
        top.which_child("b").await?.status,
    ];
    expect_eq!(
        "children",
        found,
        [ChildStatus::Stopped, ChildStatus::Running],
    )?;
    Ok(top.stop(LONG).await.map(drop)?)
}
