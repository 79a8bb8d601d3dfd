//! Tracks which node's code is currently running.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::task::Waker;

use crate::run::runtime::{NodeInstance, SimRuntime};

// Code without a runtime handle, such as an existing tokio program, can only be attributed
// to a node through a thread-local.
thread_local! {
    static CURRENT: Cell<Option<SimRuntime>> = const { Cell::new(None) };
}

/// See [`SimRuntime::current`].
pub(crate) fn current() -> Option<SimRuntime> {
    // Destructors of other thread-locals may call this after `CURRENT` is destroyed.
    let current = CURRENT.try_with(|current| {
        let runtime = current.take();
        current.set(runtime.clone());
        runtime
    });
    current.ok().flatten()
}

/// Swaps the current runtime with `runtime`. A task calls this before and after each poll
/// with the same variable, which avoids reference count updates.
pub(crate) fn swap_current(runtime: &mut Option<SimRuntime>) {
    // Tasks may be dropped during thread teardown, when the value is not needed.
    let exchanged = CURRENT.try_with(|current| *runtime = current.replace(runtime.take()));
    exchanged.unwrap_or_default();
}

/// Calls a waker as code of a host, which it may crash.
pub(crate) fn wake_on(mut runtime: Option<SimRuntime>, waker: Waker) {
    swap_current(&mut runtime);
    let woken = catch_unwind(AssertUnwindSafe(|| waker.wake()));
    swap_current(&mut runtime);
    if let Err(payload) = woken
        && !runtime.is_some_and(|host| host.0.has_crashed_itself())
    {
        resume_unwind(payload);
    }
}

/// Runs `work` as code of an incarnation. `work` must not panic.
pub(crate) fn run_on<T>(instance: &Arc<NodeInstance>, work: impl FnOnce() -> T) -> T {
    let mut runtime = Some(SimRuntime(instance.clone()));
    swap_current(&mut runtime);
    let result = work();
    swap_current(&mut runtime);
    result
}
