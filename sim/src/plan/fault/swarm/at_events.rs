//! Swarm episodes that are triggered by events and target the node where the event occurs.

use steadfast::collections::CompactSort;

use super::fault_kind::FaultKind;
use super::generator::{Generator, extra_indexes, one_of};
use crate::fault::{Episode, Fault, Start, Target, Trigger};
use crate::plan::key::Key;

/// The maximum occurrence count that an episode waits for.
const COUNT_MAX: f64 = 64.0;

/// The maximum occurrence count for a trigger that matches a whole domain.
const DOMAIN_COUNT_MAX: f64 = 1_000.0;

/// The maximum number of fault kinds that are triggered by events in one seed.
const KINDS_MAX: u64 = 3;

/// Generates event-triggered episodes, independently of the mix of kinds so that they do
/// not change it.
pub(super) fn at_events(generator: &Generator<'_>) -> Vec<Episode> {
    let all = generator.part("events");
    let kinds = kinds_at_events(generator, all);
    let events = &generator.swarm.events;
    if events.is_empty() || kinds.is_empty() || generator.nodes.is_empty() {
        return Vec::new();
    }

    let episodes = extra_indexes(all, generator.swarm.at_events).map(|index| {
        let key = all.with(index);
        let kind = *one_of(key.with_text("kind"), &kinds);
        let event = one_of(key.with_text("event"), events);
        let (fault, target) = fault_and_target(generator, key, kind);
        Episode {
            fault,
            target,
            start: Start::On {
                event: event.clone(),
                count: occurrence(key, event),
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
    let all = generator.part("chains");
    let kinds = kinds_at_events(generator, all);
    let events = &generator.swarm.events;
    let mut episodes = Vec::new();
    if events.is_empty() || kinds.is_empty() || generator.nodes.is_empty() {
        return episodes;
    }
    for chain in extra_indexes(all, generator.swarm.chains).map(|index| all.with(index)) {
        let event_of = |step: u64| one_of(chain.with(step).with_text("event"), events);
        let count = occurrence(chain, event_of(0));
        let mut names = Vec::new();
        for step in 0..2 + chain.with_text("steps").below(3) {
            names.extend(event_of(step).event_spec());
            let key = chain.with(step);
            let kind = *one_of(key.with_text("kind"), &kinds);
            let (fault, target) = fault_and_target(generator, key, kind);
            let event = Trigger::sequence(&names);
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
fn occurrence(key: Key, event: &Trigger) -> u32 {
    let is_domain = event.event_spec().is_some_and(|words| words.ends_with('.'));
    let most = if is_domain {
        DOMAIN_COUNT_MAX
    } else {
        COUNT_MAX
    };
    most.powf(key.with_text("count").unit()) as u32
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
    let ranked = allowed.map(|(kind, weight)| {
        let is_immediate = matches!(
            kind,
            FaultKind::Crash | FaultKind::Cut | FaultKind::Hold | FaultKind::Pause
        );
        let weight = if is_immediate { 4 * weight } else { weight };
        let unit = key.with_text("mixture").with(kind as u64).unit();
        (unit.powf(1.0 / f64::from(weight)), kind)
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.compact_sort_by(|(left, _), (right, _)| right.total_cmp(left));
    ranked.truncate(1 + key.with_text("kinds").below(KINDS_MAX) as usize);
    ranked.into_iter().map(|(_, kind)| kind).collect()
}

/// Samples a fault and its target, which is usually the event's node, its links or its
/// disk.
fn fault_and_target(generator: &Generator<'_>, key: Key, kind: FaultKind) -> (Fault, Target) {
    let fault = generator.fault(key.with_text("strength"), kind);
    let target_key = key.with_text("target");
    if !generator.swarm.nodes.is_empty() {
        // Only the configured nodes may be targeted, wherever the event occurs.
        return (fault, generator.target(target_key, kind));
    }
    if generator.swarm.slow_disks > 0.0 && target_key.with(1).chance(0.2) {
        return (Fault::Hold, Target::disk(Target::EVENT_NODE));
    }
    let node = Target::EVENT_NODE;
    let peer = Target::EVENT_PEER;
    let target = match target_key.below(8) {
        0..=3 => Target::Node(node),
        4 => Target::Node(peer),
        _ if !kind.is_on_links() => Target::Node(node),
        5..=6 => Target::Link {
            from: node,
            to: peer,
        },
        _ => Target::Link {
            from: peer,
            to: node,
        },
    };
    (fault, target)
}
