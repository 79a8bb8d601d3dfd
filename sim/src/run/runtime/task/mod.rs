//! Tasks on madsim, each with an identity, an owner and a source location.
//!
//! `current` tracks whose code is running, and `live_tasks` describes the tasks of a stalled run.
//! `tokio_task` runs plain tokio code on a node. `order` and `schedule` choose among the ready tasks,
//! and `preemption` switches between them within a poll.

mod current;
mod live_tasks;
mod order;
mod preemption;
mod schedule;
mod tokio_task;

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, Location};
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use steadfast_base::__private::audit::{Evidence, WorkEvidence};
use steadfast_base::__private::with_marker;
use steadfast_base::label::Label;
use steadfast_base::runtime::{NodeId, TaskEnd, TaskHandle};

use super::node::{NodeInstance, SimRuntime};
use super::progress::TaskPanic;
use crate::record::TaskLine;
use crate::run::call_site::site_place;
use crate::trace::TaskEvent;

pub(crate) use current::{current, run_on, swap_current, wake_on};
pub(crate) use live_tasks::{WakerId, describe_workload, io_waits, live_tasks, polled_tasks};
pub use preemption::is_preempted;
pub(crate) use schedule::Schedule;
use schedule::Scheduled;
pub use tokio_task::{Interest, SimulatedFuture, Thread, panic_is_seen, poll_host, spawn};

/// A running task.
#[derive(Debug, Clone)]
pub(crate) struct LiveTask {
    pub(crate) name: Label,
    pub(crate) place: Label,
    /// Whether the task has no owner. It then stops with its node at the latest.
    pub(crate) is_detached: bool,
    /// Whether the task stands for a thread of an operating-system process.
    pub(crate) is_thread: bool,
    /// The waker that the task was last polled with.
    pub(crate) waker: WakerId,
}

/// The owner of a new task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The task with this ordinal.
    Task(u64),
    /// Code outside any task, such as the boot.
    Node,
    Detached,
}

impl Owner {
    /// Returns the task that is being polled, given its ordinal or 0 for none.
    pub(crate) const fn from_polled(ordinal: u64) -> Self {
        match ordinal {
            0 => Self::Node,
            _ => Self::Task(ordinal),
        }
    }
}

/// Spawns a task on madsim. Its owner is the task that is being polled.
pub(super) fn start<F>(
    instance: &Arc<NodeInstance>,
    name: Label,
    place: &'static Location<'static>,
    (task, handle): (F, TaskHandle),
) -> TaskHandle
where
    F: Future<Output = TaskEnd> + Send + Unpin + 'static,
{
    if !instance.is_alive() {
        // Dropping it unstarted reports it as aborted.
        drop(task);
        return handle;
    }
    let owner = Owner::from_polled(instance.polled.load(Ordering::Relaxed));
    let ordinal = register_task(instance, owner, name, place);
    // Dropping madsim's handle detaches the task.
    drop(run(instance, ordinal, task, handle.end_is_seen()));
    with_drop_marker(handle, instance, ordinal)
}

/// Spawns a task with no owner. `is_seen` returns whether its result has been observed.
pub(crate) fn start_detached<F>(
    instance: &Arc<NodeInstance>,
    name: Label,
    place: &'static Location<'static>,
    task: F,
    is_seen: impl Fn() -> bool + Send + Unpin + 'static,
) where
    F: Future<Output = TaskEnd> + Send + Unpin + 'static,
{
    if instance.is_alive() {
        let ordinal = register_task(instance, Owner::Detached, name, place);
        let handle = run(instance, ordinal, task, is_seen);
        if let Some(tasks) = &mut *instance.shared.census.client_tasks.lock()
            && instance.node == instance.shared.lock().workload_host()
        {
            tasks.push(handle.abort_handle());
        }
    }
}

fn run<F>(
    instance: &Arc<NodeInstance>,
    ordinal: u64,
    task: F,
    is_seen: impl Fn() -> bool + Send + Unpin + 'static,
) -> madsim::task::JoinHandle<()>
where
    F: Future<Output = TaskEnd> + Send + Unpin + 'static,
{
    let mut task = SimTask {
        instance: instance.clone(),
        runtime: Some(SimRuntime(instance.clone())),
        ordinal,
        is_seen: Some(is_seen),
        task: Some(task),
        known_waker: WakerId::default(),
    };
    let Some(schedule) = &instance.schedule else {
        return instance.handle.spawn(task);
    };
    let (mut scheduled, host) = (Scheduled::new(schedule), instance.clone());
    instance.handle.spawn(poll_fn(move |context| {
        scheduled.poll(&host, context, |context| Pin::new(&mut task).poll(context))
    }))
}

/// Registers a new task, emits its spawn event and returns its ordinal.
pub(crate) fn register_task(
    instance: &NodeInstance,
    owner: Owner,
    name: Label,
    place: &'static Location<'static>,
) -> u64 {
    let now = instance.shared.now();
    let mut state = instance.shared.lock();
    let place = state.locations.label(place);
    let node = state.node_mut(instance.node);
    node.tasks_started += 1;
    let ordinal = node.tasks_started;
    let live = LiveTask {
        name: name.clone(),
        place: place.clone(),
        is_detached: owner == Owner::Detached,
        is_thread: false,
        waker: WakerId::default(),
    };
    node.tasks.insert(ordinal, live);
    state.note_runnable(now, instance.node);
    let task = |ordinal| instance.task_id(ordinal);
    let event = TaskEvent::Spawned {
        task: task(ordinal),
        owner: match owner {
            Owner::Task(owner) => Some(task(owner)),
            Owner::Node | Owner::Detached => None,
        },
        name,
        place,
    };
    state.record_task(now, instance.node, event);
    state.tasks += 1;
    ordinal
}

/// A wrapper that tracks when its task is polled and records its exit.
struct SimTask<F, S: Fn() -> bool + Send + 'static> {
    instance: Arc<NodeInstance>,
    /// The current runtime while the task is polled.
    runtime: Option<SimRuntime>,
    ordinal: u64,
    /// Returns whether the task's result has been observed.
    is_seen: Option<S>,
    task: Option<F>,
    /// The value of [`LiveTask::waker`].
    known_waker: WakerId,
}

impl<F, S: Fn() -> bool + Send + 'static> SimTask<F, S> {
    fn ended(&mut self, end: &TaskEnd) {
        let instance = &self.instance;
        if !instance.is_alive() {
            return;
        }
        let now = instance.shared.now();
        let mut state = instance.shared.lock();
        let ended = state.node_mut(instance.node).tasks.remove(&self.ordinal);
        let task = instance.task_id(self.ordinal);
        if let (TaskEnd::Panicked(text), Some(live), Some(is_seen)) =
            (end, ended, self.is_seen.take())
        {
            state.panicked(TaskPanic {
                task,
                name: live.name,
                place: live.place,
                text: text.clone(),
                is_seen: Box::new(is_seen),
            });
        }
        let event = TaskEvent::Ended {
            task,
            end: end.to_string().into(),
        };
        state.record_task(now, instance.node, event);
    }
}

impl<F, S> Future for SimTask<F, S>
where
    F: Future<Output = TaskEnd> + Unpin,
    S: Fn() -> bool + Send + Unpin + 'static,
{
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let Some(task) = this.task.as_mut() else {
            return Poll::Ready(());
        };
        let instance = &this.instance;
        // Plain loads and stores suffice because a run is single-threaded.
        let outer = instance.polled.load(Ordering::Relaxed);
        instance.polled.store(this.ordinal, Ordering::Relaxed);
        let outer_time = instance.shared.cache_time();
        swap_current(&mut this.runtime);
        // A supervised task catches its panics, so the state below is always restored.
        let polled = Pin::new(task).poll(context);
        swap_current(&mut this.runtime);
        instance.shared.restore_time(outer_time);
        instance.polled.store(outer, Ordering::Relaxed);
        let Poll::Ready(end) = polled else {
            let waker = WakerId::new(context.waker());
            // The waker rarely changes, so most polls need no lock.
            if this.known_waker != waker && instance.is_alive() {
                this.known_waker = waker;
                let mut state = instance.shared.lock();
                if let Some(live) = state.node_mut(instance.node).tasks.get_mut(&this.ordinal) {
                    live.waker = waker;
                }
            }
            return Poll::Pending;
        };
        this.task = None;
        this.ended(&end);
        Poll::Ready(())
    }
}

impl<F, S: Fn() -> bool + Send + 'static> Drop for SimTask<F, S> {
    fn drop(&mut self) {
        if let Some(task) = self.task.take() {
            run_on(&self.instance, || drop(task));
            self.ended(&TaskEnd::Aborted);
        }
    }
}

/// A cache of source locations as machine-independent labels.
#[derive(Default)]
pub(crate) struct LocationLabels(BTreeMap<(&'static str, u32), Label>);

impl LocationLabels {
    pub(crate) fn label(&mut self, place: &'static Location<'static>) -> Label {
        let key = (place.file(), place.line());
        let label = || site_place(place).into();
        self.0.entry(key).or_insert_with(label).clone()
    }
}

/// Returns a one-line description of a task.
pub(crate) fn describe(node: NodeId, incarnation: u32, task: &LiveTask) -> String {
    TaskLine::format_named(&format!("{node}.{incarnation}"), &task.name, &task.place)
}

/// Evidence that the handle of a raw task was dropped.
struct HandleDropMarker {
    instance: Weak<NodeInstance>,
    ordinal: u64,
}

/// Makes the handle of the task `ordinal` notify the checkers when it is dropped.
fn with_drop_marker(handle: TaskHandle, instance: &Arc<NodeInstance>, ordinal: u64) -> TaskHandle {
    let instance = Arc::downgrade(instance);
    with_marker(
        handle,
        AssertUnwindSafe(HandleDropMarker { instance, ordinal }),
    )
}

impl Drop for HandleDropMarker {
    fn drop(&mut self) {
        let Some(instance) = self
            .instance
            .upgrade()
            .filter(|instance| instance.is_alive())
        else {
            return;
        };
        // The simulator itself may drop a handle while it holds the lock.
        let Some(mut state) = instance.shared.try_lock() else {
            return;
        };
        if !state.journal.is_closed() {
            let dropped = WorkEvidence::TaskHandleDropped {
                node: instance.node,
                incarnation: instance.incarnation,
                ordinal: self.ordinal,
            };
            state
                .journal
                .audit(instance.shared.now(), &Evidence::Work(dropped));
        }
    }
}
