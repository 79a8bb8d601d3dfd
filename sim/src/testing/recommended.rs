//! The faults of [`Test::recommended_faults`], which `run_actor` and upgrades have by default.

use std::time::Duration;

use super::Test;
use crate::fault::FaultKind::{Cut, Pause};
use crate::fault::swarm::{Holder, Takeover};
use crate::fault::{Episode, Fault, FaultKind, Start, Swarm};
use crate::plan::{Key, Plan};
use crate::run::runtime::supports_clock_faults;

/// The default duration, unless the session TTL is above its default of 10 s.
pub(super) const DURATION: Duration = Duration::from_secs(60);

/// The number of TTLs in a run: four for the faults, and two for the last failover.
const TTLS: u32 = 6;

/// The clock drift that Steadfast's leases tolerate, and the most that NTP corrects.
const LEASE_DRIFT_PPM: i64 = 40_000;
const NTP_DRIFT_PPM: i64 = 500;

/// The last of every so many seeds has only takeovers.
const PERIOD: u64 = 4;

/// The first takeover of those seeds, in turn.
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

/// The origin of a test's recommended faults.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Recommendation {
    #[default]
    None,
    /// They apply unless the test chooses its own random faults.
    #[cfg(feature = "library")]
    Default,
    Requested,
}

/// The properties of a test that determine its recommended faults.
#[derive(Clone, Copy)]
pub(super) struct Recommended {
    /// The session TTL, if the test runs a system with a store.
    pub(super) ttl: Option<Duration>,
    /// Whether the workload is known to last for most of the duration.
    pub(super) is_workload_spread: bool,
}

impl Recommended {
    pub(super) fn default_duration(self) -> Duration {
        DURATION.max(self.ttl.unwrap_or_default() * TTLS)
    }

    /// Returns the longest time for which a takeover suspends a node in a run of this duration.
    pub(super) fn reach(duration: Duration) -> Duration {
        faults_end(duration) - duration / 12
    }

    pub(super) fn episodes(self, plan: &Plan) -> Vec<Episode> {
        let duration = plan.limits.safety;
        let mut episodes = if plan.seed % PERIOD == PERIOD - 1 {
            self.takeovers(plan)
        } else {
            self.mix(plan)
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

    /// Returns a shape, a solo or a random mix.
    fn mix(self, plan: &Plan) -> Vec<Episode> {
        use FaultKind::{Kill, Reset, Stop, StoreErrors};
        let scales: &[u32] = match self.ttl {
            _ if self.is_workload_spread => &[1],
            Some(_) => &SYSTEM_SCALES,
            None => &PROGRAM_SCALES,
        };
        let index = Key::new(plan.seed, "scale").below(scales.len() as u64);
        let mut kinds = vec![Stop, Stop, Kill, Reset];
        kinds.extend(self.ttl.map(|_| StoreErrors));
        let swarm = swarm(plan.limits.safety / scales[index as usize], &kinds);
        // The swarm assigns its turns to consecutive seeds.
        swarm.draw_for_test(plan.seed - plan.seed / PERIOD, &plan.topology)
    }

    /// Returns successive takeovers. The first starts early, so that a short workload sees its end.
    fn takeovers(self, plan: &Plan) -> Vec<Episode> {
        let duration = plan.limits.safety;
        let turn = (plan.seed / PERIOD) as usize;
        let divisor = UNKNOWN_TIMEOUTS[turn % UNKNOWN_TIMEOUTS.len()];
        let timeout = match self.ttl {
            // A system can also have longer sessions, and timeouts of its own.
            Some(ttl) if divisor != DIVISOR_MIN => ttl,
            Some(_) | None => duration / divisor,
        };
        let span = timeout.min(duration / 6) / 2;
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
    /// Adds random faults of the kinds that a correct program must survive. Start with this call, and
    /// use [`swarm`](Self::swarm) to choose the faults yourself or to add others.
    ///
    /// ```
    /// let test = steadfast_sim::test("recommended").seeds(0..3);
    /// test.recommended_faults().run(|_world| async { Ok(()) });
    /// ```
    ///
    /// | Target | Faults |
    /// |---|---|
    /// | Network | All message faults, partitions and connection resets |
    /// | Nodes | Crashes, kills, pauses, slowdowns, graceful stops and rolling restarts |
    /// | Disks | Stalls, delays and torn writes, but no errors and no loss of synced data |
    /// | Clocks (on Linux) | Steps of the wall clock of up to a minute, and a drift of up to 0.05% |
    /// | A [system](Self::system) with a store | Also store errors, and a drift of up to 4% |
    ///
    /// # Timing
    ///
    /// The [duration](Self::duration) defaults to 60 s, or to six times the `session_ttl` if that is
    /// longer. The body may then take up to three times as long, so that faults cannot make it miss
    /// its deadline. All faults end within the first two thirds of the duration: check for recovery
    /// after that, for example in [`settle`](Self::settle). Every crashed node returns, which can hide a
    /// missing failover. To test that, also schedule a [`crash`](Self::crash) that outlasts the check.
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
}
