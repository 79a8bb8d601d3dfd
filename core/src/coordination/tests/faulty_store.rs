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
    Consistency, Engine, LeaseError, LeaseId, Pending, Read, ReadError, Reading, Revoked, Store,
    TransactError, Transacted, Transaction, Unavailable, Unknown, Watch, WatchError, WatchFrom,
};
use crate::testing::TestRuntime;

/// A fault of one transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// It takes effect immediately, but times out.
    ResponseLost,
    /// It times out and never takes effect.
    RequestLost,
    /// It times out, and takes effect after the next transaction.
    Late,
    /// It times out, and takes effect before a random later transaction.
    Reordered,
    /// It times out, and takes effect after this time even if its caller is gone.
    Delayed(Duration),
    /// It is rejected by a node that is not the leader.
    Rejected,
    /// It times out before it is sent, so it is known to have no effect.
    NotSent,
    /// It succeeds after this time.
    Slow(Duration),
}

type NextFault = Box<dyn FnMut(&mut EntropyStream) -> Option<Fault> + Send>;

pub(super) struct FaultyStore {
    node: Node<TestRuntime>,
    engine: Arc<dyn Engine>,
    next_fault: Mutex<NextFault>,
    random: Mutex<EntropyStream>,
    /// The maximum latency of a message, in microseconds. With a latency, timeouts are
    /// reported after one round trip. Without, they take the whole time limit.
    latency_max: Option<u64>,
    /// Whether reads, watches and lease operations fail at random too.
    all_operations: bool,
    late: Mutex<Vec<Transaction>>,
    reordered: Mutex<Vec<Transaction>>,
    isolated: AtomicBool,
    enabled: AtomicBool,
    injected: AtomicU64,
}

impl FaultyStore {
    fn new(
        node: &Node<TestRuntime>,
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
            all_operations: false,
            late: Mutex::default(),
            reordered: Mutex::default(),
            isolated: AtomicBool::new(false),
            enabled: AtomicBool::new(true),
            injected: AtomicU64::new(0),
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

    /// Returns a store that injects a random fault into most transactions.
    pub(super) fn random(fixture: &Fixture, label: &str) -> Arc<Self> {
        let next = |random: &mut EntropyStream| match random.below(8) {
            0 => Some(Fault::ResponseLost),
            1 => Some(Fault::RequestLost),
            2 => Some(Fault::Late),
            3 => Some(Fault::Rejected),
            4 | 5 => Some(Fault::Slow(Duration::from_millis(random.below(100)))),
            _ => None,
        };
        Arc::new(Self::new(&fixture.node, &fixture.store, label, next))
    }

    /// Returns a store behind a network on which `percent` of the transactions time out.
    pub(super) fn remote(node: &Node<TestRuntime>, store: &Store, percent: u64) -> Arc<Self> {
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

    /// Returns a store behind a network on which any operation except a grant may fail.
    pub(super) fn flaky(node: &Node<TestRuntime>, store: &Store) -> Arc<Self> {
        let next = |random: &mut EntropyStream| match random.below(12) {
            0 => Some(Fault::NotSent),
            1 => Some(Fault::ResponseLost),
            2 => Some(Fault::RequestLost),
            3 => Some(Fault::Reordered),
            _ => None,
        };
        Arc::new(Self {
            latency_max: Some(3_000),
            all_operations: true,
            ..Self::new(node, store, "flaky", next)
        })
    }

    /// Returns a separate coordinator over this store, as on another node.
    pub(super) fn coordinator(self: &Arc<Self>) -> Coordinator<TestRuntime> {
        static COORDINATORS: AtomicU64 = AtomicU64::new(0);
        let name = format!("other {}", COORDINATORS.fetch_add(1, Ordering::Relaxed));
        let store = Store::new(self.clone());
        Coordinator::new(&self.node, name, store, CoordinatorOptions::default())
    }

    /// Isolates the node of the store from all others.
    pub(super) fn isolate(&self) {
        self.isolated.store(true, Ordering::Relaxed);
    }

    /// Stops injecting faults. The latency remains.
    pub(super) fn heal(&self) {
        self.enabled.store(false, Ordering::Relaxed);
    }

    /// Returns the number of transactions that had a fault.
    pub(super) fn injected(&self) -> u64 {
        self.injected.load(Ordering::Relaxed)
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

    fn is_enabled(&self) -> bool {
        self.enabled.load(Ordering::Relaxed)
    }

    fn below(&self, bound: u64) -> u64 {
        self.random.lock().unwrap().below(bound)
    }

    /// Sleeps for the latency of one request or response.
    async fn latency(&self) {
        if let Some(max) = self.latency_max {
            let time = Duration::from_micros(self.below(max));
            self.node.runtime().sleep(time).await;
        }
    }

    /// Sends a request other than a transaction. On a flaky store, one in `odds` fails.
    async fn send(&self, odds: u64, limit: Duration) -> Result<(), Unavailable> {
        self.latency().await;
        if self.all_operations && self.is_enabled() && self.below(odds) == 0 {
            return Err(Unavailable::TimedOut { limit });
        }
        Ok(())
    }

    /// Applies some reordered transactions, or all of them once the store has healed.
    async fn apply_reordered(&self, limit: Duration) {
        while self.all_operations && (!self.is_enabled() || self.below(3) == 0) {
            let next = self.reordered.lock().unwrap().pop();
            let Some(transaction) = next else { return };
            drop(self.engine.transact(transaction, limit).await);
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
        self.injected.fetch_add(1, Ordering::Relaxed);
        match fault {
            Fault::ResponseLost => drop(self.engine.transact(transaction, limit).await),
            Fault::Slow(time) if time <= limit => {
                self.node.runtime().sleep(time).await;
                return self.engine.transact(transaction, limit).await;
            }
            Fault::RequestLost | Fault::Slow(_) => {}
            Fault::Late => self.late.lock().unwrap().push(transaction),
            Fault::Reordered => self.reordered.lock().unwrap().push(transaction),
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
                let node = NodeId(2);
                let leader = None;
                return Err(Unavailable::NotLeader { node, leader }.into());
            }
            Fault::NotSent => return Err(Unavailable::TimedOut { limit }.into()),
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
            self.send(10, limit).await?;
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
            self.apply_reordered(limit).await;
            let late = std::mem::take(&mut *self.late.lock().unwrap());
            let fault = {
                let mut next_fault = self.next_fault.lock().unwrap();
                let mut random = self.random.lock().unwrap();
                next_fault(&mut random)
            };
            let result = match fault {
                Some(fault) if self.is_enabled() => self.inject(fault, transaction, limit).await,
                Some(_) | None => self.engine.transact(transaction, limit).await,
            };
            for transaction in late {
                self.engine.transact(transaction, limit).await?;
            }
            self.latency().await;
            result
        })
    }

    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError> {
        Box::pin(async move {
            self.send(4, limit).await?;
            self.engine.keep_alive(lease, limit).await
        })
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        Box::pin(async move {
            self.send(4, limit).await?;
            self.engine.revoke(lease, limit).await
        })
    }

    fn watch(&self, from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        Box::pin(async move {
            self.send(6, limit).await?;
            self.engine.watch(from, limit).await
        })
    }
}

impl fmt::Debug for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultyStore").finish_non_exhaustive()
    }
}
