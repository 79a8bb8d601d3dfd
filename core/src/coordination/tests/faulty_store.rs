//! A store that delays, loses and rejects requests.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::fixture::Fixture;
use crate::coordination::{Coordinator, CoordinatorOptions};
use crate::process::{Node, ProcessSpec};
use crate::runtime::{Clock as _, Entropy as _, EntropyStream, NodeId};
use crate::store::interceptor::Interceptor;
use crate::store::{
    Consistency, Engine, Pending, Read, ReadError, Reading, Store, TransactError, Transacted,
    Transaction, Unavailable, Unknown,
};

/// A fault of one transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// It takes effect immediately, but times out.
    ResponseLost,
    /// It times out and never takes effect.
    RequestLost,
    /// It times out, and takes effect after the next transaction.
    Late,
    /// It times out, and takes effect after this time even if its caller is gone.
    Delayed(Duration),
    /// It is rejected by a node that is not the leader.
    Rejected,
    /// It succeeds after this time.
    Slow(Duration),
}

type NextFault = Box<dyn FnMut(&mut EntropyStream) -> Option<Fault> + Send>;

pub(super) struct FaultyStore {
    node: Node,
    engine: Arc<dyn Engine>,
    next_fault: Mutex<NextFault>,
    random: Mutex<EntropyStream>,
    /// The maximum latency of a message, in microseconds. With a latency, timeouts are
    /// reported after one round trip. Without, they take the whole time limit.
    latency_max: Option<u64>,
    late: Mutex<Vec<Transaction>>,
    isolated: AtomicBool,
}

impl FaultyStore {
    fn new(
        node: &Node,
        store: &Store,
        label: &str,
        next_fault: impl FnMut(&mut EntropyStream) -> Option<Fault> + Send + 'static,
    ) -> Self {
        Self {
            node: node.clone(),
            engine: store.engine().clone(),
            next_fault: Mutex::new(Box::new(next_fault)),
            random: Mutex::new(node.runtime().stream(label)),
            latency_max: None,
            late: Mutex::default(),
            isolated: AtomicBool::new(false),
        }
    }

    /// Returns a store that injects these faults into the first transactions, one each.
    pub(super) fn scripted(fixture: &Fixture, faults: &[Fault]) -> Arc<Self> {
        let mut faults = Vec::from(faults).into_iter();
        let next = move |_: &mut EntropyStream| faults.next();
        Arc::new(Self::new(&fixture.node, &fixture.store, "faults", next))
    }

    /// Returns a store that injects this fault into every transaction.
    pub(super) fn always(fixture: &Fixture, fault: Fault) -> Arc<Self> {
        let next = move |_: &mut EntropyStream| Some(fault);
        Arc::new(Self::new(&fixture.node, &fixture.store, "faults", next))
    }

    /// Returns a store behind a network on which `percent` of the transactions time out.
    pub(super) fn remote(node: &Node, store: &Store, percent: u64) -> Arc<Self> {
        let next = move |random: &mut EntropyStream| {
            (random.below(100) < percent).then(|| match random.below(3) {
                0 => Fault::ResponseLost,
                1 => Fault::RequestLost,
                _ => Fault::Delayed(Duration::from_micros(random.below(30_000))),
            })
        };
        Arc::new(Self {
            latency_max: Some(2_000),
            ..Self::new(node, store, "distant", next)
        })
    }

    /// Returns a separate coordinator over this store, as on another node.
    pub(super) fn coordinator(self: &Arc<Self>) -> Coordinator {
        static COORDINATORS: AtomicU64 = AtomicU64::new(0);
        let name = format!("other {}", COORDINATORS.fetch_add(1, Ordering::Relaxed));
        let store = Store::new(self.clone());
        Coordinator::new(&self.node, name, store, CoordinatorOptions::default())
    }

    /// Isolates the node of the store from all others.
    pub(super) fn isolate(&self) {
        self.isolated.store(true, Ordering::Relaxed);
    }

    /// Makes all late transactions take effect.
    pub(super) async fn flush(&self) {
        let late = std::mem::take(&mut *self.late.lock().unwrap());
        for transaction in late {
            let limit = Duration::from_secs(1);
            self.engine.transact(transaction, limit).await.unwrap();
        }
    }

    fn is_isolated(&self) -> bool {
        self.isolated.load(Ordering::Relaxed)
    }

    /// Sleeps for the latency of one request or response.
    async fn latency(&self) {
        if let Some(max) = self.latency_max {
            let time = Duration::from_micros(self.random.lock().unwrap().below(max));
            self.node.runtime().sleep(time).await;
        }
    }

    async fn time_out(&self, limit: Duration) -> TransactError {
        if self.latency_max.is_none() {
            self.node.runtime().sleep(limit).await;
        }
        Unknown::TimedOut { limit }.into()
    }

    async fn inject(
        &self,
        fault: Fault,
        transaction: Transaction,
        limit: Duration,
    ) -> Result<Transacted, TransactError> {
        match fault {
            Fault::ResponseLost => drop(self.engine.transact(transaction, limit).await),
            Fault::Slow(time) if time <= limit => {
                self.node.runtime().sleep(time).await;
                return self.engine.transact(transaction, limit).await;
            }
            Fault::RequestLost | Fault::Slow(_) => {}
            Fault::Late => self.late.lock().unwrap().push(transaction),
            Fault::Delayed(time) => {
                let engine = self.engine.clone();
                let clock = self.node.runtime().clone();
                let apply = move |_| async move {
                    clock.sleep(time).await;
                    drop(engine.transact(transaction, limit).await);
                };
                self.node.start(ProcessSpec::new("late"), apply).unwrap();
            }
            Fault::Rejected => {
                let (node, leader) = (NodeId(2), None);
                return Err(Unavailable::NotLeader { node, leader }.into());
            }
        }
        Err(self.time_out(limit).await)
    }
}

impl Interceptor for FaultyStore {
    fn inner(&self) -> &dyn Engine {
        &*self.engine
    }

    fn read(&self, read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        Box::pin(async move {
            if self.is_isolated() && read.consistency == Consistency::Linearizable {
                self.node.runtime().sleep(limit).await;
                return Err(Unavailable::TimedOut { limit }.into());
            }
            self.latency().await;
            let reading = self.engine.read(read, limit).await;
            self.latency().await;
            reading
        })
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        Box::pin(async move {
            if self.is_isolated() {
                return Err(self.time_out(limit).await);
            }
            self.latency().await;
            let late = std::mem::take(&mut *self.late.lock().unwrap());
            let fault = self.next_fault.lock().unwrap()(&mut self.random.lock().unwrap());
            let result = match fault {
                Some(fault) => self.inject(fault, transaction, limit).await,
                None => self.engine.transact(transaction, limit).await,
            };
            for transaction in late {
                self.engine.transact(transaction, limit).await?;
            }
            self.latency().await;
            result
        })
    }
}

impl fmt::Debug for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultyStore").finish_non_exhaustive()
    }
}
