//! Determines the operations that a task is waiting for.
//!
//! The task is polled with a new waker, which every pending operation must clone. Sockets and timers
//! belong to the simulator, which finds the clone among their waiters. For any other operation, the
//! backtrace of the `clone` call shows the primitive and the `await`. That depends on the build, so
//! it can only describe a finding or add a warning.

#![expect(unsafe_code, reason = "only a raw waker can observe that it is cloned")]

use std::backtrace::Backtrace;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{RawWaker, RawWakerVTable, Wake, Waker};

use steadfast_base::__private::Mutex;
use steadfast_base::runtime::NodeId;

use super::current_task;
use super::place::{Places, task_waker};
use crate::check::ownership::{EndpointId, Operation, Wait};
use crate::run::call_site::library_call;
use crate::run::runtime::annotate::annotate_as;
use crate::run::runtime::task::{WakerId, io_waits};
use crate::run::runtime::{Shared, State};
use crate::trace::annotation::ProgramEvent;

/// The maximum number of backtraces of one poll.
const BACKTRACES_MAX: usize = 8;

/// The time, in nanoseconds, beyond which a timer stands for a wait without end.
pub(super) const TIMER_MAX: u64 = 366 * 86_400 * 1_000_000_000;

/// The path of the queue behind tokio's locks, semaphores and bounded channels.
const SEMAPHORE: &str = "sync/batch_semaphore";

/// Parts of the paths of tokio's primitives. The first row whose parts all occur applies.
const PRIMITIVES: [(&[&str], Operation, &str); 9] = [
    (
        &["runtime/time/"],
        Operation::Timer,
        Primitive::TIMER.description,
    ),
    (
        &[SEMAPHORE, "sync/mpsc"],
        Operation::Handoff,
        "room in a channel",
    ),
    (&[SEMAPHORE], Operation::Handoff, "a lock or a permit"),
    (&["sync/oneshot"], Operation::Handoff, "a oneshot channel"),
    (&["sync/watch"], Operation::Signal, "a watch channel"),
    (
        &["sync/broadcast"],
        Operation::Signal,
        "a broadcast channel",
    ),
    (&["sync/notify"], Operation::Signal, "a notification"),
    (&["sync/mpsc"], Operation::Queue, "a message on a channel"),
    (&["runtime/task/"], Operation::Signal, ANOTHER_TASK),
];

const ANOTHER_TASK: &str = "another task";

thread_local! {
    /// During an inspected poll, the tasks whose handles it has polled.
    static AWAITED: RefCell<Option<Vec<u64>>> = const { RefCell::new(None) };
}

/// The maximum number of tasks of a host that are checked for being threads.
const THREADS_CHECKED_MAX: usize = 3;

/// The means to make tasks determine what they are waiting for.
#[derive(Default)]
pub(crate) struct Inspections {
    pub(super) wakers: Mutex<BTreeMap<u64, Waker>>,
    /// The tasks whose next poll is inspected. Ordinary polls only read `has_begun`.
    due: Mutex<BTreeSet<u64>>,
    has_begun: AtomicBool,
    pub(super) places: Places,
}

impl Inspections {
    pub(super) fn take_due(&self, number: u64) -> bool {
        self.has_begun.load(Ordering::Relaxed) && self.due.lock().remove(&number)
    }
}

/// Wakes the first tasks of each site, which then determine what they are waiting for.
pub(crate) fn inspect(shared: &Shared, mut numbers: Vec<u64>, per_site_max: usize) {
    let Inspections {
        wakers,
        due,
        has_begun,
        ..
    } = &shared.inspections;
    has_begun.store(true, Ordering::Relaxed);
    let mut counts = BTreeMap::<_, usize>::new();
    numbers.retain(|number| {
        let state = shared.lock();
        let task = state.journal.ownership.tasks.get(Some(*number));
        task.is_some_and(|task| {
            let count = counts.entry((task.host, task.site.clone())).or_default();
            *count += 1;
            // The threads of a process wait inside the simulator.
            let mut others = state
                .node(task.host)
                .tasks
                .values()
                .take(THREADS_CHECKED_MAX);
            *count <= per_site_max && (task.site.is_some() || !others.any(|other| other.is_thread))
        })
    });
    for number in numbers {
        due.lock().insert(number);
        let waker = wakers.lock().get(&number).cloned();
        waker.into_iter().for_each(Waker::wake);
    }
}

/// Returns `true` if a host is up, and its program has not been stopped.
pub(crate) fn is_running(state: &State, host: NodeId) -> bool {
    let instance = state.node(host).instance.as_ref();
    instance.is_some_and(|instance| instance.is_alive())
}

/// Annotates the waits of the inspected tasks, the most relevant first.
pub(crate) fn describe_waits(state: &mut State, now: u64) {
    let is_stopping = |host| state.node(host).program.is_stopping;
    for (source, wait) in state.journal.ownership.waits(is_stopping) {
        if source.node.is_none_or(|host| is_running(state, host)) {
            annotate_as(state, now, source, ProgramEvent::Task(wait));
        }
    }
}

/// Notes that the running code polls the handle of a task.
pub(super) fn on_await(number: u64) {
    AWAITED.with_borrow_mut(|awaited| awaited.iter_mut().for_each(|tasks| tasks.push(number)));
}

/// Describes the first of these tasks that is still running.
fn describe_awaited(state: &State, numbers: &[u64]) -> Option<String> {
    let tasks = &state.journal.ownership.tasks;
    let site = |number: &u64| tasks.get(Some(*number))?.site.as_ref();
    Some(format!(
        "the task from {}",
        numbers.iter().find_map(site)?.place
    ))
}

/// Returns `true` if a task reads from a connection whose other end no longer exists.
fn reads_half_open(state: &State, is_task: &dyn Fn(&Waker) -> bool) -> bool {
    let sockets = &state.sockets;
    let mut read = sockets
        .ends
        .iter()
        .filter(|(_, end)| end.readers.any(is_task));
    read.any(|(slot, end)| {
        let id = EndpointId {
            slot: slot as u32,
            number: end.number,
        };
        // A peer that has closed its socket still exists, and its FIN is on the way.
        let peer = end.peer.and_then(|peer| sockets.get(peer));
        sockets.status(id).is_half_open && peer.is_none_or(|peer| peer.connection.is_broken())
    })
}

/// A pending operation other than I/O.
#[derive(PartialEq)]
struct Primitive {
    operation: Operation,
    description: &'static str,
}

impl Primitive {
    const TIMER: Self = Self {
        operation: Operation::Timer,
        description: "a timer",
    };
    const TERMINATION_SIGNAL: Self = Self {
        operation: Operation::Shutdown,
        description: "a termination signal",
    };
}

/// A waker that wakes another one, but has an identity of its own.
struct Forward(Waker);

impl Wake for Forward {
    fn wake(self: Arc<Self>) {
        self.0.wake_by_ref();
    }
}

/// The data of a waker whose clones are clones of `forward`.
struct Probe<'a> {
    shared: &'a Shared,
    forward: Waker,
    clones: Mutex<Vec<WakerClone>>,
}

/// A call of `clone` on the waker of a probe.
struct WakerClone {
    backtrace: Backtrace,
    /// Whether the simulator's state was locked, as it is while a simulated operation registers a
    /// waiter. Such a clone only locates the `await`, because the state identifies the operation.
    is_by_simulator: bool,
}

static PROBE: RawWakerVTable = RawWakerVTable::new(clone_probe, wake_probe, wake_probe, |_| {});

unsafe fn clone_probe(data: *const ()) -> RawWaker {
    // SAFETY: `data` is the probe of `poll_and_inspect`, which outlives its only waker.
    let probe = unsafe { &*data.cast::<Probe<'_>>() };
    let mut clones = probe.clones.lock();
    if clones.len() < BACKTRACES_MAX {
        clones.push(WakerClone {
            backtrace: Backtrace::force_capture(),
            is_by_simulator: probe.shared.try_lock().is_none(),
        });
    }
    let clone = ManuallyDrop::new(probe.forward.clone());
    RawWaker::new(clone.data(), clone.vtable())
}

unsafe fn wake_probe(data: *const ()) {
    // SAFETY: as in `clone_probe`.
    let probe = unsafe { &*data.cast::<Probe<'_>>() };
    probe.forward.wake_by_ref();
}

/// Returns `true` for the waker of an inspected poll.
pub(super) fn is_probe(waker: &Waker) -> bool {
    std::ptr::eq(waker.vtable(), &raw const PROBE)
}

/// Clones a waker for the simulator's own use, so that the clone does not count as an operation.
#[must_use]
pub fn own_waker(waker: &Waker) -> Waker {
    if !is_probe(waker) {
        return task_waker(waker).clone();
    }
    // SAFETY: only the waker of a probe has this table, and its probe outlives it.
    let probe = unsafe { &*waker.data().cast::<Probe<'_>>() };
    probe.forward.clone()
}

/// Polls a task that last ran at the time `since`, and returns what it is waiting for.
pub(super) fn poll_and_inspect(
    shared: &Shared,
    waker: &Waker,
    since: u64,
    poll: &mut dyn FnMut(&Waker),
) -> Wait {
    let mut probe = Probe {
        shared,
        forward: Arc::new(Forward(waker.clone())).into(),
        clones: Mutex::default(),
    };
    AWAITED.set(Some(Vec::new()));
    // SAFETY: the probe is `Sync`. The waker is only borrowed for this call, and its clones do not
    // refer to the probe.
    poll(&unsafe { Waker::new((&raw const probe).cast(), &PROBE) });
    let awaited = AWAITED.take().unwrap_or_default();
    let id = WakerId::new(&probe.forward);
    let now = shared.now();
    // The lock also exempts the reading of debug information from the check for real I/O.
    let state = shared.lock();
    let io = io_waits(&state, id);
    let mut operations = Vec::new();
    let is_own = |waker: &Waker| WakerId::new(waker) == id;
    if state.sockets.is_listening(&is_own) {
        operations.push(Operation::Listen);
    } else if !io.is_empty() {
        operations.push(Operation::Socket);
    }

    let mut primitives = Vec::new();
    let is_own_timer = |(waker, due): (&Waker, u64)| is_own(waker) && due < now + TIMER_MAX;
    if state.event_queue.timers().any(is_own_timer) {
        primitives.push(Primitive::TIMER);
    }
    let mut programs = state.nodes.iter().map(|node| &node.program);
    if programs.any(|program| program.awaits_signal(&probe.forward)) {
        primitives.push(Primitive::TERMINATION_SIGNAL);
    }
    let mut observed = operations.clone();
    observed.extend(primitives.iter().map(|primitive| primitive.operation));
    let mut place = None;
    for clone in probe.clones.get_mut() {
        let (paths, caller) = library_call(&clone.backtrace.to_string());
        place = place.or(caller);
        let primitive = primitive(&paths);
        observed.extend((!clone.is_by_simulator).then_some(Operation::Unknown));
        if !clone.is_by_simulator && !primitives.contains(&primitive) {
            primitives.push(primitive);
        }
    }

    let mut descriptions = io;
    for primitive in primitives {
        operations.push(primitive.operation);
        let is_join = primitive.description == ANOTHER_TASK;
        let task = describe_awaited(&state, &awaited).filter(|_| is_join);
        descriptions.push(task.unwrap_or_else(|| primitive.description.to_owned()));
    }
    if descriptions.is_empty() {
        descriptions.push("a future that never completes".to_owned());
    }
    let mut description = descriptions.join(" or ");
    description.extend(place.map(|place| format!(" {place}")));
    Wait {
        observed,
        guessed: operations,
        description,
        is_half_open: reads_half_open(&state, &is_own),
        unpolled: current_task().and_then(|task| shared.inspections.places.describe(task, since)),
        since,
    }
}

/// Describes the primitive that has cloned a waker, if it serves its waiters in order.
pub(super) fn queue_of(backtrace: &Backtrace) -> Option<&'static str> {
    let (paths, _) = library_call(&backtrace.to_string());
    paths
        .contains(SEMAPHORE)
        .then(|| primitive(&paths).description)
}

fn primitive(paths: &str) -> Primitive {
    let known = PRIMITIVES
        .iter()
        .find(|(parts, ..)| parts.iter().all(|part| paths.contains(part)));
    // Optimized code may have inlined the primitive, so assume the wait of a correct background task.
    let (operation, description) = match known {
        Some(&(_, operation, description)) => (operation, description),
        None => (Operation::Queue, "a channel or another future"),
    };
    Primitive {
        operation,
        description,
    }
}
