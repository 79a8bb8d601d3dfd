//! Generation of a swarm's episodes for one seed.

use std::ops::Range;
use std::time::Duration;

use steadfast_base::runtime::NodeId;

use super::aimed::{Aiming, aimed, with_companions};
use super::at_events::{at_events, chains};
use super::at_steps::at_steps;
use super::config::Swarm;
use super::extended::extended;
use super::fault_kind::FaultKind;
use super::sampling::{choose_weighted, log_uniform, one_of, uniform};
use super::sequences::sequences;
use crate::fault::{Episode, Fault, Start, Target};
use crate::plan::key::Key;
use crate::plan::topology::Topology;

/// The generator for one seed. Every value is a keyed hash of the seed, the episode and the
/// value's purpose.
pub(super) struct Generator<'a> {
    pub(super) swarm: &'a Swarm,
    key: Key,
    pub(super) aiming: Aiming,
    pub(super) nodes: Vec<NodeId>,
    /// The maximum fault-free delay, which scales the strength of message faults.
    delay_max: Duration,
}

impl<'a> Generator<'a> {
    pub(super) fn new(swarm: &'a Swarm, seed: u64, topology: &Topology) -> Self {
        let allowed = |node: &NodeId| swarm.nodes.is_empty() || swarm.nodes.contains(node);
        Self {
            swarm,
            key: Key::new(seed, "swarm"),
            aiming: swarm.aiming(seed),
            nodes: topology.ids().filter(allowed).collect(),
            delay_max: topology.delay_max.max(Duration::from_micros(100)),
        }
    }

    pub(super) fn episodes(&self) -> Vec<Episode> {
        let mut episodes = self.basic_episodes();
        episodes.extend(self.slow_disks());
        episodes.extend(at_events(self));
        episodes.extend(sequences(self));
        episodes.extend(extended(self));
        episodes.extend(chains(self));
        episodes.extend(at_steps(self));
        episodes.truncate(Swarm::EPISODES_MAX);
        // Timed episodes come first, by start time, and then triggered ones, by event count.
        episodes.sort_by_key(|episode| match episode.start {
            Start::At(at) => (0, at),
            Start::On { count, .. } => (1, Duration::from_secs(u64::from(count))),
        });
        episodes.extend(aimed(self));
        with_companions(self, episodes)
    }

    pub(super) fn is_calm(&self) -> bool {
        self.part("calm").chance(self.swarm.calm)
    }

    /// Generates the episodes of the configured fault kinds, or none in a calm run.
    fn basic_episodes(&self) -> Vec<Episode> {
        let kinds = self.mixture();
        if kinds.is_empty() || self.nodes.is_empty() || self.is_calm() {
            return Vec::new();
        }
        // The number of episodes is between a quarter of the intensity and twice the intensity.
        let share = 0.25 + 1.75 * self.part("count").unit();
        let count = (self.swarm.intensity * share).round().max(1.0) as u64;
        let mut episodes: Vec<Episode> = Vec::new();
        for index in 0..count.min(Swarm::EPISODES_MAX as u64) {
            let key = self.part("episode").with(index);
            let last = episodes.last();
            let episode = self.episode(key, choose_weighted(key.with_text("kind"), &kinds), last);
            episodes.push(episode);
        }
        episodes
    }

    /// Generates disk stalls and delays, independently of the mix of kinds so that they do
    /// not change it.
    fn slow_disks(&self) -> Vec<Episode> {
        let all = self.part("slow disks");

        if self.nodes.is_empty() {
            return Vec::new();
        }
        let episodes = extra_indexes(all, self.swarm.slow_disks).map(|index| {
            let key = all.with(index);
            let kind = if key.with_text("kind").chance(0.5) {
                FaultKind::Hold
            } else {
                FaultKind::Delay
            };
            Episode {
                fault: self.fault(key.with_text("strength"), kind),
                target: Target::disk(*one_of(key.with_text("target"), &self.nodes)),
                start: self.start(key.with_text("start")),
                duration: self.duration(key),
            }
        });
        episodes.collect()
    }

    /// Returns the key of the random stream with the given label.
    pub(super) fn part(&self, label: &str) -> Key {
        self.key.with_text(label)
    }

    /// Selects a nonempty subset of the allowed kinds, favoring those with higher weights.
    fn mixture(&self) -> Vec<(FaultKind, u32)> {
        let mut kinds = self.swarm.kinds.clone();
        if self.swarm.uniform {
            return kinds;
        }
        let count = 1 + self.part("kinds").below(kinds.len() as u64) as usize;
        // Weighted sampling without replacement (Efraimidis and Spirakis): keep the kinds with the
        // largest `u^(1/weight)`, where `u` is uniform in the unit interval.
        kinds.sort_by(|(left, left_weight), (right, right_weight)| {
            let rank = |kind: FaultKind, weight: u32| {
                let unit = self.part("mixture").with(kind as u64).unit();
                unit.powf(1.0 / f64::from(weight))
            };
            rank(*right, *right_weight).total_cmp(&rank(*left, *left_weight))
        });
        kinds.truncate(count);
        kinds
    }

    /// Generates an episode. A correlated one shares its target and timing with `last`.
    fn episode(&self, key: Key, kind: FaultKind, last: Option<&Episode>) -> Episode {
        let fault = self.fault(key.with_text("strength"), kind);
        let is_correlated = key.with_text("along").chance(self.swarm.correlated);
        if is_correlated
            && let Some(last) = last
            && last.fault.is_on_links() == kind.is_on_links()
        {
            return Episode {
                fault,
                ..last.clone()
            };
        }
        let target = self.target(key.with_text("target"), kind);
        Episode {
            fault,
            target,
            start: self.start(key.with_text("start")),
            duration: self.duration(key),
        }
    }

    /// Samples the duration of an episode, or returns `None` if it never heals.
    pub(super) fn duration(&self, key: Key) -> Option<Duration> {
        let heals = !key.with_text("heals").chance(self.swarm.unhealed);
        heals.then(|| self.length(key))
    }

    pub(super) fn length(&self, key: Key) -> Duration {
        let shortest = self.swarm.shortest;
        let longest = self.swarm.longest;
        log_uniform(key.with_text("length"), shortest, longest)
    }

    /// Samples the start of an episode: a trigger or a time.
    pub(super) fn start(&self, key: Key) -> Start {
        let triggers = &self.swarm.triggers;
        if !triggers.is_empty() && key.chance(self.swarm.triggered) {
            return Start::On {
                event: one_of(key.with(1), triggers).clone(),
                // Favor early occurrences, because there may be few.
                count: 1 + (8.0 * key.with(2).unit().powi(2)) as u32,
            };
        }
        Start::At(self.time(key.with(3)))
    }

    /// Samples a start time for an episode.
    pub(super) fn time(&self, key: Key) -> Duration {
        let span = self.swarm.last.saturating_sub(self.swarm.first);
        self.swarm.first + uniform(key, Duration::ZERO, span)
    }

    /// Samples a target that suits the kind of fault.
    pub(super) fn target(&self, key: Key, kind: FaultKind) -> Target {
        if kind.is_on_links() {
            self.links(key)
        } else {
            self.node(key)
        }
    }

    /// Samples a node target: usually one node, occasionally all, as in a power failure.
    fn node(&self, key: Key) -> Target {
        if key.chance(0.05) && self.swarm.nodes.is_empty() {
            return Target::All;
        }
        Target::Node(*one_of(key.with(1), &self.nodes))
    }

    /// Samples a link target: one link, an isolated node, a one-way or two-way partition,
    /// or the whole network.
    pub(super) fn links(&self, key: Key) -> Target {
        let (left, right) = self.halves(key.with(1));
        if right.is_empty() {
            return Target::All;
        }
        // The traffic could choose a node that the swarm excludes.
        if self.swarm.follows_traffic && self.swarm.nodes.is_empty() {
            match key.with_text("traffic").below(4) {
                0 => return Target::Node(Target::SENDER),
                1 => {
                    return Target::Link {
                        from: Target::SENDER,
                        to: Target::RECEIVER,
                    };
                }
                _ => {}
            }
        }
        // Each value has a probability of 5%.
        match key.below(20) {
            0..=1 => Target::All,
            2..=7 => Target::Node(left[0]),
            8..=12 => Target::Link {
                from: left[0],
                to: right[0],
            },
            13..=16 => Target::Between { left, right },
            _ => Target::OneWay {
                from: left,
                to: right,
            },
        }
    }

    /// Shuffles the nodes and splits them in two. The second group is empty only if there
    /// is a single node.
    fn halves(&self, key: Key) -> (Vec<NodeId>, Vec<NodeId>) {
        let mut left = self.nodes.clone();
        left.sort_by_key(|node| key.with(u64::from(node.0)).bits());
        let upper = left.len().saturating_sub(1) as u64;
        let size = 1 + key.with_text("size").below(upper) as usize;
        let right = left.split_off(size.min(left.len()));
        (left, right)
    }

    /// Samples the parameters of a fault.
    pub(super) fn fault(&self, key: Key, kind: FaultKind) -> Fault {
        kind.sample(key, self.delay_max)
    }
}

/// Samples the indexes of additional episodes: from none to twice the `average`.
pub(super) fn extra_indexes(key: Key, average: f64) -> Range<u64> {
    let count = (2.0 * average * key.unit()).round() as u64;
    0..count.min(Swarm::EPISODES_MAX as u64)
}
