//! Each fault has its documented effect and no other.

mod clocks;
mod composition;
mod corruption;
mod data;
mod disks;
mod events;
mod messages;
mod nodes;
mod observed;
mod programs;
mod rates;
mod steps;

use std::time::Duration;

use steadfast::runtime::NodeId;

use crate::Simulated as _;
use crate::fault::{Episode, Fault, Start, Target, Trigger};
use crate::plan::Plan;
use crate::run::runtime::SimRuntime;
use crate::run::world::World;
use crate::trace::fixture::CRASH;

const MILLISECOND: u64 = 1_000_000;

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Three nodes, one second of faults.
fn plan(episodes: impl IntoIterator<Item = Episode>) -> Plan {
    let mut plan = Plan::new("script", 23, 3);
    plan.limits.safety = ms(1_000);
    plan.episodes.extend(episodes);
    plan
}

/// Like `plan`, with another seed.
fn seeded(seed: u64, episodes: impl IntoIterator<Item = Episode>) -> Plan {
    let mut plan = plan(episodes);
    plan.seed = seed;
    plan
}

/// A fault from one time to another, in milliseconds.
fn episode(fault: Fault, target: Target, from: u64, to: u64) -> Episode {
    Episode::during(fault, target, ms(from)..ms(to))
}

const fn link(from: u32, to: u32) -> Target {
    Target::Link {
        from: NodeId(from),
        to: NodeId(to),
    }
}

const fn node(node: u32) -> Target {
    Target::Node(NodeId(node))
}

/// A fault of 100 ms from the `count`th occurrence of an event.
fn on(event: Trigger, count: u32, fault: Fault, target: Target) -> Episode {
    Episode {
        start: Start::On { event, count },
        ..episode(fault, target, 0, 100)
    }
}

fn runtime(world: &World, id: u32) -> SimRuntime {
    world.node(NodeId(id)).unwrap().simulator().clone()
}
