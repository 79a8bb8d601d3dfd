//! Supervisors with misbehaving children. Such a supervisor may give up at any time, so any
//! call may find it stopping or gone. The standard checkers verify restarts, orphans and errors.

use std::time::Duration;

use steadfast::Context;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::supervision::SupervisorCallError::{Gone, Stopping};
use steadfast::supervision::tasks::{
    StreamOptions, Task, TaskStream, TaskSupervisor, TaskSupervisorOptions, TaskSupervisorRef,
    WaitMany, wait_many,
};
use steadfast::supervision::{
    ChildInfo, ChildSpec, DeleteChildError, DynamicSupervisorRef, DynamicSupervisorSpec,
    ReconfigureError, Restart, RestartChildError, RestartGroupError, ShutdownPolicy,
    StartChildError, StopError, Strategy, SupervisorRef, SupervisorSpec, TerminateChildError,
    WhichChildError,
};
use steadfast_sim::TestError;

use super::{Outcome, unless};
use crate::common::{Rng, ensure};
use crate::supervision::workload::programs::{Focus, Group};
use crate::system::caller::{CHANGE_IN_EFFECT, Caller};
use crate::system::ledger::{member, simulator};
use crate::system::notes::{Note, Program};
use crate::system::programs::{Shape, behave, run_shape};

super::operations! {
    supervision: tree, dynamic_children, tasks, programs,
}

const SHORT: Duration = Duration::from_millis(20);
const CHILDREN: [&str; 3] = ["a", "b", "c"];

/// Evaluates to whether a call has succeeded, and returns its error unless that matches.
macro_rules! tolerate {
    ($result:expr, $expected:pat) => {
        match $result {
            Ok(_) => true,
            Err($expected) => false,
            Err(error) => return Err(error.into()),
        }
    };
}

fn shutdown_policy(rng: &mut Rng) -> ShutdownPolicy {
    rng.one_of(&[ShutdownPolicy::Brutal, ShutdownPolicy::Timeout(SHORT)])
}

fn child(rng: &mut Rng, id: &'static str) -> ChildSpec {
    let shape = Shape::draw(rng);
    let restart = rng.one_of(&[Restart::Permanent, Restart::Transient, Restart::Temporary]);
    ChildSpec::worker(id, move |context| run_shape(context, shape))
        .restart(restart)
        .shutdown(shutdown_policy(rng))
}

fn supervisor(rng: &mut Rng) -> SupervisorSpec {
    let strategy = rng.one_of(&[
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
    ]);
    let spec = SupervisorSpec::new(strategy).intensity(rng.between(0, 5) as u32, SHORT * 100);
    let ids = &CHILDREN[..rng.between(0, 3) as usize];
    ids.iter().fold(spec, |spec, id| spec.child(child(rng, id)))
}

/// Adds a child to the system's supervisor, whose failure does not affect the system.
async fn adopt(caller: &Caller, child: ChildSpec) -> Outcome {
    let root = caller.system.supervisor()?;
    let path = format!("app/{}", child.id());
    caller.note(Note::Misbehaves(Program::Path(
        member(simulator(&caller.context)),
        path.into(),
    )));
    SupervisorRef::start_child(root, child.restart(Restart::Temporary)).await?;
    Ok(())
}

/// Ends the caller's child in a random way, and waits for `ended`. Some run until the node stops.
async fn dismiss(caller: &mut Caller, child: ProcessId, ended: impl Future) -> Outcome {
    match caller.rng.between(0, 4) {
        0 => return Ok(()),
        1 => caller.system.node().kill(child),
        _ => {
            let root = caller.system.supervisor()?;
            let terminated = SupervisorRef::terminate_child(root, &caller.own_name()).await;
            tolerate!(terminated, TerminateChildError::NotFound);
            ensure_exited(caller, child);
        }
    }
    caller.within(ended).await?;
    ensure_exited(caller, child);
    Ok(())
}

/// Checks that a process has exited, as a call has confirmed.
fn ensure_exited(caller: &Caller, process: ProcessId) {
    ensure!(caller, !caller.system.node().is_alive(process), CHANGE_IN_EFFECT:
        "{process} is alive after a call has confirmed its exit");
}

/// Checks the result of `stop`, which returns only once the supervisor has exited.
fn check_stop(
    caller: &Caller,
    process: ProcessId,
    result: Result<ExitReason, StopError>,
) -> Outcome {
    tolerate!(result, StopError::Gone | StopError::Killed { .. });
    ensure_exited(caller, process);
    Ok(())
}

async fn find(own: &SupervisorRef, id: &str) -> Result<Option<ChildInfo>, TestError> {
    match SupervisorRef::which_child(own, id).await {
        Err(WhichChildError::NotFound | WhichChildError::Call(Gone)) => Ok(None),
        found => Ok(Some(found?)),
    }
}

/// Makes a random call to a static supervisor. `deleted` holds the children whose deletion it has
/// confirmed, and that no call has added since.
async fn call_static(
    caller: &mut Caller,
    (root, own): (&SupervisorRef, &SupervisorRef),
    deleted: &mut Vec<&'static str>,
) -> Outcome {
    let rng = &mut caller.rng;
    let id = rng.one_of(&CHILDREN);
    let was_deleted = deleted.contains(&id);
    let mut is_present = false;
    match rng.between(0, 10) {
        0 => {
            use StartChildError as E;
            deleted.retain(|other| *other != id);
            match own.start_child(child(rng, id)).await {
                Err(E::AlreadyStarted(_) | E::AlreadyPresent) => is_present = true,
                Ok(_) | Err(E::Failed(_) | E::Call(Gone | Stopping)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        1 => {
            use TerminateChildError as E;
            let process = find(own, id).await?.and_then(|child| child.process);
            let result = own.terminate_child(id).await;
            is_present = tolerate!(result, E::NotFound | E::Call(Gone | Stopping));
            if let Some(process) = process.filter(|_| is_present) {
                ensure_exited(caller, process);
            }
        }
        2 => {
            use RestartChildError as E;
            match SupervisorRef::restart_child(own, id).await {
                Ok(_) | Err(E::Running | E::Restarting | E::Failed(_)) => is_present = true,
                Err(E::NotFound | E::Call(Gone | Stopping)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        3 => {
            use DeleteChildError as E;
            let result = SupervisorRef::delete_child(own, id).await;
            deleted.extend(result.is_ok().then_some(id));
            is_present = matches!(result, Ok(()) | Err(E::Running | E::Restarting));
            tolerate!(
                result,
                E::Running | E::Restarting | E::NotFound | E::Call(Gone | Stopping)
            );
        }
        4 => {
            use RestartGroupError as E;
            let result = SupervisorRef::restart_group(own, id).await;
            is_present = tolerate!(
                result,
                E::NotFound | E::Failed { .. } | E::Call(Gone | Stopping)
            );
        }
        5 => {
            deleted.clear();
            let result = SupervisorRef::upgrade(own, supervisor(rng)).await;
            tolerate!(result, ReconfigureError::Call(Gone | Stopping));
        }
        6 => {
            let result = SupervisorRef::reconfigure(own, supervisor(rng).flags()).await;
            tolerate!(result, ReconfigureError::Call(Gone | Stopping));
        }
        7 => is_present = find(own, id).await?.is_some(),
        8 => check_stop(caller, own.id(), SupervisorRef::stop(own, SHORT).await)?,
        9 => drop(SupervisorRef::count_children(root).await?),
        _ => drop(SupervisorRef::which_children(root).await?),
    }
    ensure!(caller, !(was_deleted && is_present), CHANGE_IN_EFFECT:
        "the child {id:?} of {} exists after `delete_child`", own.id());
    Ok(())
}

pub(super) async fn tree(caller: &mut Caller) -> Outcome {
    let name = caller.own_name();
    let spec = supervisor(&mut caller.rng);
    adopt(caller, ChildSpec::supervisor(&*name, spec)).await?;
    let root = caller.system.supervisor()?.clone();
    let own = SupervisorRef::child_supervisor(&root, &name).await;
    let own = unless!(own, WhichChildError::NotFound);
    let mut deleted = Vec::new();
    for _ in 0..caller.rng.between(0, 6) {
        caller.linger().await;
        call_static(caller, (&root, &own), &mut deleted).await?;
    }
    SupervisorRef::tree(&root).await?;
    dismiss(caller, own.id(), SupervisorRef::ended(&own)).await
}

/// Runs a group of random programs, which use all options of processes, tasks and supervisors.
pub(super) async fn programs(caller: &mut Caller) -> Outcome {
    let name = caller.own_name();
    let runtime = simulator(&caller.context);
    let (group, spec) = Group::draw(runtime, &name, Focus::Any, &mut caller.rng);
    adopt(caller, spec).await?;
    let own = SupervisorRef::child_supervisor(caller.system.supervisor()?, &name).await?;
    group.run(&own, &mut caller.rng).await;
    dismiss(caller, own.id(), SupervisorRef::ended(&own)).await
}

/// Terminates each child of a dynamic supervisor, by its process or its ID.
async fn terminate_all(caller: &mut Caller, own: &DynamicSupervisorRef) -> Outcome {
    use TerminateChildError as E;
    let children = unless!(DynamicSupervisorRef::which_children(own).await, Gone);
    for child in children {
        let is_removed = if let Some(process) = child.process.filter(|_| caller.rng.chance(0.5)) {
            let result = DynamicSupervisorRef::terminate_child(own, process).await;
            tolerate!(result, E::NotFound | E::Call(Gone | Stopping))
        } else {
            // Unlike the process, the ID survives a restart.
            let result = DynamicSupervisorRef::terminate_child_by_id(own, child.id.clone()).await;
            result == Err(E::NotFound) || tolerate!(result, E::Call(Gone | Stopping))
        };
        if is_removed {
            child.process.inspect(|it| ensure_exited(caller, *it));
            let listed = unless!(DynamicSupervisorRef::which_children(own).await, Gone);
            ensure!(caller, listed.iter().all(|other| other.id != child.id), CHANGE_IN_EFFECT:
                "`which_children` of {} lists {} after its termination", own.id(), child.id);
        }
    }
    Ok(())
}

pub(super) async fn dynamic_children(caller: &mut Caller) -> Outcome {
    let name = caller.own_name();
    let spec = DynamicSupervisorSpec::new();
    let flags = spec.clone().max_children(1).flags();
    adopt(caller, ChildSpec::dynamic_supervisor(&*name, spec)).await?;
    let own = SupervisorRef::child_dynamic_supervisor(caller.system.supervisor()?, &name).await?;
    let mut is_limited = false;
    for _ in 0..caller.rng.between(1, 8) {
        caller.linger().await;
        let rng = &mut caller.rng;
        let id = rng.one_of(&CHILDREN);
        match rng.between(0, 7) {
            0 => {
                use TerminateChildError as E;
                let result = DynamicSupervisorRef::terminate_child_by_id(&own, id).await;
                // The ID of a listed child ends with a number, so this one matches none.
                let is_found = tolerate!(result, E::NotFound | E::Call(Gone | Stopping));
                ensure!(caller, !is_found, CHANGE_IN_EFFECT:
                    "`terminate_child_by_id` of {} found the unknown ID {id:?}", own.id());
            }
            1 => {
                let result = DynamicSupervisorRef::reconfigure(&own, flags).await;
                is_limited |= tolerate!(result, ReconfigureError::Call(Gone | Stopping));
            }
            2 => {
                tolerate!(DynamicSupervisorRef::count_children(&own).await, Gone);
            }
            3 => terminate_all(caller, &own).await?,
            _ => {
                use StartChildError as E;
                match DynamicSupervisorRef::start_child(&own, child(rng, id)).await {
                    Err(E::MaxChildren { .. }) if is_limited => {}
                    Ok(_) | Err(E::Failed(_) | E::Call(Gone | Stopping)) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
    }
    if caller.rng.chance(0.5) {
        let stopped = DynamicSupervisorRef::stop(&own, SHORT).await;
        check_stop(caller, own.id(), stopped)?;
    }
    dismiss(caller, own.id(), DynamicSupervisorRef::ended(&own)).await
}

async fn task_body(context: Context, shape: Shape) -> bool {
    simulator(&context).fact(Note::Task(context.id()));
    behave(context, shape).await.is_ok()
}

pub(super) async fn tasks(caller: &mut Caller) -> Outcome {
    let options = TaskSupervisorOptions::default().shutdown(shutdown_policy(&mut caller.rng));
    let (spec, tasks) = TaskSupervisor::child_spec(caller.own_name(), options);
    adopt(caller, spec).await?;
    // It drops the errors of its tasks.
    caller.note(Note::Misbehaves(Program::Process(caller.context.id())));
    let context = &caller.context;
    let rng = &mut Rng::new(caller.rng.between(0, u32::MAX.into()), "tasks");
    let mut kept = Vec::new();
    for _ in 0..rng.between(1, 6) {
        let shape = Shape::draw(rng);
        let body = move |context| task_body(context, shape);
        let mut task = tasks.spawn_async_nolink(context, "task", body)?;
        match rng.between(0, 9) {
            0 => caller.read(Task::wait(task, SHORT).await),
            1 => caller.read(Task::poll_for(&mut task, SHORT).await),
            2 => caller.read(Task::shutdown(task, shutdown_policy(rng)).await),
            3 => caller.read(Task::kill(task).await),
            _ => kept.push(task),
        }
    }
    caller.read(wait_many(kept, WaitMany::new(SHORT)).await);
    let shapes = [(); 3].map(|()| Shape::draw(rng));
    let mut stream = tasks.stream_nolink(context, shapes, StreamOptions::new(2), task_body)?;
    let next = TaskStream::next(&mut stream);
    caller.read(steadfast::runtime::timeout(context.runtime(), SHORT, next).await);
    drop(stream);
    caller.within(TaskSupervisorRef::stop(&tasks)).await
}
