//! The additional episodes of [`Swarm::extended`](super::Swarm::extended).

use super::fault_kind::FaultKind;
use super::generator::{Generator, extra_indexes};
use super::sampling::one_of;
use crate::fault::{Episode, Fault, Start, Target};
use crate::plan::key::Key;

/// Generates these episodes, independently of all other episodes.
pub(super) fn extended(generator: &Generator<'_>) -> Vec<Episode> {
    let all = generator.part("extended");

    if generator.swarm.extended_kinds.is_empty() || generator.nodes.is_empty() {
        return Vec::new();
    }
    let indexes = extra_indexes(all, generator.swarm.extended);
    indexes
        .flat_map(|index| episodes(generator, all.with(index)))
        .collect()
}

/// Generates one episode, possibly preceded by a crash, or a rolling restart.
fn episodes(generator: &Generator<'_>, key: Key) -> Vec<Episode> {
    let swarm = generator.swarm;
    let kind = *one_of(key.with_text("kind"), &swarm.extended_kinds);
    let fault = generator.fault(key.with_text("strength"), kind);
    if kind == FaultKind::Stop && key.with_text("rolling").chance(0.3) {
        return rolling_restart(generator, key);
    }
    let target = key.with_text("target");
    let mut start = generator.start(key.with_text("start"));
    let event = key.with_text("event");
    let is_at_event = !swarm.events.is_empty() && swarm.nodes.is_empty() && event.chance(0.3);
    let target = if is_at_event {
        start = Start::On {
            event: one_of(event.with(1), &swarm.events).trigger(),
            count: 1 + event.with(2).below(8) as u32,
        };
        Target::Node(Target::EVENT_NODE)
    } else if fault.is_on_links() {
        generator.links(target)
    } else {
        Target::Node(*one_of(target, &generator.nodes))
    };
    let episode = Episode {
        fault,
        target,
        start,
        duration: generator.duration(key),
    };
    // Most programs read their files only when they start.
    let may_crash = swarm.has(FaultKind::Crash);
    if fault.corrupts() && may_crash && key.with_text("crash").chance(0.75) {
        let crash = Episode {
            fault: Fault::Crash { wipe_disk: false },
            ..episode.clone()
        };
        return vec![crash, episode];
    }
    vec![episode]
}

/// Stops one node after another. Each is down for less than the interval between two stops.
fn rolling_restart(generator: &Generator<'_>, key: Key) -> Vec<Episode> {
    let mut nodes = generator.nodes.clone();
    nodes.sort_by_key(|node| key.with(node.0.into()).bits());
    let downtime = generator.length(key);
    let interval = downtime + generator.swarm.longest.mul_f64(key.with_text("gap").unit());
    let begin = generator.time(key.with_text("start"));
    let episodes = (0..).zip(nodes).map(|(index, node)| {
        let start = begin + interval * index;
        Episode::during(Fault::Stop, Target::Node(node), start..start + downtime)
    });
    episodes.collect()
}
