//! Finds a future that holds a place in the queue of a lock, a semaphore or a channel, and that its task
//! no longer polls. Every later waiter then waits forever, which is known as a futurelock.
//!
//! These queues are tokio's, so their only visible effect is on wakers. A [branch](super::branch) polls a
//! borrowed future with the waker of a *witness*, and the queue keeps a clone of it. After the branch has
//! ended, the queue drops that clone if the future is polled again or dropped, and wakes it when the
//! future's turn has come.

#![expect(unsafe_code, reason = "only a raw waker can observe that it is cloned")]

use std::backtrace::Backtrace;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::task::{RawWaker, RawWakerVTable, Waker};

use steadfast_base::__private::Mutex;

use super::current_task;
use super::wait::queue_of;
use crate::run::runtime::SimRuntime;

/// The number of places that are kept for each task.
const PLACES_MAX: usize = 8;

/// The time, in nanoseconds, within which the poll of a task is attributed to the wake-up before it.
const WAKE_TIME: u64 = 1_000_000;

/// The use of a witness's waker by one future.
#[derive(Default)]
pub(super) struct Place {
    /// The number of clones outside the simulator.
    clones: usize,
    /// The backtrace of the latest clone, unless a clone was dropped afterwards.
    backtrace: Option<Backtrace>,
    stage: Stage,
}

#[derive(Clone, Copy, Default)]
enum Stage {
    /// The branch polls the future.
    #[default]
    Polled,
    /// The branch of this task has ended.
    Left(u64),
    /// Another task has then woken the future, at this time.
    Granted(u64),
}

/// The data of a witness's waker.
struct Relay {
    task: Waker,
    place: Arc<Mutex<Place>>,
}

/// The owner of a waker that wakes a task, and records the use of its clones.
pub(super) struct Witness {
    waker: Waker,
    place: Arc<Mutex<Place>>,
}

impl Witness {
    pub(super) fn new(task: &Waker) -> Self {
        let place = Arc::<Mutex<Place>>::default();
        let relay = Arc::new(Relay {
            task: task.clone(),
            place: place.clone(),
        });
        // Its own waker is dropped like a clone.
        place.lock().clones = 1;
        // SAFETY: the relay is `Send` and `Sync`, and each waker owns one reference to it.
        let waker = unsafe { Waker::new(Arc::into_raw(relay).cast(), &RELAY) };
        Self { waker, place }
    }

    pub(super) const fn waker(&self) -> &Waker {
        &self.waker
    }

    pub(super) fn wakes(&self, task: &Waker) -> bool {
        relay_of(&self.waker).is_some_and(|relay| relay.task.will_wake(task))
    }

    /// Ends the branch. Returns the place if the future waits for exactly one operation outside the
    /// simulator, because the clones of several cannot be distinguished.
    pub(super) fn leave(self) -> Option<Arc<Mutex<Place>>> {
        let backtrace = self.place.lock().backtrace.take();
        drop(self.waker);
        let mut place = self.place.lock();
        if place.clones != 1 {
            return None;
        }
        place.backtrace = Some(backtrace?);
        place.stage = Stage::Left(current_task()?);
        drop(place);
        Some(self.place)
    }
}

impl fmt::Debug for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Witness").finish_non_exhaustive()
    }
}

static RELAY: RawWakerVTable = RawWakerVTable::new(clone, wake, wake_by_ref, release);

unsafe fn clone(data: *const ()) -> RawWaker {
    // SAFETY: the waker that is being cloned owns a reference to its relay.
    let relay = unsafe { &*data.cast::<Relay>() };
    // The simulator identifies the waiters of its sockets and timers by the wakers of their tasks.
    let runtime = SimRuntime::current();
    if runtime.is_none_or(|runtime| runtime.0.shared.try_lock().is_none()) {
        let clone = ManuallyDrop::new(relay.task.clone());
        return RawWaker::new(clone.data(), clone.vtable());
    }
    let mut place = relay.place.lock();
    place.clones += 1;
    place.stage = Stage::Polled;
    place.backtrace = Some(Backtrace::force_capture());
    // SAFETY: `data` is from `Arc::into_raw`, and the new waker owns the new reference.
    unsafe { Arc::increment_strong_count(data.cast::<Relay>()) };
    RawWaker::new(data, &RELAY)
}

unsafe fn wake(data: *const ()) {
    // SAFETY: this call consumes the waker, and with it its reference.
    let relay = unsafe { Arc::from_raw(data.cast::<Relay>()) };
    let mut place = relay.place.lock();
    place.clones -= 1;
    // A task that wakes its own future is running, and may be about to poll it.
    if let Stage::Left(owner) = place.stage
        && current_task() != Some(owner)
        && let Some(runtime) = SimRuntime::current()
    {
        place.stage = Stage::Granted(runtime.0.shared.now());
    } else {
        place.backtrace = None;
    }
    drop(place);
    relay.task.wake_by_ref();
}

unsafe fn wake_by_ref(data: *const ()) {
    // SAFETY: as in `clone`.
    let relay = unsafe { &*data.cast::<Relay>() };
    relay.task.wake_by_ref();
}

unsafe fn release(data: *const ()) {
    // SAFETY: as in `wake`.
    let relay = unsafe { Arc::from_raw(data.cast::<Relay>()) };
    let mut place = relay.place.lock();
    place.clones -= 1;
    place.backtrace = None;
}

fn relay_of(waker: &Waker) -> Option<&Relay> {
    // SAFETY: only the waker of a witness has this table, and it owns a reference to its relay.
    std::ptr::eq(waker.vtable(), &raw const RELAY)
        .then(|| unsafe { &*waker.data().cast::<Relay>() })
}

/// Returns the waker behind any witnesses. Unlike theirs, it is the same in every poll of a task.
#[inline]
pub(crate) fn task_waker(mut waker: &Waker) -> &Waker {
    while let Some(relay) = relay_of(waker) {
        waker = &relay.task;
    }
    waker
}

/// A place whose branch has ended.
struct LeftPlace {
    /// The `select!` or timeout, with its site.
    construct: String,
    place: Arc<Mutex<Place>>,
}

/// The latest places of each task, by its number.
#[derive(Default)]
pub(super) struct Places(Mutex<BTreeMap<u64, VecDeque<LeftPlace>>>);

impl Places {
    pub(super) fn add(&self, task: u64, construct: String, place: Arc<Mutex<Place>>) {
        let mut tasks = self.0.lock();
        let places = tasks.entry(task).or_default();
        places.retain(|left| left.place.lock().backtrace.is_some());
        places.truncate(PLACES_MAX - 1);
        places.push_front(LeftPlace { construct, place });
    }

    /// Describes a future that a task has not polled in its inspection. `since` is the time of the poll
    /// before that one.
    pub(super) fn describe(&self, task: u64, since: u64) -> Option<String> {
        let tasks = self.0.lock();
        tasks.get(&task)?.iter().find_map(|left| {
            let place = left.place.lock();
            let state = match place.stage {
                Stage::Left(_) => "is queued for",
                // Any later progress of the task may have polled the future, which leaves no trace.
                Stage::Granted(time) if since <= time + WAKE_TIME => "was granted",
                Stage::Granted(_) | Stage::Polled => return None,
            };
            let queue = queue_of(place.backtrace.as_ref()?)?;
            let construct = &left.construct;
            Some(format!(
                "{state} {queue} after {construct} stopped polling it"
            ))
        })
    }
}
