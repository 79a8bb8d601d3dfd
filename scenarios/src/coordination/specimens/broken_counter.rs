//! A hand-written counter over a store, with one planted bug.

use std::time::Duration;

use steadfast::coordination::Coordinator;
use steadfast::runtime::{BoxFuture, Clock as _};
use steadfast::store::{Compare, Entry, Operation, TransactError, Transaction};
use steadfast_sim::SimRuntime;

use crate::coordination::workload::{Ask, BrokenCounter, Told};

/// Retry interval of a broken counter.
const PACE: Duration = Duration::from_millis(20);

/// Request timeout of the `AddsAgain` counter. It is close to the typical latency.
const HASTE: Duration = Duration::from_millis(3);

/// A bug planted in a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CounterBug {
    /// Uses a non-atomic read-modify-write.
    WritesWhatItRead,
    /// Retries an indeterminate increment.
    AddsAgain,
}

impl BrokenCounter for CounterBug {
    fn ask<'a>(
        &self,
        coordinator: &'a Coordinator<SimRuntime>,
        name: &str,
        ask: Ask,
        within: Duration,
    ) -> BoxFuture<'a, Told> {
        let counter = Counter {
            coordinator,
            key: format!("homemade/{name}"),
            bug: *self,
        };
        Box::pin(async move { counter.ask(ask, within).await })
    }
}

/// A counter in one key.
struct Counter<'a> {
    coordinator: &'a Coordinator<SimRuntime>,
    key: String,
    bug: CounterBug,
}

impl Counter<'_> {
    async fn ask(&self, ask: Ask, within: Duration) -> Told {
        match ask {
            Ask::Add(by) => self.add(by, within).await,
            Ask::Load | Ask::Store(_) | Ask::Swap(..) => match self.found().await {
                Some((value, _)) => Told::Done(value.into()),
                None => Told::Failed,
            },
        }
    }

    /// Reads the value and its store entry. Returns `None` if the read fails.
    async fn found(&self) -> Option<(i64, Option<Entry>)> {
        let entry = self.coordinator.store().get(self.key.as_str()).await.ok()?;
        let value = entry.as_ref().map(|entry| entry.value.to_string());
        let value = value.and_then(|text| text.parse().ok()).unwrap_or(0);
        Some((value, entry))
    }

    async fn add(&self, by: i64, within: Duration) -> Told {
        let runtime = self.coordinator.node().runtime();
        let deadline = runtime.now() + within * 3;
        let store = match self.bug {
            CounterBug::WritesWhatItRead => self.coordinator.store().clone(),
            CounterBug::AddsAgain => self.coordinator.store().within(HASTE),
        };
        let mut outcome = Told::Failed;
        while runtime.now() < deadline {
            let Some((value, entry)) = self.found().await else {
                runtime.sleep(PACE).await;
                continue;
            };
            let sum = value + by;
            let same = match (self.bug, entry) {
                (CounterBug::WritesWhatItRead, _) => None,
                (CounterBug::AddsAgain, Some(entry)) => {
                    Some(Compare::mod_revision(&entry.key, entry.mod_revision))
                }
                (CounterBug::AddsAgain, None) => Some(Compare::missing(self.key.as_str())),
            };
            let put = Operation::put(self.key.as_str(), sum.to_string());
            let change = Transaction::when(same).then([put]);
            match store.transact(change).await {
                Ok(done) if done.succeeded => return Told::Done(sum.into()),
                Ok(_) => {}
                Err(TransactError::Unknown(_)) => {
                    outcome = Told::Unknown;
                    if self.bug == CounterBug::WritesWhatItRead {
                        break;
                    }
                }
                Err(_) => break,
            }
        }
        outcome
    }
}
