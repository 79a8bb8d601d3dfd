//! Client-side request handling: forwarding to the leader, retries and timeouts.

use std::collections::BTreeSet;
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use super::options::RaftOptions;
use super::rpc::{Request, Response, RpcError};
use super::running::Running;
use super::state::{Shared, State};
use crate::runtime::{
    AnyRuntime, Clock, Identity, NodeId, RequestError, Requester, Timestamp, timeout,
};
use crate::store::engine::Engine;
use crate::store::error::{Unavailable, Unknown};
use crate::store::machine::{self, Command, Proposal, Refusal, SessionId, Stamp};
use crate::store::permit::{Permit, Permits};
use crate::store::service::Service;
use crate::sync::Mutex;

/// The number of election timeouts without a leader after which this node queries other
/// members for it. Most elections have finished by then.
const SEARCH_AFTER: u32 = 2;

/// The session of one node, so that each of its proposals is applied at most once.
#[derive(Default)]
struct Session {
    id: Option<SessionId>,
    serials: u64,
    open: BTreeSet<u64>,
}

/// The cause of a failed or indeterminate request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Failed {
    Unavailable(Unavailable),
    Unknown(Unknown),
}

impl From<Unavailable> for Failed {
    fn from(unavailable: Unavailable) -> Self {
        Self::Unavailable(unavailable)
    }
}

/// The type-erased engine held by handles. With the concrete type, every crate that drops a
/// handle would compile openraft's destructors.
pub(super) trait DynRaftEngine: Engine + UnwindSafe + RefUnwindSafe {
    fn engine(&self) -> &RaftEngine;
}

impl DynRaftEngine for RaftEngine {
    fn engine(&self) -> &RaftEngine {
        self
    }
}

/// The engine on one node. It outlives restarts of the store's process.
pub(super) struct RaftEngine {
    pub(super) runtime: AnyRuntime,
    pub(super) options: RaftOptions,
    pub(super) shared: Shared,
    pub(super) service: Service,
    running: Mutex<Option<Arc<Running>>>,
    /// Opened once: requests in flight may outlive a run.
    pub(super) requester: Mutex<Option<Requester<AnyRuntime>>>,
    session: Mutex<Session>,
    in_flight: Permits,
}

/// The serial number of a pending proposal. Dropping it withdraws the proposal.
struct Serial<'a> {
    session: &'a Mutex<Session>,
    serial: u64,
}

impl Drop for Serial<'_> {
    fn drop(&mut self) {
        self.session.lock().open.remove(&self.serial);
    }
}

impl RaftEngine {
    pub(super) fn new(runtime: AnyRuntime, options: RaftOptions) -> Self {
        let options = options.bounded();
        Self {
            shared: Shared::new(options.limits.clone()),
            service: Service::default(),
            runtime,
            options,
            running: Mutex::new(None),
            requester: Mutex::new(None),
            session: Mutex::default(),
            in_flight: Permits::default(),
        }
    }

    pub(super) fn open(&self, running: Arc<Running>) {
        *self.running.lock() = Some(running);
        self.shared.set_open(true);
        self.service.open();
    }

    pub(super) fn close(&self) {
        self.service.end();
        let running = self.running.lock().take();
        self.shared.set_open(false);
        // Not under the lock: this may run the destructors of openraft.
        drop(running);
    }

    pub(super) fn running(&self) -> Result<Arc<Running>, Unavailable> {
        self.running.lock().clone().ok_or(Unavailable::NotRunning)
    }

    /// Returns the current run of the store. If the store is starting or restarting, waits
    /// for it until the deadline.
    pub(super) async fn ready(&self, deadline: Timestamp) -> Result<Arc<Running>, Unavailable> {
        loop {
            if let Ok(running) = self.running() {
                self.shared.lock().check_halted()?;
                return Ok(running);
            }
            let rest = deadline.since(self.runtime.now());
            self.service.opened(&self.runtime, rest).await?;
        }
    }

    fn permit(&self) -> Result<Permit, Unavailable> {
        let limit = self.options.in_flight_max;
        self.in_flight
            .try_acquire(limit)
            .ok_or(Unavailable::TooManyInFlight { limit })
    }

    /// Proposes a command, which is applied at most once regardless of retries.
    pub(super) async fn propose(
        &self,
        command: Command,
        limit: Duration,
    ) -> Result<Result<machine::Response, Refusal>, Failed> {
        let _place = self.permit()?;
        let deadline = self.runtime.now() + limit;
        let (session, serial, answered) = loop {
            let session = self.session(deadline, limit).await?;
            if let Some((serial, answered)) = self.next_serial(session) {
                break (session, serial, answered);
            }
        };
        let stamp = Some(Stamp {
            session,
            serial: serial.serial,
            answered,
        });
        let proposal = Proposal { stamp, command };
        let answer = self.propose_until(&proposal, deadline, limit).await;
        if answer == Ok(Err(Refusal::SessionForgotten)) {
            let mut current = self.session.lock();
            if current.id == Some(session) {
                current.id = None;
            }
        }
        answer
    }

    /// Returns this node's session, opening one if necessary.
    async fn session(&self, deadline: Timestamp, limit: Duration) -> Result<SessionId, Failed> {
        if let Some(session) = self.session.lock().id {
            return Ok(session);
        }
        let proposal = Proposal::from(Command::OpenSession);
        // Retries may open extra sessions; the store evicts unused ones.
        let opened = self.propose_until(&proposal, deadline, limit).await;
        match opened {
            Ok(Ok(machine::Response::Opened(opened))) => {
                let mut session = self.session.lock();
                // Another request may have opened one meanwhile.
                if session.id.is_none() {
                    session.id = Some(opened);
                    session.serials = 0;
                    session.open.clear();
                }
                Ok(session.id.unwrap_or(opened))
            }
            // The command itself was not proposed.
            Ok(_) | Err(Failed::Unknown(_)) => Err(Unavailable::TimedOut { limit }.into()),
            Err(unavailable) => Err(unavailable),
        }
    }

    /// Allocates a serial number. Returns `None` if another request found the session
    /// evicted.
    fn next_serial(&self, id: SessionId) -> Option<(Serial<'_>, u64)> {
        let mut session = self.session.lock();
        if session.id != Some(id) {
            return None;
        }
        session.serials += 1;
        let serial = session.serials;
        session.open.insert(serial);
        let answered = session.open.first().map_or(0, |oldest| oldest - 1);
        let session = &self.session;
        Some((Serial { session, serial }, answered))
    }

    async fn propose_until(
        &self,
        proposal: &Proposal,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<Result<machine::Response, Refusal>, Failed> {
        let request = || Request::Propose(proposal.clone());
        let read = |response: Response| match response.into_proposed() {
            Err(RpcError::Applied) => Ok(None),
            result => result.map(Some),
        };
        match self.at_leader(request, read, deadline, limit).await? {
            Some(answer) => Ok(answer),
            None => self.own_answer(proposal, deadline, limit).await,
        }
    }

    /// Commits an entry without effect, and waits until this node has applied it. Returns `false`
    /// if that fails.
    pub(super) async fn barrier(&self, limit: Duration) -> bool {
        let deadline = self.runtime.now() + limit;
        let (leases, grants) = (Vec::new(), 0);
        let proposal = Proposal::from(Command::Expire { leases, grants });
        self.propose_until(&proposal, deadline, limit).await.is_ok()
            && self.caught_up(deadline, limit).await.is_ok()
    }

    /// Looks up the response to an applied proposal in this node's state.
    async fn own_answer(
        &self,
        proposal: &Proposal,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<Result<machine::Response, Refusal>, Failed> {
        let caught_up = self.caught_up(deadline, limit).await;
        let timed_out = Failed::Unknown(Unknown::TimedOut { limit });
        caught_up.map_err(|_| timed_out)?;
        let state = self.shared.lock();
        let answer = proposal.stamp.and_then(|stamp| state.machine.answer(stamp));
        answer.ok_or(Failed::Unknown(Unknown::Forgotten))
    }

    /// Sends a request to the leader, retrying until it responds or the deadline passes.
    pub(super) async fn at_leader<T>(
        &self,
        request: impl Fn() -> Request + Send + Sync,
        read: impl Fn(Response) -> Result<T, RpcError> + Send + Sync,
        deadline: Timestamp,
        limit: Duration,
    ) -> Result<T, Failed> {
        let mut unknown = false;
        let mut hint = None;
        let mut busy = false;
        let search = self.runtime.now() + self.options.election * SEARCH_AFTER;
        for attempt in 0.. {
            let running = match self.ready(deadline).await {
                Ok(running) => running,
                Err(_) if unknown && self.runtime.now() < deadline => {
                    return Err(Failed::Unknown(Unknown::Stopped));
                }
                Err(_) if unknown => break,
                Err(error) => return Err(error.into()),
            };
            let rest = deadline.since(self.runtime.now());
            let known = running.leader();
            let asked = running.leadership.hint(known).or(known);
            let answer = match asked {
                Some(asked) => self.attempt(&running, asked, request(), rest).await,
                None if self.runtime.now() >= search => Err(RpcError::NotLeader(
                    find_leader(&running, attempt, rest).await,
                )),
                None => Err(RpcError::NotLeader(None)),
            };
            match answer.and_then(&read) {
                Ok(answer) => return Ok(answer),
                Err(RpcError::NotLeader(leader)) => {
                    hint = leader;
                    let other = leader.filter(|leader| Some(*leader) != asked);
                    running.leadership.set_hint(known, other);
                }
                Err(RpcError::Unknown | RpcError::Applied) => {
                    unknown = true;
                    running.leadership.set_hint(known, None);
                }
                Err(RpcError::Busy) => busy = true,
            }
            let rest = deadline.since(self.runtime.now());
            if rest.is_zero() {
                break;
            }
            self.pause(running, rest.min(self.options.heartbeat)).await;
        }
        Err(if unknown {
            Failed::Unknown(Unknown::TimedOut { limit })
        } else if busy {
            Unavailable::TimedOut { limit }.into()
        } else {
            Unavailable::NotLeader {
                node: self.runtime.node(),
                leader: hint.map(NodeId),
            }
            .into()
        })
    }

    /// Waits before the next attempt, returning early if the leader changes.
    async fn pause(&self, running: Arc<Running>, limit: Duration) {
        let mut metrics = running.raft.server_metrics();
        let before = metrics.borrow_and_update().current_leader;
        // A handle of openraft must not outlive its run.
        drop(running);
        let led = async {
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
        timeout(&self.runtime, limit, led).await.unwrap_or(());
    }

    async fn attempt(
        &self,
        running: &Running,
        leader: u32,
        request: Request,
        rest: Duration,
    ) -> Result<Response, RpcError> {
        if leader == running.id() {
            return self.attempt_here(running, request, rest).await;
        }
        // A failed leader or a lost message must not consume the whole timeout: every
        // request is safe to retry.
        let limit = rest.min(self.options.election);
        let answer = running.requester.request(NodeId(leader), &request, limit);
        // The transfer of a large request is not bounded by `limit`.
        let deadline = self.runtime.now() + rest;
        let mut answer = pin!(answer);
        let answer = loop {
            let rest = deadline.since(self.runtime.now());
            let turn = rest.min(self.options.election * 2);
            match timeout(&self.runtime, turn, answer.as_mut()).await {
                Ok(answer) => break answer,
                Err(_) if turn == rest || running.leader().is_some_and(|it| it != leader) => {
                    return Err(RpcError::Unknown);
                }
                Err(_) => {}
            }
        };
        match answer {
            Ok(answer) => Ok(answer),
            // The caller receives an error for the operation as a whole.
            Err(error) => {
                let error = running.node.failure(error).into_error();
                let unsent = matches!(
                    error,
                    RequestError::TooManyInFlight { .. }
                        | RequestError::QueueFull { .. }
                        | RequestError::TooLong { .. }
                        | RequestError::Closed { .. }
                );
                Err(if unsent {
                    RpcError::Busy
                } else {
                    RpcError::Unknown
                })
            }
        }
    }

    /// Serves a request locally for as long as this node considers itself the leader. Its
    /// disk may stall while another node takes over.
    async fn attempt_here(
        &self,
        running: &Running,
        request: Request,
        rest: Duration,
    ) -> Result<Response, RpcError> {
        let deadline = self.runtime.now() + rest;
        let mut served = pin!(running.serve(request));
        loop {
            let rest = deadline.since(self.runtime.now());
            let turn = rest.min(self.options.heartbeat);
            match timeout(&self.runtime, turn, served.as_mut()).await {
                Ok(response) => return response.ok_or(RpcError::Unknown),
                Err(_) if turn == rest || !running.is_leader() => {
                    return Err(RpcError::Unknown);
                }
                Err(_) => {}
            }
        }
    }

    /// Waits until this node has applied every write acknowledged before this call.
    async fn caught_up(&self, deadline: Timestamp, limit: Duration) -> Result<(), Unavailable> {
        match self.catches_up(deadline, limit, limit).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Unavailable::TimedOut { limit }),
            Err(error) => Err(error),
        }
    }

    /// Like [`caught_up`](Self::caught_up), but waits at most `max_wait` for this node to
    /// apply the entries. Returns whether it did.
    pub(super) async fn catches_up(
        &self,
        deadline: Timestamp,
        limit: Duration,
        max_wait: Duration,
    ) -> Result<bool, Unavailable> {
        let _place = self.permit()?;
        let late = || Unavailable::TimedOut { limit };
        let read = Response::into_read_index;
        loop {
            let index = self
                .at_leader(|| Request::ReadIndex, read, deadline, limit)
                .await;
            let index = index.map_err(|failed| match failed {
                Failed::Unavailable(unavailable) => unavailable,
                Failed::Unknown(Unknown::Stopped) => Unavailable::NotRunning,
                Failed::Unknown(_) => late(),
            })?;
            let rest = deadline.since(self.runtime.now()).min(max_wait);
            match timeout(&self.runtime, rest, self.shared.applied(index)).await {
                Ok(true) => return Ok(true),
                // The run has ended; there may be another one.
                Ok(false) => {}
                Err(_) => return Ok(false),
            }
        }
    }

    /// Calls `look` with this node's state once it is serving and, if `linearizable`, has
    /// applied every write acknowledged before this call.
    pub(super) async fn look<T>(
        &self,
        linearizable: bool,
        limit: Duration,
        look: impl FnOnce(&mut State) -> T + Send,
    ) -> Result<T, Unavailable> {
        let deadline = self.runtime.now() + limit;
        loop {
            if linearizable {
                self.caught_up(deadline, limit).await?;
            } else {
                self.ready(deadline).await?;
            }
            let mut state = self.shared.lock();
            state.check_halted()?;
            if state.open {
                return Ok(look(&mut state));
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

/// Queries a member for the current leader. A removed node receives no messages that
/// identify it.
async fn find_leader(running: &Running, turn: usize, limit: Duration) -> Option<u32> {
    let members = running.membership();
    let others = members.voter_ids().filter(|voter| *voter != running.id());
    let others: Vec<u32> = others.collect();
    let member = others[turn.checked_rem(others.len())?];
    let limit = limit.min(running.timeouts.election);
    let envelope = running
        .requester
        .try_ask(member, &Request::ReadIndex, limit);
    match envelope.await?.response.into_read_index() {
        Ok(_) => Some(member),
        Err(RpcError::NotLeader(leader)) => leader,
        Err(_) => None,
    }
}
