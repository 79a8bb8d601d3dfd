//! The runtime's dedicated thread.
//!
//! User tasks can stall their executor's threads by computing for seconds, waiting for a
//! lock or printing a backtrace. The work that keeps a node in its cluster therefore runs
//! here: connections and their timers, system processes, and file I/O.
//!
//! A worker that blocks its thread thus cannot cost the node its leadership.

use std::convert::Infallible;
use std::sync::{Arc, mpsc};
use std::{io, thread};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use crate::runtime::NodeId;
use crate::sync::either;

/// A handle that keeps the thread running. The thread and its tasks stop when the last
/// handle is dropped, or when the executor that the node was built on shuts down.
#[derive(Clone)]
pub(super) struct DedicatedThread {
    handle: Handle,
    _keep_alive: Arc<oneshot::Sender<Infallible>>,
}

impl DedicatedThread {
    /// Spawns a thread whose lifetime is tied to `executor`.
    pub(super) fn start(node: NodeId, executor: &Handle) -> io::Result<Self> {
        let (keep_alive, dropped) = oneshot::channel();
        let (mut executor_alive, executor_stopped) = oneshot::channel::<Infallible>();
        // An executor drops its tasks when it shuts down, which closes the channel.
        drop(executor.spawn(async move { executor_alive.closed().await }));
        let (started, start) = mpsc::sync_channel(1);
        let name = format!("steadfast {node}");
        thread::Builder::new().name(name).spawn(move || {
            // Create and drop the executor on this thread, because neither is allowed
            // inside another executor.
            match Builder::new_current_thread().enable_all().build() {
                Ok(dedicated) => {
                    // The spawning thread is waiting for this result.
                    drop(started.send(Ok(dedicated.handle().clone())));
                    dedicated.block_on(either(dropped, executor_stopped));
                }
                Err(error) => drop(started.send(Err(error))),
            }
        })?;
        let handle = start.recv().map_err(io::Error::other)??;
        let _keep_alive = Arc::new(keep_alive);
        Ok(Self {
            handle,
            _keep_alive,
        })
    }

    pub(super) const fn handle(&self) -> &Handle {
        &self.handle
    }
}
