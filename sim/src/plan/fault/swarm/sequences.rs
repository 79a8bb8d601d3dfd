//! Sequences of related episodes in a swarm.

use std::time::Duration;

use super::fault_kind::FaultKind;
use super::generator::{Generator, extra_indexes};
use super::sampling::{log_uniform, one_of};
use crate::fault::{Episode, Target};
use crate::plan::key::Key;

/// The maximum number of nodes in a [`Pattern::Across`].
const NODES_MAX: usize = 4;

/// The relationship between the episodes of a sequence.
#[derive(Clone, Copy)]
enum Pattern {
    /// The same fault on one node after another, ending in a different order.
    Across,
    /// One fault after another on the same target.
    Succession,
    /// The same fault on the same target, repeatedly.
    Flapping,
}

/// Generates sequences of episodes, independently of the mix of kinds.
pub(super) fn sequences(generator: &Generator<'_>) -> Vec<Episode> {
    let all = generator.part("sequences");

    if generator.swarm.kinds.is_empty() || generator.nodes.is_empty() {
        return Vec::new();
    }
    extra_indexes(all, generator.swarm.sequences)
        .flat_map(|index| sequence(generator, all.with(index)))
        .collect()
}

fn sequence(generator: &Generator<'_>, key: Key) -> Vec<Episode> {
    let patterns = [Pattern::Across, Pattern::Succession, Pattern::Flapping];
    let pattern = patterns[key.with_text("pattern").below(3) as usize];
    let any_kind = |key: Key| one_of(key.with_text("kind"), &generator.swarm.kinds).0;
    let first = any_kind(key);
    let longest = generator.swarm.longest.max(generator.swarm.shortest);
    let step = log_uniform(key.with_text("step"), generator.swarm.shortest, longest / 2);
    let begin = generator.time(key.with_text("start"));
    let episode = |index: u64, kind: FaultKind, target: Target, start: Duration, end: Duration| {
        // Faults of the same kind have the same strength throughout a sequence.
        let strength = key.with_text("strength").with(kind as u64);
        // No episode is empty, even if the step is zero.
        let end = end.max(start + Duration::from_nanos(1 + index));
        Episode::during(generator.fault(strength, kind), target, start..end)
    };
    let target = |kind| generator.target(key.with_text("target"), kind);
    match pattern {
        Pattern::Across => {
            let mut nodes = generator.nodes.clone();
            nodes.sort_by_key(|node| key.with(u64::from(node.0)).bits());
            nodes.truncate(NODES_MAX);
            let count = nodes.len() as u32;
            let mut order: Vec<u32> = (1..=count).collect();
            order.sort_by_key(|rank| key.with_text("end").with(u64::from(*rank)).bits());
            // All episodes have started before the first one ends.
            let episodes = (0..).zip(nodes).zip(order).map(|((index, node), rank)| {
                let end = begin + step * (count + rank);
                let start = begin + step * index;
                episode(u64::from(index), first, Target::Node(node), start, end)
            });
            episodes.collect()
        }
        Pattern::Succession => {
            let count = 2 + key.with_text("count").below(3) as u32;
            let episodes = (0..count).map(|index| {
                let kind = match any_kind(key.with(u64::from(index))) {
                    // Link faults and node faults cannot share a target.
                    kind if kind.is_on_links() == first.is_on_links() => kind,
                    _ => first,
                };
                let start = begin + step * index;
                episode(u64::from(index), kind, target(first), start, start + step)
            });
            episodes.collect()
        }
        Pattern::Flapping => {
            let count = 3 + key.with_text("count").below(4) as u32;
            let share = 0.2 + 0.7 * key.with_text("share").unit();
            let episodes = (0..count).map(|index| {
                let start = begin + step * index;
                let end = start + step.mul_f64(share);
                episode(u64::from(index), first, target(first), start, end)
            });
            episodes.collect()
        }
    }
}
