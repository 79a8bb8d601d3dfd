//! Synced data is damaged on one node at a time, preferably while that node and only one
//! other have the latest writes.

use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast_sim::fault::{Corruption, Episode, ExtendedFault};
use steadfast_sim::{Plan, Scenario, TestError, World};

use crate::common::Rng;
use crate::store::workload::{
    CRASH, CUT, Cue, Load, Replicas, SAFETY, boot_replica, frequent_snapshots, scripted,
    shuffled_voters,
};

/// The number of times that a node is damaged.
const ROUNDS: u32 = 3;

const LOAD: Load = Load {
    pause_max: 250,
    len_max: 600,
    lease: None,
};

/// One case of damage and its repair.
struct Round {
    damaged: NodeId,
    /// The start of the round, from which one node may miss writes.
    lag: Cue,
    /// The time from that cue to the next.
    lag_time: Duration,
    /// The restart of the damaged node.
    restart: Cue,
    episodes: Vec<Episode>,
}

impl Round {
    fn new(plan: &Plan, number: u32) -> Self {
        let mut rng = Rng::new(plan.seed, &format!("round {number}"));
        let [damaged, lagging, intact] = shuffled_voters(&mut rng);
        let lag = Cue::new(plan, &format!("round {number} starts"));
        let restart = Cue::new(plan, &format!("round {number} restarts a node"));
        let mut time = |low, high| Duration::from_millis(rng.between(low, high));
        let (lag_time, down_time, absence) = (time(100, 900), time(20, 300), time(900, 1_500));
        let mut episodes = vec![restart.starts(CRASH, damaged, down_time)];
        let how = rng.one_of(Corruption::ALL);
        // Media errors also happen under a running node.
        let is_media = matches!(how, Corruption::FlipBit | Corruption::ZeroPage);
        let cue = if is_media && rng.chance(0.25) {
            &lag
        } else {
            &restart
        };
        episodes.push(cue.starts(ExtendedFault::Corrupt(how).into(), damaged, down_time));
        if rng.chance(0.75) {
            episodes.push(lag.starts(CUT, lagging, lag_time));
        }
        // The damaged and the lagging node are a majority, but must wait for the third.
        if rng.chance(0.75) {
            episodes.push(restart.starts(rng.one_of(&[CUT, CRASH]), intact, absence));
        }
        Self {
            damaged,
            lag,
            lag_time,
            restart,
            episodes,
        }
    }

    /// Returns whether the plan, which may have been shrunk or mutated, damages only this
    /// round's node and restarts it. Otherwise the damage could go unnoticed until another
    /// node is damaged too.
    fn is_tolerable(&self, plan: &Plan) -> bool {
        let starts = [self.lag.start(), self.restart.start()];
        let episodes = plan.episodes.iter();
        let mut ours = episodes.filter(|it| starts.contains(&it.start));
        let restarts = ours.clone().any(|it| {
            it.fault == CRASH && it.start == starts[1] && it.target.nodes() == [self.damaged]
        });
        restarts
            && ours.all(|it| it.fault.extended().is_none() || it.target.nodes() == [self.damaged])
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    scripted(
        "store_corruption",
        "synced data is damaged on one node at a time; no write is lost and the node \
         repairs itself",
    )
    .plan(|plan| {
        plan.limits.safety = SAFETY;
        let rounds = (1..=ROUNDS).map(|number| Round::new(plan, number));
        plan.episodes = rounds.flat_map(|round| round.episodes).collect();
    })
    .boot(|node, _plan| boot_replica(node, frequent_snapshots().snapshot_bytes(64 << 10), LOAD))
    .drive(drive)
    .build()
}

async fn drive(world: World) -> Result<(), TestError> {
    let replicas = Replicas(&world);
    replicas.converge().await?;
    let rounds = (1..=ROUNDS).map(|number| Round::new(world.plan(), number));
    let rounds: Vec<_> = rounds.filter(|it| it.is_tolerable(world.plan())).collect();
    for round in rounds {
        round.lag.fire(&world);
        world.sleep(round.lag_time).await;
        round.restart.fire(&world);
        world.sleep(Duration::from_millis(10)).await;
        replicas.converge().await?;
        replicas.check_data().await?;
    }
    Ok(())
}
