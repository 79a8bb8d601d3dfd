//! A wrapper around a simulated node's runtime that injects network and disk faults on
//! demand.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use steadfast::__private::audit::Evidence;
use steadfast::Label;
use steadfast::event::Event;
use steadfast::process::ProcessId;
use steadfast::runtime::{
    AnyRuntime, BindError, Clock, Entropy, EntropyStream, FileName, Identity, Inbox, InboxSender,
    Incarnation, Network, NodeId, Observer, Port, SendError, Spawner, Storage, StorageError,
    TaskHandle, Timestamp,
};

use crate::common::{Mutex, Rng};

/// Port offset of a duplicate node relative to the node whose ID it shares.
const DUPLICATE_PORTS: u16 = 10_000;

#[derive(Default)]
pub(crate) struct Faults {
    /// Messages to these nodes are dropped.
    pub(crate) cut: BTreeSet<NodeId>,
    /// If set, the error that every send returns.
    pub(crate) send_error: Option<SendError>,
    pub(crate) payload_len_max: Option<usize>,
    /// Whether this is a second node with the same ID.
    pub(crate) is_duplicate: bool,
    /// Whether messages are also sent to the duplicates of their recipients.
    pub(crate) reaches_duplicates: bool,
    /// If set, new inboxes receive nothing, and their senders are collected here so that
    /// they can be closed.
    pub(crate) inboxes: Option<Vec<InboxSender>>,
    pub(crate) disk_stalled_until: Timestamp,
    /// If set, the generator that decides whether a fault point fires.
    pub(crate) points: Option<Rng>,
    /// Number of send attempts per destination.
    pub(crate) sent: BTreeMap<NodeId, usize>,
}

#[derive(Clone)]
pub(crate) struct FaultyRuntime {
    inner: AnyRuntime,
    incarnation: Incarnation,
    faults: Arc<Mutex<Faults>>,
}

impl FaultyRuntime {
    pub(crate) fn new(inner: AnyRuntime, incarnation: Incarnation) -> Self {
        Self {
            inner,
            incarnation,
            faults: Arc::default(),
        }
    }

    pub(crate) fn faults(&self) -> MutexGuard<'_, Faults> {
        self.faults.lock()
    }

    async fn disk(&self) -> &AnyRuntime {
        let until = self.faults().disk_stalled_until;
        if self.now() < until {
            self.sleep_until(until).await;
        }
        &self.inner
    }
}

impl Identity for FaultyRuntime {
    fn node(&self) -> NodeId {
        self.inner.node()
    }

    fn incarnation(&self) -> Incarnation {
        self.incarnation
    }
}

impl Observer for FaultyRuntime {
    fn observe(&self, event: &Event) {
        self.inner.observe(event);
    }

    fn prints_incidents(&self) -> bool {
        self.inner.prints_incidents()
    }

    fn unseen_panic(&self, process: ProcessId, path: &str, text: &str) {
        self.inner.unseen_panic(process, path, text);
    }

    fn sometimes(&self, name: &'static str, condition: bool) {
        self.inner.sometimes(name, condition);
    }

    fn fault_point(&self, name: &'static str) -> bool {
        // These change results, so only a fault of the plan may turn them on.
        if name.starts_with("steadfast.limit.") {
            return self.inner.fault_point(name);
        }
        let points = &mut self.faults().points;
        points.as_mut().is_some_and(|rng| rng.chance(0.5))
    }

    fn is_audited(&self) -> bool {
        self.inner.is_audited()
    }

    fn audit(&self, evidence: &Evidence) {
        self.inner.audit(evidence);
    }
}

impl Spawner for FaultyRuntime {
    fn spawn<F: Future<Output = ()> + Send + 'static>(&self, name: Label, task: F) -> TaskHandle {
        self.inner.spawn(name, task)
    }
}

impl Clock for FaultyRuntime {
    fn now(&self) -> Timestamp {
        self.inner.now()
    }

    fn unix_time(&self) -> Duration {
        self.inner.unix_time()
    }

    fn sleep_until(&self, deadline: Timestamp) -> impl Future<Output = ()> + Send + 'static {
        self.inner.sleep_until(deadline)
    }
}

impl Entropy for FaultyRuntime {
    fn stream(&self, label: &str) -> EntropyStream {
        self.inner.stream(&format!("{} {label}", self.incarnation))
    }
}

impl Network for FaultyRuntime {
    fn payload_len_max(&self) -> usize {
        self.faults()
            .payload_len_max
            .unwrap_or_else(|| self.inner.payload_len_max())
    }

    fn bind(&self, port: Port, capacity: usize) -> Result<Inbox, BindError> {
        let mut faults = self.faults();
        if let Some(inboxes) = &mut faults.inboxes {
            let (sender, inbox) = Inbox::new(capacity);
            inboxes.push(sender);
            return Ok(inbox);
        }
        let offset = DUPLICATE_PORTS * u16::from(faults.is_duplicate);
        self.inner.bind(Port(port.0 + offset), capacity)
    }

    fn send(&self, to: NodeId, port: Port, payload: Vec<u8>) -> Result<(), SendError> {
        let len = payload.len();
        let len_max = self.payload_len_max();
        let mut faults = self.faults();
        *faults.sent.entry(to).or_default() += 1;
        if let Some(send_error) = faults.send_error {
            return Err(send_error);
        }
        if len > len_max {
            return Err(SendError::TooLong { len, len_max });
        }
        if faults.cut.contains(&to) {
            return Ok(());
        }
        if faults.reaches_duplicates {
            self.inner
                .send(to, Port(port.0 + DUPLICATE_PORTS), payload.clone())?;
        }
        self.inner.send(to, port, payload)
    }
}

impl Storage for FaultyRuntime {
    async fn read(&self, file: &FileName) -> Result<Vec<u8>, StorageError> {
        self.disk().await.read(file).await
    }

    async fn append(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        self.disk().await.append(file, data).await
    }

    async fn replace(&self, file: &FileName, data: &[u8]) -> Result<(), StorageError> {
        self.disk().await.replace(file, data).await
    }

    async fn sync(&self, file: &FileName) -> Result<(), StorageError> {
        self.disk().await.sync(file).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<FileName>, StorageError> {
        self.disk().await.list(prefix).await
    }

    async fn remove(&self, file: &FileName) -> Result<(), StorageError> {
        self.disk().await.remove(file).await
    }
}
