//! A store with faults: lost responses, late requests, isolation from the other nodes.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::fixture::Fixture;
use crate::coordination::{Coordinator, CoordinatorOptions};
use crate::runtime::{Clock as _, Entropy as _, NodeId};
use crate::store::between::Between;
use crate::store::{
    Consistency, Engine, Pending, Read, ReadError, Reading, Store, TransactError, Transacted,
    Transaction, Unavailable, Unknown,
};
use crate::testing::TestRuntime;

/// A fault of one transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// It takes effect immediately, but gets no response.
    AnswerLost,
    /// It never takes effect and gets no response.
    RequestLost,
    /// It takes effect after a later transaction and gets no response.
    Late,
    /// It is rejected.
    Refused,
    /// It takes effect after this time.
    Slow(Duration),
}

type Faults = Box<dyn FnMut() -> Option<Fault> + Send>;

pub(super) struct Faulty {
    runtime: TestRuntime,
    engine: Arc<dyn Engine>,
    faults: Mutex<Faults>,
    late: Mutex<Vec<Transaction>>,
    isolated: AtomicBool,
    met: AtomicU64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Faulty {
    fn new(fixture: &Fixture, faults: Faults) -> Arc<Self> {
        Arc::new(Self {
            runtime: fixture.node.runtime().clone(),
            engine: fixture.store.engine().clone(),
            faults: Mutex::new(faults),
            late: Mutex::default(),
            isolated: AtomicBool::new(false),
            met: AtomicU64::new(0),
        })
    }

    /// Returns a store that injects these faults into the first transactions, one each.
    pub(super) fn scripted(fixture: &Fixture, faults: &[Fault]) -> Arc<Self> {
        let mut faults = Vec::from(faults).into_iter();
        Self::new(fixture, Box::new(move || faults.next()))
    }

    /// Returns a store that injects this fault into every transaction.
    pub(super) fn always(fixture: &Fixture, fault: Fault) -> Arc<Self> {
        Self::new(fixture, Box::new(move || Some(fault)))
    }

    /// Returns a store that injects a random fault into most transactions.
    pub(super) fn random(fixture: &Fixture, label: &str) -> Arc<Self> {
        let mut random = fixture.node.runtime().stream(label);
        let faults = move || match random.below(8) {
            0 => Some(Fault::AnswerLost),
            1 => Some(Fault::RequestLost),
            2 => Some(Fault::Late),
            3 => Some(Fault::Refused),
            4 | 5 => Some(Fault::Slow(Duration::from_millis(random.below(100)))),
            _ => None,
        };
        Self::new(fixture, Box::new(faults))
    }

    /// Returns a separate coordinator over this store, as on another node.
    pub(super) fn coordinator(self: &Arc<Self>, fixture: &Fixture) -> Coordinator<TestRuntime> {
        static COORDINATORS: AtomicU64 = AtomicU64::new(0);
        let name = format!("other {}", COORDINATORS.fetch_add(1, Ordering::Relaxed));
        let store = Store::new(self.clone());
        Coordinator::new(&fixture.node, name, store, CoordinatorOptions::default())
    }

    /// Isolates the node of the store from all others.
    pub(super) fn isolate(&self) {
        self.isolated.store(true, Ordering::Relaxed);
    }

    fn is_isolated(&self) -> bool {
        self.isolated.load(Ordering::Relaxed)
    }

    /// Returns the number of transactions that had a fault.
    pub(super) fn met(&self) -> u64 {
        self.met.load(Ordering::Relaxed)
    }

    /// Makes all late transactions take effect.
    pub(super) async fn flush(&self) {
        let late = std::mem::take(&mut *lock(&self.late));
        for transaction in late {
            let limit = Duration::from_secs(1);
            self.engine.transact(transaction, limit).await.unwrap();
        }
    }

    async fn unanswered(&self, limit: Duration) -> TransactError {
        self.runtime.sleep(limit).await;
        Unknown::TimedOut { limit }.into()
    }

    async fn meet(
        &self,
        fault: Option<Fault>,
        transaction: Transaction,
        limit: Duration,
    ) -> Result<Transacted, TransactError> {
        if fault.is_some() {
            self.met.fetch_add(1, Ordering::Relaxed);
        }
        match fault {
            None => self.engine.transact(transaction, limit).await,
            Some(Fault::AnswerLost) => {
                self.engine.transact(transaction, limit).await?;
                Err(self.unanswered(limit).await)
            }
            Some(Fault::RequestLost) => Err(self.unanswered(limit).await),
            Some(Fault::Late) => {
                lock(&self.late).push(transaction);
                Err(self.unanswered(limit).await)
            }
            Some(Fault::Refused) => {
                let (node, leader) = (NodeId(2), None);
                Err(Unavailable::NotLeader { node, leader }.into())
            }
            Some(Fault::Slow(time)) if time > limit => Err(self.unanswered(limit).await),
            Some(Fault::Slow(time)) => {
                self.runtime.sleep(time).await;
                self.engine.transact(transaction, limit).await
            }
        }
    }
}

impl Between for Faulty {
    fn inner(&self) -> &dyn Engine {
        &*self.engine
    }

    fn read(&self, read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        Box::pin(async move {
            if self.is_isolated() && read.consistency == Consistency::Linearizable {
                self.runtime.sleep(limit).await;
                return Err(Unavailable::TimedOut { limit }.into());
            }
            self.engine.read(read, limit).await
        })
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        Box::pin(async move {
            if self.is_isolated() {
                return Err(self.unanswered(limit).await);
            }
            let late = std::mem::take(&mut *lock(&self.late));
            let fault = lock(&self.faults)();
            let answer = self.meet(fault, transaction, limit).await;
            for transaction in late {
                self.engine.transact(transaction, limit).await?;
            }
            answer
        })
    }
}

impl fmt::Debug for Faulty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Faulty")
            .field("engine", &self.engine)
            .finish_non_exhaustive()
    }
}
