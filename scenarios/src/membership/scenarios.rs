//! Cluster membership under all node and network faults.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use steadfast::membership::{
    LeaveError, Member, MemberChange, Membership, MembershipConfig, MembershipSubscription, Peer,
    PeerState,
};
use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId, Port};
use steadfast::supervision::{ChildStatus, Supervisor, SupervisorRef};
use steadfast_sim::check::builtin::Membership as MembershipChecker;
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Plan, Scenario, Simulated as _, TestError, World};

use crate::common::tree::{kill_child, one_for_one};
use crate::common::{
    Accepts as _, Handles, Mutex, PlanAction, Rng, actions, cues, difference, fault_profiles,
    generate_latency, listed, panics,
};

const DRIVER: &str = "membership";
/// Polling interval, in simulated time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A second membership instance on the same nodes, in which each node has its own cluster
/// name.
const FOREIGN: &str = "stranger";

actions! {
    enum Action {
        Leave = "leave",
        /// Join through the node whose index is the operation's value.
        Join = "join",
        CrashDriver = "crash_driver" * 2,
    }
}

#[derive(Clone)]
struct View {
    membership: Membership,
    /// A second instance that rejects all peers. Present in some runs only.
    foreign: Option<Membership>,
    supervisor: SupervisorRef,
    subscribers: Arc<Mutex<[Subscriber; 2]>>,
}

/// A view of the peers that is built only from change notifications.
struct Subscriber {
    changes: MembershipSubscription,
    peers: BTreeMap<NodeId, Peer>,
}

impl Subscriber {
    const fn new(changes: MembershipSubscription) -> Self {
        Self {
            changes,
            peers: BTreeMap::new(),
        }
    }

    /// Applies all pending changes and returns the resulting peers.
    fn apply_changes(&mut self) -> Vec<Peer> {
        while let Some(change) = self.changes.try_next() {
            let (member, state) = match change {
                MemberChange::Snapshot { peers, .. } => {
                    let peers = peers.into_iter().map(|peer| (peer.member.node, peer));
                    self.peers = peers.collect();
                    continue;
                }
                MemberChange::Up(member) | MemberChange::Refuted(member) => {
                    (member, PeerState::Alive)
                }
                MemberChange::Suspected(member) => (member, PeerState::Suspect),
                MemberChange::Down(member) | MemberChange::Left(member) => {
                    self.peers.remove(&member.node);
                    continue;
                }
            };
            self.peers.insert(member.node, Peer { member, state });
        }
        self.peers.values().copied().collect()
    }
}

fn describe(peers: &[Peer]) -> Vec<String> {
    let describe = |peer: &Peer| format!("{} ({})", peer.member, peer.state);
    peers.iter().map(describe).collect()
}

impl View {
    /// Checks that the membership's queries and subscriptions are consistent with each
    /// other.
    fn check(&self) -> Result<(), TestError> {
        let peers = self.membership.peers();
        let mut subscribers = self.subscribers.lock();
        for subscriber in &mut *subscribers {
            let followed = subscriber.apply_changes();
            if followed != peers {
                let difference = difference(&describe(&followed), &describe(&peers));
                return Err(format!("subscription yields other peers: {difference}").into());
            }
        }
        let own = self.membership.own();
        for peer in &peers {
            let member = peer.member;
            let known = self.membership.incarnation_of(member.node);
            if known != Some(member.incarnation) || !self.membership.is_up(member.node) {
                let known = listed(known);
                return Err(format!("{member} is a peer, but incarnation {known} is live").into());
            }
        }
        let members = self.membership.members();
        let is_own = |peer: &&Peer| peer.member == own;
        let with_own = peers.len() + members.iter().filter(is_own).count();
        if members.len() != with_own
            || members.iter().any(|peer| is_own(&peer)) != self.membership.is_up(own.node)
        {
            let [members, peers] = [members, peers].map(|all| listed(describe(&all)));
            return Err(format!("{own} has the members {members}, but the peers {peers}").into());
        }
        let counts = self.membership.counts();
        let rejected = counts.garbage + counts.foreign + counts.other_version + counts.unadmitted;
        if rejected > 0 {
            return Err(format!("{own} rejected {rejected} messages of its own cluster").into());
        }
        match &self.foreign {
            Some(foreign) if !foreign.peers().is_empty() => {
                Err(format!("{own} admitted members of another cluster").into())
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Returns the view of a node's latest incarnation.
fn view_of(world: &World, node: NodeId) -> Option<View> {
    world.shared_state::<Handles<View>>().latest(node)
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "membership",
        "nodes crash, leave and are partitioned; membership views converge after healing",
    )
    .plan(plan)
    .boot(boot)
    .accepts(cues::or(Action::is_known))
    .drive(drive)
    .settle(settle)
    .checker(|| MembershipChecker::new().agreeing().punctual())
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "membership");
    let nodes = rng.between(3, 7) as u32;
    plan.topology.nodes = nodes;
    generate_latency(plan);
    let count = rng.between(0, 6);
    let actions = Action::weighted();
    let until = Duration::from_secs(9);
    if rng.chance(0.25) {
        // No faults, except that one node may crash and stay down.
        let node = Target::Node(NodeId(rng.between(1, u64::from(nodes)) as u32));
        let from = rng.time(Duration::from_secs(1), Duration::from_secs(5));
        let crash = Fault::Crash { wipe_disk: false };
        let gone = Episode::during(crash, node, from..Duration::from_secs(15));
        plan.episodes = rng.chance(0.7).then_some(gone).into_iter().collect();
        return;
    }
    plan.operations = rng.operations(count, until, nodes, &actions, u64::from(nodes));
    cues::add_cues(plan);
    plan.episodes = fault_profiles::nodes_and_messages(plan);
}

async fn boot(node: Node, plan: Arc<Plan>) -> Result<(), TestError> {
    // All nodes are seeds, because any of them may be the only survivor.
    let config = MembershipConfig::fast("story").seeds(plan.topology.ids());
    let membership = Membership::new(node.runtime(), config)?;
    let subscribers = [membership.subscribe(), membership.subscribe_with(2)];
    let subscribers = Arc::new(Mutex::new(subscribers.map(Subscriber::new)));
    let mut spec = one_for_one(20).child(membership.child_spec(DRIVER));
    let mut foreign = None;
    if plan.seed.is_multiple_of(4) {
        // Its leave events would be indistinguishable from those of the main instance.
        let alone = MembershipConfig::fast(format!("alone{}", node.runtime().node()))
            .leaves_at_shutdown(false)
            .port(Port(1_234))
            .seeds(plan.topology.ids());
        let other = Membership::new(node.runtime(), alone)?;
        spec = spec.child(other.child_spec(FOREIGN));
        foreign = Some(other);
    }
    let supervisor = Supervisor::start(&node, "top", spec).await?;
    let view = View {
        membership,
        foreign,
        supervisor,
        subscribers,
    };
    Handles::publish(node.simulator(), view);
    Ok(())
}

async fn drive(world: World) -> Result<(), TestError> {
    for planned in cues::planned(world.plan()) {
        let operation = planned.due(&world).await;
        let Some(view) = view_of(&world, operation.node) else {
            continue;
        };
        let here = operation.node;
        let is_current = world.incarnation(here) == Some(view.membership.own().incarnation);
        if !is_current || !world.is_up(here) {
            continue;
        }
        view.check()?;
        match Action::of(operation) {
            Action::Leave => leave(&world, &view).await?,
            Action::Join => view.membership.join(NodeId(1 + operation.value as u32))?,
            Action::CrashDriver => kill_child(&world, &view.supervisor, DRIVER).await,
        }
    }
    Ok(())
}

async fn settle(world: World) -> Result<(), TestError> {
    let quorum = world.core();
    for node in &quorum {
        while view_of(&world, *node).is_none() {
            world.sleep(POLL_INTERVAL).await;
        }
    }
    while !quorum.iter().all(|node| sees_all(&world, *node, &quorum)) {
        for view in quorum.iter().filter_map(|node| view_of(&world, *node)) {
            view.check()?;
            // Nodes that have left rejoin at the end.
            if view.membership.members().is_empty() {
                view.membership.join(quorum[0])?;
            }
        }
        world.sleep(POLL_INTERVAL).await;
    }
    let views = quorum.iter().filter_map(|node| view_of(&world, *node));
    for foreign in views.filter_map(|view| view.foreign) {
        while quorum.len() > 1 && foreign.counts().foreign == 0 {
            world.sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

async fn leave(world: &World, view: &View) -> Result<(), TestError> {
    let running = || async {
        let driver = view.supervisor.which_child(DRIVER).await.ok();
        driver.filter(|driver| driver.status == ChildStatus::Running)
    };
    let limit = Duration::from_secs(3);
    let before = world.within(limit, running()).await.flatten();
    let Some(result) = world.within(limit, view.membership.leave(limit)).await else {
        // The node is down or paused.
        return Ok(());
    };
    let after = world.within(limit, running()).await.flatten();
    match result {
        // The node may already have been requested to rejoin.
        Ok(()) => Ok(()),
        Err(LeaveError::NotRunning) if before.is_some() && before == after => {
            Err("leave returned `NotRunning` although the driver is running".into())
        }
        // Faults may drop the leave message or take the node down.
        Err(LeaveError::NotRunning | LeaveError::Unanswered) => Ok(()),
        // A node that receives no acknowledgement leaves anyway.
        Err(LeaveError::TimedOut { .. }) if has_steady_clocks(world) => {
            Err(format!("graceful leave took longer than {limit:?}").into())
        }
        Err(LeaveError::TimedOut { .. }) => Ok(()),
        Err(other) => Err(other.into()),
    }
}

/// Returns whether the plan has no fault that changes the rate of a node's time.
fn has_steady_clocks(world: &World) -> bool {
    let mut episodes = world.plan().episodes.iter();
    !episodes.any(|episode| {
        matches!(
            episode.fault,
            Fault::Slow { .. } | Fault::Pause | Fault::ClockDrift { .. }
        )
    })
}

/// Returns whether `observer` sees the latest incarnation of every node in `quorum` as alive.
fn sees_all(world: &World, observer: NodeId, quorum: &[NodeId]) -> bool {
    let Some(view) = view_of(world, observer) else {
        return false;
    };
    let members = view.membership.members();
    quorum.iter().all(|node| {
        world.incarnation(*node).is_some_and(|incarnation| {
            let member = Member {
                node: *node,
                incarnation,
            };
            members.contains(&Peer {
                member,
                state: PeerState::Alive,
            })
        })
    })
}
