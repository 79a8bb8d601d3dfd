//! The membership driver, which runs the protocol and performs its I/O.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::Duration;

use foca::{Header, Message as Kind, State};

use super::config::MembershipConfig;
use super::error::{MembershipError, ProtocolError};
use super::hub::{DriverStart, Hub, Request};
use super::outbox::{Outbox, Sent};
use super::protocol::{Effects, GracefulLeave, Protocol, notice};
use super::report_once::Problem;
use super::wire::{Identity, OpenError, Packet};
use crate::event::{Event, MembershipEvent};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, ExitReason, Signal};
use crate::runtime::audit::Concern;
use crate::runtime::{Clock, Entropy, Inbox, Message, Network, NodeId, StoreMembers, Timestamp};
use crate::supervision::ChildSpec;
use crate::sync::yield_now;

/// Number of messages handled before yielding to other tasks. Messages take priority over
/// timers, so a response that has arrived counts even if it is read late.
const BATCH: usize = 256;

/// Number of messages sent without receiving any before a warning is reported.
const UNANSWERED: u32 = 32;

type Sleep = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The node's membership state.
enum Role {
    /// The node is a member.
    Member(Box<Protocol>),
    /// The node is leaving. Contains the reason with which the driver then exits, if any.
    Leaving(Box<GracefulLeave>, Option<ExitReason>),
    /// The node has left under this identity.
    Departed(Identity),
}

/// The next input for the driver.
enum Input {
    Signal(Signal),
    Request(Request),
    Message(Message),
    Closed,
    Due,
}

struct Driver {
    context: Context,
    hub: Arc<Hub>,
    inbox: Inbox,
    role: Role,
    outbox: Outbox,
    timer: Option<(Timestamp, Sleep)>,
    /// Number of messages sent so far, or `None` once one has been received.
    unanswered: Option<u32>,
    /// `None` unless the node has a Raft store.
    store_members: Option<Arc<StoreMembers>>,
    stopped: bool,
}

/// Startup timeout of the driver.
const START_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn child_spec(id: Label, hub: Arc<Hub>) -> ChildSpec {
    ChildSpec::worker(id, move |context| run(context, hub.clone()))
        .trap_exit(true)
        .system(true)
        .acknowledged(START_TIMEOUT)
}

/// Runs the driver process.
async fn run(context: Context, hub: Arc<Hub>) -> Result<ExitReason, ExitReason> {
    let len_max = context.runtime().payload_len_max();
    if len_max < MembershipConfig::MESSAGE_LEN_MIN {
        let error = MembershipError::NetworkTooNarrow { len_max };
        return Err(context.node().failure(error).escalate());
    }
    let port = hub.config.port;
    let capacity = hub.config.inbox_capacity;
    let inbox = context.track_failure(context.runtime().bind(port, capacity))?;
    let mut driver = Driver::new(context, hub, inbox);
    driver.start()?;
    driver.context.ready();
    driver.run().await
}

impl Driver {
    fn new(context: Context, hub: Arc<Hub>, inbox: Inbox) -> Self {
        let own = hub.own();
        let now = context.runtime().now();
        Self {
            // A placeholder until `start` runs.
            role: Role::Departed(Identity::new(own.node, own.incarnation, 0).departing()),
            outbox: Outbox::new(hub.config.sends_per_second_max, now),
            store_members: context.node().extension(),
            context,
            hub,
            inbox,
            timer: None,
            unanswered: Some(0),
            stopped: false,
        }
    }

    fn start(&mut self) -> Result<(), ExitReason> {
        match self.hub.driver_started(&self.context) {
            DriverStart::Running { identity, table } => self.start_protocol(identity, table),
            DriverStart::Departed(departed) => {
                self.role = Role::Departed(departed.departing());
                Ok(())
            }
        }
    }

    /// Starts the protocol under `identity`.
    fn start_protocol(
        &mut self,
        identity: Identity,
        table: Vec<foca::Member<Identity>>,
    ) -> Result<(), ExitReason> {
        let runtime = self.context.runtime();
        let entropy = runtime.stream(&format!("membership {}", identity.generation));
        let len_max = runtime.payload_len_max();
        let protocol = Protocol::new(identity, &self.hub.config, len_max, entropy);
        self.role = Role::Member(Box::new(protocol));
        self.step(|protocol, now, effects| protocol.start(table, now, effects))
    }

    async fn run(&mut self) -> Result<ExitReason, ExitReason> {
        loop {
            for _ in 0..self.context.runtime().threshold("membership.turn", BATCH) {
                if let Some(end) = self.handle_next().await? {
                    return Ok(end);
                }
            }
            // The loop may run many iterations without suspending, so yield explicitly.
            self.handle_timeout()?;
            yield_now().await;
        }
    }

    /// Handles one input. Returns the exit reason if the driver must stop.
    async fn handle_next(&mut self) -> Result<Option<ExitReason>, ExitReason> {
        match poll_fn(|task| self.poll_next(task)).await {
            Input::Signal(Signal::Exit { reason, .. }) => return self.stop(reason),
            // The driver has no links, monitors or children.
            Input::Signal(Signal::Down { .. } | Signal::ChildExited { .. }) => {}
            Input::Request(request) => self.handle_request(&request)?,
            Input::Message(message) => self.receive(&message)?,
            Input::Closed => {
                let error = MembershipError::Closed;
                return Err(self.context.node().failure(error).escalate());
            }
            Input::Due => self.handle_timeout()?,
        }
        Ok(self.finish_leave())
    }

    /// Polls the inputs in priority order: signals, user requests, messages, timers.
    fn poll_next(&mut self, task: &mut task::Context<'_>) -> Poll<Input> {
        if let Poll::Ready(signal) = pin!(self.context.signal()).poll(task) {
            return Poll::Ready(Input::Signal(signal));
        }
        if let Poll::Ready(request) = self.hub.poll_request(task.waker()) {
            return Poll::Ready(Input::Request(request));
        }
        if let Poll::Ready(message) = pin!(self.inbox.receive()).poll(task) {
            return Poll::Ready(message.map_or(Input::Closed, Input::Message));
        }
        self.poll_due(task).map(|()| Input::Due)
    }

    fn poll_due(&mut self, task: &mut task::Context<'_>) -> Poll<()> {
        let due = match &self.role {
            Role::Member(protocol) => protocol.next_deadline(),
            Role::Leaving(leaving, _) => leaving.next_deadline(),
            Role::Departed(_) => None,
        };
        let Some(due) = due else {
            self.timer = None;
            return Poll::Pending;
        };
        let timer = match &mut self.timer {
            Some((at, timer)) if *at == due => timer,
            _ => {
                let timer: Sleep = Box::pin(self.context.runtime().sleep_until(due));
                &mut self.timer.insert((due, timer)).1
            }
        };
        timer.as_mut().poll(task).map(|()| self.timer = None)
    }

    fn handle_timeout(&mut self) -> Result<(), ExitReason> {
        match &mut self.role {
            Role::Member(_) => self.step(Protocol::handle_timeout),
            Role::Leaving(leaving, _) => {
                let departing = leaving.identity();
                let recipients = leaving.handle_timeout(self.context.runtime().now());
                for member in recipients {
                    self.announce_leave(departing, member)?;
                }
                Ok(())
            }
            Role::Departed(_) => Ok(()),
        }
    }

    /// Runs one protocol step and applies its effects.
    fn step(
        &mut self,
        step: impl FnOnce(&mut Protocol, Timestamp, &mut Effects) -> Result<(), foca::Error>,
    ) -> Result<(), ExitReason> {
        let now = self.context.runtime().now();
        let Role::Member(protocol) = &mut self.role else {
            return Ok(());
        };
        if protocol.compensate_pause(now) {
            self.hub
                .runtime
                .reached("steadfast.membership.pause_is_compensated");
            self.hub.count(|counts| counts.stood_still += 1);
        }
        let mut effects = Effects::default();
        let result = step(protocol, now, &mut effects);
        // A failed send can end the driver. The hub must have the generation by then, or the next
        // driver would use it again.
        if let Some(identity) = effects.renewed {
            self.hub.renew(&self.context, identity);
        }
        self.hub
            .publish(&self.context, &protocol.table().collect::<Vec<_>>());
        if let Err(error) = result {
            self.report(ProtocolError(error), Severity::Error);
        }
        for (to, packet) in effects.sends {
            self.send(now, to, &packet)?;
        }
        Ok(())
    }

    fn receive(&mut self, message: &Message) -> Result<(), ExitReason> {
        let from = message.from;
        let packet = match self.hub.envelope.open(&message.payload) {
            Ok(packet) => packet,
            Err(rejection) => {
                self.reject(from, rejection);
                return Ok(());
            }
        };
        let own = self.hub.own();
        let decoded = Packet::decode(packet).ok();
        let Some(decoded) =
            decoded.filter(|decoded| decoded.header.src.node == from && from != own.node)
        else {
            self.reject(from, OpenError::Garbage);
            return Ok(());
        };
        if self.is_excluded(&decoded.header) {
            return Ok(());
        }
        self.unanswered = None;
        let now = self.context.runtime().now();
        let quiet_period = self.hub.config.suspicion;
        let is_reachable = self
            .hub
            .with_reports(|reports| reports.record_message(from, now, quiet_period));
        if is_reachable {
            self.context.node().record_contact(from);
        }
        match &mut self.role {
            Role::Member(protocol) => match outranking_identity(protocol.identity(), &decoded) {
                Some((other, is_running)) => self.handle_other_incarnation(other, is_running, from),
                None => self.admit(packet, decoded),
            },
            Role::Leaving(leaving, _) => {
                // A peer that is also leaving need not be notified.
                let leaves = decoded.header.src.departing;
                if leaves || decoded.header.dst == leaving.identity() {
                    leaving.acknowledge(from);
                }
                Ok(())
            }
            Role::Departed(departing) => {
                // Notify a peer that still considers this node a member, unless the message
                // is a response to such a notice.
                let departing = *departing;
                if decoded.header.dst == departing || decoded.header.message == Kind::TurnUndead {
                    return Ok(());
                }
                self.announce_leave(departing, decoded.header.src)
            }
        }
    }

    /// Returns `true` if the sender or this node was removed from the store. Each then declares the
    /// other down, which releases its names, unless it leaves gracefully before that.
    fn is_excluded(&self, header: &Header<Identity>) -> bool {
        let members = self.store_members.as_ref();
        matches!(self.role, Role::Member(_))
            && !header.src.departing
            && members.is_some_and(|members| members.excludes(header.src.node))
    }

    /// Handles a report of another incarnation of this node that outranks this one. If that
    /// incarnation is running, the higher incarnation number is the member; otherwise this
    /// one is.
    fn handle_other_incarnation(
        &mut self,
        other: Identity,
        is_running: bool,
        from: NodeId,
    ) -> Result<(), ExitReason> {
        let own = self.hub.own();
        let newer = other.member();
        if is_running && newer > own {
            if self.hub.raise(Problem::Superseded) {
                self.report(MembershipError::Superseded { own, newer }, Severity::Error);
            }
            return self.step(Protocol::yield_to_newer);
        }
        self.hub.resolve(Problem::Superseded);
        if newer > own {
            let member = own;
            let before = newer;
            let error = MembershipError::SteppedBack { member, before };
            self.report(error, Severity::Warning);
        }
        self.step(|protocol, now, effects| protocol.replace(other, from, now, effects))
    }

    /// Responds to an announce or ping from an outdated incarnation with the state of the
    /// later one.
    fn notify_outdated(
        &mut self,
        header: &Header<Identity>,
        later: foca::Member<Identity>,
    ) -> Result<(), ExitReason> {
        let Role::Member(protocol) = &self.role else {
            return Ok(());
        };
        if !matches!(header.message, Kind::Announce | Kind::Ping(_)) {
            return Ok(());
        }
        let response = Packet::new(protocol.identity(), header.src, Kind::Gossip).with(later);
        let response = response.encode(Packet::LEN_MIN);
        let response = response.expect("the shortest packet has room for one member");
        let now = self.context.runtime().now();
        self.send(now, header.src.node, &response)
    }

    /// Passes a packet to the protocol, after removing outdated entries and nodes beyond
    /// the member limit.
    fn admit(&mut self, packet: &[u8], mut decoded: Packet) -> Result<(), ExitReason> {
        let Role::Member(protocol) = &mut self.role else {
            return Ok(());
        };
        let from = decoded.header.src.node;
        // The roster remembers incarnations that the protocol has forgotten. Without this filter,
        // late gossip could bring back their predecessors.
        let complete = decoded.members.len();
        decoded
            .members
            .retain(|member| self.hub.superseding(*member.id()).is_none());
        let later = self.hub.superseding(decoded.header.src);
        if decoded.members.len() < complete || later.is_some() {
            self.hub.count(|counts| counts.outdated += 1);
        }
        if let Some(later) = later {
            return self.notify_outdated(&decoded.header, later);
        }
        let rejected = if protocol.admits(from) {
            protocol.admit(&mut decoded)
        } else {
            Some(from)
        };
        match rejected {
            None if protocol.has_room() => self.hub.resolve(Problem::TooManyMembers),
            None => {}
            Some(peer) => self.reject_member(peer),
        }
        if rejected == Some(from) {
            return Ok(());
        }
        if decoded.members.len() == complete {
            return self
                .step(|protocol, now, effects| protocol.receive(packet, from, now, effects));
        }
        let packet = decoded.encode(packet.len());
        let packet = packet.expect("a packet with fewer members is no longer");
        self.step(|protocol, now, effects| protocol.receive(&packet, from, now, effects))
    }

    fn reject_member(&self, peer: NodeId) {
        self.hub.count(|counts| counts.unadmitted += 1);
        if self.hub.raise(Problem::TooManyMembers) {
            let members_max = self.hub.config.members_max;
            let error = MembershipError::TooManyMembers { peer, members_max };
            self.report(error, Severity::Error);
        } else {
            self.hub
                .runtime
                .reached("steadfast.membership.rejection_is_repeated");
        }
    }

    fn reject(&self, peer: NodeId, rejection: OpenError) {
        let (problem, error) = match rejection {
            OpenError::Garbage => {
                self.hub.count(|counts| counts.garbage += 1);
                return;
            }
            OpenError::OtherVersion(version) => {
                self.hub.count(|counts| counts.other_version += 1);
                let error = MembershipError::OtherVersion { peer, version };
                (Problem::OtherVersion(peer), error)
            }
            OpenError::OtherGroup => {
                self.hub.count(|counts| counts.foreign += 1);
                let error = MembershipError::ForeignCluster { peer };
                (Problem::Foreign(peer), error)
            }
        };
        if self.hub.raise(problem) {
            if rejection == OpenError::OtherGroup {
                let event = MembershipEvent::ForeignCluster { peer };
                self.context.emit(&Event::Membership(event));
            }
            self.report(error, Severity::Warning);
        }
    }

    fn handle_request(&mut self, request: &Request) -> Result<(), ExitReason> {
        let Request::Join(seeds) = request else {
            if matches!(self.role, Role::Member(_)) {
                self.leave(None);
            }
            return Ok(());
        };
        if matches!(self.role, Role::Departed(_)) {
            let identity = self.hub.rejoin(&self.context);
            self.start_protocol(identity, Vec::new())?;
        }
        self.step(|protocol, now, _| {
            for node in seeds {
                protocol.add_seed(*node, now);
            }
            Ok(())
        })
    }

    /// Starts a graceful leave. Afterwards the driver exits with `end` if set, or stays
    /// departed.
    fn leave(&mut self, end: Option<ExitReason>) {
        let Role::Member(protocol) = &self.role else {
            return;
        };
        let runtime = self.context.runtime();
        let leaving = GracefulLeave::new(
            protocol.identity(),
            self.hub.identities(),
            (self.hub.config.gossip_period, self.hub.config.gossip_fanout),
            &mut runtime.stream("membership farewell"),
            runtime.now(),
        );
        self.role = Role::Leaving(Box::new(leaving), end);
    }

    /// Handles an exit signal, leaving the cluster first if so configured.
    fn stop(&mut self, reason: ExitReason) -> Result<Option<ExitReason>, ExitReason> {
        self.stopped = true;
        let leaves = self.hub.config.leaves_at_shutdown && !reason.is_abnormal();
        match &mut self.role {
            Role::Member(_) if leaves => self.leave(Some(reason)),
            // Exiting now would cut short the leave in progress.
            Role::Leaving(_, end) if leaves => *end = Some(reason),
            Role::Member(_) | Role::Leaving(_, _) | Role::Departed(_) => return Ok(Some(reason)),
        }
        Ok(self.finish_leave())
    }

    /// Completes the leave once enough members have acknowledged it. Returns the exit
    /// reason if the driver must stop.
    fn finish_leave(&mut self) -> Option<ExitReason> {
        let Role::Leaving(leaving, end) = &mut self.role else {
            return None;
        };
        if leaving.next_deadline().is_some() {
            return None;
        }
        let departing = leaving.identity();
        let acknowledged = leaving.is_acknowledged();
        let end = end.take();
        self.role = Role::Departed(departing);
        self.hub.depart(&self.context, acknowledged);
        end
    }

    fn announce_leave(&mut self, departing: Identity, to: Identity) -> Result<(), ExitReason> {
        let now = self.context.runtime().now();
        let packet = notice(departing, to).encode(Packet::LEN_MIN);
        let packet = packet.expect("the shortest packet has room for one member");
        self.send(now, to.node, &packet)
    }

    /// Sends a packet. A graceful leave does not wait for an unreachable peer.
    fn send(&mut self, now: Timestamp, to: NodeId, packet: &[u8]) -> Result<(), ExitReason> {
        let sent = self
            .outbox
            .send(&self.context, &self.hub, now, (to, packet))?;
        if let (Sent::Unreachable, Role::Leaving(leaving, _)) = (sent, &mut self.role) {
            leaving.give_up(to);
        }
        if let (Sent::Accepted, Some(unanswered)) = (sent, &mut self.unanswered) {
            *unanswered = unanswered.saturating_add(1);
            if *unanswered == UNANSWERED {
                self.hub
                    .runtime
                    .reached("steadfast.membership.no_peer_responds");
                let own = self.hub.own();
                self.context
                    .node()
                    .failure(MembershipError::Unanswered { own })
                    .about([Concern::Node(to)])
                    .report(Severity::Warning);
            }
        }
        Ok(())
    }

    fn report<E: std::error::Error + 'static>(&self, error: E, severity: Severity) {
        self.context.node().failure(error).report(severity);
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.hub.driver_exited(self.stopped);
    }
}

/// Returns the greatest identity in a packet that belongs to this node and outranks `own`,
/// and whether it is reported as running.
fn outranking_identity(own: Identity, decoded: &Packet) -> Option<(Identity, bool)> {
    let members = decoded.members.iter();
    let others =
        members.filter(|member| member.id().node == own.node && member.id().rank() > own.rank());
    let latest = others.max_by_key(|member| *member.id())?;
    Some((*latest.id(), latest.state() != State::Down))
}
