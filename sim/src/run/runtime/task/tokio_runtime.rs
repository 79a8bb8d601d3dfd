//! A tokio runtime on a simulated node, for libraries that use tokio's tasks and timers
//! directly.
//!
//! axum, tonic, hyper-util and tower call `tokio::spawn` and `tokio::time::sleep`, which
//! need a runtime on the current thread. An incarnation gets one on request or, with the
//! `libraries` feature, before its program starts. It has no threads or sockets, its timers
//! read simulated time, and a driver task on the node runs it whenever one of its tasks is
//! woken.
//!
//! tokio does not expose its next timer deadline, so the driver also polls it: every millisecond
//! while the node is busy and a library uses the runtime, and less often otherwise. An idle
//! runtime without a timer is *dormant*, and waits until its node runs or a task is woken.
//!
//! The alternative to a real runtime would be to maintain copies of `axum::serve` and of
//! tonic's server.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime, RuntimeMetrics};

use super::current::{current, run_on, swap_current};
use super::library_panics::{self, check_panics};
use super::park::Parks;
use crate::run::runtime::clock::SimulatedSleep;
use crate::run::runtime::ownership::count_library_tasks;
use crate::run::runtime::{NodeInstance, SimRuntime, nanoseconds};
use crate::sync::Mutex;

const MILLISECOND: u64 = 1_000_000;

/// Stands for `None` in an atomic time.
const NEVER: u64 = 0;

/// The maximum timer lateness on a busy node, equal to tokio's own resolution.
const POLL_INTERVAL_MIN: u64 = MILLISECOND;

/// The maximum timer lateness on an idle node, and for a library's first timer.
const POLL_INTERVAL_MAX: u64 = 10 * MILLISECOND;

/// The maximum timer lateness in a long wait, if a library has ever used the runtime.
const RESOLUTION_IN_USE_MAX: u64 = 1_000 * MILLISECOND;

/// The idle time after which a runtime may become dormant.
const DORMANT_AFTER: u64 = 100 * MILLISECOND;

/// The interval at which a dormant runtime is polled. Another node can set one of its timers, by
/// polling a future that the two share.
const POLL_INTERVAL_DORMANT: u64 = 1_000 * MILLISECOND;

/// The time for which a runtime counts as in use after one of its timers woke a task.
const IN_USE_DURATION: u64 = 1_000 * MILLISECOND;

/// On a node that becomes idle, a timer is late by at most its duration divided by this.
const LATENESS_DIVISOR: u64 = 16;

/// A shared handle to the tokio runtime of one incarnation.
pub(crate) struct TokioRuntime {
    handle: Handle,
    metrics: RuntimeMetrics,
    driver: Mutex<Option<Waker>>,
    /// The time at which code of the node last ran.
    active: AtomicU64,
    /// The time of the driver's next periodic poll.
    next_poll: AtomicU64,
    /// The start time of the poll in progress, or [`NEVER`].
    poll_start: AtomicU64,
    /// The time until which the runtime counts as in use, even without tasks.
    used_until: AtomicU64,
    /// Whether [`start_tokio`] has been called.
    is_requested: AtomicBool,
    is_dormant: AtomicBool,
}

impl TokioRuntime {
    /// Notes that code of the node ran, which may have woken a task or set a timer.
    fn node_ran(&self, now: u64) {
        self.active.store(now, Ordering::Relaxed);
        if self.is_dormant.load(Ordering::Relaxed)
            || self.is_used(now) && self.next_poll.load(Ordering::Relaxed) > now + POLL_INTERVAL_MIN
        {
            self.wake_driver();
        } else {
            self.wakers_ran();
        }
    }

    /// Wakes the driver if a task is ready. Call this after waking wakers, because one may
    /// belong to the runtime.
    fn wakers_ran(&self) {
        if self.metrics.global_queue_depth() > 0 {
            self.wake_driver();
        }
    }

    fn idle_time(&self, now: u64) -> u64 {
        now.saturating_sub(self.active.load(Ordering::Relaxed))
    }

    /// Returns whether the runtime has tasks or has recently had timers.
    pub(crate) fn is_used(&self, now: u64) -> bool {
        now < self.used_until.load(Ordering::Relaxed) || self.metrics.num_alive_tasks() > 0
    }

    fn wake_driver(&self) {
        // Keep the waker, so that the last reference to the driver is never dropped here.
        if let Some(driver) = &*self.driver.lock() {
            driver.wake_by_ref();
        }
    }
}

/// All tokio runtimes of one world.
#[derive(Default)]
pub(crate) struct TokioRuntimes {
    /// Whether there are any; most worlds have none.
    any: AtomicBool,
    runtimes: Mutex<Vec<Arc<TokioRuntime>>>,
    /// The number of dormant runtimes, which spares a busy world a scan after every poll.
    dormant: AtomicUsize,
    /// The minimum interval of periodic polls.
    resolution: AtomicU64,
}

impl TokioRuntimes {
    /// Lets the timers of libraries be late by `resolution`, so that a long wait takes few polls.
    pub(crate) fn set_timer_resolution(&self, resolution: Duration) {
        self.resolution
            .store(nanoseconds(resolution), Ordering::Relaxed);
        for runtime in self.runtimes.lock().iter() {
            runtime.wake_driver();
        }
    }

    /// Wakes the drivers that have ready tasks. Call this after waking wakers of any node.
    pub(crate) fn wakers_ran(&self) {
        if self.any.load(Ordering::Relaxed) {
            for runtime in self.runtimes.lock().iter() {
                runtime.wakers_ran();
            }
        }
    }

    /// Like [`wakers_ran`](Self::wakers_ran), for the runtimes that no periodic poll is about to
    /// run.
    pub(crate) fn wake_dormant(&self) {
        if self.dormant.load(Ordering::Relaxed) > 0 {
            for runtime in self.runtimes.lock().iter() {
                if runtime.is_dormant.load(Ordering::Relaxed) {
                    runtime.wakers_ran();
                }
            }
        }
    }

    fn set_dormant(&self, runtime: &TokioRuntime, is_dormant: bool) {
        if runtime.is_dormant.swap(is_dormant, Ordering::Relaxed) {
            self.dormant.fetch_sub(1, Ordering::Relaxed);
        }
        self.dormant.fetch_add(is_dormant.into(), Ordering::Relaxed);
    }

    fn add(&self, runtime: Arc<TokioRuntime>) {
        self.any.store(true, Ordering::Relaxed);
        self.runtimes.lock().push(runtime);
    }

    fn remove(&self, runtime: &Arc<TokioRuntime>) {
        self.set_dormant(runtime, false);
        let mut runtimes = self.runtimes.lock();
        let is_same = |other: &Arc<TokioRuntime>| Arc::ptr_eq(other, runtime);
        let index = runtimes.iter().position(is_same);
        let removed = index.map(|index| runtimes.remove(index));
        drop(runtimes);
        drop(removed);
    }
}

/// Starts the incarnation's tokio runtime if necessary. Returns `true` for the first call.
pub(crate) fn start_tokio(instance: &Arc<NodeInstance>) -> bool {
    create(instance);
    let runtime = instance.tokio.get();
    runtime.is_some_and(|runtime| !runtime.is_requested.swap(true, Ordering::Relaxed))
}

/// Starts the tokio runtime of an incarnation that runs plain tokio code, if the
/// `libraries` feature is enabled.
pub(super) fn start_for_program(instance: &Arc<NodeInstance>) {
    if cfg!(feature = "libraries") {
        create(instance);
    }
}

/// Calls the function that creates a program's main future, which may already use a library.
pub(crate) fn with_libraries<T>(main: impl FnOnce() -> T) -> T {
    let instance = current().map(|runtime| runtime.0);
    let _entered = instance.as_ref().and_then(|instance| {
        start_for_program(instance);
        Some(instance.tokio.get()?.handle.enter())
    });
    main()
}

fn create(instance: &Arc<NodeInstance>) {
    if instance.tokio.get().is_some() || !instance.is_alive() {
        return;
    }
    let mut builder = Builder::new_current_thread();
    let parks = Parks::of(&mut builder);
    let runtime = builder.enable_time().build();
    let runtime = runtime.expect("a runtime without threads and sockets needs no OS resources");
    let tokio_runtime = Arc::new(TokioRuntime {
        handle: runtime.handle().clone(),
        metrics: runtime.metrics(),
        driver: Mutex::default(),
        active: AtomicU64::new(instance.shared.now()),
        next_poll: AtomicU64::new(0),
        poll_start: AtomicU64::new(NEVER),
        used_until: AtomicU64::new(NEVER),
        is_requested: AtomicBool::new(false),
        is_dormant: AtomicBool::new(false),
    });
    if instance.tokio.set(tokio_runtime.clone()).is_err() {
        return;
    }
    instance.shared.tokio.add(tokio_runtime.clone());
    let driver = Driver {
        instance: instance.clone(),
        current: Some(SimRuntime(instance.clone())),
        tokio_runtime,
        runtime: Some(runtime),
        parks,
        poll_timer: None,
        counted: 0,
    };
    // Dropping madsim's handle detaches the task; it stops with the incarnation.
    drop(instance.handle.spawn(driver));
}

/// Runs `work` inside the incarnation's tokio runtime context, if it has one.
pub(super) fn within<T>(instance: &NodeInstance, work: impl FnOnce() -> T) -> T {
    let entered = instance.tokio.get().map(|tokio| tokio.handle.enter());
    let result = work();
    drop(entered);
    if let Some(tokio) = instance.tokio.get() {
        tokio.node_ran(instance.shared.now());
    }
    instance.shared.tokio.wake_dormant();
    result
}

/// The waker of a task on a node with a tokio runtime. It detects when one of the runtime's
/// timers wakes the task.
struct TaskWaker {
    task: Waker,
    runtime: Arc<TokioRuntime>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let now = self.runtime.poll_start.load(Ordering::Relaxed);
        if now != NEVER {
            let until = now + IN_USE_DURATION;
            self.runtime.used_until.store(until, Ordering::Relaxed);
            library_panics::on_wake();
        }
        self.task.wake_by_ref();
    }
}

/// Returns the waker to poll a task with. The wrapper is created on the first poll after
/// the node has a tokio runtime.
pub(super) fn task_waker<'a>(
    instance: &NodeInstance,
    cached: &'a mut Option<Waker>,
    task: &'a Waker,
) -> &'a Waker {
    let Some(runtime) = instance.tokio.get() else {
        return task;
    };
    // madsim uses the same waker for the whole lifetime of a task.
    cached.get_or_insert_with(|| {
        let task = task.clone();
        let runtime = runtime.clone();
        Arc::new(TaskWaker { task, runtime }).into()
    })
}

/// A node task that drives the incarnation's tokio runtime.
struct Driver {
    instance: Arc<NodeInstance>,
    /// The current runtime while tokio's tasks are polled.
    current: Option<SimRuntime>,
    tokio_runtime: Arc<TokioRuntime>,
    /// Taken when the driver is dropped.
    runtime: Option<Runtime>,
    parks: Parks,
    poll_timer: Option<SimulatedSleep>,
    /// The number of the runtime's tasks in the census.
    counted: usize,
}

impl Driver {
    /// Runs tokio's tasks until none is ready, and returns whether the runtime becomes dormant.
    fn run_tasks(&mut self) -> bool {
        let (instance, tokio_runtime) = (&self.instance, &self.tokio_runtime);
        let runtime = self.runtime.as_ref().expect("only the destructor takes it");
        let (metrics, now) = (&tokio_runtime.metrics, instance.shared.now());
        if metrics.global_queue_depth() > 0 {
            tokio_runtime.active.store(now, Ordering::Relaxed);
        }
        let may_be_dormant = tokio_runtime.idle_time(now) >= DORMANT_AFTER;
        // `run_on` would mark the node as active, so it would never become idle.
        swap_current(&mut self.current);
        let poll_start = &tokio_runtime.poll_start;
        poll_start.store(now.max(NEVER + 1), Ordering::Relaxed);
        check_panics(instance, metrics, || {
            runtime.block_on(async {
                if may_be_dormant {
                    self.parks.calibrate(metrics).await;
                }
                self.parks.until_idle(metrics).await;
            });
        });
        poll_start.store(NEVER, Ordering::Relaxed);
        swap_current(&mut self.current);
        may_be_dormant && self.parks.had_no_timer()
    }
}

fn poll_interval(is_dormant: bool, is_used: bool, idle: u64) -> u64 {
    match (is_dormant, is_used) {
        (true, _) => POLL_INTERVAL_DORMANT,
        (_, true) => (idle / LATENESS_DIVISOR).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX),
        (_, false) => POLL_INTERVAL_MAX,
    }
}

impl Future for Driver {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        if !this.instance.is_alive() {
            return Poll::Pending;
        }
        *this.tokio_runtime.driver.lock() = Some(context.waker().clone());
        let outer_time = this.instance.shared.cache_time();
        let is_dormant = this.run_tasks();
        let (instance, tokio_runtime) = (&this.instance, &this.tokio_runtime);
        let shared = &instance.shared;
        // A task may have spun.
        let now = shared.now();
        let alive = tokio_runtime.metrics.num_alive_tasks();
        if this.counted != alive && instance.is_alive() {
            this.counted = alive;
            count_library_tasks(&mut shared.lock(), now, instance.node, alive);
        }
        shared.restore_time(outer_time);
        let idle = tokio_runtime.idle_time(now);
        shared.tokio.set_dormant(tokio_runtime, is_dormant);
        shared.tokio.wake_dormant();
        let interval = poll_interval(is_dormant, tokio_runtime.is_used(now), idle);
        let mut resolution = shared.tokio.resolution.load(Ordering::Relaxed);
        if alive > 0 || tokio_runtime.used_until.load(Ordering::Relaxed) != NEVER {
            resolution = resolution.min(RESOLUTION_IN_USE_MAX);
        }
        let next_poll = now + interval.max(resolution);
        tokio_runtime.next_poll.store(next_poll, Ordering::Relaxed);
        let poll_timer = this.poll_timer.insert(shared.sleep_until(next_poll));
        if Pin::new(poll_timer).poll(context).is_ready() {
            context.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.instance.shared.tokio.remove(&self.tokio_runtime);
        // The destructors of its tasks run as code of the node.
        if let Some(runtime) = self.runtime.take() {
            run_on(&self.instance, || runtime.shutdown_background());
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::plan::Plan;
    use crate::run::runtime::clock::std_clock_reads;
    use crate::run::script::script;

    /// Returns the number of times that an idle runtime reads the clock in four seconds.
    fn idle_clock_reads(has_timer: bool) -> u64 {
        let reads = Arc::new(Mutex::new(None));
        let result = reads.clone();
        let script = script().process(move |context| {
            let reads = reads.clone();
            async move {
                context.runtime().start_tokio();
                if has_timer {
                    let started = context.runtime().0.tokio.get().expect("it has started");
                    #[expect(
                        clippy::disallowed_methods,
                        reason = "a library sets a timer of the real tokio"
                    )]
                    let wait = async { tokio::time::sleep(Duration::from_secs(60)).await };
                    drop(started.handle.spawn(wait));
                }
                let before = std_clock_reads();
                context.sleep(Duration::from_secs(4)).await;
                *reads.lock() = Some(std_clock_reads() - before);
            }
        });
        script.run(&Plan::new("script", 1, 1));
        result.lock().take().expect("the process has finished")
    }

    #[test]
    fn idle_runtime_without_a_timer_becomes_dormant() {
        let [polled, dormant] = [true, false].map(idle_clock_reads);
        assert!(dormant * 10 < polled, "{dormant} reads, against {polled}");
    }
}
