//! A set of futures that one task polls, each only when it has been woken.
//!
//! Unlike in `FuturesUnordered`, a future has an ID, by which it is dropped at once or polled for the
//! last time. A peer can cancel any one of its 65,536 requests, so that must not search the set.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use crate::runtime::BoxFuture;
use crate::sync::{Mutex, register_waker};

#[derive(Default)]
struct Woken {
    ids: VecDeque<u64>,
    task: Option<Waker>,
}

struct JobWaker(u64, Arc<Mutex<Woken>>);

impl Wake for JobWaker {
    fn wake(self: Arc<Self>) {
        let task = {
            let mut woken = self.1.lock();
            woken.ids.push_back(self.0);
            woken.task.take()
        };
        task.into_iter().for_each(Waker::wake);
    }
}

/// The IDs of the jobs that have been woken, for the one task that runs them.
#[derive(Default)]
pub(super) struct WakeList(Arc<Mutex<Woken>>);

impl WakeList {
    /// Returns a waker that adds `id` to the list.
    pub(super) fn waker(&self, id: u64) -> Waker {
        Waker::from(Arc::new(JobWaker(id, self.0.clone())))
    }

    /// Takes an ID, or arranges for `task` to be woken when there is one.
    pub(super) fn next(&self, task: &Waker) -> Option<u64> {
        let mut woken = self.0.lock();
        let id = woken.ids.pop_front();
        if id.is_none() {
            register_waker(&mut woken.task, task);
        }
        id
    }
}

/// Futures by ID. Removing one cancels it.
pub(crate) struct Jobs<T> {
    jobs: BTreeMap<u64, (BoxFuture<'static, T>, Waker)>,
    woken: WakeList,
}

impl<T> Jobs<T> {
    pub(crate) fn new() -> Self {
        Self {
            jobs: BTreeMap::new(),
            woken: WakeList::default(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    /// Adds a job. The caller must then call [`next`](Self::next).
    pub(crate) fn insert(&mut self, id: u64, job: BoxFuture<'static, T>) {
        self.jobs.insert(id, (job, self.woken.waker(id)));
        self.woken.0.lock().ids.push_back(id);
    }

    pub(crate) fn remove(&mut self, id: u64) {
        self.jobs.remove(&id);
    }

    /// Removes a job, and polls it for the last time.
    pub(super) fn finish(&mut self, id: u64) -> Option<Poll<T>> {
        let (mut job, waker) = self.jobs.remove(&id)?;
        Some(job.as_mut().poll(&mut Context::from_waker(&waker)))
    }

    /// Returns a completed job, or arranges for `task` to be woken when there may be one.
    pub(crate) fn next(&mut self, task: &Waker) -> Option<(u64, T)> {
        loop {
            let id = self.woken.next(task)?;
            if let Some((job, waker)) = self.jobs.get_mut(&id)
                && let Poll::Ready(output) = job.as_mut().poll(&mut Context::from_waker(waker))
            {
                self.jobs.remove(&id);
                return Some((id, output));
            }
        }
    }
}
