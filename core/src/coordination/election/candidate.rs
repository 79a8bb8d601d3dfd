//! Campaigning in an election and querying its leader.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::error::ElectionError;
use super::leader::{Leader, LeaderRecord, attest_leader};
use super::leadership::{Leadership, LeadershipState};
use super::observer::Observer;
use super::resume::Resume;
use crate::coordination::keyspace::Keyspace;
use crate::coordination::queue::{Grant, Queue, QueueError, Request};
use crate::coordination::resource::Resource;
use crate::coordination::session::{Claim, Session, SessionRef};
use crate::label::Label;
use crate::runtime::BoxFuture;
use crate::store::{Order, Read, Value};
use crate::types::LockKind;

/// The recipe name of elections in keys and claims.
const RECIPE: &str = "election";

/// A leader election. Candidates queue in the order in which the store received them, and
/// the first is the leader. Creating one does not access the store.
///
/// A leader's term is the store revision at which it became a candidate, so terms strictly
/// increase from leader to leader, even across restarts.
///
/// ```
/// # use std::time::Duration;
/// # use steadfast::coordination::{Coordinator, CoordinatorOptions, Election, SessionOptions};
/// # use steadfast::process::Node;
/// # use steadfast::runtime::{NodeId, tokio::TokioRuntime};
/// # use steadfast::store::LocalStore;
/// # let executor = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
/// # executor.block_on(async {
/// # let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
/// # let store = LocalStore::start(&node, "store", Default::default())?;
/// # let options = CoordinatorOptions::default();
/// # let coordinator = Coordinator::start(&node, "coordination", store, options).await?;
/// let session = coordinator.session(SessionOptions::default()).await?;
/// let election = Election::new(&session, "scheduler");
/// let mut observer = election.observe();
///
/// let leadership = election.campaign("node 1", Duration::from_secs(5)).await?;
/// let change = observer.next().await?;
/// assert_eq!(change.leader.map(|leader| leader.term), Some(leadership.term()));
/// leadership.resign().await?;
/// assert_eq!(observer.next().await?.leader, None);
/// # session.close().await?;
/// # node.stop(Duration::from_secs(1)).await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Election {
    session: Session,
    name: Label,
}

impl Election {
    /// Creates a handle to the named election for a session.
    pub fn new(session: &Session, name: impl Into<Label>) -> Self {
        let session = session.clone();
        let name = name.into();
        Self { session, name }
    }

    /// Returns the name of the election.
    #[must_use]
    pub const fn name(&self) -> &Label {
        &self.name
    }

    fn candidate(&self) -> Candidate<'_> {
        Candidate {
            session: self.session.state(),
            election: &self.name,
        }
    }

    /// Becomes a candidate and waits up to `within` to be elected. Observers see `value`,
    /// for example an address. If the session is already the leader, it keeps its term and
    /// updates its value.
    ///
    /// # Errors
    ///
    /// Returns [`ElectionError`] if the session is not elected in time, is already a
    /// candidate or has ended, or if the request fails.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the candidacy immediately or, if the store is
    /// unavailable, when the session ends.
    pub async fn campaign(
        &self,
        value: impl Into<Value>,
        within: Duration,
    ) -> Result<Leadership, ElectionError> {
        let value = value.into();
        crate::process::gate::before_lock().await;
        let state = self.candidate().campaign(value, within).await?;
        Ok(Leadership::new(state, &self.session))
    }

    /// Resumes a saved leadership under this election's session, with the same term. The
    /// leadership moves from its old session in one transaction.
    ///
    /// Intended for a restarted leader. If the old leader is still running, it considers
    /// itself the leader, with the same term, until [`Leadership::lost`] completes.
    ///
    /// # Errors
    ///
    /// Returns [`ElectionError`] on failure, in particular `NotLeader` if the leadership
    /// has been lost.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future may leave the leadership under this session, from which it is then
    /// removed in the background.
    pub async fn resume(
        &self,
        record: &LeaderRecord,
        value: impl Into<Value>,
    ) -> Result<Leadership, ElectionError> {
        let state = self.candidate().resume(record, value.into()).await?;
        Ok(Leadership::new(state, &self.session))
    }

    /// Returns the session's leadership, if it is the leader.
    #[must_use]
    pub fn leadership(&self) -> Option<Leadership> {
        let state = self.candidate().leadership()?;
        Some(Leadership::new(state, &self.session))
    }

    /// Returns the current leader.
    ///
    /// # Errors
    ///
    /// Returns [`ElectionError`] if there is no leader (`NoLeader`) or the candidates
    /// cannot be read.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no effect.
    pub async fn leader(&self) -> Result<Leader, ElectionError> {
        self.candidate().leader().await
    }

    /// Returns an observer that yields the current leader, then every change of the leader
    /// or its value. It never yields an older leader after a newer one.
    #[must_use]
    pub fn observe(&self) -> Observer {
        let range = self.candidate().keyspace().range();
        Observer::new(&self.session, self.name.clone(), range)
    }
}

impl fmt::Debug for Election {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Election")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// One session's view of an election.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    session: &'a SessionRef,
    election: &'a Label,
}

impl<'a> Candidate<'a> {
    fn keyspace(self) -> Keyspace {
        self.session.keyspace(RECIPE, self.election)
    }

    fn campaign(
        self,
        value: Value,
        within: Duration,
    ) -> BoxFuture<'a, Result<Arc<LeadershipState>, ElectionError>> {
        Box::pin(async move {
            if let Some(state) = self.leadership() {
                state.proclaim(value).await?;
                return Ok(state);
            }
            let claim = self.claim()?;
            let keyspace = self.keyspace();
            let payload = value.to_vec();
            let resource = Resource::Election(self.election.clone());
            let request =
                Request::exclusive(self.session, resource, Some(claim), keyspace, payload);
            let request = request.map_err(|error| self.error(error))?;
            let grant = request.acquire(within).await;
            Ok(self.share_leadership(grant.map_err(|error| self.error(error))?))
        })
    }

    fn resume(
        self,
        record: &'a LeaderRecord,
        value: Value,
    ) -> BoxFuture<'a, Result<Arc<LeadershipState>, ElectionError>> {
        Box::pin(async move {
            let not_leader = || ElectionError::NotLeader {
                election: self.election.clone(),
                cause: None,
            };
            let range = self.keyspace().range();
            // The record of another election would move that leadership, and report it as this one.
            if !range.contains(&record.key) {
                return Err(not_leader());
            }
            let claim = self.claim()?;
            let resume = Resume {
                session: self.session,
                election: self.election,
                range,
                record,
                value,
            };
            let grant = resume.run(claim).await.map_err(|error| self.error(error))?;
            grant
                .map(|grant| self.share_leadership(grant))
                .ok_or_else(not_leader)
        })
    }

    fn share_leadership(self, grant: Grant) -> Arc<LeadershipState> {
        let state = Arc::new(LeadershipState::new(self.election.clone(), grant));
        self.session.share(RECIPE, self.election, &state);
        state
    }

    fn leadership(self) -> Option<Arc<LeadershipState>> {
        let state: Arc<LeadershipState> = self.session.shared(RECIPE, self.election)?;
        state.grant.is_held().then_some(state)
    }

    fn claim(self) -> Result<Claim, ElectionError> {
        let names = std::slice::from_ref(self.election);
        let claimed = self.session.claims().claim(RECIPE, names, LockKind::Mutex);
        claimed.map_err(|_| ElectionError::AlreadyCampaigning {
            election: self.election.clone(),
        })
    }

    fn leader(self) -> BoxFuture<'a, Result<Leader, ElectionError>> {
        Box::pin(async move {
            let read = Read::new(self.keyspace().range());
            let read = read.order(Order::CreateRevision).limit(1);
            let reading = self.session.store().read(read).await;
            let reading = reading.map_err(|error| self.error(QueueError::Read(error)))?;
            let first = Queue::from_reading(&reading).into_first();
            let leader = first.map(Leader::from_entry);
            attest_leader(
                self.session.runtime(),
                self.election,
                "leader",
                leader.as_ref(),
            );
            leader.ok_or_else(|| ElectionError::NoLeader {
                election: self.election.clone(),
            })
        })
    }

    fn error(self, error: QueueError) -> ElectionError {
        ElectionError::from_queue(error, self.election.clone())
    }
}
