//! A common interface to the correct and the broken counter implementations.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Counter, CounterError};
use steadfast::runtime::Clock as _;
use steadfast::store::{Compare, Entry, Operation, TransactError, Transaction};
use steadfast_sim::SimRuntime;
use steadfast_sim::history::Value;

/// Retry interval of a broken counter.
const PACE: Duration = Duration::from_millis(20);

/// Request timeout of the `AddsAgain` counter. It is close to the typical latency.
const HASTE: Duration = Duration::from_millis(3);

/// A bug planted in a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CounterBug {
    /// Uses a non-atomic read-modify-write.
    WritesWhatItRead,
    /// Retries an indeterminate increment.
    AddsAgain,
}

/// The counter implementation under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CounterImpl {
    /// The library's implementation.
    Library,
    /// An implementation with a planted bug.
    Broken(CounterBug),
}

/// The result of a counter operation.
pub(super) enum Told {
    Done(Value),
    Failed,
    Unknown,
}

/// A counter operation.
#[derive(Debug, Clone, Copy)]
pub(super) enum Ask {
    Load,
    Add(i64),
    Store(i64),
    Swap(i64, i64),
}

impl Ask {
    /// Returns the operation name and argument to record in a history.
    pub(super) fn written(self) -> (&'static str, Value) {
        match self {
            Self::Load => ("read", Value::Null),
            Self::Add(by) => ("add", by.into()),
            Self::Store(value) => ("write", value.into()),
            Self::Swap(old, new) => ("cas", (Value::from(old), Value::from(new)).into()),
        }
    }
}

fn told<T>(answer: Result<T, CounterError>, says: impl Fn(T) -> Value) -> Told {
    match answer {
        Ok(value) => Told::Done(says(value)),
        Err(CounterError::Unexpected { .. }) => Told::Done(false.into()),
        Err(CounterError::Unknown { .. }) => Told::Unknown,
        Err(_) => Told::Failed,
    }
}

impl CounterImpl {
    /// Performs an operation on the named counter, waiting at most `within`.
    pub(super) async fn ask(
        self,
        coordinator: &Coordinator<SimRuntime>,
        name: &str,
        ask: Ask,
        within: Duration,
    ) -> Told {
        if let Self::Broken(bug) = self {
            let counter = BrokenCounter {
                coordinator,
                key: format!("homemade/{name}"),
                bug,
            };
            return counter.ask(ask, within).await;
        }
        let counter = Counter::new(coordinator, name);
        match ask {
            Ask::Load => told(counter.load(within).await, Value::from),
            Ask::Add(by) => told(counter.add(by, within).await, Value::from),
            Ask::Store(value) => told(counter.store(value, within).await, |_| Value::Null),
            Ask::Swap(old, new) => {
                let swapped = counter.compare_and_set(old, new, within).await;
                told(swapped, Value::from)
            }
        }
    }
}

/// A hand-written counter over a store, with one planted bug.
struct BrokenCounter<'a> {
    coordinator: &'a Coordinator<SimRuntime>,
    key: String,
    bug: CounterBug,
}

impl BrokenCounter<'_> {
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
