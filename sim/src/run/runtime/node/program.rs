//! The lifecycle of programs on simulated nodes: start, termination signal and exit.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::instance::{NodeInstance, SimRuntime};
use super::service::{ManagedSystem, Service, restart_or_fail};
use crate::record::Origin;
use crate::run::invariants;
use crate::run::panic::catch_poll;
use crate::run::runtime::network::stack::kernel::Exit;
use crate::run::runtime::ownership::{on_host_error, source, task_waker, track_program};
use crate::run::runtime::state::DeadIncarnation;
use crate::run::runtime::task::{Interest, Thread, spawn, wake_on};
use crate::run::runtime::{QueuedEvent, State, nanoseconds};
use crate::trace::{NodeEvent, TaskEvent, TraceEvent};

/// The interval for polling whether a signaled program has exited, in nanoseconds.
const POLL_INTERVAL: u64 = 1_000_000;

/// The termination signal of a program.
enum Signal {
    /// It has not been sent. Contains the wakers of the tasks that wait for it.
    Pending(Vec<Waker>),
    Sent,
}

impl Default for Signal {
    fn default() -> Self {
        Self::Pending(Vec::new())
    }
}

/// The time at which a program that stays down after an error fails the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailsRun {
    /// At once, because no fault can have caused the error.
    Immediately,
    /// In the recovery check, unless a crash restarts the program before it.
    AtRecovery,
}

/// The state of a node's program.
///
/// The flags are not stages of one lifecycle: a program can give up, be stopped and fail in the same
/// incarnation, and each of these facts is needed until the next one [begins](Self::begin).
#[derive(Default)]
pub(crate) struct Program {
    signal: Signal,
    /// Whether the trace shows that it is being stopped.
    pub(crate) is_stopping: bool,
    /// Whether it fails the run by itself if its stop takes too long.
    pub(crate) has_own_stop_timeout: bool,
    /// Whether it was paused, stopped by a fault, or blocked on a stalled disk.
    pub(crate) was_blocked: bool,
    /// The time at which it is to be started again.
    pub(crate) restart_at: Option<u64>,
    /// Whether it has exited with an error that fails the test, and will not be restarted.
    pub(crate) has_failed: bool,
    /// The number of restarts since the node last crashed.
    pub(crate) restarts: u32,
    /// The most recent error since the node last crashed.
    pub(crate) last_error: Option<String>,
    /// The time at which it started or the node's faults last changed.
    pub(crate) undisturbed_since: u64,
    /// The test's settings for it. Scenarios have none.
    pub(crate) service: Option<Service>,
    pub(crate) system: Option<Arc<dyn ManagedSystem>>,
    /// Whether its system is stopping because a supervision tree has given up.
    pub(crate) has_given_up: bool,
    /// Whether the final stop of other programs can make its own fail: it was waiting for a reply
    /// then, or a packet has been sent to it since.
    pub(crate) depends_on_peers: bool,
    /// The names of the host or the clients, by the ordinals of their main tasks.
    pub(crate) main_tasks: BTreeMap<u64, Label>,
}

impl Program {
    /// Returns `true` if the task with this waker is waiting for the termination signal.
    pub(crate) fn awaits_signal(&self, waker: &Waker) -> bool {
        match &self.signal {
            Signal::Pending(waiters) => waiters.iter().any(|known| known.will_wake(waker)),
            Signal::Sent => false,
        }
    }

    /// Resets the state for a new incarnation, keeping the history of its failures. Returns the
    /// previous state.
    pub(crate) fn begin(&mut self, now: u64) -> Self {
        let next = Self {
            restarts: self.restarts,
            last_error: self.last_error.take(),
            undisturbed_since: now,
            ..Self::default()
        };
        std::mem::replace(self, next)
    }
}

/// Names the most recently spawned task of a node after the program that it runs.
pub(crate) fn name_main_task(runtime: &SimRuntime, name: Label) {
    let mut state = runtime.0.shared.lock();
    let node = state.node_mut(runtime.0.node);
    node.program.main_tasks.insert(node.tasks_started, name);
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
    let task_name = name.clone();
    let program = async move {
        let ended = poll_fn(|context| catch_poll(|| main.as_mut().poll(context))).await;
        if !instance.is_alive() {
            return;
        }
        let now = instance.shared.now();
        let mut state = instance.shared.lock();
        match ended {
            Ok(result) => {
                instance.note_return();
                let service = state.node(instance.node).program.service.as_ref();
                let fails_early = service.is_some_and(|service| service.fails_early);
                let is_fatal =
                    !state.injector.has_episodes() || fails_early && !state.injector.has_fired();
                let fails = if is_fatal {
                    FailsRun::Immediately
                } else {
                    FailsRun::AtRecovery
                };
                program_ended(&mut state, now, instance.node, &name, result, fails);
            }
            Err(caught) => state.end(caught.into()),
        }
    };
    // Dropping the handle detaches the task.
    drop(spawn(
        runtime,
        Thread::Main,
        &Interest::default(),
        track_program(runtime, Some(task_name.clone()), program),
        |set, program| set.spawn_local(program),
        tokio::task::JoinHandle::id,
    ));
    name_main_task(runtime, task_name);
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
        let Signal::Pending(waiters) = &mut state.node_mut(instance.node).program.signal else {
            return Poll::Ready(());
        };
        let waker = task_waker(context.waker());
        if !waiters.iter().any(|known| known.will_wake(waker)) {
            waiters.push(waker.clone());
        }
        Poll::Pending
    })
}

/// Records that a node is being stopped. Returns `false` if it is down or already stopping.
pub(crate) fn begin_stop(state: &mut State, now: u64, node: NodeId) -> bool {
    let node_state = state.node_mut(node);
    let Some(instance) = &node_state.instance else {
        return false;
    };
    let incarnation = instance.incarnation;
    if node_state.program.is_stopping {
        return false;
    }
    node_state.program.is_stopping = true;
    let event = TraceEvent::Node(NodeEvent::Stopping { incarnation });
    state.record(now, Some(node), event);
    true
}

/// Sends the termination signal to a node's program and waits up to `limit` for it to exit.
/// Returns `true` if it exited or was not listening for the signal.
pub(crate) async fn request_exit(instance: &Arc<NodeInstance>, limit: Duration) -> bool {
    let shared = &instance.shared;
    let (signal_waiters, has_own_timeout) = {
        let mut state = shared.lock();
        let program = &mut state.node_mut(instance.node).program;
        let waiters = match std::mem::replace(&mut program.signal, Signal::Sent) {
            Signal::Pending(waiters) => waiters,
            Signal::Sent => Vec::new(),
        };
        (waiters, program.has_own_stop_timeout)
    };
    if signal_waiters.is_empty() {
        return true;
    }
    for waker in signal_waiters {
        wake_on(Some(SimRuntime(instance.clone())), waker);
    }
    let limit = nanoseconds(limit);
    let deadline = shared.now().saturating_add(limit);
    while instance.is_alive() && (has_own_timeout || shared.now() < deadline) {
        shared.sleep_until(shared.now() + POLL_INTERVAL).await;
    }
    !instance.is_alive()
}

/// Handles the return of a program's main function.
fn program_ended(
    state: &mut State,
    now: u64,
    node: NodeId,
    name: &Label,
    result: Result<(), String>,
    fails: FailsRun,
) {
    let error = result.as_ref().err().map(String::as_str);
    record_exit(state, now, node, name, error);
    let Err(error) = result else { return };
    on_host_error(state, now, &error);
    if state.progress.is_stopping {
        let program = &state.node(node).program;
        if (program.service.as_ref()).is_some_and(|service| !service.may_fail) {
            // The traffic of a system is not followed, and its stop has checks of its own.
            let is_explained = program.depends_on_peers
                || program.system.is_some()
                || state.injector.explains_error(now);
            let source = source(state, node, None);
            (state.journal.ownership).report_exit_error(node, source, &error, is_explained);
        }
        return;
    }
    let stays_down = restart_or_fail(state, now, node, &error);
    if stays_down && fails == FailsRun::Immediately {
        let detail = format!("{name} on {node}: {error}");
        let invariant = invariants::host::NO_ERROR_WITHOUT_FAULTS;
        state
            .journal
            .violate(now, Origin::Host.key(), invariant, detail);
    }
}

/// Terminates a program whose system has given up.
pub(crate) fn program_failed(
    state: &mut State,
    now: u64,
    node: NodeId,
    error: String,
    fails: FailsRun,
) {
    program_ended(state, now, node, &"the system".into(), Err(error), fails);
    state.wake_director();
}

/// Records that a program has exited, and schedules the end of its incarnation.
fn record_exit(state: &mut State, now: u64, node: NodeId, name: &str, error: Option<&str>) {
    let text = match error {
        None => format!("{name} has ended"),
        Some(error) => format!("{name} has ended with an error: {error}"),
    };
    state.record_note(now, Some(node), text.into());
    state
        .event_queue
        .push(now, now, QueuedEvent::ProgramExit(node));
    state.event_queue.wake_pump();
}

/// Handles a boot error. It fails the run unless a fault blocked the node, which can make
/// any timeout expire. In that case the program exits and is restarted, as a service
/// manager would do.
pub(crate) fn boot_failed(state: &mut State, now: u64, instance: &NodeInstance, error: &str) {
    let node = instance.node;
    let program = &mut state.node_mut(node).program;
    if program.was_blocked {
        program.restart_at = Some(now);
        record_exit(state, now, node, "the boot", Some(error));
    } else {
        let detail = format!("{node}.{}: {error}", instance.incarnation);
        state
            .journal
            .violate(now, Origin::Boot.key(), invariants::boot::SUCCEEDS, detail);
    }
}

/// Terminates a node's program, discarding its memory but keeping its written data. Returns
/// `None` if the node was down.
pub(crate) fn terminate_program(
    state: &mut State,
    now: u64,
    node: NodeId,
    exit: Exit,
) -> Option<DeadIncarnation> {
    let incarnation = state.node(node).instance.as_ref()?.incarnation;
    let processes = state.node(node).processes.as_ref();
    // Remaining processes are not stopped gracefully, so for them this is a crash.
    let crashes =
        exit == Exit::Killed || processes.is_some_and(|processes| processes.process_count() > 0);
    let exit = if crashes {
        Exit::Killed
    } else {
        begin_stop(state, now, node);
        end_detached(state, now, node);
        Exit::Orderly
    };
    let (_, mut dead) = state.take_incarnation(now, node)?;
    let event = match exit {
        Exit::Killed => NodeEvent::Crashed {
            incarnation,
            wiped: false,
        },
        Exit::Orderly => NodeEvent::Stopped {
            incarnation,
            orderly: true,
        },
    };
    state.record(now, Some(node), TraceEvent::Node(event));
    state.with_kernel(now, &mut dead.wakers, |kernel| kernel.exit(node, exit));
    Some(dead)
}

/// Records the end of a node's detached tasks. Returns whether there were any.
pub(crate) fn end_detached(state: &mut State, now: u64, node: NodeId) -> bool {
    let Some(instance) = state.node(node).instance.clone() else {
        return false;
    };
    let tasks = &mut state.node_mut(node).tasks;
    let detached: Vec<u64> = tasks
        .extract_if(.., |_, task| task.is_detached)
        .map(|(ordinal, _)| ordinal)
        .collect();
    for ordinal in &detached {
        let task = instance.task_id(*ordinal);
        let end = "ended with its node".into();
        state.record_task(now, node, TaskEvent::Ended { task, end });
    }
    !detached.is_empty()
}
