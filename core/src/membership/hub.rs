//! State shared by the driver and the handles: the member list and pending user requests.
//!
//! It outlives the driver, so a driver crash loses neither members nor subscriptions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::config::MembershipConfig;
use super::error::{JoinError, LeaveError, MembershipError};
use super::report_once::{Problem, ReportOnce};
use super::roster::{Peer, Roster};
use super::subscription::{MemberChange, Queue};
use super::wire::{Envelope, Identity, VERSION};
use crate::event::{Event, MembershipEvent};
use crate::failure::Severity;
use crate::process::Context;
use crate::runtime::{AnyRuntime, BoxFuture, Identity as _, NodeId, timeout};
use crate::sync::{Mutex, register_waker};
use crate::types::Member;

/// The state in which a driver starts.
pub(super) enum DriverStart {
    /// The node is a member. `table` is the member table of the previous driver.
    Running {
        identity: Identity,
        table: Vec<foca::Member<Identity>>,
    },
    /// The node has left the cluster under this identity.
    Departed(Identity),
}

/// The state of the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The driver is not running.
    Absent,
    /// The driver is running the protocol.
    Running,
    /// The node has left the cluster.
    Departed,
}

/// A user request for the driver.
#[derive(Debug)]
pub(super) enum Request {
    Leave,
    /// Join through these nodes, of which there is at least one.
    Join(BTreeSet<NodeId>),
}

/// The progress of a leave on a running driver.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Leave {
    Idle,
    /// The driver has yet to receive the request.
    Requested,
    InProgress,
}

struct State {
    roster: Roster,
    stage: Stage,
    /// The last generation that was used.
    generation: Option<u32>,
    /// The nodes of the join requests that the driver has yet to receive.
    joins: BTreeSet<NodeId>,
    driver: Option<Waker>,
    leave: Leave,
    /// The result of the last leave, for callers that poll after the node has rejoined.
    leave_result: Result<(), LeaveError>,
    leave_waiters: Vec<Waker>,
    queues: BTreeMap<u64, Queue>,
    subscriptions: u64,
    reports: ReportOnce,
    counts: MembershipCounts,
}

/// State shared by a membership's driver, handles and subscriptions.
pub(super) struct Hub {
    pub(super) runtime: AnyRuntime,
    pub(super) config: MembershipConfig,
    pub(super) envelope: Envelope,
    state: Mutex<State>,
}

impl Hub {
    pub(super) fn new(runtime: AnyRuntime, config: MembershipConfig) -> Arc<Self> {
        let state = State {
            roster: Roster::new(runtime.node()),
            stage: Stage::Absent,
            generation: None,
            joins: BTreeSet::new(),
            driver: None,
            leave: Leave::Idle,
            leave_result: Err(LeaveError::NotRunning),
            leave_waiters: Vec::new(),
            queues: BTreeMap::new(),
            subscriptions: 0,
            reports: ReportOnce::default(),
            counts: MembershipCounts::default(),
        };
        Arc::new(Self {
            envelope: Envelope::new(VERSION, &config.cluster),
            runtime,
            config,
            state: Mutex::new(state),
        })
    }

    pub(super) fn own(&self) -> Member {
        Member {
            node: self.runtime.node(),
            incarnation: self.runtime.incarnation(),
        }
    }

    pub(super) fn peers(&self) -> Vec<Peer> {
        self.state.lock().roster.peers()
    }

    pub(super) fn peer(&self, node: NodeId) -> Option<Peer> {
        self.state.lock().roster.peer(node)
    }

    /// Returns the later incarnation that supersedes `identity`, if any. See
    /// [`Roster::superseding`].
    pub(super) fn superseding(&self, identity: Identity) -> Option<foca::Member<Identity>> {
        self.state.lock().roster.superseding(identity)
    }

    pub(super) fn identities(&self) -> Vec<Identity> {
        self.state.lock().roster.identities()
    }

    pub(super) fn has_departed(&self) -> bool {
        self.state.lock().stage == Stage::Departed
    }

    pub(super) fn counts(&self) -> MembershipCounts {
        self.state.lock().counts
    }

    pub(super) fn count(&self, count: impl FnOnce(&mut MembershipCounts)) {
        count(&mut self.state.lock().counts);
    }

    /// Records a problem. Returns `true` if it is new and should be reported.
    pub(super) fn raise(&self, problem: Problem) -> bool {
        self.state.lock().reports.raise(problem)
    }

    /// Clears a problem, so that its next occurrence is reported.
    pub(super) fn resolve(&self, problem: Problem) {
        self.state.lock().reports.resolve(problem);
    }

    pub(super) fn with_reports<T>(&self, change: impl FnOnce(&mut ReportOnce) -> T) -> T {
        change(&mut self.state.lock().reports)
    }

    /// Registers a starting driver, and returns the state in which it starts.
    pub(super) fn driver_started(&self, context: &Context) -> DriverStart {
        let mut state = self.state.lock();
        if state.stage == Stage::Departed {
            return DriverStart::Departed(self.identity(state.generation.unwrap_or(0)));
        }
        state.stage = Stage::Running;
        let identity = self.next_identity(&mut state, context);
        DriverStart::Running {
            identity,
            table: state.roster.table(),
        }
    }

    /// Records the driver's renewed identity.
    pub(super) fn renew(&self, context: &Context, identity: Identity) {
        let mut state = self.state.lock();
        state.generation = Some(identity.generation);
        emit_renewal(context, identity.member(), identity.generation);
    }

    /// Updates the roster from the protocol's table, and publishes the changes as events
    /// and to subscriptions.
    pub(super) fn publish(&self, context: &Context, table: &[&foca::Member<Identity>]) {
        let mut readers = Vec::new();
        let regressions;
        {
            let mut state = self.state.lock();
            let State { roster, queues, .. } = &mut *state;
            let changes = roster.update(table);
            if changes.is_empty() {
                return;
            }
            for event in changes.iter().filter_map(event_of) {
                // Emit under the lock, so that events are ordered like roster updates.
                context.emit(&Event::Membership(event));
            }
            for queue in queues.values_mut() {
                readers.extend(queue.push(&changes, || roster.peers()));
            }
            regressions = roster.take_regressions();
        }
        for waker in readers {
            waker.wake();
        }
        for (member, before) in regressions {
            let error = MembershipError::SteppedBack { member, before };
            context.node().failure(error).report(Severity::Warning);
        }
    }

    /// Records that the node has left, and clears the member list.
    pub(super) fn depart(&self, context: &Context, acknowledged: bool) {
        let mut wakers = Vec::new();
        {
            let mut state = self.state.lock();
            state.stage = Stage::Departed;
            state.leave_result = if acknowledged {
                Ok(())
            } else {
                Err(LeaveError::Unanswered)
            };
            state.leave = Leave::Idle;
            state.roster.clear();
            let member = self.own();
            context.emit(&Event::Membership(MembershipEvent::Departed { member }));
            wakers.append(&mut state.leave_waiters);
            for queue in state.queues.values_mut() {
                wakers.extend(queue.restart(Vec::new()));
            }
        }
        for waker in wakers {
            waker.wake();
        }
    }

    /// Records that the node rejoins after leaving. Returns its new identity.
    pub(super) fn rejoin(&self, context: &Context) -> Identity {
        let mut state = self.state.lock();
        state.stage = Stage::Running;
        self.next_identity(&mut state, context)
    }

    /// Records the driver's exit. A departed node stays departed when the driver restarts,
    /// unless the driver was stopped by an exit signal.
    pub(super) fn driver_exited(&self, stopped: bool) {
        let leave_waiters = {
            let mut state = self.state.lock();
            if stopped || state.stage == Stage::Running {
                state.stage = Stage::Absent;
            }
            state.driver = None;
            // Complete pending leave calls even if another driver starts before they poll.
            state.leave = Leave::Idle;
            std::mem::take(&mut state.leave_waiters)
        };
        for waker in leave_waiters {
            waker.wake();
        }
    }

    /// Requests that the driver join through a node.
    pub(super) fn request_join(&self, node: NodeId) -> Result<(), JoinError> {
        let driver = {
            let mut state = self.state.lock();
            let join = &mut state.joins;
            if join.len() >= MembershipConfig::SEEDS_MAX && !join.contains(&node) {
                return Err(JoinError::TooManyPending);
            }
            join.insert(node);
            if state.leave != Leave::Idle {
                self.runtime
                    .reached("steadfast.membership.join_awaits_a_leave");
            }
            state.driver.take()
        };
        if let Some(driver) = driver {
            driver.wake();
        }
        Ok(())
    }

    /// Requests that the driver leave.
    fn request_leave(&self) {
        let driver = {
            let mut state = self.state.lock();
            if state.stage != Stage::Absent {
                state.joins.clear();
            }
            if state.stage != Stage::Running {
                return;
            }
            state.leave = Leave::Requested;
            state.leave_result = Err(LeaveError::NotRunning);
            state.driver.take()
        };
        if let Some(driver) = driver {
            driver.wake();
        }
    }

    /// Requests that the driver leave, and waits for completion.
    pub(super) fn leave(&self, limit: Duration) -> BoxFuture<'_, Result<(), LeaveError>> {
        Box::pin(async move {
            self.request_leave();
            let departed = std::future::poll_fn(|context| self.poll_departed(context.waker()));
            timeout(&self.runtime, limit, departed)
                .await
                .unwrap_or(Err(LeaveError::TimedOut { limit }))
        })
    }

    /// Polls for completion of the leave.
    fn poll_departed(&self, waker: &Waker) -> Poll<Result<(), LeaveError>> {
        let mut state = self.state.lock();
        match state.stage {
            Stage::Absent => Poll::Ready(Err(LeaveError::NotRunning)),
            Stage::Departed => Poll::Ready(state.leave_result),
            Stage::Running if state.leave == Leave::Idle => Poll::Ready(state.leave_result),
            Stage::Running => {
                let waiters = &mut state.leave_waiters;
                if !waiters.iter().any(|known| known.will_wake(waker)) {
                    waiters.push(waker.clone());
                }
                Poll::Pending
            }
        }
    }

    /// Polls for pending user requests.
    pub(super) fn poll_request(&self, waker: &Waker) -> Poll<Request> {
        let mut state = self.state.lock();
        if state.leave == Leave::Requested {
            state.leave = Leave::InProgress;
            return Poll::Ready(Request::Leave);
        }
        // A join waits until the leave has completed.
        if state.leave == Leave::Idle && !state.joins.is_empty() {
            return Poll::Ready(Request::Join(std::mem::take(&mut state.joins)));
        }
        register_waker(&mut state.driver, waker);
        Poll::Pending
    }

    /// Creates a subscription and returns its ID.
    pub(super) fn subscribe(&self, capacity: usize) -> u64 {
        let mut state = self.state.lock();
        let snapshot = MemberChange::Snapshot {
            peers: state.roster.peers(),
            resync: false,
        };
        state.subscriptions += 1;
        let id = state.subscriptions;
        state.queues.insert(id, Queue::new(capacity, snapshot));
        id
    }

    pub(super) fn unsubscribe(&self, id: u64) {
        // Dropped after the lock is released: it may hold a waker.
        let queue = self.state.lock().queues.remove(&id);
        drop(queue);
    }

    pub(super) fn with_queue<T>(&self, id: u64, f: impl FnOnce(&mut Queue) -> T) -> Option<T> {
        self.state.lock().queues.get_mut(&id).map(f)
    }

    /// Allocates the first identity, or the next generation.
    fn next_identity(&self, state: &mut State, context: &Context) -> Identity {
        let generation = state.generation.map_or(0, |last| last.saturating_add(1));
        state.generation = Some(generation);
        if generation > 0 {
            emit_renewal(context, self.own(), generation);
        }
        self.identity(generation)
    }

    fn identity(&self, generation: u32) -> Identity {
        let own = self.own();
        Identity::new(own.node, own.incarnation, generation)
    }
}

fn emit_renewal(context: &Context, member: Member, generation: u32) {
    context.emit(&Event::Membership(MembershipEvent::IdentityRenewed {
        member,
        generation,
    }));
}

/// Returns the event for a change, if it has one.
const fn event_of(change: &MemberChange) -> Option<MembershipEvent> {
    Some(match *change {
        MemberChange::Snapshot { .. } => return None,
        MemberChange::Up(member) => MembershipEvent::MemberUp { member },
        MemberChange::Suspected(member) => MembershipEvent::MemberSuspected { member },
        MemberChange::Refuted(member) => MembershipEvent::MemberRefuted { member },
        MemberChange::Down(member) => MembershipEvent::MemberDown { member },
        MemberChange::Left(member) => MembershipEvent::MemberLeft { member },
    })
}

/// Counts of messages dropped by a membership, cumulative across driver restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MembershipCounts {
    /// Received messages that were malformed or corrupt.
    pub garbage: u64,
    /// Received messages that belong to another cluster.
    pub foreign: u64,
    /// Received messages with another protocol version.
    pub other_version: u64,
    /// Received messages that named a node beyond the member limit.
    pub unadmitted: u64,
    /// Received messages from or about an incarnation superseded by one that was seen up.
    pub outdated: u64,
    /// Outgoing messages that the network rejected.
    pub refused: u64,
    /// Outgoing messages dropped by the rate limit.
    pub over_ration: u64,
    /// Number of times this node was found to have been paused. Paused time does not count
    /// against its peers.
    pub stood_still: u64,
}
