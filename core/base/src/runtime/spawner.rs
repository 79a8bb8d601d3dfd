//! Task spawning.

use std::panic::Location;

use super::any::BoxFuture;
use super::task::TaskHandle;
use crate::label::Label;

/// Spawns tasks whose outcome is always reported.
///
/// This is a low-level capability that only the process module calls. All other code starts
/// work through a supervisor, so that every task has a parent.
pub trait Spawner {
    /// Spawns `task`. The name appears in logs and traces.
    ///
    /// The task makes progress whether or not the handle is awaited, and the handle always
    /// reports its outcome as a [`TaskEnd`](super::TaskEnd). Dropping the handle aborts the
    /// task. A panic is contained in the task.
    ///
    /// Implementations should record the caller's location and wrap the task with
    /// [`supervised_task`](super::supervised_task), which provides these guarantees.
    #[track_caller]
    fn spawn<F>(&self, name: Label, task: F) -> TaskHandle
    where
        F: Future<Output = ()> + Send + 'static;

    /// Like [`spawn`](Self::spawn), for a task that keeps the node in its cluster. Other
    /// tasks must not be able to stall it, even by blocking their thread. The task itself
    /// must not block or run long computations.
    ///
    /// The default implementation calls `spawn`, which is sufficient if the adapter's tasks
    /// cannot stall each other.
    #[track_caller]
    fn spawn_system<F>(&self, name: Label, task: F) -> TaskHandle
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn(name, task)
    }

    /// Like [`spawn`](Self::spawn), or [`spawn_system`](Self::spawn_system) if `system` is
    /// `true`, with an explicit caller location. [`AnyRuntime`](super::AnyRuntime) calls
    /// this on the underlying runtime.
    ///
    /// The default implementation ignores the location, so traces show the location of this
    /// method instead.
    fn spawn_boxed(
        &self,
        name: Label,
        _location: &'static Location<'static>,
        system: bool,
        task: BoxFuture<'static, ()>,
    ) -> TaskHandle {
        if system {
            self.spawn_system(name, task)
        } else {
            self.spawn(name, task)
        }
    }
}
