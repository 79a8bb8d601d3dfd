//! All subscribers of one registry.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::Waker;

use super::filter::Filter;
use super::queue::Queue;
use super::routes::Routes;
use crate::process::ProcessId;
use crate::registry::data::RegistryChange;
use crate::sync::RwLock;

/// The subscribers of one registry, independent of its backend.
///
/// Lock order: the backend's lock is acquired before the hub's, never the reverse.
#[derive(Default)]
pub(crate) struct Hub {
    /// Number of filters. If it is zero, a change costs only this load.
    filters: AtomicUsize,
    subscriptions: AtomicU64,
    routes: RwLock<Routes>,
}

impl Hub {
    pub(crate) fn subscribe(&self, capacity: usize) -> Arc<Queue> {
        let id = self.subscriptions.fetch_add(1, Ordering::Relaxed);
        Arc::new(Queue::new(id, capacity))
    }

    /// Delivers changes to the matching subscribers. Called with the backend's lock held.
    pub(crate) fn changed(&self, changes: &[RegistryChange]) {
        if self.filters.load(Ordering::Acquire) == 0 {
            return;
        }
        let wakers: Vec<Waker> = {
            let routes = self.routes.read();
            let queues = routes.candidates(changes);
            let pushed = queues.into_iter().map(|queue| queue.push(changes));
            pushed.flatten().collect()
        };
        for waker in wakers {
            waker.wake();
        }
    }

    /// Routes changes that match a filter to a queue.
    pub(crate) fn connect(&self, filter: &Filter, queue: &Arc<Queue>) {
        self.routes.write().connect(filter, queue);
        self.filters.fetch_add(1, Ordering::Release);
    }

    /// Undoes one [`connect`](Self::connect).
    pub(crate) fn disconnect(&self, filter: &Filter, queue: &Queue) {
        if self.routes.write().disconnect(filter, queue) {
            self.filters.fetch_sub(1, Ordering::Release);
        }
    }

    /// Ties a subscription to the lifetime of a process.
    pub(crate) fn tie(&self, process: ProcessId, queue: &Arc<Queue>) {
        self.routes.write().tie(process, queue);
    }

    /// Undoes [`tie`](Self::tie).
    pub(crate) fn untie(&self, process: ProcessId, queue: &Queue) {
        self.routes.write().untie(process, queue);
    }

    /// Closes the subscriptions tied to an exited process.
    pub(crate) fn process_exited(&self, process: ProcessId) {
        // Most processes have no subscriptions, so avoid contending for the write lock.
        if !self.routes.read().has_tied(process) {
            return;
        }
        let tied = self.routes.write().take_tied(process);
        for queue in tied {
            for filter in queue.filters() {
                self.disconnect(&filter, &queue);
            }
            if let Some(waker) = queue.close() {
                waker.wake();
            }
        }
    }

    /// Returns the number of filters.
    pub(crate) fn filters(&self) -> usize {
        self.filters.load(Ordering::Acquire)
    }
}
