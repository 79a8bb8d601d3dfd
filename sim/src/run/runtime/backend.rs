//! The implementation of the runtime traits for [`SimRuntime`].

use std::panic::Location;
use std::time::Duration;

use steadfast_base::label::Label;
use steadfast_base::runtime::{
    BindError, BoxFuture, Clock, FileName, Inbox, Network, NodeId, Port, SendError, Spawner,
    Storage, StorageError, TaskHandle, Timestamp, supervised_boxed_task, supervised_task,
};

use super::clock::{self, NodeSleep};
use super::disk::SimulatedStorage;
use super::network::{self, Links};
use super::{SimRuntime, task};

impl Clock for SimRuntime {
    fn now(&self) -> Timestamp {
        clock::now(&self.0)
    }

    fn unix_time(&self) -> Duration {
        clock::unix_time(&self.0)
    }

    fn sleep_until(&self, deadline: Timestamp) -> impl Future<Output = ()> + Send + 'static {
        NodeSleep::new(self.0.clone(), deadline)
    }
}

impl Spawner for SimRuntime {
    #[track_caller]
    fn spawn<F>(&self, name: Label, task: F) -> TaskHandle
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let place = Location::caller();
        task::start(&self.0, name, place, supervised_task(task))
    }

    fn spawn_boxed(
        &self,
        name: Label,
        place: &'static Location<'static>,
        _system: bool,
        task: BoxFuture<'static, ()>,
    ) -> TaskHandle {
        task::start(&self.0, name, place, supervised_boxed_task(task))
    }
}

impl Network for SimRuntime {
    fn payload_len_max(&self) -> usize {
        Links::PAYLOAD_LEN_MAX
    }

    fn bind(&self, port: Port, capacity: usize) -> Result<Inbox, BindError> {
        network::bind(&self.0, port, capacity)
    }

    fn send(&self, to: NodeId, port: Port, payload: Vec<u8>) -> Result<(), SendError> {
        network::send(&self.0, to, port, payload)
    }
}

impl Storage for SimRuntime {
    async fn read(&self, file: &FileName) -> Result<Vec<u8>, StorageError> {
        SimulatedStorage(self).read(file).await
    }

    async fn append(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        SimulatedStorage(self).append(file, data).await
    }

    async fn replace(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        SimulatedStorage(self).replace(file, data).await
    }

    async fn append_synced(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        SimulatedStorage(self).append_synced(file, data).await
    }

    async fn sync(&self, file: &FileName) -> Result<(), StorageError> {
        SimulatedStorage(self).sync(file).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<FileName>, StorageError> {
        SimulatedStorage(self).list(prefix).await
    }

    async fn remove(&self, file: &FileName) -> Result<(), StorageError> {
        SimulatedStorage(self).remove(file).await
    }
}
