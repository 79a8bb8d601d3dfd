//! The comparison of the states that the workload's last stop has stored.
//!
//! The formats of the store are private, so all nodes start once more, as inspectors. Their
//! instances load and check the states like any successor, but follow no script and change nothing.

use std::time::Duration;

use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Plan, World};

use super::caller::{self, CALL_MAX, Call};
use super::driver::{are_ready, members, system};
use super::ledger::Ledger;
use super::notes::Note;
use super::operations;
use super::plan::STOP_MAX;
use super::settle::{QUIET_MAX, await_calls};
use crate::common::{Mutex, on_note};

/// The note at which all nodes stop.
const LAST_STOP: &str = "the workload has ended";

/// The time within which [`inspect`] returns.
pub(super) const LENGTH_MAX: Duration = STOP_MAX.saturating_add(QUIET_MAX).saturating_add(CALL_MAX);

/// Returns the last stop. No node returns in time to help another.
pub(super) fn last_stop() -> Episode {
    on_note(LAST_STOP, Fault::Stop, Target::All, STOP_MAX)
}

/// Returns the index of that episode, unless the store cannot survive it or shrinking has removed it.
pub(super) fn episode(plan: &Plan) -> Option<u32> {
    let Episode { fault, start, .. } = last_stop();
    let mut episodes = (0..).zip(&plan.episodes);
    let found = episodes.find(|(_, episode)| episode.fault == fault && episode.start == start);
    found.map(|(index, _)| index)
}

/// Stops all nodes, and starts each actor and account once they have restarted.
pub(super) async fn inspect(world: &World) {
    let Some(episode) = episode(world.plan()) else {
        return;
    };
    world.fact(Note::Step(episode));
    world.note(LAST_STOP);
    world.sleep(STOP_MAX).await;
    // From here on, only a new disturbance explains a failure. The last stop itself is an accident
    // for etcd, and so explains the error of each single call.
    world.fact(Note::Settling);
    if !world.until(QUIET_MAX, || are_ready(world)).await {
        let detail = "a node is not ready after the last stop";
        return world.fact(Note::Unsettled(detail.to_owned()));
    }
    if world.within(CALL_MAX, load_states(world)).await.is_none() {
        let detail = "the stored states do not load after the last stop";
        world.fact(Note::Unsettled(detail.to_owned()));
    }
}

/// Repeats the call that starts each actor and account until it has succeeded.
async fn load_states(world: &World) {
    let ledger = world.shared_state::<Mutex<Ledger>>();
    let nodes = members(world);
    while !ledger.lock().is_inspected {
        if let Some(system) = system(world, nodes[0]) {
            caller::start(world, &system, Call::last(operations::INSPECT, 0, &nodes));
        }
        await_calls(world).await;
    }
}
