//! Recovery of a Raft store from a copy of its files, without any effect on the run.

use std::error::Error;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::__private::{Recovery, recover};
use steadfast::Label;
use steadfast::event::Event;
use steadfast::runtime::{
    AnyRuntime, BindError, Clock, Entropy, EntropyStream, FileName, Identity, Inbox, Incarnation,
    Network, NodeId, Observer, Port, SendError, Spawner, Storage, StorageError, TaskHandle,
    Timestamp,
};

use crate::common::Mutex;

const READ_ONLY: &str = "recovery only lists and reads files";

/// The files on which the result of a recovery depends.
#[derive(Default)]
pub(super) struct Inputs {
    read: SortedSet<FileName>,
    listed: Vec<String>,
}

impl Inputs {
    pub(super) fn contains(&self, file: &FileName) -> bool {
        let mut prefixes = self.listed.iter();
        prefixes.any(|prefix| file.as_str().starts_with(prefix)) || self.read.contains(file)
    }
}

/// The result of [`recover`].
pub(super) type Recovered = Result<Option<Recovery>, Box<dyn Error>>;

/// Runs the recovery of `store` on `files`.
pub(super) fn load(store: &Label, files: SortedMap<FileName, Vec<u8>>) -> (Recovered, Inputs) {
    let image = Image {
        files: Arc::new(files),
        inputs: Arc::default(),
    };
    let recovery = pin!(recover(AnyRuntime::new(image.clone()), store.clone()));
    let Poll::Ready(recovered) = recovery.poll(&mut Context::from_waker(Waker::noop())) else {
        unreachable!("{READ_ONLY}")
    };
    let inputs = std::mem::take(&mut *image.inputs.lock());
    (recovered, inputs)
}

/// A runtime that has only read-only files.
#[derive(Clone)]
struct Image {
    files: Arc<SortedMap<FileName, Vec<u8>>>,
    inputs: Arc<Mutex<Inputs>>,
}

/// Implements methods that recovery must not call.
macro_rules! unused {
    ($($($keyword:ident)+ ($($type:ty),*) $(-> $output:ty)?;)+) => {
        $($($keyword)+ (&self $(, _: $type)*) $(-> $output)? {
            unreachable!("{READ_ONLY}")
        })+
    };
}

impl Storage for Image {
    async fn read(&self, file: &FileName) -> Result<Vec<u8>, StorageError> {
        self.inputs.lock().read.insert(file.clone());
        let missing = || StorageError::NotFound { file: file.clone() };
        self.files.get(file).cloned().ok_or_else(missing)
    }

    async fn list(&self, prefix: &str) -> Result<Vec<FileName>, StorageError> {
        self.inputs.lock().listed.push(prefix.to_owned());
        let is_listed = |file: &&FileName| file.as_str().starts_with(prefix);
        Ok(self.files.keys().filter(is_listed).cloned().collect())
    }

    unused! {
        async fn append(&FileName, &[u8]) -> Result<(), StorageError>;
        async fn replace(&FileName, &[u8]) -> Result<(), StorageError>;
        async fn sync(&FileName) -> Result<(), StorageError>;
        async fn remove(&FileName) -> Result<(), StorageError>;
    }
}

impl Identity for Image {
    unused! {
        fn node() -> NodeId;
        fn incarnation() -> Incarnation;
    }
}

impl Observer for Image {
    unused! { fn observe(&Event); }
}

impl Spawner for Image {
    fn spawn<F>(&self, _name: Label, _task: F) -> TaskHandle {
        unreachable!("{READ_ONLY}")
    }
}

impl Clock for Image {
    unused! {
        fn now() -> Timestamp;
        fn unix_time() -> Duration;
    }

    fn sleep_until(&self, _deadline: Timestamp) -> impl Future<Output = ()> + Send + 'static {
        pending()
    }
}

impl Entropy for Image {
    unused! { fn stream(&str) -> EntropyStream; }
}

impl Network for Image {
    unused! {
        fn payload_len_max() -> usize;
        fn bind(Port, usize) -> Result<Inbox, BindError>;
        fn send(NodeId, Port, Vec<u8>) -> Result<(), SendError>;
    }
}
