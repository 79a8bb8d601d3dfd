//! Tasks of a node that runs as an operating-system process.

use std::cell::Cell;
use std::future::Future;
use std::panic::Location;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use steadfast::Label;
use steadfast::runtime::{BoxFuture, Spawner as _, TaskHandle};

use super::RealNode;
use crate::run::runtime::task::{Owner, record_task_end, register_task};
use crate::run::runtime::{NodeInstance, run_on};

// The owner of a new task can only be determined from the spawning thread.
thread_local! {
    /// The ordinal of the task that this thread is polling, or 0 for none.
    static POLLED: Cell<u64> = const { Cell::new(0) };
}

/// Spawns a task on the production runtime and emits its spawn event.
pub(crate) fn spawn(
    instance: &Arc<NodeInstance>,
    real: &RealNode,
    name: Label,
    place: &'static Location<'static>,
    system: bool,
    task: BoxFuture<'static, ()>,
) -> TaskHandle {
    let owner = Owner::from_polled(POLLED.get());
    let ordinal = register_task(instance, owner, name.clone(), place);
    let task = RealTask {
        instance: instance.clone(),
        ordinal,
        is_polled: false,
        task: Some(task),
    };
    real.runtime
        .spawn_boxed(name, place, system, Box::pin(task))
}

/// A wrapper that tracks when its task is polled and records its exit.
struct RealTask {
    instance: Arc<NodeInstance>,
    ordinal: u64,
    /// Stays set if the task panics.
    is_polled: bool,
    task: Option<BoxFuture<'static, ()>>,
}

/// A guard that sets this thread's current task and restores the previous one, even on
/// panic.
struct Polled(u64);

impl Polled {
    fn now(ordinal: u64) -> Self {
        Self(POLLED.replace(ordinal))
    }
}

impl Drop for Polled {
    fn drop(&mut self) {
        POLLED.set(self.0);
    }
}

impl RealTask {
    fn end(&mut self, end: &'static str) {
        if let Some(task) = self.task.take() {
            let _polled = Polled::now(self.ordinal);
            run_on(&self.instance, || drop(task));
            record_task_end(&self.instance, self.ordinal, end.into());
        }
    }
}

impl Future for RealTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let Some(task) = this.task.as_mut() else {
            return Poll::Ready(());
        };
        this.is_polled = true;
        let polled = {
            let _polled = Polled::now(this.ordinal);
            run_on(&this.instance, || task.as_mut().poll(context))
        };
        this.is_polled = false;
        if polled.is_ready() {
            this.end("returned");
        }
        polled
    }
}

impl Drop for RealTask {
    fn drop(&mut self) {
        let end = if self.is_polled {
            "panicked"
        } else {
            "aborted"
        };
        self.end(end);
    }
}
