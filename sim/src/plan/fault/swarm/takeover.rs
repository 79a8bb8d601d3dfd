//! Faults that outlast a timeout, so that another node takes over from a holder that is still alive.
//!
//! A fault at a random time rarely hits a critical section, so these follow the event of an
//! acquisition. A program without that event never has the fault, however short its timeouts are.

use std::ops::Range;
use std::time::Duration;

use super::config::Swarm;
use super::fault_kind::FaultKind::{self, Cut, Hold, Pause};
use super::generator::Generator;
use super::sampling::{log_uniform, one_of};
use crate::plan::fault::{Episode, Start, Target, Timing, Trigger};
use crate::plan::key::Key;
use crate::plan::topology::Topology;

/// The kinds that keep a node from renewing its session, but leave it running.
const SUSPENDING: [FaultKind; 3] = [Pause, Cut, Hold];

/// The range of a fault's length, relative to the timeout. A lease lasts for a tenth longer than its TTL.
const LENGTH: Range<f64> = 1.25..1.5;

/// The additional time in which the store may have to elect a leader.
const ELECTION: Duration = Duration::from_secs(1);

/// The range of the time from the acquisition of a lock to a fault within its critical section.
const SECTION: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(300);

/// One seed in this many has a takeover in addition to the swarm's other faults.
const PERIOD: u64 = 4;

/// The victims of those seeds, in turn.
const TURNS: [(Holder, FaultKind); 6] = [
    (Holder::LatestLock, Pause),
    (Holder::Leadership, Pause),
    (Holder::LatestLock, Pause),
    (Holder::Leadership, Cut),
    (Holder::FirstLock, Pause),
    (Holder::LatestLock, Cut),
];

/// The node that a takeover suspends.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Holder {
    /// A node that has just acquired a lock.
    LatestLock,
    /// The first to acquire a lock, which it may hold for good.
    FirstLock,
    /// The first leader of an election.
    Leadership,
    /// The first to register a name.
    Name,
    /// Any node, since the simulator does not see all roles.
    Unknown,
}

/// The parameters of one such fault.
pub(crate) struct Takeover {
    pub(crate) holder: Holder,
    /// The preferred kind.
    pub(crate) kind: FaultKind,
    pub(crate) timeout: Duration,
    /// The times at which it may start.
    pub(crate) window: Range<Duration>,
}

impl Takeover {
    /// Returns the greatest length for a timeout.
    pub(crate) fn longest(timeout: Duration) -> Duration {
        timeout.mul_f64(LENGTH.end) + ELECTION
    }

    /// Returns the episode, unless the swarm has no suitable kind or node.
    pub(crate) fn episode(&self, swarm: &Swarm, topology: &Topology, key: Key) -> Option<Episode> {
        let generator = Generator::new(swarm, key.bits(), topology);
        let mut kinds = [self.kind].into_iter().chain(SUSPENDING);
        let kind = kinds.find(|kind| swarm.has(*kind) && !generator.nodes.is_empty())?;
        let start = self.start(key);
        let node = if matches!(start, Start::On { .. }) && swarm.nodes.is_empty() {
            Target::EVENT_NODE
        } else {
            *one_of(key.with_text("node"), &generator.nodes)
        };
        let factor = LENGTH.start + (LENGTH.end - LENGTH.start) * key.with_text("length").unit();
        Some(Episode {
            fault: generator.fault(key.with_text("strength"), kind),
            target: Target::Node(node),
            start,
            duration: Some(self.timeout.mul_f64(factor) + ELECTION),
        })
    }

    fn start(&self, key: Key) -> Start {
        let Range { start, end } = self.window;
        // The rest of the window is left for the event.
        let at = start + (end - start).mul_f64(0.1 + 0.5 * key.with_text("start").unit());
        let section = log_uniform(key.with_text("delay"), SECTION.start, SECTION.end);
        let (event, first, delay) = match self.holder {
            Holder::LatestLock => ("coordination.lock.acquired", at, section),
            Holder::FirstLock => ("coordination.lock.acquired", Duration::ZERO, at),
            Holder::Leadership => ("coordination.election.elected", Duration::ZERO, at),
            Holder::Name => ("registry.registered", Duration::ZERO, at),
            Holder::Unknown => return Start::At(at),
        };
        let window = first..end.saturating_sub(delay);
        let event = Trigger::timed(event, &Timing { window, delay });
        Start::On { event, count: 1 }
    }
}

impl Swarm {
    /// Returns whether the default lengths of a test depend on its session TTL.
    pub(crate) fn follows_ttl(&self) -> bool {
        self.has_default_lengths && !self.uniform && self.suspends()
    }

    fn suspends(&self) -> bool {
        SUSPENDING.into_iter().any(|kind| self.has(kind))
    }

    /// Returns the longest time for which the swarm can suspend a node in a test with this TTL and
    /// duration, or `None` if it has no such kind. If `is_fixed` is `false`, the duration can grow.
    pub(crate) fn reach(
        &self,
        ttl: Option<Duration>,
        duration: Duration,
        is_fixed: bool,
    ) -> Option<Duration> {
        let limit = is_fixed.then_some(duration);
        let fitting = ttl.filter(|ttl| self.takeover_window(*ttl, limit).is_some());
        let longest = self.longest.min(duration.saturating_sub(self.first));
        (self.suspends()).then(|| fitting.map_or(longest, Takeover::longest))
    }

    /// Returns the times at which a takeover can start, so that the run still shows its effects.
    fn takeover_window(
        &self,
        ttl: Duration,
        duration: Option<Duration>,
    ) -> Option<Range<Duration>> {
        let middle = self.first + self.last.saturating_sub(self.first) / 2;
        let needed = Takeover::longest(ttl) + ttl / 5;
        let end = duration.map_or(middle, |duration| {
            middle.min(duration.saturating_sub(needed))
        });
        (self.follows_ttl() && self.first < end).then_some(self.first..end)
    }

    /// Returns the takeover of a seed that has one, and a duration that suffices for it. `duration` is
    /// the one that the test has set.
    pub(crate) fn takeover(
        &self,
        seed: u64,
        topology: &Topology,
        ttl: Duration,
        duration: Option<Duration>,
    ) -> Option<(Episode, Duration)> {
        let is_due = seed % PERIOD == 1 && !Generator::new(self, seed, topology).is_calm();
        let window = self.takeover_window(ttl, duration).filter(|_| is_due)?;
        let end = window.end + Takeover::longest(ttl) + ttl / 2;
        let (holder, kind) = TURNS[(seed / PERIOD) as usize % TURNS.len()];
        let takeover = Takeover {
            holder,
            kind,
            timeout: ttl,
            window,
        };
        let episode = takeover.episode(self, topology, Key::new(seed, "takeover"))?;
        Some((episode, duration.unwrap_or(end)))
    }
}
