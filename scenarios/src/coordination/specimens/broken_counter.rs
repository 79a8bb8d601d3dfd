//! A hand-written counter over a store, with one planted bug.

use std::time::Duration;

use steadfast::coordination::Coordinator;
use steadfast::runtime::{BoxFuture, Clock as _};
use steadfast::store::{Compare, Entry, Operation, TransactError, Transaction};
use steadfast_sim::SimRuntime;

use crate::coordination::workload::{BrokenCounter, Outcome, Request};

/// Retry interval of a broken counter.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Request timeout of the `Retries` counter. It is close to the typical latency.
const SHORT_TIMEOUT: Duration = Duration::from_millis(3);

/// A bug planted in a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CounterBug {
    /// Uses a non-atomic read-modify-write.
    NonAtomic,
    /// Retries an indeterminate increment.
    Retries,
}

impl BrokenCounter for CounterBug {
    fn perform<'a>(
        &self,
        coordinator: &'a Coordinator<SimRuntime>,
        name: &str,
        request: Request,
        within: Duration,
    ) -> BoxFuture<'a, Outcome> {
        let counter = Counter {
            coordinator,
            key: format!("homemade/{name}"),
            bug: *self,
        };
        Box::pin(async move { counter.perform(request, within).await })
    }
}

/// A counter in one key.
struct Counter<'a> {
    coordinator: &'a Coordinator<SimRuntime>,
    key: String,
    bug: CounterBug,
}

impl Counter<'_> {
    async fn perform(&self, request: Request, within: Duration) -> Outcome {
        match request {
            Request::Add(by) => self.add(by, within).await,
            Request::Load | Request::Store(_) | Request::Swap(..) => match self.read().await {
                Some((value, _)) => Outcome::Done(value.into()),
                None => Outcome::Failed,
            },
        }
    }

    /// Reads the value and its store entry. Returns `None` if the read fails.
    async fn read(&self) -> Option<(i64, Option<Entry>)> {
        let entry = self.coordinator.store().get(self.key.as_str()).await.ok()?;
        let value = entry.as_ref().map(|entry| entry.value.to_string());
        let value = value.and_then(|text| text.parse().ok()).unwrap_or(0);
        Some((value, entry))
    }

    async fn add(&self, by: i64, within: Duration) -> Outcome {
        let runtime = self.coordinator.node().runtime();
        let deadline = runtime.now() + within * 3;
        let store = match self.bug {
            CounterBug::NonAtomic => self.coordinator.store().clone(),
            CounterBug::Retries => self.coordinator.store().within(SHORT_TIMEOUT),
        };
        let mut outcome = Outcome::Failed;
        while runtime.now() < deadline {
            let Some((value, entry)) = self.read().await else {
                runtime.sleep(RETRY_DELAY).await;
                continue;
            };
            let sum = value + by;
            let same = match (self.bug, entry) {
                (CounterBug::NonAtomic, _) => None,
                (CounterBug::Retries, Some(entry)) => {
                    Some(Compare::mod_revision(&entry.key, entry.mod_revision))
                }
                (CounterBug::Retries, None) => Some(Compare::missing(self.key.as_str())),
            };
            let put = Operation::put(self.key.as_str(), sum.to_string());
            let change = Transaction::when(same).then([put]);
            match store.transact(change).await {
                Ok(done) if done.succeeded => return Outcome::Done(sum.into()),
                Ok(_) => {}
                Err(TransactError::Unknown(_)) => {
                    outcome = Outcome::Unknown;
                    if self.bug == CounterBug::NonAtomic {
                        break;
                    }
                }
                Err(_) => break,
            }
        }
        outcome
    }
}
