//! The operator's removal of a node.

use std::pin::pin;
use std::sync::Arc;

use steadfast::runtime::NodeId;
use steadfast::store::{ChangeMembersError, RaftStore};
use steadfast::{System, SystemError};
use steadfast_sim::World;

use super::caller::CALL_MAX;
use super::disturbances::Cause;
use super::driver::{POLL_INTERVAL, PROPAGATION};
use super::ledger::Ledger;
use super::node::Main;
use super::notes::Note;
use super::roles::Roles;
use super::settings::Settings;
use super::variations::Variation;
use crate::common::{Handles, Mutex, Rng};

/// Removes a node as the manual describes: from the store first, and then it is stopped. The
/// removal must succeed in the end, and settling checks the members that remain.
pub(super) async fn remove(world: &World, node: NodeId, cause: Cause) {
    world.fact(Note::Disturbs(cause));
    let roles = Settings::generate(world.plan()).roles;
    let mut raft_calls = Variation::RaftCalls.of(world.plan());
    loop {
        for (_, system) in Handles::<System>::running(world) {
            let removal = async {
                let Some(rng) = &mut raft_calls else {
                    return System::remove_node(&system, node.0).await;
                };
                let removal = remove_from(system.raft()?, node, &roles, rng);
                removal.await.map_err(SystemError::from)
            };
            if let Some(Ok(())) = world.within(PROPAGATION * 2, removal).await {
                world.shared_state::<Mutex<Ledger>>().lock().removed = Some(node);
                world.fact(Note::Removed(node));
                // Discarded: the node passes the result of its stop to the oracle.
                world.within(CALL_MAX, stop_removed(world, node)).await;
                return;
            }
        }
        world.sleep(POLL_INTERVAL).await;
    }
}

/// Makes one attempt with the calls of the store, most of which succeed only on its leader.
async fn remove_from(
    raft: &RaftStore,
    node: NodeId,
    roles: &Roles,
    rng: &mut Rng,
) -> Result<(), ChangeMembersError> {
    let limit = PROPAGATION / rng.one_of(&[1, 1, 10, 100]);
    // Where nodes are promoted, only the leader knows the voters that must remain.
    if roles.has_promotions() || rng.chance(0.1) {
        return RaftStore::remove_node(raft, node, limit).await;
    }
    let mut voters = roles.eligible();
    voters.retain(|voter| *voter != node);
    if rng.chance(0.3) {
        // A repeated addition must not demote the node.
        RaftStore::add_learner(raft, rng.one_of(&voters), limit).await?;
    }
    if roles.eligible().contains(&node) {
        RaftStore::change_voters(raft, voters, limit).await
    } else {
        RaftStore::remove_learner(raft, node, limit).await
    }
}

/// Stops a node, and returns when it has stopped or crashed.
async fn stop_removed(world: &World, id: NodeId) {
    let mut running = Handles::<Arc<Main>>::running(world).into_iter();
    let Some((_, main)) = running.find(|(node, _)| *node == id) else {
        return;
    };
    let stop = main.terminate(Settings::generate(world.plan()).stop_limit());
    let incarnation = world.incarnation(id);
    let watch = async {
        while world.is_up(id) && world.incarnation(id) == incarnation {
            world.sleep(PROPAGATION / 2).await;
        }
    };
    futures_util::future::select(pin!(stop), pin!(watch)).await;
}
