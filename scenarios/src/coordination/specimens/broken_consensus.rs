//! Hand-written consensus over a store, with one planted bug.

use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::Coordinator;
use steadfast::event::{ConsensusEvent, CoordinationEvent, Event};
use steadfast::runtime::{Clock as _, EntropyStream, Observer as _, Timestamp};
use steadfast::store::{
    Compare, Consistency, KeyRange, Operation, Read, Reading, Revision, Store, TransactError,
    Transaction,
};
use steadfast_sim::{SimRuntime, Simulated as _};

use crate::coordination::workload::{draw_round, pause};

/// Time that the clock-based implementation waits for other proposals.
const COLLECTION_TIME: Duration = Duration::from_millis(60);

/// A bug planted in a consensus implementation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConsensusBug {
    /// Checks only the local replica for a decision, and decides unilaterally if there is
    /// none.
    ReadsLocally,
    /// Decides for the earliest proposal according to the proposers' clocks.
    TrustsClocks,
    /// Treats an indeterminate proposal as aborted.
    AssumesAborted,
}

impl ConsensusBug {
    /// Proposes values until the workload is closed.
    pub(super) async fn run(self, coordinator: Coordinator, mut rng: EntropyStream) {
        let runtime = coordinator.node().simulator();
        loop {
            pause(runtime, &mut rng, 150).await;
            let proposal = Proposal {
                store: coordinator.store(),
                runtime,
                instance: &draw_round(runtime, &mut rng),
                value: &rng.below(1_000_000).to_string(),
                started_at: runtime.now(),
            };
            proposal.decide(self).await;
        }
    }
}

/// A hand-written proposal that emits the same events as the library's.
struct Proposal<'a> {
    store: &'a Store,
    runtime: &'a SimRuntime,
    instance: &'a str,
    value: &'a str,
    started_at: Timestamp,
}

impl Proposal<'_> {
    fn emit(&self, event: ConsensusEvent) {
        let event = Event::Coordination(CoordinationEvent::Consensus(event));
        self.runtime.observe(&event);
    }

    fn committed(&self, value: &str, index: Revision) {
        self.emit(ConsensusEvent::Committed {
            instance: self.instance.into(),
            value: value.into(),
            index,
            took: self.runtime.now().since(self.started_at),
        });
    }

    fn aborted(&self, why: &str) {
        self.emit(ConsensusEvent::Aborted {
            instance: self.instance.into(),
            value: self.value.into(),
            why: why.into(),
        });
    }

    /// Emits the event for a failed transaction.
    fn failed(&self, error: &TransactError) {
        if !matches!(error, TransactError::Unknown(_)) {
            return self.aborted("refused");
        }
        self.emit(ConsensusEvent::TimedOut {
            instance: self.instance.into(),
            value: self.value.into(),
            waited: self.runtime.now().since(self.started_at),
            pending: true,
        });
    }

    async fn decide(&self, bug: ConsensusBug) {
        self.emit(ConsensusEvent::Proposed {
            instance: self.instance.into(),
            value: Label::from(self.value),
        });
        match bug {
            ConsensusBug::ReadsLocally => self.decide_locally().await,
            ConsensusBug::TrustsClocks => self.decide_by_clock().await,
            ConsensusBug::AssumesAborted => self.decide_once().await,
        }
    }

    async fn decide_locally(&self) {
        let key = format!("homemade/{}", self.instance);
        let read = Read::new(KeyRange::key(key.as_str())).consistency(Consistency::Local);
        let known = self.store.read(read).await.map(Reading::into_first);
        if let Ok(Some(entry)) = known {
            return self.committed(&entry.value.to_string(), entry.create_revision);
        }
        match self.store.put(key, self.value).await {
            Ok(index) => self.committed(self.value, index),
            Err(error) => self.failed(&error),
        }
    }

    async fn decide_by_clock(&self) {
        let all = format!("homemade/{}/", self.instance);
        let proposal = format!("{} {}", self.runtime.unix_time().as_micros(), self.value);
        let own = format!("{all}{}", self.value);
        if let Err(error) = self.store.put(own, proposal).await {
            return self.failed(&error);
        }
        self.runtime.sleep(COLLECTION_TIME).await;
        let Ok(found) = self.store.read(Read::new(KeyRange::prefix(all))).await else {
            return;
        };
        let first = found.entries.iter().filter_map(|entry| {
            let proposal = entry.value.to_string();
            let (time, value) = proposal.split_once(' ')?;
            let time: u128 = time.parse().ok()?;
            Some((time, value.to_owned(), entry.create_revision))
        });
        if let Some((_, value, index)) = first.min() {
            self.committed(&value, index);
        }
    }

    async fn decide_once(&self) {
        let key = format!("homemade/{}", self.instance);
        let change = Transaction::when([Compare::missing(key.as_str())])
            .then([Operation::put(key.as_str(), self.value)])
            .otherwise([Operation::read(key.as_str())]);
        match self.store.transact(change).await {
            Ok(done) if done.succeeded => self.committed(self.value, done.revision),
            Ok(done) => {
                let reading = done.readings().next().cloned();
                if let Some(entry) = reading.and_then(Reading::into_first) {
                    self.committed(&entry.value.to_string(), entry.create_revision);
                }
            }
            Err(_) => self.aborted("the store did not respond"),
        }
    }
}
