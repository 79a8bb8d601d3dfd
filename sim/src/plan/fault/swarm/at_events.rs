//! Swarm episodes that are triggered by events and target the node where the event occurs.

use super::event_pattern::EventPattern;
use super::fault_kind::FaultKind;
use super::generator::{Generator, extra_indexes};
use super::sampling::{choose_weighted, one_of};
use crate::fault::{Episode, Fault, Start, Target};
use crate::plan::key::Key;

/// The maximum occurrence count that an episode waits for.
const COUNT_MAX: f64 = 64.0;

/// The maximum occurrence count for a trigger that matches a whole domain.
const DOMAIN_COUNT_MAX: f64 = 1_000.0;

/// The maximum number of fault kinds that are triggered by events in one seed.
const KINDS_MAX: u64 = 3;

/// The minimum number of episodes in a chain.
const CHAIN_LENGTH_MIN: u64 = 2;

/// The maximum number of episodes in a chain.
const CHAIN_LENGTH_MAX: u64 = 4;

/// The factor on the weight of a fault kind that takes effect immediately.
const IMMEDIATE_WEIGHT_FACTOR: u32 = 4;

/// The probability that an episode stalls a disk, if the swarm has slow disks.
const DISK_STALL_PROBABILITY: f64 = 0.2;

/// Generates event-triggered episodes, independently of the mix of kinds so that they do
/// not change it.
pub(super) fn at_events(generator: &Generator<'_>) -> Vec<Episode> {
    let events_key = generator.part("events");
    let kinds = kinds_at_events(generator, events_key);
    let events = &generator.swarm.events;
    if events.is_empty() || kinds.is_empty() || generator.nodes.is_empty() {
        return Vec::new();
    }

    let episodes = extra_indexes(events_key, generator.swarm.at_events).map(|index| {
        let key = events_key.with(index);
        let kind = *one_of(key.with_text("kind"), &kinds);
        let pattern = one_of(key.with_text("event"), events);
        let (fault, target) = fault_and_target(generator, key, kind);
        Episode {
            fault,
            target,
            start: Start::On {
                event: pattern.trigger(),
                count: occurrence(key, pattern),
            },
            // An episode triggered by the first event of a run must not last for the whole
            // run.
            duration: Some(generator.length(key)),
        }
    });
    episodes.collect()
}

/// Generates chains of event-triggered episodes.
pub(super) fn chains(generator: &Generator<'_>) -> Vec<Episode> {
    let chains_key = generator.part("chains");
    let kinds = kinds_at_events(generator, chains_key);
    let events = &generator.swarm.events;
    let mut episodes = Vec::new();
    if events.is_empty() || kinds.is_empty() || generator.nodes.is_empty() {
        return episodes;
    }
    for index in extra_indexes(chains_key, generator.swarm.chains) {
        let chain = chains_key.with(index);
        let pattern_of = |step: u64| one_of(chain.with(step).with_text("event"), events);
        let count = occurrence(chain, pattern_of(0));
        let lengths = CHAIN_LENGTH_MAX - CHAIN_LENGTH_MIN + 1;
        let length = CHAIN_LENGTH_MIN + chain.with_text("steps").below(lengths);
        let mut patterns = Vec::new();
        for step in 0..length {
            patterns.push(pattern_of(step));
            let key = chain.with(step);
            let kind = *one_of(key.with_text("kind"), &kinds);
            let (fault, target) = fault_and_target(generator, key, kind);
            let event = EventPattern::sequence_trigger(&patterns);
            episodes.push(Episode {
                fault,
                target,
                start: Start::On { event, count },
                duration: Some(generator.length(key)),
            });
        }
    }
    episodes
}

/// Samples the occurrence of an event that starts an episode. Some events occur once in a run,
/// others hundreds of times.
fn occurrence(key: Key, pattern: &EventPattern) -> u32 {
    let max = if pattern.is_domain() {
        DOMAIN_COUNT_MAX
    } else {
        COUNT_MAX
    };
    log_uniform_count(key.with_text("count"), max)
}

/// Samples a log-uniform count in `1..max`.
fn log_uniform_count(key: Key, max: f64) -> u32 {
    max.powf(key.unit()) as u32
}

/// Selects a per-seed subset of the allowed kinds, favoring those that take effect
/// immediately. Clock faults are excluded, because their exact start time does not matter.
fn kinds_at_events(generator: &Generator<'_>, key: Key) -> Vec<FaultKind> {
    let allowed = generator
        .swarm
        .kinds
        .iter()
        .copied()
        .filter(|(kind, _)| !FaultKind::CLOCKS.contains(kind));
    let weighted = allowed.map(|(kind, weight)| {
        let is_immediate = matches!(
            kind,
            FaultKind::Crash | FaultKind::Cut | FaultKind::Hold | FaultKind::Pause
        );
        let factor = if is_immediate {
            IMMEDIATE_WEIGHT_FACTOR
        } else {
            1
        };
        (kind, factor * weight)
    });
    let count = 1 + key.with_text("kinds").below(KINDS_MAX) as usize;
    weighted_sample(key.with_text("mixture"), weighted, count)
}

/// Samples up to `count` kinds by weight, without replacement.
///
/// This is the algorithm of Efraimidis and Spirakis: each kind gets the score `u^(1/weight)` for
/// a uniform `u`, and the highest scores are selected.
fn weighted_sample(
    key: Key,
    kinds: impl Iterator<Item = (FaultKind, u32)>,
    count: usize,
) -> Vec<FaultKind> {
    let scored = kinds.map(|(kind, weight)| {
        let unit = key.with(kind as u64).unit();
        (unit.powf(1.0 / f64::from(weight)), kind)
    });
    let mut ranked: Vec<_> = scored.collect();
    ranked.sort_by(|(left, _), (right, _)| right.total_cmp(left));
    ranked.truncate(count);
    ranked.into_iter().map(|(_, kind)| kind).collect()
}

/// Samples a fault and its target, which is usually the event's node, its links or its
/// disk.
pub(super) fn fault_and_target(
    generator: &Generator<'_>,
    key: Key,
    kind: FaultKind,
) -> (Fault, Target) {
    let fault = generator.fault(key.with_text("strength"), kind);
    let target_key = key.with_text("target");
    let may_stall = generator.swarm.slow_disks > 0.0 && generator.swarm.nodes.is_empty();
    if may_stall && target_key.with(1).chance(DISK_STALL_PROBABILITY) {
        return (Fault::Hold, Target::disk(Target::EVENT_NODE));
    }
    (fault, target_of(generator, key, kind))
}

pub(super) fn target_of(generator: &Generator<'_>, key: Key, kind: FaultKind) -> Target {
    let key = key.with_text("target");
    if generator.swarm.nodes.is_empty() {
        target_near_event(key, kind)
    } else {
        // Only the configured nodes may be targeted, wherever the event occurs.
        generator.target(key, kind)
    }
}

/// Samples the event's node, its peer or a link between them. A fault that cannot affect a link
/// targets the event's node instead of the link.
fn target_near_event(key: Key, kind: FaultKind) -> Target {
    let node = Target::EVENT_NODE;
    let peer = Target::EVENT_PEER;
    let link = |from, to| {
        if kind.is_on_links() {
            Target::Link { from, to }
        } else {
            Target::Node(node)
        }
    };
    let weighted_targets = [
        (Target::Node(node), 4),
        (Target::Node(peer), 1),
        (link(node, peer), 2),
        (link(peer, node), 1),
    ];
    choose_weighted(key, &weighted_targets)
}
