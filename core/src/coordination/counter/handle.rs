//! The handle of a counter.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::change::{Change, Snapshot};
use super::error::CounterError;
use super::update::{Applied, Update};
use crate::coordination::client::StoreClient;
use crate::coordination::coordinator::Coordinator;
use crate::coordination::retry::RetryBudget;
use crate::event::{CoordinationEvent, CounterEvent};
use crate::label::Label;
use crate::runtime::BoxFuture;
use crate::store::Key;

/// A distributed 64-bit counter. Cheap to create and needs no session.
///
/// **Linearizable**: every operation takes effect at one instant between its call and its
/// return. The initial value is 0. The counter remains in the store after its handles are
/// dropped.
///
/// Each operation returns within its timeout, even if the store is unreachable or the
/// counter is contended. A failed operation may have taken effect only if the error is
/// [`Unknown`](CounterError::Unknown).
///
/// Do not delete a counter's key while it is in use: a delayed request could then be
/// applied twice.
///
/// # Cancel safety
///
/// If the future of an update is dropped, the update may or may not take effect.
///
/// ```
/// # use std::time::Duration;
/// # use steadfast::coordination::{Coordinator, CoordinatorOptions, Counter};
/// # use steadfast::process::Node;
/// # use steadfast::runtime::{NodeId, tokio::TokioRuntime};
/// # use steadfast::store::LocalStore;
/// # let executor = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
/// # executor.block_on(async {
/// # let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
/// let store = LocalStore::start(&node, "store", Default::default())?;
/// let options = CoordinatorOptions::default();
/// let coordinator = Coordinator::start(&node, "coordination", store, options).await?;
///
/// let within = Duration::from_secs(5);
/// let invoices = Counter::new(&coordinator, "invoices");
/// assert_eq!(invoices.add(1, within).await?, 1);
/// invoices.compare_and_set(1, 100, within).await?;
/// assert_eq!(invoices.load(within).await?, 100);
/// # node.stop(Duration::from_secs(1)).await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Counter {
    shared: SharedCounter,
}

impl Counter {
    /// Creates a handle to the named counter.
    pub fn new(coordinator: &Coordinator, name: impl Into<Label>) -> Self {
        let shared = SharedCounter::new(coordinator.client(), name.into());
        Self { shared }
    }

    /// Returns the name of the counter.
    #[must_use]
    pub const fn name(&self) -> &Label {
        &self.shared.name
    }

    /// Adds `by`, which may be negative, and returns the new value.
    ///
    /// # Errors
    ///
    /// Returns [`CounterError`] on failure, in particular `Overflow` if the sum does not
    /// fit in an `i64`.
    pub async fn add(&self, by: i64, within: Duration) -> Result<i64, CounterError> {
        let applied = self.shared.change(Change::Add(by), within).await?;
        Ok(applied.value)
    }

    /// Returns the current value.
    ///
    /// # Errors
    ///
    /// Returns [`CounterError`] if the counter cannot be read or its value is corrupt.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no effect.
    pub async fn load(&self, within: Duration) -> Result<i64, CounterError> {
        self.shared.load(within).await
    }

    /// Replaces the value, even if it is corrupt. Returns the previous value if there was a
    /// valid one.
    ///
    /// # Errors
    ///
    /// Returns [`CounterError`] if the store fails, the update times out, or its outcome is
    /// unknown.
    pub async fn store(&self, value: i64, within: Duration) -> Result<Option<i64>, CounterError> {
        let applied = self.shared.change(Change::Store(value), within).await?;
        Ok(applied.from)
    }

    /// Replaces the value if it equals `expected`. A counter that was never written has the
    /// value 0.
    ///
    /// # Errors
    ///
    /// Returns [`CounterError`] on failure, in particular `Unexpected` if the value differs
    /// from `expected`.
    pub async fn compare_and_set(
        &self,
        expected: i64,
        value: i64,
        within: Duration,
    ) -> Result<(), CounterError> {
        let change = Change::Set { expected, value };
        self.shared.change(change, within).await?;
        Ok(())
    }
}

impl fmt::Debug for Counter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Counter")
            .field("name", self.name())
            .finish_non_exhaustive()
    }
}

/// The runtime-independent part of a counter.
#[derive(Clone)]
struct SharedCounter {
    client: Arc<StoreClient>,
    name: Label,
    key: Key,
}

impl SharedCounter {
    fn new(client: &Arc<StoreClient>, name: Label) -> Self {
        Self {
            client: client.clone(),
            key: client.keyspace("counter", &name).key("value"),
            name,
        }
    }

    fn load(&self, within: Duration) -> BoxFuture<'_, Result<i64, CounterError>> {
        Box::pin(async move {
            let value = self.read(within).await;
            value.inspect_err(|error| self.emit_error(error))
        })
    }

    async fn read(&self, within: Duration) -> Result<i64, CounterError> {
        let mut budget = RetryBudget::new(&self.client, within);
        let counter = self.name.clone();
        let reading = budget.read("reading a counter", &self.key).await;
        let reading = reading.map_err(|source| CounterError::Unreadable { counter, source });
        let found = Snapshot::from(reading?);
        let value = found.value(&self.name)?.unwrap_or(0);
        self.emit(CounterEvent::Loaded {
            counter: self.name.clone(),
            value,
            revision: found.revision,
        });
        Ok(value)
    }

    fn change(
        &self,
        change: Change,
        within: Duration,
    ) -> BoxFuture<'_, Result<Applied, CounterError>> {
        Box::pin(async move {
            let budget = RetryBudget::new(&self.client, within);
            let name = &self.name;
            let key = &self.key;
            let applied = Update::new(&self.client, name, key, change, budget)
                .run()
                .await;
            let applied = applied.inspect_err(|error| self.emit_error(error))?;
            let counter = name.clone();
            let revision = applied.revision;
            self.emit(match change {
                Change::Add(by) => CounterEvent::Added {
                    counter,
                    by,
                    value: applied.value,
                    revision,
                },
                Change::Store(_) | Change::Set { .. } => CounterEvent::Stored {
                    counter,
                    from: applied.from,
                    to: applied.value,
                    revision,
                },
            });
            Ok(applied)
        })
    }

    fn emit_error(&self, error: &CounterError) {
        // An update with an unknown outcome has already emitted its own event.
        if !matches!(error, CounterError::Unknown { .. }) {
            let counter = self.name.clone();
            let why = error.to_string().into();
            self.emit(CounterEvent::Refused { counter, why });
        }
    }

    fn emit(&self, event: CounterEvent) {
        self.client.emit(CoordinationEvent::Counter(event));
    }
}
