//! Synced data is damaged on one node at a time, preferably while that node and only one
//! other have the latest writes. Finally, all nodes are damaged while they run, and restart
//! together once they have had time to repair their files.
//!
//! A node detects a truncated log through its `mark` file, which records how far the log has been
//! written (see `core/src/store/raft/storage/mark.rs`). A log is *busy* if its syncs limit the
//! throughput. The node then defers updates of that file for as long as all voters respond.

use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::RaftOptions;
use steadfast_sim::fault::{Corruption, Delay, Episode, Fault, Target};
use steadfast_sim::{Plan, Scenario, TestError, World};

use crate::common::Rng;
use crate::store::workload::{
    CRASH, CUT, Cue, Load, Replicas, VOTERS, boot_replica, frequent_snapshots, scripted,
    shuffled_voters,
};

/// The number of times that a node is damaged.
const ROUNDS: u32 = 5;

/// The rounds from this one on keep the damaged node's log busy, so that its `mark` file is stale.
const FIRST_BUSY_ROUND: u32 = 4;

/// The duration of a sync in a busy round. [`BUSY_WRITES`] of them make a log busy.
const SLOW_SYNC: Duration = Duration::from_millis(20);
const BUSY_WRITES: u32 = 8;

/// The damage that a busy log must survive. It excludes truncation: a cut between two writes that
/// the `mark` file does not cover yet is a documented exception.
const BUSY_DAMAGE: &[Corruption] = &[
    Corruption::FlipBit,
    Corruption::ZeroPage,
    Corruption::RemoveFile,
];

/// The pause between a node's passes over its files, and the time for a pass and a repair.
const SCRUB_INTERVAL: Duration = Duration::from_millis(500);
const SCRUB_TIME: Duration = Duration::from_secs(4);

/// The number of times that each node is damaged in the end. Most corruptions affect the `mark`
/// file.
const FINAL_DAMAGE: u32 = 6;

const LOAD: Load = Load {
    pause_max: 250,
    len_max: 600,
    lease: None,
};

/// One case of damage and its repair.
///
/// 1. In a busy round, the disk of the node to be damaged is slowed while writes make its log busy.
/// 2. At `start`, a second node is usually partitioned, so that it misses writes.
/// 3. At `restart`, the first node crashes, and is damaged unless that happened at `start`. The
///    third node, which has the only intact copy of those writes, usually becomes unavailable.
struct Round {
    damaged: NodeId,
    /// Present in a busy round.
    slow_disk: Option<SlowDisk>,
    start: Cue,
    /// The duration of the partition. Unless the round is busy, `restart` follows after this time.
    partition_time: Duration,
    restart: Cue,
    episodes: Vec<Episode>,
}

/// The first step of a busy round.
struct SlowDisk {
    /// The leader during the round. It is never the partitioned node, which could not commit.
    leader: NodeId,
    /// The cue that slows the damaged node's disk.
    cue: Cue,
}

impl Round {
    fn new(plan: &Plan, number: u32) -> Self {
        let mut rng = Rng::new(plan.seed, &format!("round {number}"));
        let [damaged, partitioned, intact] = shuffled_voters(&mut rng);
        let start = Cue::new(plan, &format!("round {number} starts"));
        let restart = Cue::new(plan, &format!("round {number} restarts a node"));
        let partition_time = Duration::from_millis(rng.between(100, 900));
        let down_time = Duration::from_millis(rng.between(20, 300));
        let intact_outage_time = Duration::from_millis(rng.between(900, 1_500));
        let mut episodes = vec![restart.starts(CRASH, damaged, down_time)];

        let is_busy = number >= FIRST_BUSY_ROUND;
        let mut slow_disk = None;
        if is_busy {
            let cue = Cue::new(plan, &format!("round {number} slows a disk"));
            let min = SLOW_SYNC / 2;
            let max = SLOW_SYNC;
            let delay = Fault::Delay(Delay::Uniform { min, max });
            episodes.push(cue.starts_on(delay, Target::disk(damaged), Duration::from_secs(1)));
            let leader = rng.one_of(&[damaged, intact]);
            slow_disk = Some(SlowDisk { leader, cue });
        }

        let corruption = rng.one_of(tolerated_damage(is_busy));
        // Media errors also happen under a running node.
        let is_media_error = matches!(corruption, Corruption::FlipBit | Corruption::ZeroPage);
        let damage_cue = if is_media_error && rng.chance(0.25) {
            &start
        } else {
            &restart
        };
        let damage = Fault::Corrupt(corruption);
        episodes.push(damage_cue.starts(damage, damaged, down_time));

        if rng.chance(0.75) {
            episodes.push(start.starts(CUT, partitioned, partition_time));
        }
        // The damaged and the partitioned node are a majority, but must wait for the third.
        if rng.chance(0.75) {
            let outage = rng.one_of(&[CUT, CRASH]);
            episodes.push(restart.starts(outage, intact, intact_outage_time));
        }
        Self {
            damaged,
            slow_disk,
            start,
            partition_time,
            restart,
            episodes,
        }
    }

    /// Returns whether the plan, which may have been shrunk or mutated, damages only this
    /// round's node, in a way that it must survive, and restarts it. Otherwise the damage could
    /// go unnoticed until another node is damaged too.
    fn is_tolerable(&self, plan: &Plan) -> bool {
        self.restarts_damaged_node(plan) && self.has_only_tolerated_damage(plan)
    }

    fn restarts_damaged_node(&self, plan: &Plan) -> bool {
        plan.episodes.iter().any(|episode| {
            episode.fault == CRASH
                && episode.start == self.restart.start()
                && episode.target.nodes() == [self.damaged]
        })
    }

    fn has_only_tolerated_damage(&self, plan: &Plan) -> bool {
        let starts = [self.start.start(), self.restart.start()];
        let tolerated = tolerated_damage(self.slow_disk.is_some());
        plan.episodes
            .iter()
            .filter(|episode| starts.contains(&episode.start))
            .all(|episode| {
                let Fault::Corrupt(corruption) = episode.fault else {
                    return true;
                };
                episode.target.nodes() == [self.damaged] && tolerated.contains(&corruption)
            })
    }

    /// Runs the round up to the restart.
    async fn run(&self, world: &World) -> Result<(), TestError> {
        let replicas = Replicas(world);
        if let Some(slow_disk) = &self.slow_disk {
            replicas.lead(slow_disk.leader).await?;
            slow_disk.cue.fire(world);
            for _ in 0..BUSY_WRITES {
                replicas.write(1).await?;
                world.sleep(SLOW_SYNC).await;
            }
            // The restart follows before the leader detects the partition, so the `mark` file does
            // not cover this write yet.
            self.start.fire(world);
            replicas.write(LOAD.len_max as usize).await?;
        } else {
            self.start.fire(world);
            world.sleep(self.partition_time).await;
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
            let corrupt = Fault::Corrupt(rng.one_of(Corruption::ALL));
            episodes.push(damage.starts(corrupt, node, time));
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
        |plan| plan.episodes = episodes(plan),
    )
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
    // A fault that shrinking has changed could interrupt the repair.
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
