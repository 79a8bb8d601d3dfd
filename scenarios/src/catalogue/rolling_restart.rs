//! All nodes are restarted in turn, again and again, while everybody goes on: some are
//! stopped in an orderly way and hand their lead over, some crash.

use std::sync::Arc;
use std::time::Duration;

use steadfast::coordination::{Coordinator, Mutex, SessionOptions};
use steadfast::process::Node;
use steadfast::runtime::NodeId;
use steadfast::store::RaftStore;
use steadfast::supervision::ChildSpec;
use steadfast_sim::check::linearizability::{Linearizable, Register};
use steadfast_sim::check::{Fencing, Leaderships, LockHolders, Observers, Places};
use steadfast_sim::fault::{Episode, Fault, Start, Target};
use steadfast_sim::{Operation, Plan, Scenario, SimRuntime, TestError, World};

use crate::coordination::{
    ElectionImpl, Fixture, LAST, LockClient, LockImpl, NODES, Service, TTL, candidate, hold_session,
};
use crate::draw::Draw;
use crate::fault_profiles;
use crate::handles::Handles;
use crate::panics;
use crate::settle::{in_time, safety_ends};
use crate::store::{ClientBehavior, HISTORY, Registers, client};

/// How long it goes on.
const LENGTH: Duration = Duration::from_secs(15);

/// When the first node goes.
const FIRST: Duration = Duration::from_secs(2);

/// How much time a node has to stop before it is gone.
const NOTICE: Duration = Duration::from_millis(700);

/// How long a node may take to hand its lead over.
const HANDING: Duration = Duration::from_millis(300);

/// For how long no write may be confirmed: an election, and what is asked once more.
const GAP: Duration = Duration::from_millis(1_500);

/// What a node does before it goes, in the words of plans.
const RETIRE: &str = "retire";

/// Who restarts the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    /// Waits until a node is back before the next one goes.
    Patient,
    /// Waits for a while, and takes the node for being back.
    Hasty,
}

/// Adds the restarts, one after the other.
fn restarts(plan: &mut Plan, operator: Operator) {
    let mut draw = Draw::new(plan.seed, "restarts");
    let first = draw.between(0, u64::from(NODES) - 1) as u32;
    let mut at = FIRST;
    for number in 0.. {
        let node = NodeId(1 + (first + number) % NODES);
        let away = match operator {
            Operator::Patient => draw.between(50, 900),
            Operator::Hasty => draw.between(4_000, 5_000),
        };
        let pause = draw.between(1_200, 2_000);
        let gone = at + NOTICE;
        let next = gone + Duration::from_millis(away.min(900) + pause);
        if next > LENGTH {
            return;
        }
        if draw.chance(0.5) {
            plan.operations.push(Operation {
                at,
                node,
                action: RETIRE.into(),
                value: 0,
            });
        }
        plan.episodes.push(Episode {
            fault: Fault::Crash { wipe_disk: false },
            target: Target::Node(node),
            start: Start::At(gone),
            duration: Some(Duration::from_millis(away)),
        });
        at = next;
    }
}
/// Lets a node hand its lead over, if it leads, and stops it.
async fn retire(world: &World, node: NodeId) {
    let parts = Handles::<RaftStore<SimRuntime>>::present(world);
    let part = parts.iter().find(|(other, _)| *other == node);
    let heir = parts
        .iter()
        .map(|(other, _)| *other)
        .find(|other| *other != node);
    if let (Some((_, part)), Some(heir)) = (part, heir)
        && part
            .status()
            .is_some_and(|status| status.leader == Some(node))
    {
        // If that fails, the others elect somebody when it has gone.
        drop(in_time(world, HANDING * 2, part.transfer_lead(heir, HANDING)).await);
    }
    if let Some(node) = world.node(node) {
        in_time(world, NOTICE, node.stop(NOTICE)).await;
    }
}

/// Whether the store takes something, and a lock can be had.
async fn all_is_well(coordinator: Coordinator<SimRuntime>) -> bool {
    let Ok(session) = coordinator.session(SessionOptions::ttl(LAST)).await else {
        return false;
    };
    let had = Mutex::new(&session, "last").lock(LAST).await.is_ok();
    // Unconfirmed: the run is over.
    drop(session.close().await);
    had
}

/// The scenario.
pub(crate) fn scenario(
    name: &'static str,
    story: &'static str,
    operator: Operator,
) -> Arc<dyn Scenario> {
    panics::builder(name, story)
        .nodes_min(3)
        .plan(move |plan| {
            plan.limits.safety = LENGTH;
            plan.episodes = fault_profiles::of_restarts(plan);
            restarts(plan, operator);
        })
        .simulated_only("whoever restarts a node lets it hand its lead to another one first")
        .boot(|node, plan| async move { boot(node, &plan).await })
        .drive(drive)
        .settle(|world| async move { Fixture::settles(&world, all_is_well).await })
        .checker(|| Service::new(GAP))
        .checker(|| Linearizable::new(HISTORY, Register))
        .checker(Fencing::new)
        .checker(LockHolders::new)
        .checker(Leaderships::new)
        .checker(Observers::new)
        .checker(Places::new)
        .build()
}

async fn boot(node: Node<SimRuntime>, plan: &Plan) -> Result<(), TestError> {
    let locker = LockClient {
        implementation: LockImpl::Library,
        ttl: TTL,
        hold_max: 250,
        looks: true,
        strict: true,
    };
    let fixture = Fixture::new(node, plan);
    let [keeper, locks, stands, writes] = [(); 4].map(|()| fixture.coordinator.clone());
    let clients = vec![
        ChildSpec::worker("keeper", move |context| {
            hold_session(context, keeper.clone())
        }),
        ChildSpec::worker("player", move |context| {
            locker.run(context, "player", locks.clone())
        }),
        ChildSpec::worker("candidate", move |context| {
            candidate(context, "candidate", stands.clone(), ElectionImpl::Library)
        }),
        ChildSpec::worker("client", move |context| {
            let registers = Registers::new(writes.store().clone(), ClientBehavior::Correct);
            client(context, "client".to_owned(), registers)
        }),
    ];
    fixture.run(clients).await
}

async fn drive(world: World) -> Result<(), TestError> {
    for operation in &world.plan().operations {
        world.sleep_until(operation.at).await;
        retire(&world, operation.node).await;
    }
    safety_ends(world).await
}
