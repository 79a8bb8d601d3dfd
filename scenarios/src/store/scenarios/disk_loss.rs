//! Voters lose their disks while the only voter with the latest data is unreachable.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::__private::is_disruptive;
use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, Scenario, TestError, World};

use crate::common::Rng;
use crate::common::fault_profiles::with_points;
use crate::store::workload::{
    CUT, Cue, Load, Replicas, VOTERS, WIPE, boot_replica, frequent_snapshots, scripted,
    shuffled_voters,
};

/// The time for which a wiped node is down.
const DOWN: Duration = Duration::from_millis(50);

/// The time between the two steps of a case. It suffices for an election and some writes.
const STEP: Duration = Duration::from_millis(1_200);

/// The time for which the voter with data is unreachable. It outlasts every timeout of the
/// empty voters.
const PARTITION_TIME: Duration = Duration::from_millis(3_500);

const LOAD: Load = Load {
    pause_max: 200,
    ..Load::LIGHT
};

/// The faults of a seed.
struct Script {
    /// The initial leader.
    leader: NodeId,
    /// Whether a majority loses its data, after which the store needs an operator.
    loses_quorum: bool,
    cues: [Cue; 2],
    episodes: Vec<Episode>,
}

impl Script {
    fn new(plan: &Plan) -> Self {
        let mut rng = Rng::new(plan.seed, "disk loss");
        let [wiped, other, unreachable] = shuffled_voters(&mut rng);
        let [first, second] = ["first step", "second step"].map(|name| Cue::new(plan, name));
        let loses_quorum = plan.seed % 2 == 1;
        let mut episodes = vec![second.starts(CUT, unreachable, PARTITION_TIME)];
        let leader = if loses_quorum {
            // One empty voter receives a response from the voter with data before that
            // becomes unreachable. The other one may restart too late for that.
            let down_time = rng.one_of(&[DOWN, STEP + DOWN]);
            episodes.push(first.starts(WIPE, wiped, DOWN));
            episodes.push(first.starts(WIPE, other, down_time));
            rng.one_of(&VOTERS)
        } else {
            // A voter replaces an isolated leader, forgets its vote, and then reaches only
            // that former leader.
            episodes.push(first.starts(CUT, other, STEP + DOWN));
            episodes.push(second.starts(WIPE, wiped, DOWN));
            other
        };
        Self {
            leader,
            loses_quorum,
            cues: [first, second],
            episodes,
        }
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    scripted(
        "store_disk_loss",
        "voters lose their disks while the one with data is unreachable; they neither vote nor \
         bootstrap",
        |plan| plan.episodes = with_points(Script::new(plan).episodes, plan),
    )
    .boot(|node, _plan| boot_replica(node, frequent_snapshots(), LOAD))
    .drive(drive)
    .build()
}

async fn drive(world: World) -> Result<(), TestError> {
    let replicas = Replicas(&world);
    let script = Script::new(world.plan());
    let episodes = world.plan().episodes.iter();
    let faults = episodes.filter(|episode| is_disruptive(episode.fault));
    // With other faults, the last voter may lose its data too.
    if script.loses_quorum && !faults.eq(&script.episodes) {
        return Ok(());
    }
    replicas.converge().await?;
    replicas.lead(script.leader).await?;
    replicas.converge().await?;
    script.cues[0].fire(&world);
    world.sleep(STEP).await;
    script.cues[1].fire(&world);
    world.sleep(PARTITION_TIME).await;
    let clusters = VOTERS.map(|node| replicas.status(node).ok().and_then(|status| status.cluster));
    if BTreeSet::from_iter(clusters.into_iter().flatten()).len() > 1 {
        return Err("the empty voters bootstrapped a second cluster".into());
    }
    if script.loses_quorum {
        return Ok(());
    }
    replicas.converge().await?;
    replicas.check_data().await
}
