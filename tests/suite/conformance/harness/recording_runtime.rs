//! A runtime wrapper that records events and tasks in a journal.

use std::future::Future;
use std::panic::Location;
use std::time::Duration;

use steadfast::__private::audit::Evidence;
use steadfast::Label;
use steadfast::event::Event;
use steadfast::runtime::{
    AnyRuntime, BindError, Clock, Entropy, EntropyStream, FileName, Identity, Inbox, Incarnation,
    Network, NodeId, Observer, Port, Runtime, SendError, Spawner, Storage, StorageError,
    TaskHandle, Timestamp,
};

use super::journal::Journal;
use super::task::InstrumentedTask;

/// A runtime that forwards every call, and records events and tasks.
#[derive(Clone)]
pub(crate) struct RecordingRuntime<R> {
    runtime: R,
    journal: Journal,
}

impl<R: Runtime> RecordingRuntime<R> {
    /// Wraps `runtime` and erases its type, so that every case is compiled once.
    pub(crate) fn wrap(runtime: R, journal: Journal) -> AnyRuntime {
        AnyRuntime::new(Self { runtime, journal })
    }
}

impl<R: Runtime> Observer for RecordingRuntime<R> {
    fn observe(&self, event: &Event) {
        self.journal.write(self.runtime.now(), event.clone());
        self.runtime.observe(event);
    }

    fn prints_incidents(&self) -> bool {
        false
    }

    fn is_audited(&self) -> bool {
        self.runtime.is_audited()
    }

    fn audit(&self, evidence: &Evidence) {
        self.runtime.audit(evidence);
    }
}

impl<R: Runtime> Identity for RecordingRuntime<R> {
    fn node(&self) -> NodeId {
        self.runtime.node()
    }

    fn incarnation(&self) -> Incarnation {
        self.runtime.incarnation()
    }
}

impl<R: Runtime> Spawner for RecordingRuntime<R> {
    #[track_caller]
    fn spawn<F>(&self, name: Label, task: F) -> TaskHandle
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let runtime = self.runtime.clone();
        let journal = self.journal.clone();
        let location = Location::caller();
        let mut task = InstrumentedTask::new(runtime, journal, name.clone(), location, task);
        let instrumented = std::future::poll_fn(move |context| task.poll(context));
        self.runtime.spawn(name, instrumented)
    }
}

impl<R: Runtime> Clock for RecordingRuntime<R> {
    fn now(&self) -> Timestamp {
        self.runtime.now()
    }

    fn unix_time(&self) -> Duration {
        self.runtime.unix_time()
    }

    fn sleep_until(&self, deadline: Timestamp) -> impl Future<Output = ()> + Send + 'static {
        self.runtime.sleep_until(deadline)
    }
}

impl<R: Runtime> Entropy for RecordingRuntime<R> {
    fn stream(&self, label: &str) -> EntropyStream {
        self.runtime.stream(label)
    }
}

impl<R: Runtime> Network for RecordingRuntime<R> {
    fn payload_len_max(&self) -> usize {
        self.runtime.payload_len_max()
    }

    fn bind(&self, port: Port, capacity: usize) -> Result<Inbox, BindError> {
        self.runtime.bind(port, capacity)
    }

    fn send(&self, to: NodeId, port: Port, payload: Vec<u8>) -> Result<(), SendError> {
        self.runtime.send(to, port, payload)
    }
}

impl<R: Runtime> Storage for RecordingRuntime<R> {
    fn read(&self, file: &FileName) -> impl Future<Output = Result<Vec<u8>, StorageError>> + Send {
        self.runtime.read(file)
    }

    fn append(
        &self,
        file: &FileName,
        data: &[u8],
    ) -> impl Future<Output = Result<(), StorageError>> + Send {
        self.runtime.append(file, data)
    }

    fn replace(
        &self,
        file: &FileName,
        data: &[u8],
    ) -> impl Future<Output = Result<(), StorageError>> + Send {
        self.runtime.replace(file, data)
    }

    fn sync(&self, file: &FileName) -> impl Future<Output = Result<(), StorageError>> + Send {
        self.runtime.sync(file)
    }

    fn list(
        &self,
        prefix: &str,
    ) -> impl Future<Output = Result<Vec<FileName>, StorageError>> + Send {
        self.runtime.list(prefix)
    }

    fn remove(&self, file: &FileName) -> impl Future<Output = Result<(), StorageError>> + Send {
        self.runtime.remove(file)
    }
}
