//! Recovery of a Raft store from a copy of its files, without any effect on the run.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use steadfast::__private::{Recovery, recover};
use steadfast::Label;
use steadfast::event::Event;
use steadfast::runtime::{
    AnyRuntime, BindError, Clock, Entropy, EntropyStream, FileName, Identity, Inbox, Incarnation,
    Network, NodeId, Observer, Port, SendError, Spawner, Storage, StorageError, TaskHandle,
    Timestamp,
};
use steadfast_sim::__private::FileVersions;

use crate::common::Mutex;

const READ_ONLY: &str = "recovery only lists and reads files";

/// The contents of a file, which images share.
#[derive(Clone, Default)]
pub(super) struct FileCopy {
    original: Vec<u8>,
    /// The result of [`Recovery::strip_proposals`], which replaces `original[..rest]`.
    stripped: Vec<u8>,
    rest: usize,
}

impl FileCopy {
    pub(super) const fn len(&self) -> usize {
        self.original.len()
    }

    /// Sets the contents. If the file has only grown, only the new bytes are copied and decoded.
    fn update(self: &mut Arc<Self>, store: &Label, file: &FileName, bytes: &[u8]) {
        if !bytes.starts_with(&self.original) {
            *self = Arc::default();
        }
        if bytes.len() > self.len() {
            let copy = Arc::make_mut(self);
            copy.original.extend_from_slice(&bytes[copy.len()..]);
            let rest = &bytes[copy.rest..];
            copy.rest += Recovery::strip_proposals(store, file, rest, &mut copy.stripped);
        }
    }

    fn read(&self) -> Vec<u8> {
        [&self.stripped, &self.original[self.rest..]].concat()
    }
}

/// The files of an image.
pub(super) type Files = BTreeMap<FileName, Arc<FileCopy>>;

/// The copies of the synced contents of a store's files.
#[derive(Default)]
pub(super) struct Copies(Files);

impl Copies {
    /// Returns a copy of the synced or the latest version of a file, if that exists.
    pub(super) fn get(
        &mut self,
        store: &Label,
        file: &FileVersions<'_>,
        is_undone: bool,
    ) -> Option<Arc<FileCopy>> {
        let bytes = if is_undone { file.synced } else { file.latest }.bytes?;
        let cached = self.0.entry(file.name.clone()).or_default();
        // The next image may lack the unsynced bytes, and would then have to decode the whole file.
        let is_synced = file.synced.bytes.is_none_or(|old| old.len() == bytes.len());
        let is_kept = is_synced && file.latest.bytes.is_some();
        let copy = if is_kept { cached } else { &mut cached.clone() };
        copy.update(store, file.name, bytes);
        Some(copy.clone())
    }

    pub(super) fn remove(&mut self, file: &FileName) {
        self.0.remove(file);
    }
}

/// The files on which the result of a recovery depends.
#[derive(Default)]
pub(super) struct Inputs {
    read: BTreeSet<FileName>,
    listed: Vec<String>,
    pub(super) bytes_read: usize,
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
pub(super) fn load(store: &Label, files: Files) -> (Recovered, Inputs) {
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
    files: Arc<Files>,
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
        let mut inputs = self.inputs.lock();
        inputs.read.insert(file.clone());
        let missing = || StorageError::NotFound { file: file.clone() };
        let bytes = self.files.get(file).ok_or_else(missing)?.read();
        inputs.bytes_read += bytes.len();
        Ok(bytes)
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
