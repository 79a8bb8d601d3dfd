//! The lifecycle of programs on simulated nodes: start, termination signal and exit.

use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use steadfast::Label;
use steadfast::runtime::NodeId;

use super::event_queue::Due;
use super::node_instance::{NodeInstance, SimRuntime};
use super::sleep::WorldSleep;
use super::state::{Remains, State, nanoseconds};
use super::tokio_task::{Interest, spawn};
use crate::run::catch;
use crate::sockets::Kernel;
use crate::trace::{NodeEvent, RunEvent, TaskEvent, TaskId, TraceEvent};

/// The interval for polling whether a signaled program has exited, in nanoseconds.
const LOOK: u64 = 1_000_000;

/// The state of a node's program.
#[derive(Default)]
pub(crate) struct Program {
    /// Whether it has received the termination signal.
    is_asked: bool,
    /// The tasks waiting for the termination signal.
    listening: Vec<Waker>,
    /// Whether it was paused or blocked on a stalled disk.
    pub(super) was_blocked: bool,
    /// Whether its boot failed and is to be retried.
    pub(super) awaits_restart: bool,
}

/// Runs a program's main future on a node. The program exits when the future completes.
#[track_caller]
pub(crate) fn run_program(
    runtime: &SimRuntime,
    name: Label,
    main: impl Future<Output = Result<(), String>> + 'static,
) {
    let instance = runtime.0.clone();
    let mut main = Box::pin(main);
    let program = async move {
        let ended = poll_fn(|context| match catch(|| main.as_mut().poll(context)) {
            Ok(Poll::Pending) => Poll::Pending,
            Ok(Poll::Ready(answer)) => Poll::Ready(Ok(answer)),
            Err(caught) => Poll::Ready(Err(caught)),
        });
        let ended = ended.await;
        if !instance.is_alive() {
            return;
        }
        let now = instance.shared.now();
        let mut state = instance.shared.lock();
        match ended {
            Ok(answer) => {
                let fails = instance.shared.plan.episodes.is_empty();
                program_ended(&mut state, now, instance.node, &name, answer, fails);
            }
            Err(caught) => state.end(caught.into()),
        }
    };
    // Dropping the handle detaches the task.
    drop(spawn(
        runtime,
        &Interest::default(),
        program,
        |set, program| set.spawn_local(program),
        tokio::task::JoinHandle::id,
    ));
}

/// Waits until the node's program receives the termination signal, as from a service
/// manager.
pub fn asked_to_end(runtime: &SimRuntime) -> impl Future<Output = ()> + Send + use<> {
    let instance = runtime.0.clone();
    poll_fn(move |context| {
        let mut state = instance.shared.lock();
        if !instance.is_alive() {
            return Poll::Pending;
        }
        let program = &mut state.node_mut(instance.node).program;
        if program.is_asked {
            return Poll::Ready(());
        }
        let waker = context.waker();
        if !program.listening.iter().any(|known| known.will_wake(waker)) {
            program.listening.push(waker.clone());
        }
        Poll::Pending
    })
}

/// Sends the termination signal to a node's program and waits up to `limit` for it to exit.
/// Returns `true` if it exited or was not listening for the signal.
pub(crate) async fn end_program(instance: &Arc<NodeInstance>, limit: Duration) -> bool {
    let shared = &instance.shared;
    let listening = {
        let mut state = shared.lock();
        let program = &mut state.node_mut(instance.node).program;
        program.is_asked = true;
        std::mem::take(&mut program.listening)
    };
    if listening.is_empty() {
        return true;
    }
    listening.into_iter().for_each(Waker::wake);
    let limit = nanoseconds(limit);
    let deadline = shared.now().saturating_add(limit);
    while instance.is_alive() && shared.now() < deadline {
        WorldSleep::new(shared.clone(), shared.now() + LOOK).await;
    }
    !instance.is_alive()
}

/// Handles the return of a program's main function. An error fails the run if no fault can
/// have caused it.
fn program_ended(
    state: &mut State,
    now: u64,
    node: NodeId,
    name: &Label,
    answer: Result<(), String>,
    fails: bool,
) {
    let text = match &answer {
        Ok(()) => format!("{name} has ended"),
        Err(error) => format!("{name} has ended with an error: {error}"),
    };
    let event = TraceEvent::Run(RunEvent::Note { text: text.into() });
    state.record(now, Some(node), event);
    if let Err(error) = answer
        && fails
        && !state.is_stopping
    {
        let detail = format!("{name} on {node}: {error}");
        let invariant = "without faults no program ends with an error";
        state.journal.violate(now, "host", invariant, detail);
    }
    state.event_queue.push(now, now, Due::ProgramEnd(node));
    state.event_queue.wake_pump();
}

/// Handles a boot error. It fails the run unless a fault blocked the node, which can make
/// any timeout expire. In that case the program exits and is restarted, as a service
/// manager would do.
pub(crate) fn boot_failed(state: &mut State, now: u64, instance: &NodeInstance, error: String) {
    let node = instance.node;
    let program = &mut state.node_mut(node).program;
    if program.was_blocked {
        program.awaits_restart = true;
        program_ended(state, now, node, &"the boot".into(), Err(error), false);
    } else {
        let detail = format!("{node}.{}: {error}", instance.incarnation);
        state
            .journal
            .violate(now, "boot", "every node boots", detail);
    }
}

/// Terminates a node's program, discarding its memory but keeping its written data. Returns
/// `None` if the node was down.
pub(crate) fn end_of_program(state: &mut State, now: u64, node: NodeId) -> Option<Remains> {
    let incarnation = state.node(node).instance.as_ref()?.incarnation;
    let processes = state.node(node).processes.as_ref();
    // Remaining processes are not stopped gracefully, so for them this is a crash.
    let crashes = processes.is_some_and(|processes| processes.process_count() > 0);
    if !crashes {
        let event = TraceEvent::Node(NodeEvent::Stopping { incarnation });
        state.record(now, Some(node), event);
        end_detached(state, now, node);
    }
    let (_, mut remains) = state.forget(node)?;
    let event = if crashes {
        let wiped = false;
        NodeEvent::Crashed { incarnation, wiped }
    } else {
        let orderly = true;
        NodeEvent::Stopped {
            incarnation,
            orderly,
        }
    };
    state.record(now, Some(node), TraceEvent::Node(event));
    Kernel::new(state, now, &mut remains.wakers).exit(node, crashes);
    Some(remains)
}

/// Records the end of a node's detached tasks. Returns whether there were any.
pub(crate) fn end_detached(state: &mut State, now: u64, node: NodeId) -> bool {
    let incarnation = state.node(node).instance.as_ref().map(|it| it.incarnation);
    let Some(incarnation) = incarnation else {
        return false;
    };
    let tasks = &mut state.node_mut(node).tasks;
    let detached: Vec<u64> = tasks
        .extract_if(.., |_, task| task.is_detached)
        .map(|(ordinal, _)| ordinal)
        .collect();
    for ordinal in &detached {
        let task = TaskId {
            node,
            incarnation,
            ordinal: *ordinal,
        };
        let end = "ended with its node".into();
        state.record_task(now, node, TaskEvent::Ended { task, end });
    }
    !detached.is_empty()
}
