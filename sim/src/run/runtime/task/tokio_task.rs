//! Tasks of plain tokio code on a simulated node.
//!
//! Each is a real tokio task, so its handle, errors, id and budget are tokio's. It runs
//! alone in a [`LocalSet`] that a madsim task polls, and it uses that task's waker. The
//! scheduler seed therefore determines when it runs, as for every other task.
//!
//! Such a task has no owner. It runs until it completes, is aborted, or its node stops.

use std::any::Any;
use std::cell::{OnceCell, RefCell};
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use pin_project_lite::pin_project;
use send_wrapper::SendWrapper;
use steadfast_base::__private::panic_text;
use steadfast_base::runtime::TaskEnd;
use tokio::task::{Id, LocalSet};

use super::preemption::Preemptor;
use super::start_detached;
use crate::plan::{Key, Preemption};
use crate::run::panic::unseen_panic;
use crate::run::runtime::SimRuntime;
use crate::trace::conventions::tokio_task_name;

thread_local! {
    // A task can be joined on any node, by code with no access to its node's runtime. There
    // is at most one entry per task, and the trace limit bounds the number of tasks.
    static SEEN_PANICS: RefCell<Vec<Id>> = const { RefCell::new(Vec::new()) };
}

/// A token held by every handle that can observe a task's result.
pub type Interest = Arc<()>;

/// The thread on which tokio would run a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Thread {
    /// The one that blocks on the runtime.
    Main,
    /// One of several workers, beside which the other tasks run in parallel.
    Worker,
}

/// Spawns a task on a node. `spawn` must add the future to the set with one of tokio's
/// functions and return the handle.
///
/// The run fails if the task panics after `interest` is dropped, or if its panic is not
/// [observed](panic_is_seen) by the end of the run.
#[track_caller]
pub fn spawn<F: Future, H>(
    runtime: &SimRuntime,
    thread: Thread,
    interest: &Interest,
    future: F,
    spawn: impl FnOnce(&LocalSet, SimulatedFuture<F>) -> H,
    id: impl FnOnce(&H) -> Id,
) -> H {
    let shared = Rc::new(Shared {
        outer: RefCell::new(Waker::noop().clone()),
        inner: OnceCell::new(),
        end: RefCell::new(None),
    });
    let set = LocalSet::new();
    let future = SimulatedFuture {
        future,
        preemptor: preemptor(runtime, thread),
        interest: Arc::downgrade(interest),
        shared: shared.clone(),
    };
    let handle = spawn(&set, future);
    let id = id(&handle);
    let task = SingleTaskSet(SendWrapper::new((set, shared)));
    let is_seen = move || SEEN_PANICS.with_borrow(|seen| seen.contains(&id));
    let name = tokio_task_name();
    start_detached(&runtime.0, name, Location::caller(), task, is_seen);
    handle
}

/// Returns the preemptor of the node's next task, if that can lose its turn.
fn preemptor(runtime: &SimRuntime, thread: Thread) -> Option<Preemptor> {
    let shared = &runtime.0.shared;
    let preemption = shared.plan.preemption;
    // A test's body often asserts that a future is ready, and so notices a yield. The failures of such a
    // run do not count, so the other tasks also need runs in which only they are preempted.
    let spares_main = Key::new(shared.plan.seed, "preemption of main").below(2) == 0;
    if preemption == Preemption::Never || thread == Thread::Main && spares_main {
        return None;
    }
    let key = Key::new(shared.plan.scheduler_seed, "preemptions");
    Some(Preemptor::new(preemption, key.with(shared.lock().tasks)))
}

/// Marks a task's panic as observed.
pub fn panic_is_seen(id: Id) {
    SEEN_PANICS.with_borrow_mut(|seen| seen.push(id));
}

/// Stays pending on a host that has crashed itself, where a retry of an error would never yield.
#[inline]
pub fn poll_host(runtime: &SimRuntime) -> Poll<()> {
    if runtime.0.has_crashed_itself() {
        return Poll::Pending;
    }
    Poll::Ready(())
}

/// State shared between a task and its future.
struct Shared {
    /// The waker of the madsim task.
    outer: RefCell<Waker>,
    /// The waker of the tokio task.
    inner: OnceCell<Waker>,
    end: RefCell<Option<TaskEnd>>,
}

/// A set with one task, run as a madsim task. It never leaves its thread.
struct SingleTaskSet(SendWrapper<(LocalSet, Rc<Shared>)>);

impl Future for SingleTaskSet {
    type Output = TaskEnd;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<TaskEnd> {
        let (set, shared) = &*self.0;
        shared.outer.borrow_mut().clone_from(context.waker());
        // Waking the task inside the set makes it run exactly once in this poll.
        let wake = poll_fn(|_| {
            if let Some(task) = shared.inner.get() {
                task.wake_by_ref();
            }
            Poll::Pending
        });
        let polled = pin!(set.run_until(wake)).poll(context);
        shared.end.take().map_or(polled, Poll::Ready)
    }
}

pin_project! {
    /// A future that runs inside a tokio task but is woken through a madsim task.
    pub struct SimulatedFuture<F> {
        #[pin]
        future: F,
        preemptor: Option<Preemptor>,
        interest: Weak<()>,
        shared: Rc<Shared>,
    }

    impl<F> PinnedDrop for SimulatedFuture<F> {
        fn drop(this: Pin<&mut Self>) {
            this.shared.end.borrow_mut().get_or_insert(TaskEnd::Aborted);
        }
    }
}

impl<F: Future> Future for SimulatedFuture<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let mut this = self.project();
        this.shared.inner.get_or_init(|| context.waker().clone());
        let polled = {
            let outer = this.shared.outer.borrow();
            let mut context = Context::from_waker(&outer);
            let mut poll = || this.future.as_mut().poll(&mut context);
            catch_unwind(AssertUnwindSafe(|| match this.preemptor {
                Some(preemptor) => preemptor.poll(poll),
                None => poll(),
            }))
        };
        let end = match &polled {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(_)) => TaskEnd::Returned,
            Err(payload) => panicked(&**payload, this.interest),
        };
        *this.shared.end.borrow_mut() = Some(end);
        polled.unwrap_or_else(|payload| resume_unwind(payload))
    }
}

/// Handles a task panic, and ends the run if no handle remains to observe it.
fn panicked(payload: &(dyn Any + Send), interest: &Weak<()>) -> TaskEnd {
    let text = panic_text(payload);
    if interest.strong_count() == 0
        && let Some(runtime) = SimRuntime::current()
        && runtime.0.is_alive()
    {
        let mut state = runtime.0.shared.lock();
        if state.panics.denies_latest() {
            let description = format!(
                "a task of {} whose handle was dropped",
                state.program_name(runtime.0.node)
            );
            state.end(unseen_panic(&text, &description));
        }
    }
    TaskEnd::Panicked(text)
}
