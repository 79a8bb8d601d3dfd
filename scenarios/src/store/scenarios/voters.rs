//! Arbitrary voter sets are requested, retried and reverted, while membership entries and elections
//! trigger partitions and crashes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::store::RaftOptions;
use steadfast_sim::fault::{Episode, Start, Target, Trigger};
use steadfast_sim::{Operation, Plan, Scenario, TestError, World};

use crate::common::{Accepts as _, Expected, PlanAction, Rng, actions, cues};
use crate::store::workload::{
    AdminCall, CRASH, CUT, ClusterAdmin, LeaderCalls, Load, QuorumProgress, Replicas, boot_replica,
    scripted,
};

type Nodes = BTreeSet<NodeId>;

/// The time until which changes are requested.
const CHANGES_END: Duration = Duration::from_secs(15);

/// The time within which a quorum must elect a leader and commit.
const PROGRESS_MAX: Duration = Duration::from_secs(3);

/// The timeout of a request that is not meant to time out.
const TIMEOUT: Duration = Duration::from_millis(400);

/// The timeouts of a change, in message delays. Most end between its two phases.
const CHANGE_TIMEOUTS: [u32; 8] = [2, 3, 4, 5, 6, 8, 12, 400];

actions! {
    enum Action {
        /// Request a set of voters.
        Change = "change" * 2,
        /// Request a set of voters, and repeat the request while the change is in progress.
        ChangeAndRetry = "retry",
        /// Request a set of voters, and then the previous set while the change is in progress.
        ChangeAndRevert = "revert" * 3,
        RemoveNode = "remove",
        TransferLeadership = "lead",
    }
}

/// The number of operations.
const OPERATIONS: u32 = 50;

/// The note that precedes a request for voters.
const REQUEST: &str = "requests voters";
/// The note that precedes a repeated or reverting request.
const FOLLOW_UP: &str = "insists on voters";

const PROPOSED: &str = "store.stored membership/leader";
const ELECTED: &str = "store.led";

/// The events that can follow in a chain of faults.
const EVENTS: [&str; 8] = [
    ELECTED,
    ELECTED,
    ELECTED,
    PROPOSED,
    PROPOSED,
    "store.stored data/leader",
    "store.stored membership/follower",
    "store.voted",
];

const LOAD: Load = Load {
    pause_max: 300,
    ..Load::LIGHT
};

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    scripted(
        "store_voters",
        "arbitrary voter sets are requested, retried and reverted under partitions; a connected \
         quorum commits",
        plan,
    )
    .boot(|node, plan| boot(node, initial_voters(&plan)))
    .accepts(cues::or(Action::is_known))
    .drive(drive)
    .checker(|| QuorumProgress::new(PROGRESS_MAX))
    .build()
}

/// Returns the nodes whose bits are set, or the first node if there is none.
fn select(plan: &Plan, bits: u64) -> Nodes {
    let is_set = |node: &NodeId| bits >> (node.0 - 1) & 1 == 1;
    let mut nodes: Nodes = plan.topology.ids().filter(is_set).collect();
    if nodes.is_empty() {
        nodes.insert(NodeId(1));
    }
    nodes
}

fn initial_voters(plan: &Plan) -> Nodes {
    select(plan, Rng::new(plan.seed, "initial voters").between(1, 31))
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "voters");
    plan.topology.nodes = rng.one_of(&[4, 5]);
    let nodes = plan.topology.nodes;
    plan.operations = rng.operations(
        OPERATIONS.into(),
        CHANGES_END,
        nodes,
        &Action::weighted(),
        Step::VALUES,
    );
    cues::add_cues(plan);
    let outages = rng.one_of(&[0.0, 0.0, 0.05, 0.2]);
    let crashes = rng.one_of(&[0.0, 0.0, 0.2, 0.5]);
    plan.episodes = Vec::new();
    for request in [REQUEST, FOLLOW_UP] {
        let note = format!("note {request}");
        let rate = rng.one_of(&[0.1, 0.3, 0.8]);
        for count in 1..=OPERATIONS / 2 {
            if !rng.chance(rate) {
                continue;
            }
            // Each chain begins at the entry that a request causes.
            let mut events = vec![note.as_str(), PROPOSED];
            for _ in 0..rng.between(1, 4) {
                for _ in 0..rng.one_of(&[0, 1, 1, 1, 1, 2]) {
                    let event = Trigger::sequence(&events);
                    let start = Start::On { event, count };
                    let episode = episode(plan, &mut rng, start, crashes, outages);
                    plan.episodes.push(episode);
                }
                events.push(rng.one_of(&EVENTS));
            }
        }
    }
}

/// Generates a fault. `crashes` is the share of crashes, and `outages` that of faults that outlast
/// [`PROGRESS_MAX`].
fn episode(plan: &Plan, rng: &mut Rng, start: Start, crashes: f64, outages: f64) -> Episode {
    let any_node = rng.node(plan.topology.nodes);
    let left = select(plan, rng.between(1, 31));
    let right = plan.topology.ids().filter(|node| !left.contains(node));
    let right = Vec::from_iter(right);
    let mut duration = Duration::from_millis(rng.between(50, 1_200));
    let (fault, target) = if rng.chance(outages) {
        duration += PROGRESS_MAX + Duration::from_secs(1);
        (CRASH, Target::Node(any_node))
    } else if rng.chance(crashes) {
        (CRASH, Target::Node(Target::EVENT_NODE))
    } else if right.is_empty() || rng.chance(0.6) {
        (CUT, Target::Node(Target::EVENT_NODE))
    } else {
        let left = Vec::from_iter(left);
        (CUT, Target::Between { left, right })
    };
    Episode {
        fault,
        target,
        start,
        duration: Some(duration),
    }
}

async fn boot(node: Node, mut voters: Nodes) -> Result<(), TestError> {
    if !voters.contains(&node.runtime().node()) {
        voters.clear();
    }
    let options = RaftOptions::new(voters).snapshot_after(60, 20);
    boot_replica(node, options, LOAD).await
}

async fn drive(world: World) -> Result<(), TestError> {
    let mut operator = Operator {
        world: &world,
        settled: initial_voters(world.plan()),
    };
    for planned in cues::planned(world.plan()) {
        let operation = planned.due(&world).await;
        operator
            .perform(Step::decode(operation, world.plan()))
            .await;
    }
    // A deadlock that the last change has caused needs this long to be detected.
    world.sleep(PROGRESS_MAX + Duration::from_secs(1)).await;
    let all = world.plan().topology.ids().collect();
    ClusterAdmin::new(&world).force_voters(&all).await;
    Replicas(&world).check_data().await
}

/// A decoded operation.
struct Step {
    action: Action,
    /// The node to remove, or the next leader.
    node: NodeId,
    /// The voters to request.
    voters: Nodes,
    /// Whether to omit the current voters from the request, so that the quorums are disjoint.
    prefers_new_voters: bool,
    /// The timeout of the first request.
    timeout: Duration,
}

impl Step {
    /// The number of operation values. From its lowest bit, a value holds one bit for each of five
    /// nodes, `prefers_new_voters`, and an index into [`CHANGE_TIMEOUTS`].
    const VALUES: u64 = 64 * CHANGE_TIMEOUTS.len() as u64;

    fn decode(operation: &Operation, plan: &Plan) -> Self {
        let value = operation.value;
        let delays = CHANGE_TIMEOUTS[(value / 64) as usize % CHANGE_TIMEOUTS.len()];
        let delay = plan.topology.delay_max + Duration::from_millis(1);
        Self {
            action: Action::of(operation),
            node: operation.node,
            voters: select(plan, value % 32),
            prefers_new_voters: value & 32 != 0,
            timeout: (delay * delays).min(TIMEOUT),
        }
    }
}

/// A script that changes the voters. Any of its requests may fail.
struct Operator<'a> {
    world: &'a World,
    /// The voters that it last saw without a change in progress.
    settled: Nodes,
}

impl Operator<'_> {
    async fn perform(&mut self, step: Step) {
        let admin = ClusterAdmin::new(self.world);
        let Some((id, leader, status)) = admin.leader() else {
            return;
        };
        let calls = LeaderCalls::new(self.world, id, &leader);
        if status.changing_to.is_none() {
            self.settled.clone_from(&status.voters);
        }

        let mut voters = step.voters;
        if step.prefers_new_voters && !voters.is_subset(&self.settled) {
            voters = &voters - &self.settled;
        }
        let follow_up = match step.action {
            Action::Change => None,
            Action::ChangeAndRetry => Some(&voters),
            Action::ChangeAndRevert => Some(&self.settled),
            Action::RemoveNode => {
                let removal = leader.remove_node(step.node, TIMEOUT);
                let confirmation = AdminCall::Removed(step.node);
                return self
                    .call(&calls, "remove_node", TIMEOUT, removal, confirmation)
                    .await;
            }
            Action::TransferLeadership if id == step.node => return,
            Action::TransferLeadership => {
                self.world.fact(AdminCall::Transfers);
                let transfer = leader.transfer_lead(step.node, TIMEOUT);
                let confirmation = AdminCall::Transferred(step.node);
                return self
                    .call(&calls, "transfer_lead", TIMEOUT, transfer, confirmation)
                    .await;
            }
        };

        for node in &(&voters - &status.voters) - &status.learners {
            calls.add_learner(node).await;
        }
        self.world.note(REQUEST);
        self.change(&calls, &voters, step.timeout).await;
        if let Some(voters) = follow_up {
            self.follow_up(voters).await;
        }
    }

    /// Requests `voters` from whichever node leads, for as long as a change is in progress.
    async fn follow_up(&self, voters: &Nodes) {
        let deadline = self.world.time() + TIMEOUT * 2;
        let mut is_noted = false;
        while self.world.time() < deadline {
            if let Some((id, leader, status)) = ClusterAdmin::new(self.world).leader() {
                if status.changing_to.is_none() {
                    return;
                }
                if !std::mem::replace(&mut is_noted, true) {
                    self.world.note(FOLLOW_UP);
                }
                let calls = LeaderCalls::new(self.world, id, &leader);
                self.change(&calls, voters, TIMEOUT).await;
            }
            self.world.sleep(Duration::from_millis(20)).await;
        }
    }

    async fn change(&self, calls: &LeaderCalls<'_>, voters: &Nodes, timeout: Duration) {
        let change = calls.replica.change_voters(voters.clone(), timeout);
        let confirmation = AdminCall::Changed(voters.clone());
        self.call(calls, "change_voters", timeout, change, confirmation)
            .await;
    }

    /// Awaits a call and notes its success, whose effect [`QuorumProgress`] checks.
    async fn call<E: Expected>(
        &self,
        calls: &LeaderCalls<'_>,
        name: &str,
        timeout: Duration,
        call: impl Future<Output = Result<(), E>>,
        confirmation: AdminCall,
    ) {
        if calls.check(name, timeout, call, |_| true).await {
            self.world.fact(confirmation);
        }
    }
}
