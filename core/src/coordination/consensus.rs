//! Consensus on a single value.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::client::{StoreClient, first_entry};
use super::coordinator::Coordinator;
use super::excerpt::excerpt;
use super::retry::{RetryBudget, is_retryable};
use crate::event::{ConsensusEvent, CoordinationEvent};
use crate::label::Label;
use crate::process::impl_into_exit_reason;
use crate::runtime::BoxFuture;
use crate::store::{
    Compare, Consistency, Entry, Key, KeyRange, Operation, Read, ReadError, Revision,
    TransactError, Transaction, Unavailable, Value,
};

/// The final decision of a consensus instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The chosen value.
    pub value: Value,
    /// The store revision at which the value was chosen. Of two instances, the one with the
    /// lower index was decided first.
    pub index: Revision,
}

impl Decision {
    fn from_entry(entry: Entry) -> Self {
        Self {
            value: entry.value,
            index: entry.create_revision,
        }
    }
}

/// A single-value consensus instance: the first proposed value is chosen. Cheap to create
/// and needs no session.
///
/// - **Agreement**: all callers observe the same value and index, on every node and at any
///   time.
/// - **Validity**: the chosen value is one of the proposed values.
/// - **Integrity**: a value is chosen only once. Later proposals return the chosen value.
/// - **Termination**: every call returns within its timeout, with the decision if the store
///   responds.
///
/// It tolerates the same failures as the store. The decision remains in the store. Do not
/// delete its key, or the instance could be decided again; use a new name for each
/// decision.
///
/// ```
/// # use std::time::Duration;
/// # use steadfast::coordination::{Consensus, Coordinator, CoordinatorOptions};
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
/// let plan = Consensus::new(&coordinator, "plan of today");
/// let decision = plan.propose("a", within).await?;
/// assert_eq!(plan.propose("b", within).await?, decision);
/// # node.stop(Duration::from_secs(1)).await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Consensus {
    instance: Instance,
}

impl Consensus {
    /// Creates a handle to the named instance.
    pub fn new(coordinator: &Coordinator, instance: impl Into<Label>) -> Self {
        let instance = Instance::new(coordinator.client(), instance.into());
        Self { instance }
    }

    /// Returns the name of the instance.
    #[must_use]
    pub const fn instance(&self) -> &Label {
        &self.instance.name
    }

    /// Proposes a value and returns the decision.
    ///
    /// # Errors
    ///
    /// Returns [`ConsensusError`] if the store rejects the proposal or does not respond
    /// within `within`.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the value may or may not be chosen. The next call returns
    /// the decision.
    pub async fn propose(
        &self,
        value: impl Into<Value>,
        within: Duration,
    ) -> Result<Decision, ConsensusError> {
        self.instance.propose(value.into(), within).await
    }

    /// Returns the decision, or `None` if no value has been chosen.
    ///
    /// # Errors
    ///
    /// Returns [`Unreadable`](ConsensusError::Unreadable) if the store cannot be read.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no effect.
    pub async fn learn(&self, within: Duration) -> Result<Option<Decision>, ConsensusError> {
        self.instance.learn(within).await
    }
}

impl fmt::Debug for Consensus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consensus")
            .field("instance", self.instance())
            .finish_non_exhaustive()
    }
}

/// The runtime-independent part of an instance.
#[derive(Clone)]
struct Instance {
    client: Arc<StoreClient>,
    name: Label,
    key: Key,
}

impl Instance {
    fn new(client: &Arc<StoreClient>, name: Label) -> Self {
        Self {
            client: client.clone(),
            key: client.keyspace("consensus", &name).key("decision"),
            name,
        }
    }

    fn propose(
        &self,
        value: Value,
        within: Duration,
    ) -> BoxFuture<'_, Result<Decision, ConsensusError>> {
        Box::pin(async move {
            let budget = RetryBudget::new(&self.client, within);
            self.emit(ConsensusEvent::Proposed {
                instance: self.name.clone(),
                value: excerpt(&value),
            });
            let mut proposal = Proposal {
                instance: self,
                budget,
                excerpt: excerpt(&value),
                pending: false,
                is_finished: false,
            };
            let outcome = proposal.run(value).await;
            proposal.is_finished = true;
            match &outcome {
                Ok(decision) => self.emit_decision(decision, &proposal.budget),
                Err(ConsensusError::TimedOut { .. }) => proposal.is_finished = false,
                Err(error) => self.emit(ConsensusEvent::Aborted {
                    instance: self.name.clone(),
                    value: proposal.excerpt.clone(),
                    why: error.to_string().into(),
                }),
            }
            outcome
        })
    }

    fn learn(&self, within: Duration) -> BoxFuture<'_, Result<Option<Decision>, ConsensusError>> {
        Box::pin(async move {
            let mut budget = RetryBudget::new(&self.client, within);
            let reading = budget.read("reading a decision", &self.key).await;
            let reading = reading.map_err(|source| ConsensusError::Unreadable {
                instance: self.name.clone(),
                source,
            })?;
            let decision = reading.into_first().map(Decision::from_entry);
            if let Some(decision) = &decision {
                self.emit_decision(decision, &budget);
            }
            Ok(decision)
        })
    }

    fn emit_decision(&self, decision: &Decision, budget: &RetryBudget<'_>) {
        self.emit(ConsensusEvent::Committed {
            instance: self.name.clone(),
            value: excerpt(&decision.value),
            index: decision.index,
            took: budget.elapsed(),
        });
    }

    fn emit(&self, event: ConsensusEvent) {
        self.client.emit(CoordinationEvent::Consensus(event));
    }
}

/// One proposal. Emits a timeout event if dropped before completion.
struct Proposal<'a> {
    instance: &'a Instance,
    budget: RetryBudget<'a>,
    /// The value as shown in events.
    excerpt: Label,
    /// Whether the value may have been chosen, or may yet be.
    pending: bool,
    is_finished: bool,
}

impl Proposal<'_> {
    /// Puts the value if none exists. Retries and delayed requests cannot overwrite the
    /// first value.
    async fn run(&mut self, value: Value) -> Result<Decision, ConsensusError> {
        let key = &self.instance.key;
        let transaction = Transaction::when([Compare::missing(key)])
            .then([Operation::put(key, &value)])
            .otherwise([Operation::read(key)]);
        loop {
            // Pending until the response arrives, even if the future is dropped meanwhile.
            let before = std::mem::replace(&mut self.pending, true);
            let error = match self.budget.store().transact(transaction.clone()).await {
                Ok(done) if done.succeeded => {
                    let index = done.revision;
                    return Ok(Decision { value, index });
                }
                Ok(done) => match first_entry(&done) {
                    Some(entry) => return Ok(Decision::from_entry(entry)),
                    None => contradiction(key),
                },
                Err(error) => error,
            };
            self.pending = before || matches!(error, TransactError::Unknown(_));
            if let Some(decision) = self.read_local().await {
                return Ok(decision);
            }
            if !self.budget.should_retry("proposing a value", &error).await {
                return Err(self.final_error(error));
            }
        }
    }

    /// Returns the decision from a local read. That needs no quorum, and a decision is
    /// final.
    async fn read_local(&self) -> Option<Decision> {
        let read = Read::new(KeyRange::key(&self.instance.key)).consistency(Consistency::Local);
        let reading = self.budget.store().read(read).await;
        // If the read fails, the earlier error is reported.
        reading.ok()?.into_first().map(Decision::from_entry)
    }

    fn final_error(&self, source: TransactError) -> ConsensusError {
        let instance = self.instance.name.clone();
        let pending = self.pending;
        if pending || is_retryable(&source) {
            return ConsensusError::TimedOut {
                instance,
                waited: self.budget.elapsed(),
                pending,
                source,
            };
        }
        ConsensusError::Aborted { instance, source }
    }
}

/// Returns the error for a transaction whose comparison found the key but whose read did
/// not.
fn contradiction(key: &Key) -> TransactError {
    let key = key.escape_ascii();
    let reason =
        format!("inconsistent response: a transaction found {key} both present and missing");
    Unavailable::Failed { reason }.into()
}

impl Drop for Proposal<'_> {
    fn drop(&mut self) {
        if !self.is_finished {
            self.instance.emit(ConsensusEvent::TimedOut {
                instance: self.instance.name.clone(),
                value: self.excerpt.clone(),
                waited: self.budget.elapsed(),
                pending: self.pending,
            });
        }
    }
}

/// The decision could not be determined. If one exists, it is final, and a later call
/// returns it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConsensusError {
    /// The store rejected the proposal. The value was not chosen. Retryability depends on
    /// the source.
    #[error("the proposal in {instance} was aborted")]
    Aborted {
        /// The instance.
        instance: Label,
        /// The store error.
        source: TransactError,
    },
    /// The store did not respond in time. Retrying is safe, even with the same value,
    /// because an instance is decided only once.
    #[error(
        "the proposal in {instance} timed out after {waited:?}; the value {}",
        if *.pending { "may have been chosen" } else { "was not chosen" }
    )]
    TimedOut {
        /// The instance.
        instance: Label,
        /// The time that the proposer waited.
        waited: Duration,
        /// Whether the value may have been chosen, or may yet be. If `false`, it definitely
        /// will not be.
        pending: bool,
        /// The last store error.
        source: TransactError,
    },
    /// Reading the decision timed out or failed permanently. Retryability depends on the
    /// source.
    #[error("the decision of {instance} could not be read")]
    Unreadable {
        /// The instance.
        instance: Label,
        /// The store error.
        source: ReadError,
    },
}

impl_into_exit_reason!(ConsensusError);
