//! Synced data is damaged on one node at a time, preferably while that node and only one
//! other have the latest writes. Finally, all nodes are damaged while they run, and restart
//! together once they have had time to repair their files.

use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::RaftOptions;
use steadfast_sim::fault::{Corruption, Delay, Episode, ExtendedFault, Fault, Target};
use steadfast_sim::{Plan, Scenario, TestError, World};

use crate::common::Rng;
use crate::store::workload::{
    CRASH, CUT, Cue, Load, Replicas, SAFETY, VOTERS, boot_replica, frequent_snapshots, scripted,
    shuffled_voters,
};

/// The number of times that a node is damaged.
const ROUNDS: u32 = 5;

/// The rounds from this one on keep the damaged node's log busy, so that its mark lags.
const FIRST_BUSY_ROUND: u32 = 4;

/// The duration of a sync in a busy round. [`BUSY_WRITES`] of them make a log busy.
const SLOW_SYNC: Duration = Duration::from_millis(20);
const BUSY_WRITES: u32 = 8;

/// The damage that a busy log must survive. A truncation between two unmarked writes is a
/// documented exception.
const BUSY_DAMAGE: &[Corruption] = &[
    Corruption::FlipBit,
    Corruption::ZeroPage,
    Corruption::RemoveFile,
];

/// The pause between a node's passes over its files, and the time for a pass and a repair.
const SCRUB_INTERVAL: Duration = Duration::from_millis(500);
const SCRUB_TIME: Duration = Duration::from_secs(4);

/// The number of times that each node is damaged in the end. Most of them hit the mark.
const FINAL_DAMAGE: u32 = 6;

const LOAD: Load = Load {
    pause_max: 250,
    len_max: 600,
    lease: None,
};

/// One case of damage and its repair.
struct Round {
    damaged: NodeId,
    /// In a busy round, the leader and the cue that slows the damaged node's disk.
    busy: Option<(NodeId, Cue)>,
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
        let lag_time = time(100, 900);
        let down_time = time(20, 300);
        let absence = time(900, 1_500);
        let mut episodes = vec![restart.starts(CRASH, damaged, down_time)];
        let busy = (number >= FIRST_BUSY_ROUND).then(|| {
            let slow = Cue::new(plan, &format!("round {number} slows a disk"));
            let min = SLOW_SYNC / 2;
            let max = SLOW_SYNC;
            let delay = Fault::Delay(Delay::Uniform { min, max });
            episodes.push(slow.starts_on(delay, Target::disk(damaged), Duration::from_secs(1)));
            (rng.one_of(&[damaged, intact]), slow)
        });
        let how = rng.one_of(tolerated_damage(busy.is_some()));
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
            busy,
            lag,
            lag_time,
            restart,
            episodes,
        }
    }

    /// Returns whether the plan, which may have been shrunk or mutated, damages only this
    /// round's node, in a way that it must survive, and restarts it. Otherwise the damage could
    /// go unnoticed until another node is damaged too.
    fn is_tolerable(&self, plan: &Plan) -> bool {
        let starts = [self.lag.start(), self.restart.start()];
        let episodes = plan.episodes.iter();
        let mut ours = episodes.filter(|episode| starts.contains(&episode.start));
        let restarts = ours.clone().any(|episode| {
            episode.fault == CRASH
                && episode.start == starts[1]
                && episode.target.nodes() == [self.damaged]
        });
        let tolerated = tolerated_damage(self.busy.is_some());
        restarts
            && ours.all(|episode| match episode.fault.extended() {
                Some(ExtendedFault::Corrupt(how)) if !tolerated.contains(&how) => false,
                Some(_) => episode.target.nodes() == [self.damaged],
                None => true,
            })
    }

    /// Runs the round up to the restart.
    async fn run(&self, world: &World) -> Result<(), TestError> {
        let replicas = Replicas(world);
        if let Some((leader, slow)) = &self.busy {
            replicas.lead(*leader).await?;
            slow.fire(world);
            for _ in 0..BUSY_WRITES {
                replicas.write(1).await?;
                world.sleep(SLOW_SYNC).await;
            }
            // The restart follows before the leader notices the lag and has the write marked.
            self.lag.fire(world);
            replicas.write(LOAD.len_max as usize).await?;
        } else {
            self.lag.fire(world);
            world.sleep(self.lag_time).await;
        }
        self.restart.fire(world);
        Ok(())
    }
}

/// The cues at which all nodes are damaged, and at which they restart.
fn final_cues(plan: &Plan) -> [Cue; 2] {
    ["all nodes are damaged", "all nodes restart"].map(|name| Cue::new(plan, name))
}

fn final_episodes(plan: &Plan) -> Vec<Episode> {
    let [damage, restart] = final_cues(plan);
    let mut rng = Rng::new(plan.seed, "final round");
    let time = Duration::from_millis(50);
    let mut episodes = Vec::new();
    for node in VOTERS {
        for _ in 0..FINAL_DAMAGE {
            let corrupt = ExtendedFault::Corrupt(rng.one_of(Corruption::ALL));
            episodes.push(damage.starts(corrupt.into(), node, time));
        }
        episodes.push(restart.starts(CRASH, node, time));
    }
    episodes
}

fn episodes(plan: &Plan) -> Vec<Episode> {
    let rounds = (1..=ROUNDS).map(|number| Round::new(plan, number));
    let rounds = rounds.flat_map(|round| round.episodes);
    rounds.chain(final_episodes(plan)).collect()
}

fn options() -> RaftOptions {
    let mut options = frequent_snapshots().snapshot_bytes(64 << 10);
    options.scrub_interval = SCRUB_INTERVAL;
    options
}

const fn tolerated_damage(is_busy: bool) -> &'static [Corruption] {
    if is_busy {
        BUSY_DAMAGE
    } else {
        Corruption::ALL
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
        plan.episodes = episodes(plan);
    })
    .boot(|node, _plan| boot_replica(node, options(), LOAD))
    .drive(drive)
    .build()
}

async fn drive(world: World) -> Result<(), TestError> {
    let replicas = Replicas(&world);
    replicas.converge().await?;
    let rounds = (1..=ROUNDS).map(|number| Round::new(world.plan(), number));
    let rounds: Vec<_> = rounds
        .filter(|round| round.is_tolerable(world.plan()))
        .collect();
    for round in rounds {
        round.run(&world).await?;
        world.sleep(Duration::from_millis(10)).await;
        replicas.converge().await?;
        replicas.check_data().await?;
    }
    // A fault that a guided sweep has added or changed could interrupt the repair.
    let generated = episodes(world.plan());
    let actual = &world.plan().episodes;
    if !actual.iter().all(|episode| generated.contains(episode)) {
        return Ok(());
    }
    let [damage, restart] = final_cues(world.plan());
    damage.fire(&world);
    world.sleep(SCRUB_TIME).await;
    restart.fire(&world);
    world.sleep(Duration::from_millis(10)).await;
    replicas.converge().await?;
    replicas.check_data().await
}
