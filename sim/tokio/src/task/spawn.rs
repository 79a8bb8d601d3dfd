//! Spawning tasks.

use std::any::Any;
use std::cell::Cell;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use steadfast_base::__private::audit::inner_error_in;
use steadfast_sim::__private::tokio::{self as simulated, Interest, TaskOwner, Thread, Tracked};
use steadfast_sim::SimRuntime;
use tokio::runtime::Handle;
use tokio::task::JoinError;

use super::JoinHandle;
use super::local_context::check_block_in_place;
use crate::existing::is_current_thread;
use crate::time::error::Elapsed;

/// Spawns a task.
///
/// # Panics
///
/// Panics if called outside a simulated node or a tokio runtime.
#[track_caller]
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    match SimRuntime::current() {
        Some(node) => spawn_on(&node, future),
        None => spawn_on_tokio(&Handle::current(), future),
    }
}

/// Runs a blocking function. A simulated node has a single thread, so the function runs
/// there inline, in one poll of a task, and must not wait for other tasks.
///
/// # Panics
///
/// Panics if called outside a simulated node or a tokio runtime.
#[track_caller]
pub fn spawn_blocking<F, T>(work: F) -> JoinHandle<T>
where
    F: FnOnce() -> T + Send + 'static,
    T: Send + 'static,
{
    match SimRuntime::current() {
        Some(node) => spawn_blocking_on(&node, work),
        None => spawn_blocking_on_tokio(&Handle::current(), work),
    }
}

/// Runs a blocking function on the current thread.
///
/// # Panics
///
/// Panics if called inside a [`LocalSet`](super::LocalSet) or on a current-thread runtime. A
/// simulated node counts as a multi-thread runtime.
#[track_caller]
pub fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    if SimRuntime::current().is_some() {
        assert!(
            !is_current_thread() || may_block(),
            "can call blocking only when running on the multi-threaded runtime"
        );
        check_block_in_place();
        run_blocking(work)
    } else {
        tokio::task::block_in_place(work)
    }
}

#[track_caller]
pub(crate) fn spawn_on<F>(node: &SimRuntime, future: F) -> JoinHandle<F::Output>
where
    F: Future + 'static,
{
    spawn_as::<F, _>(node, future)
}

/// Lets the simulator follow the owner and the result of a future that the caller spawns.
#[track_caller]
pub(crate) fn track<Code, F>(node: Option<&SimRuntime>, future: F) -> (Tracked<F>, TaskOwner) {
    simulated::track::<Code, F>(node, future, nested_error)
}

/// Returns the error within an `Option`, or within the result of a timeout, a task or an I/O call.
fn nested_error(output: &dyn Any) -> Option<String> {
    inner_error_in::<Elapsed>(output)
        .or_else(|| inner_error_in::<JoinError>(output))
        .or_else(|| inner_error_in::<io::Error>(output))
}

/// Like [`track`], for a function that runs on a thread of tokio.
#[track_caller]
pub(super) fn track_blocking<F: FnOnce() -> T, T: 'static>(
    work: F,
) -> (impl FnOnce() -> T, TaskOwner) {
    let (future, owner) = track::<F, _>(None, async move { work() });
    let work = move || match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => unreachable!("the future has no `await`"),
    };
    (work, owner)
}

#[track_caller]
pub(crate) fn spawn_on_tokio<F>(runtime: &Handle, future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    // Each move of a large future would take its size on the stack, which tokio avoids too.
    let (future, owner) = track::<F, _>(None, Box::pin(future));
    JoinHandle::tracked(runtime.spawn(future), None, owner)
}

#[track_caller]
pub(crate) fn spawn_blocking_on_tokio<F, T>(runtime: &Handle, work: F) -> JoinHandle<T>
where
    F: FnOnce() -> T + Send + 'static,
    T: Send + 'static,
{
    let (work, owner) = track_blocking(work);
    JoinHandle::tracked(runtime.spawn_blocking(work), None, owner)
}

/// Spawns a future that reports name after the type `Code`.
#[track_caller]
fn spawn_as<Code, F: Future + 'static>(node: &SimRuntime, future: F) -> JoinHandle<F::Output> {
    let (future, owner) = track::<Code, _>(Some(node), future);
    let interest = Interest::default();
    let task = simulated::spawn(
        node,
        Thread::Worker,
        &interest,
        future,
        |set, future| set.spawn_local(future),
        tokio::task::JoinHandle::id,
    );
    JoinHandle::tracked(task, Some(interest), owner)
}

#[track_caller]
pub(crate) fn spawn_blocking_on<F, T>(node: &SimRuntime, work: F) -> JoinHandle<T>
where
    F: FnOnce() -> T + 'static,
    T: 'static,
{
    spawn_as::<F, _>(node, async move { run_blocking(work) })
}

thread_local! {
    /// Whether the running code on a node is within `spawn_blocking` or `block_in_place`.
    static MAY_BLOCK: Cell<bool> = const { Cell::new(false) };
}

/// Returns `true` if tokio would let the running code on a node block its thread.
pub(crate) fn may_block() -> bool {
    MAY_BLOCK.get()
}

/// Holds the earlier value of `MAY_BLOCK`, and restores it when it is dropped.
struct BlockingSection(bool);

impl Drop for BlockingSection {
    fn drop(&mut self) {
        MAY_BLOCK.set(self.0);
    }
}

/// Runs blocking code outside the cooperative budget of its task, as tokio does. Nothing could renew
/// that budget, so an executor within `work` would spin.
pub(super) fn run_blocking<T>(work: impl FnOnce() -> T) -> T {
    let _section = BlockingSection(MAY_BLOCK.replace(true));
    let working = pin!(tokio::task::coop::unconstrained(async move { work() }));
    match working.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => unreachable!("the future awaits nothing"),
    }
}
