//! Collections of tasks that are joined together.

use std::collections::BTreeMap;
use std::fmt;
use std::future::{Future, poll_fn};
use std::panic::resume_unwind;
use std::task::{Context, Poll};

use steadfast_sim::__private::tokio::{self as simulated, Interest, TaskOwner};
use steadfast_sim::SimRuntime;
use tokio::task::{AbortHandle, Id, JoinError};

use super::LocalSet;
use super::branch::enclosing_macro;
use super::join_handle::mark_observed;
use super::local_context::check_spawn_local;
use super::spawn::{run_blocking, track, track_blocking};
use crate::runtime::{Handle, Kind};

/// A collection of tasks that are joined in completion order. Dropping it aborts them.
pub struct JoinSet<T> {
    tasks: tokio::task::JoinSet<T>,
    /// Held while a panic of a task can still be observed through this set.
    interest: Interest,
    owners: BTreeMap<Id, TaskOwner>,
    /// The greatest number of tasks that it had when the program tried to join one.
    joined_len_max: usize,
}

impl<T> JoinSet<T> {
    /// Creates an empty set.
    #[must_use]
    pub fn new() -> Self {
        Self {
            tasks: tokio::task::JoinSet::new(),
            interest: Interest::default(),
            owners: BTreeMap::new(),
            joined_len_max: 0,
        }
    }

    /// Returns the number of tasks that have not been joined.
    #[must_use]
    pub fn len(&self) -> usize {
        self.tasks.len()
    }

    /// Returns `true` if the set is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }
}

impl<T: 'static> JoinSet<T> {
    /// Spawns a task.
    ///
    /// # Panics
    ///
    /// Panics if called outside a simulated node or a tokio runtime.
    #[track_caller]
    pub fn spawn<F>(&mut self, task: F) -> AbortHandle
    where
        F: Future<Output = T> + Send + 'static,
        T: Send,
    {
        self.spawn_on(task, &Handle::current())
    }

    /// Spawns a task on the given runtime.
    #[track_caller]
    pub fn spawn_on<F>(&mut self, task: F, handle: &Handle) -> AbortHandle
    where
        F: Future<Output = T> + Send + 'static,
        T: Send,
    {
        match &handle.0 {
            Kind::Simulated(node) => self.spawn_simulated::<F, _>(node, task),
            Kind::Tokio(handle) => {
                let (task, owner) = collected(track::<F, _>(None, Box::pin(task)));
                let handle = self.tasks.spawn_on(task, handle);
                self.adopt(handle, owner)
            }
        }
    }

    /// Spawns a task on the current local set.
    ///
    /// # Panics
    ///
    /// Panics if called outside a local set.
    #[track_caller]
    pub fn spawn_local<F>(&mut self, task: F) -> AbortHandle
    where
        F: Future<Output = T> + 'static,
    {
        check_spawn_local();
        let (task, owner) = collected(track::<F, _>(SimRuntime::current().as_ref(), task));
        let handle = self.tasks.spawn_local(task);
        self.adopt(handle, owner)
    }

    /// Spawns a task on the given local set.
    #[track_caller]
    pub fn spawn_local_on<F>(&mut self, task: F, local_set: &LocalSet) -> AbortHandle
    where
        F: Future<Output = T> + 'static,
    {
        let (task, owner) = collected(track::<F, _>(SimRuntime::current().as_ref(), task));
        let handle = self.tasks.spawn_local_on(task, local_set.inner());
        self.adopt(handle, owner)
    }

    /// Runs a blocking function; see [`spawn_blocking`](super::spawn_blocking).
    ///
    /// # Panics
    ///
    /// Panics if called outside a simulated node or a tokio runtime.
    #[track_caller]
    pub fn spawn_blocking<F>(&mut self, work: F) -> AbortHandle
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send,
    {
        self.spawn_blocking_on(work, &Handle::current())
    }

    /// Runs a blocking function on the given runtime.
    #[track_caller]
    pub fn spawn_blocking_on<F>(&mut self, work: F, handle: &Handle) -> AbortHandle
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send,
    {
        let runtime = match &handle.0 {
            Kind::Simulated(node) => {
                return self.spawn_simulated::<F, _>(node, async { run_blocking(work) });
            }
            Kind::Tokio(runtime) => runtime,
        };
        let (work, owner) = collected(track_blocking(work));
        let handle = self.tasks.spawn_blocking_on(work, runtime);
        self.adopt(handle, owner)
    }

    #[track_caller]
    fn spawn_simulated<Code, F>(&mut self, node: &SimRuntime, task: F) -> AbortHandle
    where
        F: Future<Output = T> + 'static,
    {
        let tasks = &mut self.tasks;
        let (task, owner) = collected(track::<Code, _>(Some(node), task));
        let handle = simulated::spawn(
            node,
            simulated::Thread::Worker,
            &self.interest,
            task,
            |set, task| tasks.spawn_local_on(task, set),
            AbortHandle::id,
        );
        self.adopt(handle, owner)
    }

    fn adopt(&mut self, handle: AbortHandle, owner: TaskOwner) -> AbortHandle {
        // A program that joins tasks whenever it has too many keeps the set below that size.
        if self.owners.len() < self.joined_len_max {
            owner.checked();
        }
        if let Some(member) = self.owners.values().next() {
            owner.collected_with(member);
        }
        self.owners.insert(handle.id(), owner);
        handle
    }

    /// Records an attempt to join a task, and returns its result unchanged.
    fn joined(
        &mut self,
        end: Option<Result<(Id, T), JoinError>>,
    ) -> Option<Result<(Id, T), JoinError>> {
        self.joined_len_max = self.joined_len_max.max(self.owners.len());
        if end.is_none()
            && let Some(owner) = self.owners.values().next_back()
        {
            owner.checked();
        }
        let end = end?;
        let id = end.as_ref().map_or_else(JoinError::id, |(id, _)| *id);
        if let Some(mut owner) = self.owners.remove(&id) {
            owner.polled(enclosing_macro());
            owner.joined();
        }
        Some(mark_observed(end))
    }

    /// Waits for a task to complete and returns its result, or `None` if the set is empty.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no result.
    pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
        poll_fn(|context| self.poll_join_next(context)).await
    }

    /// Like [`join_next`](Self::join_next), but also returns the task's ID.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no result.
    pub async fn join_next_with_id(&mut self) -> Option<Result<(Id, T), JoinError>> {
        poll_fn(|context| self.poll_join_next_with_id(context)).await
    }

    /// Returns the result of a completed task, if there is one, without waiting.
    pub fn try_join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.try_join_next_with_id().map(without_id)
    }

    /// Like [`try_join_next`](Self::try_join_next), but also returns the task's ID.
    pub fn try_join_next_with_id(&mut self) -> Option<Result<(Id, T), JoinError>> {
        let end = self.tasks.try_join_next_with_id();
        self.joined(end)
    }

    /// Polling version of [`join_next`](Self::join_next).
    pub fn poll_join_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<T, JoinError>>> {
        self.poll_join_next_with_id(context)
            .map(|end| end.map(without_id))
    }

    /// Polling version of [`join_next_with_id`](Self::join_next_with_id).
    pub fn poll_join_next_with_id(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<(Id, T), JoinError>>> {
        if let Some(member) = self.owners.values().next() {
            member.set_awaited();
        }
        let polled = self.tasks.poll_join_next_with_id(context);
        polled.map(|end| self.joined(end))
    }

    /// Aborts all tasks and waits for them to finish.
    pub async fn shutdown(&mut self) {
        self.abort_all();
        // The results are discarded.
        self.owners.clear();
        while self.join_next().await.is_some() {}
    }

    /// Waits for all tasks and returns their outputs in completion order.
    ///
    /// # Panics
    ///
    /// Panics if a task panicked or was aborted.
    pub async fn join_all(mut self) -> Vec<T> {
        let mut outputs = Vec::with_capacity(self.len());
        while let Some(end) = self.tasks.join_next_with_id().await {
            match mark_observed(end) {
                Ok((id, output)) => {
                    // The program can read an output only once it has all of them.
                    self.owners.get(&id).into_iter().for_each(TaskOwner::held);
                    outputs.push(output);
                }
                Err(error) => {
                    self.owners
                        .get(&error.id())
                        .into_iter()
                        .for_each(TaskOwner::joined);
                    match error.try_into_panic() {
                        Ok(payload) => resume_unwind(payload),
                        Err(error) => panic!("{error}"),
                    }
                }
            }
        }
        self.owners.values().for_each(TaskOwner::joined);
        outputs
    }

    /// Aborts all tasks. They remain in the set and can still be joined.
    pub fn abort_all(&mut self) {
        self.tasks.abort_all();
    }

    /// Removes all tasks from the set without aborting them.
    pub fn detach_all(&mut self) {
        self.tasks.detach_all();
        self.owners.clear();
        self.interest = Interest::default();
    }
}

/// Marks a task as a member of a set. Once it is spawned, another thread may finish it.
fn collected<T>(tracked: (T, TaskOwner)) -> (T, TaskOwner) {
    tracked.1.collected();
    tracked
}

fn without_id<T>(end: Result<(Id, T), JoinError>) -> Result<T, JoinError> {
    end.map(|(_, output)| output)
}

impl<T> fmt::Debug for JoinSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.tasks.fmt(f)
    }
}

impl<T> Default for JoinSet<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T, F> FromIterator<F> for JoinSet<T>
where
    F: Future<Output = T> + Send + 'static,
    T: Send + 'static,
{
    #[track_caller]
    fn from_iter<I: IntoIterator<Item = F>>(tasks: I) -> Self {
        let mut set = Self::new();
        set.extend(tasks);
        set
    }
}

impl<T, F> Extend<F> for JoinSet<T>
where
    F: Future<Output = T> + Send + 'static,
    T: Send + 'static,
{
    #[track_caller]
    fn extend<I: IntoIterator<Item = F>>(&mut self, tasks: I) {
        for task in tasks {
            self.spawn(task);
        }
    }
}
