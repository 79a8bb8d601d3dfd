//! The episodes of one round of a shape.

use std::time::Duration;

use steadfast_base::runtime::NodeId;

use super::super::sampling::one_of;
use super::{Shape, Shapes};
use crate::fault::{Aim, Choice, Episode, Fault, FaultKind, Start, Target};
use crate::plan::key::Key;

const CUT: Fault = Fault::Cut { in_flight: true };
const CRASH: Fault = Fault::Crash { wipe_disk: false };

/// It reorders the timestamps of consecutive requests, but is too small to expire a usual lease.
const SKEW: Fault = Fault::ClockOffset { offset_ms: 300 };

/// The largest step of a mix: a day.
const STEP_MAX_MS: i64 = 86_400_000;

const DISK_ERRORS: Fault = Fault::DiskError { probability: 0.5 };

const SPLIT_SEGMENTS: Fault = Fault::SplitSegments {
    delay_max: Duration::from_millis(500),
};

/// The share of a round that its fault lasts. The system recovers in the rest.
const LONG: f64 = 0.75;

/// The same for a fault that a restart follows.
const HALF: f64 = 0.5;

/// The number of moments among which a fault starts. It covers the steps of a typical request.
const STEPS: u64 = 4;

/// The number of times that a bridge restarts in a round.
const RESTARTS: u32 = 3;

#[derive(Clone, Copy)]
pub(super) struct Round<'a> {
    shapes: &'a Shapes<'a>,
    /// The targets in the order of their turns. It is not empty.
    order: &'a [NodeId],
    key: Key,
    index: usize,
    count: usize,
    start: Duration,
    length: Duration,
}

impl<'a> Round<'a> {
    /// Divides the swarm's window into at most `count` rounds.
    pub(super) fn all(
        shapes: &'a Shapes<'a>,
        order: &'a [NodeId],
        key: Key,
        count: u32,
    ) -> impl Iterator<Item = Self> {
        let swarm = shapes.swarm;
        let span = swarm.last.saturating_sub(swarm.first);
        let fitting = span
            .div_duration_f64(swarm.shortest)
            .min(2.0 * swarm.intensity);
        let count = count.min(fitting as u32).max(1);
        let length = span / count;
        // A cluster first needs a leader and some data.
        let delay = (span / 6).min(length / 2).mul_f64(0.7 + 0.3 * key.unit());
        (0..count).map(move |index| Self {
            shapes,
            order,
            key: key.with(index.into()),
            index: index as usize,
            count: count as usize,
            start: swarm.first + delay + length * index,
            length,
        })
    }

    pub(super) fn episodes(self, shape: Shape) -> Vec<Episode> {
        let node = self.node(self.index);
        let on_node = |fault| self.episode(fault, Target::Node(node), LONG);
        match shape {
            Shape::Split => vec![self.split(self.group())],
            Shape::SplitLeader => vec![self.split(vec![self.leader()])],
            Shape::StaleLeader => self.stale_leader(),
            Shape::Flapping => vec![self.flap()],
            Shape::SplitRestart => self.split_and_restart(),
            Shape::Bridge => self.bridge(),
            Shape::Pause => vec![self.amid_work(node, on_node(Fault::Pause))],
            Shape::Failover if self.shapes.has(FaultKind::Crash) => {
                vec![self.amid_work(node, on_node(CRASH))]
            }
            Shape::Failover => vec![self.amid_work(node, on_node(Fault::Kill))],
            Shape::ClientCrash => {
                vec![self.episode(CRASH, Target::Node(node), 0.0)]
            }
            Shape::AllDisks => self.everywhere(self.disk_failure(), HALF),
            Shape::PowerFailure => {
                let mut episodes = vec![self.episode(CRASH, Target::Node(self.leader()), LONG)];
                episodes.extend(self.everywhere(CRASH, 0.0));
                episodes
            }
            Shape::Skew => vec![on_node(SKEW)],
            Shape::Rewind => {
                // Each step replaces the previous one, and more than undoes the time since then.
                let behind = self.length * 2 * (self.index as u32 + 1);
                let offset_ms = -(behind.as_millis() as i64).clamp(1, STEP_MAX_MS);
                self.everywhere(Fault::ClockOffset { offset_ms }, 1.0)
            }
            Shape::Reset => self.everywhere(Fault::Reset, LONG),
            Shape::SplitSegments => self.everywhere(SPLIT_SEGMENTS, 1.0),
            Shape::FailedDisk => self.failed_disks(None),
            Shape::AimedFailedDisk => self.failed_disks(Some(&Choice::Any)),
            Shape::DiskErrors => {
                let errors = self.episode(DISK_ERRORS, Target::Node(node), HALF);
                let end = self.after(self.duration(HALF));
                vec![errors, end.episode(CRASH, Target::Node(node), 0.0)]
            }
        }
    }

    const fn node(self, turn: usize) -> NodeId {
        self.order[turn % self.order.len()]
    }

    /// Returns the busiest node, unless that could be one that the swarm excludes.
    fn leader(self) -> NodeId {
        if self.shapes.swarm.nodes.is_empty() {
            Target::BUSIEST
        } else {
            self.node(self.index)
        }
    }

    /// Returns so many targets that each has a turn in some round, but at most half of the servers.
    fn group(self) -> Vec<NodeId> {
        let turns = self.order.iter().skip(self.index % self.order.len());
        turns
            .step_by(self.count)
            .take(self.shapes.servers.len() / 2)
            .copied()
            .collect()
    }

    fn others(self, group: &[NodeId]) -> Vec<NodeId> {
        let servers = self.shapes.servers.iter().copied();
        servers.filter(|node| !group.contains(node)).collect()
    }

    fn split(self, left: Vec<NodeId>) -> Episode {
        let right = self.others(&left);
        self.episode(CUT, Target::Between { left, right }, LONG)
    }

    /// The majority must remember on disk that it has replaced the separated server.
    fn split_and_restart(self) -> Vec<Episode> {
        let group = self.group();
        let end = self.after(self.duration(LONG).saturating_sub(self.duration(0.0)));
        let others = self
            .others(&group)
            .into_iter()
            .filter(|node| self.order.contains(node));
        let crashes = others.map(|node| end.episode(CRASH, Target::Node(node), 0.0));
        [self.split(group)].into_iter().chain(crashes).collect()
    }

    fn stale_leader(self) -> Vec<Episode> {
        let mut episodes = vec![self.split(vec![self.leader()])];
        if self.shapes.swarm.nodes.is_empty() {
            let right = [&self.shapes.clients[..], &[Target::CLIENTS]].concat();
            let target = Target::Between {
                left: vec![Target::BUSIEST],
                right,
            };
            episodes.push(
                self.after(self.duration(LONG) / 2)
                    .episode(CUT, target, LONG / 2.0),
            );
        }
        episodes
    }

    fn flap(self) -> Episode {
        let node = *one_of(self.key.with_text("node"), self.order);
        let (left, right) = (vec![node], self.others(&[node]));
        let target = match self.key.with_text("direction").below(4) {
            0 => Target::OneWay {
                from: left,
                to: right,
            },
            // A selected host stays on the first side, which would leave the second empty.
            1 if self.shapes.servers.contains(&node) => Target::OneWay {
                from: right,
                to: left,
            },
            _ => Target::Between { left, right },
        };
        // The message of the moment still arrives, so a broadcast reaches only some peers.
        self.amid_work(
            node,
            self.episode(Fault::Cut { in_flight: false }, target, LONG),
        )
    }

    /// Both sides compete for the votes of the bridge, which must not forget them in a restart.
    fn bridge(self) -> Vec<Episode> {
        let bridge = self.node(self.index);
        let mut left =
            Vec::from_iter((1..self.order.len()).map(|turn| self.node(self.index + turn)));
        let right = left.split_off(left.len() / 2);
        let mut episodes = vec![self.episode(CUT, Target::Between { left, right }, LONG)];
        if self.shapes.has(FaultKind::Crash) {
            episodes.extend((1..=RESTARTS).map(|restart| {
                let later = self.after(self.duration(LONG) * restart / (RESTARTS + 1));
                later.amid_work(bridge, later.episode(CRASH, Target::Node(bridge), 0.0))
            }));
        }
        episodes
    }

    /// Failed writes and failed syncs take turns.
    fn disk_failure(self) -> Fault {
        let has = |kind| self.shapes.has(kind);
        let fails_writes = has(FaultKind::FailedWrite)
            && (self.index.is_multiple_of(2) || !has(FaultKind::FailedSync));
        if fails_writes {
            Fault::FailedWrite
        } else {
            Fault::FailedSync
        }
    }

    /// Each group has two rounds: one for its writes, and one for its syncs.
    fn failed_disks(self, moment: Option<&Choice>) -> Vec<Episode> {
        let turns = self.order.iter().skip(self.index / 2 % self.order.len());
        let episodes = turns.step_by(self.count.div_ceil(2)).map(|node| {
            let episode = self.episode(self.disk_failure(), Target::Node(*node), HALF);
            match moment {
                Some(moment) => self.aim(*node, moment.clone(), episode),
                None => episode,
            }
        });
        episodes.collect()
    }

    fn everywhere(self, fault: Fault, share: f64) -> Vec<Episode> {
        if self.shapes.swarm.nodes.is_empty() && self.shapes.clients.is_empty() {
            return vec![self.episode(fault, Target::All, share)];
        }
        let targets = self.order.iter().copied().map(Target::Node);
        targets
            .map(|target| self.episode(fault, target, share))
            .collect()
    }

    /// Delays an episode until one of the node's next moments. At a random time, most nodes are idle.
    fn amid_work(self, node: NodeId, episode: Episode) -> Episode {
        let step = 1 + self.key.with_text("step").below(STEPS) as u32;
        self.aim(node, Choice::Nth(step), episode)
    }

    fn aim(self, node: NodeId, moment: Choice, mut episode: Episode) -> Episode {
        let window = self.start..self.after(self.length.mul_f64(LONG)).start;
        let has_moments = self.shapes.swarm.aims() && Target::Node(node).selector().is_none();
        if has_moments && !window.is_empty() {
            episode.start = Aim {
                node,
                window,
                moment,
            }
            .to_start();
        }
        episode
    }

    fn after(self, delay: Duration) -> Self {
        Self {
            start: (self.start + delay)
                .min(self.shapes.swarm.last)
                .max(self.start),
            key: self.key.with(delay.as_nanos() as u64),
            ..self
        }
    }

    fn duration(self, share: f64) -> Duration {
        let swarm = self.shapes.swarm;
        self.length
            .mul_f64(share)
            .min(swarm.longest)
            .max(swarm.shortest)
    }

    /// Returns an episode that lasts for a share of the round, within the swarm's lengths.
    fn episode(self, fault: Fault, target: Target, share: f64) -> Episode {
        Episode {
            fault,
            target,
            start: Start::At(self.start),
            duration: Some(self.duration(share)),
        }
    }
}
