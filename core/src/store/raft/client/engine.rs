//! Client-side request handling: forwarding to the leader, retries and timeouts.

use std::fmt;
use std::future::poll_fn;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::dedup::Dedup;
use super::removal::Vacate;
use crate::runtime::{AnyRuntime, Clock, Identity, NodeId, Requester, Timestamp, timeout};
use crate::store::budgets::Budgets;
use crate::store::clock::AnyClock;
use crate::store::machine::{self, Command, Proposal, Refusal, SessionId};
use crate::store::permit::Permits;
use crate::store::raft::membership::join;
use crate::store::raft::options::RaftOptions;
use crate::store::raft::replica::Replica;
use crate::store::raft::state::{ReplicaState, SharedState};
use crate::store::raft::storage::DurableWrites;
use crate::store::raft::transport::{Request, Response, RpcError, is_unsent};
use crate::store::readiness::Readiness;
use crate::store::{Consistency, Engine, Unavailable, Unknown};
use crate::sync::Mutex;

/// The number of election timeouts without a leader after which this node queries other
/// members for it. Most elections have finished by then.
const SEARCH_AFTER: u32 = 2;

/// The longest wait for the leader's response to one attempt, in election timeouts.
const ATTEMPT_ELECTIONS_MAX: u32 = 4;

/// The number of writes that may each open a session while this node has none. One for every write
/// would evict the sessions in use, and a single opening would block all writes if it were not polled.
const OPENINGS_MAX: usize = 8;

/// The cause of a failed or indeterminate request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RequestFailure {
    Unavailable(Unavailable),
    Unknown(Unknown),
}

impl From<Unavailable> for RequestFailure {
    fn from(unavailable: Unavailable) -> Self {
        Self::Unavailable(unavailable)
    }
}

/// The type-erased engine held by handles. With the concrete type, every crate that drops a
/// handle would compile openraft's destructors.
pub(crate) trait DynRaftEngine: Engine + UnwindSafe + RefUnwindSafe {
    fn engine(&self) -> &RaftEngine;
}

impl DynRaftEngine for RaftEngine {
    fn engine(&self) -> &RaftEngine {
        self
    }
}

/// The engine on one node. It outlives restarts of the store's process.
pub(crate) struct RaftEngine {
    pub(crate) runtime: AnyRuntime,
    pub(crate) options: RaftOptions,
    pub(crate) shared: SharedState,
    pub(crate) readiness: Readiness,
    pub(crate) durable_writes: DurableWrites,
    replica: Mutex<Option<Arc<Replica>>>,
    /// Opened once: requests in flight may outlive a run.
    pub(crate) requester: Mutex<Option<Requester<AnyRuntime>>>,
    /// Weak, because that layer owns a handle of the store.
    pub(crate) vacate: Mutex<Option<Weak<dyn Vacate>>>,
    dedup: Dedup,
    pub(crate) budgets: Budgets,
    openings: Permits,
}

impl RaftEngine {
    pub(crate) fn new(runtime: AnyRuntime, options: RaftOptions) -> Self {
        let options = options.bounded();
        let clock = AnyClock::new(runtime.clone());
        Self {
            budgets: Budgets::new(clock, options.in_flight_max, options.watches_max),
            shared: SharedState::new(options.limits.clone()),
            readiness: Readiness::default(),
            durable_writes: DurableWrites::default(),
            runtime,
            options,
            replica: Mutex::new(None),
            requester: Mutex::new(None),
            vacate: Mutex::new(None),
            dedup: Dedup::default(),
            openings: Permits::default(),
        }
    }

    pub(crate) fn open(&self, replica: Arc<Replica>) {
        *self.replica.lock() = Some(replica);
        self.shared.set_open(true);
        self.readiness.open();
    }

    pub(crate) fn close(&self) {
        self.readiness.end();
        let replica = self.replica.lock().take();
        self.shared.set_open(false);
        // Not under the lock: this may run the destructors of openraft.
        drop(replica);
    }

    pub(crate) fn replica(&self) -> Result<Arc<Replica>, Unavailable> {
        self.replica.lock().clone().ok_or(Unavailable::NotRunning)
    }

    /// Returns the current run of the store. If the store is starting or restarting, waits
    /// for it until the deadline.
    pub(crate) async fn ready(&self, deadline: Timestamp) -> Result<Arc<Replica>, Unavailable> {
        loop {
            if let Ok(replica) = self.replica() {
                self.shared.lock().check_halted()?;
                return Ok(replica);
            }
            let remaining = deadline.since(self.runtime.now());
            self.readiness.opened(&self.runtime, remaining).await?;
        }
    }

    /// Proposes a command, which is applied at most once regardless of retries.
    pub(crate) async fn propose(
        &self,
        command: Command,
        limit: Duration,
    ) -> Result<Result<machine::Response, Refusal>, RequestFailure> {
        let deadline = self.runtime.now() + limit;
        let guard = loop {
            if let Some(guard) = self.dedup.next_stamp(self.runtime.now(), deadline) {
                break guard;
            } else if let Some(_opening) = self.openings.try_acquire(OPENINGS_MAX) {
                self.dedup.open(self.open_session(deadline, limit).await?);
            } else {
                let may_open = || self.openings.try_acquire(OPENINGS_MAX).is_some();
                self.await_turn(may_open, deadline, limit).await?;
            }
        };
        let stamp = Some(guard.stamp);
        let proposal = Proposal { stamp, command };
        let mut response = pin!(async {
            // It must not displace an earlier proposal from the store's cache of responses.
            let answers_max = self.options.limits.session_answers_max;
            let may_send = || !guard.must_wait(self.runtime.now(), answers_max);
            self.await_turn(may_send, deadline, limit).await?;
            self.propose_until(&proposal, deadline, limit).await
        });
        // A wait for the leader wakes this future after each heartbeat interval.
        let response = poll_fn(|task| {
            guard.hold_until(self.runtime.now() + self.options.election * ATTEMPT_ELECTIONS_MAX);
            response.as_mut().poll(task)
        });
        let response = response.await;
        if response == Ok(Err(Refusal::SessionForgotten)) {
            self.dedup.forget(guard.stamp.session);
        }
        response
    }

    /// Waits for a condition that depends on the other proposals.
    async fn await_turn(
        &self,
        may_send: impl Fn() -> bool,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<(), Unavailable> {
        while !may_send() {
            let remaining = deadline.since(self.runtime.now());
            if remaining.is_zero() {
                return Err(Unavailable::TimedOut { limit });
            }
            // A hold or an opening ends without a notification.
            let slice = remaining.min(self.options.heartbeat);
            let turn = self.dedup.completed.until(&may_send);
            timeout(&self.runtime, slice, turn).await.unwrap_or(());
        }
        Ok(())
    }

    async fn open_session(
        &self,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<SessionId, RequestFailure> {
        let proposal = Proposal::from(Command::OpenSession);
        // Retries may open extra sessions; the store evicts unused ones.
        let opened = self.propose_until(&proposal, deadline, limit).await;
        match opened {
            Ok(Ok(machine::Response::Opened(opened))) => Ok(opened),
            // The command itself was not proposed.
            Ok(_) | Err(RequestFailure::Unknown(_)) => Err(Unavailable::TimedOut { limit }.into()),
            Err(unavailable) => Err(unavailable),
        }
    }

    async fn propose_until(
        &self,
        proposal: &Proposal,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<Result<machine::Response, Refusal>, RequestFailure> {
        let request = || Request::Propose(proposal.clone());
        let extract = |response: Response| match response.into_proposed() {
            Err(RpcError::Applied) => Ok(None),
            result => result.map(Some),
        };
        match self.at_leader(request, extract, deadline, limit).await? {
            Some(response) => Ok(response),
            None => self.cached_response(proposal, deadline, limit).await,
        }
    }

    /// Commits an entry without effect, and waits until this node has applied it. Returns `false`
    /// if that fails.
    pub(crate) async fn barrier(&self, limit: Duration) -> bool {
        let deadline = self.runtime.now() + limit;
        // The expiry of no leases serves as a no-op command.
        let leases = Vec::new();
        let grants = 0;
        let proposal = Proposal::from(Command::Expire { leases, grants });
        self.propose_until(&proposal, deadline, limit).await.is_ok()
            && self.catch_up(deadline, limit).await.is_ok()
    }

    /// Looks up the response to an applied proposal in this node's state.
    async fn cached_response(
        &self,
        proposal: &Proposal,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<Result<machine::Response, Refusal>, RequestFailure> {
        if self.try_catch_up(deadline, limit, limit).await != Ok(true) {
            return Err(RequestFailure::Unknown(Unknown::TimedOut { limit }));
        }
        let state = self.shared.lock();
        let response = proposal.stamp.and_then(|stamp| state.machine.answer(stamp));
        response.ok_or(RequestFailure::Unknown(Unknown::Forgotten))
    }

    /// Sends a request to the leader, retrying until it responds or the deadline passes.
    pub(crate) async fn at_leader<T>(
        &self,
        request: impl Fn() -> Request + Send + Sync,
        extract: impl Fn(Response) -> Result<T, RpcError> + Send + Sync,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<T, RequestFailure> {
        let mut unknown = false;
        let mut hint = None;
        let mut busy = false;
        // A lost message must not consume the whole timeout, but a commit on slow disks can take
        // longer than the first attempt.
        let mut elections = 1;
        let began = self.runtime.now();
        for attempt in 0.. {
            let replica = match self.ready(deadline).await {
                Ok(replica) => replica,
                Err(_) if unknown && self.runtime.now() < deadline => {
                    return Err(RequestFailure::Unknown(Unknown::Stopped));
                }
                Err(_) if unknown => break,
                Err(error) => return Err(error.into()),
            };
            let remaining = deadline.since(self.runtime.now());
            let was_admissible = join::is_admissible(&replica);
            let known = replica.leader();
            let target = replica.leadership.hint(known).or(known);
            let response = match target {
                Some(target) if target == replica.id() => {
                    self.attempt_locally(&replica, request(), remaining).await
                }
                Some(target) => {
                    let attempt_limit = self.options.election * elections;
                    self.forward(&replica, target, request(), attempt_limit, remaining)
                        .await
                }
                None if self.is_search_due(began) => Err(RpcError::NotLeader(
                    find_leader(&replica, attempt, remaining).await,
                )),
                None => Err(RpcError::NotLeader(None)),
            };
            match response.and_then(&extract) {
                Ok(response) => {
                    if unknown {
                        self.runtime.reached("steadfast.store.retry_succeeds");
                    }
                    return Ok(response);
                }
                Err(RpcError::NotLeader(leader)) => {
                    hint = leader;
                    let other = leader.filter(|leader| Some(*leader) != target);
                    replica.leadership.set_hint(known, other);
                }
                Err(RpcError::Unknown | RpcError::Applied) => {
                    unknown = true;
                    elections = ATTEMPT_ELECTIONS_MAX.min(elections + 1);
                    replica.leadership.set_hint(known, None);
                }
                Err(RpcError::NotMember) if !was_admissible && !join::is_admissible(&replica) => {
                    return Err(fail_as_removed(&replica, unknown));
                }
                Err(RpcError::Busy | RpcError::NotMember) => busy = true,
            }
            let remaining = deadline.since(self.runtime.now());
            if remaining.is_zero() {
                break;
            }
            self.wait_to_retry(replica, remaining).await;
        }
        let (node, leader) = (self.runtime.node(), hint.map(NodeId));
        Err(if unknown {
            RequestFailure::Unknown(Unknown::TimedOut { limit })
        } else if busy {
            Unavailable::TimedOut { limit }.into()
        } else {
            Unavailable::NotLeader { node, leader }.into()
        })
    }

    /// Returns `true` if a request has waited long enough to query other members for the leader.
    fn is_search_due(&self, began: Timestamp) -> bool {
        let elections = self.runtime.tuned("store.search", SEARCH_AFTER, 1);
        self.runtime.now() >= began + self.options.election * elections
    }

    /// Waits before the next attempt, returning early if the leader changes.
    async fn wait_to_retry(&self, replica: Arc<Replica>, remaining: Duration) {
        let limit = remaining.min(self.options.heartbeat);
        let mut metrics = replica.raft.server_metrics();
        let before = metrics.borrow_and_update().current_leader;
        // A handle of openraft must not outlive its run.
        drop(replica);
        let elected = async {
            // The metrics stop changing when the run ends.
            while metrics.changed().await.is_ok() {
                let leader = metrics.borrow_and_update().current_leader;
                if leader.is_some() && leader != before {
                    return;
                }
            }
            std::future::pending::<()>().await;
        };
        // The caller retries in either case.
        timeout(&self.runtime, limit, elected).await.unwrap_or(());
    }

    /// Sends a request to another node, which has `attempt_limit` to respond. Gives up early if a
    /// different leader is elected: every request is safe to retry.
    async fn forward(
        &self,
        replica: &Replica,
        leader: u32,
        request: Request,
        attempt_limit: Duration,
        remaining: Duration,
    ) -> Result<Response, RpcError> {
        let attempt_limit = attempt_limit.min(remaining);
        let known = replica.leader();
        let is_new = |current: u32| current != leader && Some(current) != known;
        let response = replica
            .transport
            .request(NodeId(leader), &request, attempt_limit);
        // The transfer of a large request is not bounded by `attempt_limit`.
        let deadline = self.runtime.now() + remaining;
        let mut response = pin!(response);
        let response = loop {
            let remaining = deadline.since(self.runtime.now());
            let slice = remaining.min(self.options.heartbeat);
            match timeout(&self.runtime, slice, response.as_mut()).await {
                Ok(response) => break response,
                Err(_) if slice == remaining || replica.leader().is_some_and(is_new) => {
                    return Err(RpcError::Unknown);
                }
                Err(_) => {}
            }
        };
        match response {
            Ok(response) => Ok(response),
            // The caller receives an error for the operation as a whole.
            Err(error) => {
                let error = replica.node.failure(error).into_error();
                Err(if is_unsent(error) {
                    RpcError::Busy
                } else {
                    RpcError::Unknown
                })
            }
        }
    }

    /// Serves a request locally for as long as this node considers itself the leader. Its
    /// disk may stall while another node takes over.
    async fn attempt_locally(
        &self,
        replica: &Arc<Replica>,
        request: Request,
        remaining: Duration,
    ) -> Result<Response, RpcError> {
        let deadline = self.runtime.now() + remaining;
        let mut served = pin!(replica.serve(request));
        loop {
            let remaining = deadline.since(self.runtime.now());
            let slice = remaining.min(self.options.heartbeat);
            match timeout(&self.runtime, slice, served.as_mut()).await {
                Ok(response) => return response.ok_or(RpcError::Unknown),
                Err(_) if slice == remaining || !replica.is_leader() => {
                    return Err(RpcError::Unknown);
                }
                Err(_) => {}
            }
        }
    }

    /// Waits until this node has applied every write acknowledged before this call.
    async fn catch_up(&self, deadline: Timestamp, limit: Duration) -> Result<(), Unavailable> {
        match self.try_catch_up(deadline, limit, limit).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Unavailable::TimedOut { limit }),
            Err(error) => Err(error),
        }
    }

    /// Like [`catch_up`](Self::catch_up), but waits at most `max_wait` for this node to
    /// apply the entries. Returns whether it did.
    pub(crate) async fn try_catch_up(
        &self,
        deadline: Timestamp,
        limit: Duration,
        max_wait: Duration,
    ) -> Result<bool, Unavailable> {
        let timed_out = || Unavailable::TimedOut { limit };
        let extract = Response::into_read_index;
        loop {
            let index = self
                .at_leader(|| Request::ReadIndex, extract, deadline, limit)
                .await;
            let index = index.map_err(|failed| match failed {
                RequestFailure::Unavailable(unavailable) => unavailable,
                RequestFailure::Unknown(Unknown::Stopped) => Unavailable::NotRunning,
                RequestFailure::Unknown(_) => timed_out(),
            })?;
            let remaining = deadline.since(self.runtime.now()).min(max_wait);
            match timeout(&self.runtime, remaining, self.shared.applied(index)).await {
                Ok(true) => return Ok(true),
                // The run has ended; there may be another one.
                Ok(false) => {}
                Err(_) => return Ok(false),
            }
        }
    }

    /// Calls `f` with this node's state once it is serving and, for a linearizable read, has
    /// applied every write acknowledged before this call.
    pub(crate) async fn with_state<T>(
        &self,
        consistency: Consistency,
        limit: Duration,
        f: impl FnOnce(&mut ReplicaState) -> T + Send,
    ) -> Result<T, Unavailable> {
        let deadline = self.runtime.now() + limit;
        loop {
            match consistency {
                Consistency::Linearizable => self.catch_up(deadline, limit).await?,
                Consistency::Local => drop(self.ready(deadline).await?),
            }
            let mut state = self.shared.lock();
            state.check_halted()?;
            if state.open {
                return Ok(f(&mut state));
            }
        }
    }
}

impl fmt::Debug for RaftEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftEngine")
            .field("node", &self.runtime.node())
            .finish_non_exhaustive()
    }
}

/// Records this node's removal, and returns the failure of the request that has revealed it. An
/// earlier attempt of that request may have been applied if `is_unknown`.
fn fail_as_removed(replica: &Replica, is_unknown: bool) -> RequestFailure {
    join::set_removed(replica, true);
    if is_unknown {
        RequestFailure::Unknown(Unknown::Stopped)
    } else {
        ReplicaState::removal_error().into()
    }
}

/// Queries a member for the current leader. A removed node receives no messages that
/// identify it.
async fn find_leader(replica: &Replica, attempt: usize, limit: Duration) -> Option<u32> {
    let members = replica.membership();
    let others = members.voter_ids().filter(|voter| *voter != replica.id());
    let others: Vec<u32> = others.collect();
    let member = others[attempt.checked_rem(others.len())?];
    let limit = limit.min(replica.timeouts.election);
    let envelope = replica
        .transport
        .try_call(member, &Request::ReadIndex, limit);
    match envelope.await?.response.into_read_index() {
        Ok(_) | Err(RpcError::NotMember) => Some(member),
        Err(RpcError::NotLeader(leader)) => leader,
        Err(_) => None,
    }
}
