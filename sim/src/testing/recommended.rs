//! The faults of [`Test::recommended_faults`], which a test has unless it names others.

use std::time::Duration;

use steadfast_base::runtime::NodeId;

use super::Test;
use super::rehearsal::Rehearsal;
use crate::fault::FaultKind::{Cut, Pause};
use crate::fault::swarm::{Holder, Takeover};
use crate::fault::{Episode, Fault, FaultKind, Start, Swarm, Target};
use crate::plan::{Key, Plan};
use crate::run::runtime::{nanoseconds, supports_clock_faults};

/// The default duration, unless the session TTL is above its default of 10 s.
pub(super) const DURATION: Duration = Duration::from_secs(60);

/// The number of TTLs in a run: four for the faults, and two for the last failover.
const TTLS: u32 = 6;

/// The clock drift that Steadfast's leases tolerate, and the most that NTP corrects.
const LEASE_DRIFT_PPM: i64 = 40_000;
const NTP_DRIFT_PPM: i64 = 500;

/// The kind of faults that a seed has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    /// A shape, a solo or a random mix of the swarm.
    Mix,
    /// Only pauses and partitions that outlast a timeout.
    Takeovers,
    /// One crash. Any further fault could restart the peer that it has left waiting.
    PowerFailure,
    /// Crashes of a minority of replicas, which stay down.
    LostReplicas,
}

/// The turns of consecutive seeds. A test with a few seeds gets mostly mixes.
const CYCLE: [Turn; 16] = {
    use Turn::{LostReplicas, Mix, PowerFailure, Takeovers};
    [
        Mix,
        Mix,
        Mix,
        Takeovers,
        Mix,
        PowerFailure,
        Mix,
        Takeovers,
        Mix,
        LostReplicas,
        Mix,
        Takeovers,
        Mix,
        PowerFailure,
        Mix,
        Takeovers,
    ]
};

/// Returns the turn of a seed, and the number of lower seeds that have the same.
fn turn_of(seed: u64) -> (Turn, u64) {
    let length = CYCLE.len() as u64;
    let (cycles, position) = (seed / length, (seed % length) as usize);
    let turn = CYCLE[position];
    let count = |turns: &[Turn]| turns.iter().filter(|other| **other == turn).count() as u64;
    (turn, cycles * count(&CYCLE) + count(&CYCLE[..position]))
}

/// The lengths of a single power failure, as divisors of the duration.
const OUTAGES: [u32; 4] = [600, 60, 12, 4];

/// The shortest window for the starts of faults. A shorter workload is over before its first packet
/// has arrived.
const WINDOW_MIN: Duration = Duration::from_micros(100);

/// The first takeover of each seed that has them, in turn.
const TAKEOVERS: [(Holder, FaultKind); 8] = [
    (Holder::LatestLock, Pause),
    (Holder::Leadership, Pause),
    (Holder::Unknown, Cut),
    (Holder::Unknown, Pause),
    (Holder::LatestLock, Pause),
    (Holder::Leadership, Cut),
    (Holder::FirstLock, Pause),
    (Holder::Name, Cut),
];

/// The maximum number of takeovers in a run.
const ROUNDS: u32 = 4;

/// The timeouts that takeovers outlast if the real ones are unknown, as divisors of the duration.
const UNKNOWN_TIMEOUTS: [u32; 5] = [12, 6, 30, 120, DIVISOR_MIN];
const DIVISOR_MIN: u32 = 3;

/// The divisors of the faults' window and lengths, since a workload may end long before the duration.
/// That of a program can also be brief, because it need not wait for a cluster to form.
const SYSTEM_SCALES: [u32; 5] = [1, 1, 2, 4, 4];
const PROGRAM_SCALES: [u32; 7] = [1, 2, 4, 4, 8, 16, 128];

/// Whether a test has the recommended faults.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Recommendation {
    /// They apply unless the test names a fault, or takes a snapshot.
    #[default]
    Default,
    Requested,
    None,
}

/// Nodes that run the same code, so that the others should take over for a minority.
#[derive(Clone)]
pub(super) struct Replicas {
    pub(super) nodes: Vec<NodeId>,
    /// Whether they run a system, in which case the test may depend on particular ones.
    pub(super) is_system: bool,
}

/// The properties of a test that determine its recommended faults.
#[derive(Clone)]
pub(super) struct Recommended {
    /// The session TTL, if the test runs a system with a store.
    pub(super) ttl: Option<Duration>,
    /// Whether the workload is known to last for most of the duration.
    pub(super) is_workload_spread: bool,
    /// Whether a run ends with its workload.
    pub(super) ends_early: bool,
    pub(super) replicas: Vec<Replicas>,
}

impl Recommended {
    pub(super) fn default_duration(&self) -> Duration {
        DURATION.max(self.ttl.unwrap_or_default() * TTLS)
    }

    /// Returns the longest time for which a takeover suspends a node in a run of this duration.
    pub(super) fn reach(duration: Duration) -> Duration {
        faults_end(duration) - duration / 12
    }

    pub(super) fn episodes(&self, plan: &Plan, rehearsal: &Rehearsal) -> Vec<Episode> {
        let duration = plan.limits.safety;
        let last_start = self.last_start(plan, rehearsal);
        let mut episodes = match turn_of(plan.seed) {
            (Turn::Mix, number) => self.mix(plan, number, last_start),
            (Turn::Takeovers, number) => self.takeovers(plan, number, last_start),
            (Turn::PowerFailure, number) => vec![power_failure(plan, number, last_start)],
            (Turn::LostReplicas, number) => self
                .lost_replicas(plan, number, last_start, rehearsal)
                .unwrap_or_else(|| vec![power_failure(plan, number, last_start)]),
        };
        let drift_max = self.ttl.map_or(NTP_DRIFT_PPM, |_| LEASE_DRIFT_PPM);
        bound_clocks(&mut episodes, drift_max, supports_clock_faults());
        episodes.retain_mut(|episode| {
            if let Fault::ClockOffset { offset_ms } = &mut episode.fault {
                let step_max = DURATION.as_millis() as i64;
                *offset_ms = (*offset_ms).clamp(-step_max, step_max);
            }
            let start = match (&episode.start, episode.start.timing()) {
                (Start::At(at), _) => *at,
                (Start::On { .. }, Some(timing)) => timing.window.end + timing.delay,
                // An aimed episode starts within the swarm's window.
                (Start::On { .. }, None) => duration / 2,
            };
            let left = faults_end(duration).saturating_sub(start);
            episode.duration = episode.duration.min(Some(left));
            !left.is_zero()
        });
        episodes
    }

    /// Returns the latest time at which a fault starts.
    fn last_start(&self, plan: &Plan, rehearsal: &Rehearsal) -> Duration {
        let half = plan.limits.safety / 2;
        // If the run outlasts the workload, the nodes may have work of their own after it.
        let follows_workload = self.ends_early || Key::new(plan.seed, "fit").below(2) == 0;
        match rehearsal.workload_end {
            Some(end) if follows_workload => end.max(WINDOW_MIN).min(half),
            Some(_) | None => half,
        }
    }

    /// Returns the crashes of a minority of replicas, unless the test can do without none.
    fn lost_replicas(
        &self,
        plan: &Plan,
        number: u64,
        last_start: Duration,
        rehearsal: &Rehearsal,
    ) -> Option<Vec<Episode>> {
        // Together with the test's own faults, these could take away the majority for good.
        if self.replicas.is_empty() || !plan.episodes.is_empty() {
            return None;
        }
        let groups = self.replicas.len() as u64;
        let (group, round) = (&self.replicas[(number % groups) as usize], number / groups);
        let mut candidates = group.nodes.clone();
        if group.is_system {
            let used = rehearsal.used_nodes.as_ref()?;
            candidates.retain(|node| !used.contains(node));
        }
        let first = round.checked_rem(candidates.len() as u64)?;
        candidates.rotate_left(first as usize);
        candidates.truncate((group.nodes.len() - 1) / 2);
        let crash = |node: NodeId| {
            let key = Key::new(plan.seed, "lost replica").with(node.0.into());
            Episode {
                fault: CRASH,
                target: Target::Node(node),
                // Early, so that the workload has something left to do.
                start: Start::At(time_before(last_start / 2, key)),
                duration: None,
            }
        };
        Some(candidates.into_iter().map(crash).collect())
    }

    fn mix(&self, plan: &Plan, number: u64, last_start: Duration) -> Vec<Episode> {
        use FaultKind::{Kill, Reset, SplitSegments, Stop, StoreErrors};
        let scales: &[u32] = match self.ttl {
            _ if self.is_workload_spread => &[1],
            Some(_) => &SYSTEM_SCALES,
            None => &PROGRAM_SCALES,
        };
        let index = Key::new(plan.seed, "scale").below(scales.len() as u64);
        let mut kinds = vec![Stop, Stop, Kill, Reset, SplitSegments];
        kinds.extend(self.ttl.map(|_| StoreErrors));
        let scaled = plan.limits.safety / scales[index as usize];
        let swarm = swarm(scaled, &kinds).between(Duration::ZERO, last_start.min(scaled / 2));
        // The swarm assigns its turns to consecutive seeds.
        swarm.draw_for_test(number, &plan.topology)
    }

    /// Returns successive takeovers. The first starts early, so that a short workload sees its end.
    fn takeovers(&self, plan: &Plan, number: u64, last_start: Duration) -> Vec<Episode> {
        let duration = plan.limits.safety;
        let turn = number as usize;
        let divisor = UNKNOWN_TIMEOUTS[turn % UNKNOWN_TIMEOUTS.len()];
        let timeout = match self.ttl {
            // A system can also have longer sessions, and timeouts of its own.
            Some(ttl) if divisor != DIVISOR_MIN => ttl,
            Some(_) | None => duration / divisor,
        };
        let span = (timeout.min(duration / 6) / 2).min(last_start);
        let swarm = swarm(duration, &[]);
        let mut episodes = Vec::new();
        for round in 0..ROUNDS {
            let start = (span + Takeover::longest(timeout)) * round;
            if round > 0 && start + Takeover::longest(timeout) > faults_end(duration) {
                break;
            }
            let (holder, kind) = TAKEOVERS[(turn + round as usize) % TAKEOVERS.len()];
            let holder = match (self.ttl, round, holder) {
                (Some(_), 0, _) | (Some(_), _, Holder::LatestLock) => holder,
                // The first holders have been replaced.
                _ => Holder::Unknown,
            };
            let takeover = Takeover {
                holder,
                kind,
                timeout,
                window: start..start + span,
            };
            let key = Key::new(plan.seed, "takeover").with(round.into());
            episodes.extend(takeover.episode(&swarm, &plan.topology, key));
        }
        episodes
    }
}

const CRASH: Fault = Fault::Crash { wipe_disk: false };

/// Returns a random time before `end`.
fn time_before(end: Duration, key: Key) -> Duration {
    Duration::from_nanos(key.below(nanoseconds(end).max(1)))
}

/// Returns a crash of one node. The nodes take turns.
fn power_failure(plan: &Plan, number: u64, last_start: Duration) -> Episode {
    let node = NodeId(1 + (number % u64::from(plan.topology.nodes)) as u32);
    let start = time_before(last_start, Key::new(plan.seed, "power failure"));
    let index = Key::new(plan.seed, "outage").below(OUTAGES.len() as u64);
    let length = plan.limits.safety / OUTAGES[index as usize];
    Episode::during(CRASH, Target::Node(node), start..start + length)
}

/// Returns the time by which all faults have ended.
fn faults_end(duration: Duration) -> Duration {
    duration * 2 / 3
}

/// Returns faults that start in the first half of `duration`, so that later calls observe their effects.
fn swarm(duration: Duration, extended: &[FaultKind]) -> Swarm {
    Swarm::of(FaultKind::MESSAGES)
        .and(FaultKind::NODES)
        .and(FaultKind::CLOCKS)
        .and(&[FaultKind::TornTail])
        .weight(FaultKind::Crash, 3)
        .intensity(4.0)
        .slow_disks(0.5)
        .extended(2.0, extended)
        .between(Duration::ZERO, duration / 2)
        .lengths(duration / 120, duration / 3)
}

/// Adds the default faults of an upgrade. Its restarts already give its runs a shape.
#[cfg(feature = "library")]
pub(super) fn add_upgrade_faults(plan: &mut Plan) {
    use FaultKind::{Kill, Stop, StoreErrors};
    let swarm = swarm(plan.limits.safety, &[Stop, Stop, Kill, StoreErrors]);
    let mut episodes = swarm.draw(plan.seed, &plan.topology);
    bound_clocks(&mut episodes, LEASE_DRIFT_PPM, supports_clock_faults());
    plan.episodes.extend(episodes);
}

/// Clock faults are drawn even if they are unsupported, so that a seed has the same other faults on
/// every platform.
pub(super) fn bound_clocks(episodes: &mut Vec<Episode>, drift_max: i64, is_supported: bool) {
    episodes.retain(|episode| is_supported || !episode.fault.is_clock());
    for episode in episodes {
        if let Fault::ClockDrift { rate_ppm } = &mut episode.fault {
            *rate_ppm = (*rate_ppm).clamp(-drift_max, drift_max);
        }
    }
}

impl Test {
    /// Adds random faults of the kinds that a correct program must survive.
    ///
    /// A test that names no fault has them without this call, unless it takes a snapshot or has
    /// [`no_faults`](Self::no_faults). Call it to add them to the faults that the test schedules, calls
    /// or draws from a [`swarm`](Self::swarm).
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// let secs = Duration::from_secs;
    /// let test = steadfast_sim::test("recommended").seeds(0..3).crash("n2", secs(1)..secs(2));
    /// test.recommended_faults().run(|_world| async { Ok(()) });
    /// ```
    ///
    /// | Target | Faults |
    /// |---|---|
    /// | Network | All message faults, partitions, connection resets and split TCP segments |
    /// | Nodes | Crashes, kills, pauses, slowdowns, graceful stops and rolling restarts |
    /// | Disks | Stalls, delays and torn writes, but no errors and no loss of synced data |
    /// | Clocks (on Linux) | Steps of the wall clock of up to a minute, and a drift of up to 0.05% |
    /// | A [system](Self::system) with a store | Also store errors, and a drift of up to 4% |
    ///
    /// # Timing
    ///
    /// The [duration](Self::duration) defaults to 60 s, or to six times the `session_ttl` if that is
    /// longer. The body may then take up to three times as long, so that faults cannot make it miss
    /// its deadline. The faults end within the first two thirds of the duration: check for recovery
    /// after that, for example in [`settle`](Self::settle).
    ///
    /// The test first runs once without these faults, to see when its body and its clients end. The
    /// faults then start before that time. If the run continues after it, that holds for half of the seeds.
    /// If that run fails, seed 0 repeats it.
    ///
    /// One seed in eight has just one power failure, of each node in turn. One in sixteen crashes a
    /// minority of *replicas*, which stay down until the workload has ended. Replicas are three or more
    /// [hosts](Self::host) that run the same `async fn`, or the nodes of a [system](Self::system) with a
    /// store, except those that the test passes to `World::system`. If the test needs every one of
    /// them, as with shards, add `.allow_site("missed failover")`.
    ///
    /// Every fourth seed pauses or partitions a node for longer than the `session_ttl`, often while it
    /// holds a lock, a leadership or a name. Keep the workload running for at least 25 s to observe the
    /// result. Without a known TTL, or with one above 60 s, these faults last from 2 s to 30 s. The other
    /// seeds have their faults at several time scales, so that they also hit a short workload.
    ///
    /// To read the TTL, the test calls the function of `system` once per node outside the simulation.
    pub const fn recommended_faults(mut self) -> Self {
        self.settings.recommendation = Recommendation::Requested;
        self
    }

    /// Turns off the [recommended faults](Self::recommended_faults). Faults that the test names
    /// remain.
    pub const fn no_faults(mut self) -> Self {
        self.settings.recommendation = Recommendation::None;
        self
    }
}
