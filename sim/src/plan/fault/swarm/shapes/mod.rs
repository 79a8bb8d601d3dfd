//! Seeds with a *shape*: one simple, strong pattern of faults, repeated in rounds.
//!
//! In a random mix, faults are short, overlap and cut off the clients, so a cluster rarely completes
//! a failover while its old leader still serves. This file assigns the shapes to seeds, and `round`
//! generates their episodes.

mod round;
#[cfg(test)]
mod tests;

use steadfast_base::runtime::NodeId;

use self::round::Round;
use super::config::Swarm;
use super::fault_kind::FaultKind;
use crate::fault::{Episode, Target};
use crate::plan::key::Key;
use crate::plan::topology::Topology;

/// The faults of one round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// Each server in turn is separated from the others. The clients reach both sides.
    Split,
    /// The same for the busiest server, which is probably the leader.
    SplitLeader,
    /// The same, and the clients then lose the next busiest, so that they may return to the first.
    StaleLeader,
    /// The same for a random server, in the middle of its work, and sometimes in one direction.
    Flapping,
    /// Each server in turn is separated, and the others restart just before it returns.
    SplitRestart,
    /// Two servers are separated, while a third one reaches both and restarts.
    Bridge,
    /// Each node in turn is paused in the middle of its work.
    Pause,
    /// Each server in turn goes down in the middle of its work.
    Failover,
    /// The machine of each client in turn crashes. If it is idle, its servers get no reset.
    ClientCrash,
    /// All servers lose power, and the busiest returns last, so the disks of its followers decide.
    PowerFailure,
    /// The wall clock of each server in turn is slightly ahead.
    Skew,
    /// The wall clocks of all servers step back repeatedly, so that no deadline on them is reached.
    Rewind,
    /// Connections are reset.
    Reset,
    /// TCP segments are split on all links. A random episode often misses a short exchange.
    SplitSegments,
    /// The writes or the syncs of each server in turn fail until it crashes.
    FailedDisk,
    /// The same from a moment of any kind, to reach the errors of rare operations.
    AimedFailedDisk,
    /// The same for all servers at once, so that no replica can make up for an ignored error.
    AllDisks,
    /// Some disk operations of each server in turn fail, so that a retry can succeed. Then it crashes.
    DiskErrors,
}

/// The number of seeds after which [`TURNS`] repeats.
const CYCLE: u64 = 40;

/// A seed of the cycle, its shape and the number of rounds. The first entry that a swarm permits
/// applies. This is a table, so that the 20 default seeds of a test file have every kind of fault.
const TURNS: [(u64, Shape, u32); 23] = [
    (3, Shape::Split, 3),
    (5, Shape::Pause, 4),
    (6, Shape::PowerFailure, 3),
    (7, Shape::Flapping, 10),
    (8, Shape::ClientCrash, 5),
    (8, Shape::Rewind, 10),
    (9, Shape::FailedDisk, 6),
    (10, Shape::SplitLeader, 3),
    (11, Shape::Pause, 3),
    (12, Shape::StaleLeader, 1),
    (13, Shape::Reset, 3),
    (13, Shape::Rewind, 10),
    (14, Shape::Skew, 3),
    (15, Shape::Bridge, 3),
    (16, Shape::SplitRestart, 3),
    (17, Shape::Failover, 5),
    (17, Shape::AimedFailedDisk, 6),
    (18, Shape::Pause, 5),
    (19, Shape::DiskErrors, 3),
    (19, Shape::AllDisks, 4),
    (21, Shape::SplitSegments, 8),
    (28, Shape::Rewind, 10),
    (29, Shape::AimedFailedDisk, 6),
];

/// The faults of a seed.
#[derive(Debug)]
pub enum Turn {
    /// The episodes of its shape.
    Shaped(Vec<Episode>),
    /// A random mix, like this number of lower seeds.
    Mixed(u64),
}

/// The shapes within a swarm's kinds, nodes, window and lengths.
#[derive(Debug)]
pub struct Shapes<'a> {
    swarm: &'a Swarm,
    /// The nodes and selectors that may get faults.
    targets: Vec<NodeId>,
    servers: Vec<NodeId>,
    clients: Vec<NodeId>,
    has_large_steps: bool,
}

impl<'a> Shapes<'a> {
    /// Creates the shapes for a topology whose nodes after the first `servers` are clients.
    #[must_use]
    pub fn new(swarm: &'a Swarm, topology: &Topology, servers: u32) -> Self {
        let is_allowed = |node: &NodeId| swarm.nodes.is_empty() || swarm.nodes.contains(node);
        let selectors = swarm
            .nodes
            .iter()
            .filter_map(|node| Target::Node(*node).selector());
        let (servers, clients) = topology.ids().partition(|node| node.0 <= servers);
        Self {
            swarm,
            targets: topology.ids().filter(is_allowed).chain(selectors).collect(),
            servers,
            clients,
            has_large_steps: true,
        }
    }

    /// Sets whether a wall clock may be off by more than a slight skew. Defaults to `true`.
    #[must_use]
    pub const fn large_steps(mut self, are_allowed: bool) -> Self {
        self.has_large_steps = are_allowed;
        self
    }

    /// Returns the faults of a seed.
    #[must_use]
    pub fn turn(&self, seed: u64) -> Turn {
        let Some((shape, rounds)) = self.shape_of(seed) else {
            let is_mixed = |seed: &u64| self.shape_of(*seed).is_none();
            let mixed = |end: u64| (0..end).filter(is_mixed).count() as u64;
            return Turn::Mixed(seed / CYCLE * mixed(CYCLE) + mixed(seed % CYCLE));
        };
        let key = Key::new(seed, "shape");
        let mut order = self.targets_of(shape);
        order.sort_by_key(|node| key.with_text("order").with(node.0.into()).bits());
        let rounds = Round::all(self, &order, key, rounds);
        Turn::Shaped(rounds.flat_map(|round| round.episodes(shape)).collect())
    }

    fn shape_of(&self, seed: u64) -> Option<(Shape, u32)> {
        let mut turns = TURNS.into_iter();
        let (_, shape, rounds) =
            turns.find(|(turn, shape, _)| *turn == seed % CYCLE && self.permits(*shape))?;
        Some((shape, rounds))
    }

    fn targets_of(&self, shape: Shape) -> Vec<NodeId> {
        // A client can hold a lease.
        let has_clients = matches!(shape, Shape::Pause | Shape::Reset | Shape::SplitSegments);
        let targets = self.targets.iter().copied();
        targets
            .filter(|node| {
                has_clients || self.clients.contains(node) == (shape == Shape::ClientCrash)
            })
            .collect()
    }

    fn permits(&self, shape: Shape) -> bool {
        use FaultKind::{
            ClockOffset, Crash, Cut, DiskError, FailedSync, FailedWrite, Kill, Pause, Reset,
        };
        let targets = self.targets_of(shape).len();
        let is_cluster = self.servers.len() > 1;
        targets > 0
            && match shape {
                Shape::Split | Shape::SplitLeader | Shape::StaleLeader | Shape::Flapping => {
                    is_cluster && self.has(Cut)
                }
                Shape::Bridge => targets > 2 && self.has(Cut),
                Shape::SplitRestart => targets > 2 && self.has(Cut) && self.has(Crash),
                Shape::Pause => self.servers.len() + self.clients.len() > 1 && self.has(Pause),
                Shape::Failover => is_cluster && (self.has(Crash) || self.has(Kill)),
                Shape::PowerFailure => targets > 1 && self.has(Crash),
                Shape::Skew => is_cluster && self.has(ClockOffset),
                Shape::Rewind => self.has_large_steps && self.permits(Shape::Skew),
                Shape::Reset => self.has(Reset),
                Shape::SplitSegments => self.has(FaultKind::SplitSegments),
                Shape::FailedDisk | Shape::AimedFailedDisk => {
                    self.has(FailedWrite) || self.has(FailedSync)
                }
                Shape::AllDisks => targets > 1 && self.permits(Shape::FailedDisk),
                Shape::ClientCrash => self.has(Crash),
                Shape::DiskErrors => self.has(DiskError) && self.has(Crash),
            }
    }

    fn has(&self, kind: FaultKind) -> bool {
        self.swarm.has(kind)
    }
}
