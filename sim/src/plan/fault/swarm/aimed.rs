//! Swarm episodes that are [aimed](Aim) at the moments of process hosts.

use std::time::Duration;

use super::config::Swarm;
use super::fault_kind::FaultKind;
use super::generator::Generator;
use super::sampling::{choose_weighted, log_uniform};
use crate::fault::{Aim, Choice, Episode, Fault, Target};
use crate::plan::key::Key;

/// The number of nodes at which one seed aims. Several faults of one node can hit its recovery.
const NODES_MAX: usize = 2;

/// The range of a node's number of windows, relative to the average. Few faults let a program reach
/// its rare operations, and many hit more of the frequent ones.
const WINDOWS_MIN: f64 = 0.12;
const WINDOWS_MAX: f64 = 3.0;

/// The probability that a seed aims one of the swarm's kinds. A restart would hide the effects of
/// the other faults on a program's memory.
const ENABLED: f64 = 0.75;

/// The weight of a fault that ends the program. The others have weight 1.
const ENDING_WEIGHT: u32 = 3;

/// The longest outage after such a fault, as a multiple of the shortest episode. Its effect is
/// immediate, and a host that is down reaches no moments.
const OUTAGE_FACTOR: u32 = 3;

/// The probability that a fault gets its [companion](with_companions).
const ACCOMPANIED: f64 = 0.5;

/// The moments at which a swarm aims.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Aiming {
    Off,
    /// Only those of rare kinds.
    Rare,
    /// Also any others, with this average number of episodes per node.
    All(f64),
}

impl Aiming {
    pub(super) const fn with_average(episodes: f64) -> Self {
        if episodes > 0.0 {
            Self::All(episodes)
        } else {
            Self::Off
        }
    }
}

/// Divides the swarm's time into windows, and generates an episode for each.
pub(super) fn aimed(generator: &Generator<'_>) -> Vec<Episode> {
    let swarm = generator.swarm;
    let all = generator.part("aimed");
    let kinds = enabled_kinds(generator, all.with_text("kinds"));
    let average = match generator.aiming {
        Aiming::Off => return Vec::new(),
        Aiming::Rare => 0.0,
        Aiming::All(average) => average,
    };
    let mut episodes = Vec::new();
    if kinds.is_empty() || generator.is_calm() {
        return episodes;
    }
    let mut ending = kinds.clone();
    ending.retain(|(kind, _)| matches!(kind, FaultKind::Crash | FaultKind::Kill));
    let mut nodes = generator.nodes.clone();
    nodes.sort_by_key(|node| all.with_text("nodes").with(node.0.into()).bits());
    for node in nodes.into_iter().take(NODES_MAX) {
        let key = all.with(node.0.into());
        let share = WINDOWS_MIN * (WINDOWS_MAX / WINDOWS_MIN).powf(key.unit());
        let count = ((average * share).round() as u32).min(Swarm::EPISODES_MAX as u32);
        let span = swarm.last.saturating_sub(swarm.first);
        let windows = (0..count).map(|index| {
            let from = swarm.first + span / count * index;
            (from..from + span / count, Choice::Any, &kinds)
        });
        // These wait for a rare operation. The second has a chance after the first was used.
        let waits = [swarm.first, swarm.first + span / 2].into_iter();
        let waits = waits.filter(|_| !ending.is_empty());
        let waits = waits.map(|from| (from..swarm.last, Choice::Rare, &ending));
        for (index, (window, moment, kinds)) in (0..).zip(waits.chain(windows)) {
            let key = key.with(index);
            let aim = Aim {
                node,
                window,
                moment,
            };
            let kind = choose_weighted(key.with_text("kind"), kinds);
            let (fault, duration) = fault(generator, key, kind);
            episodes.push(Episode {
                fault,
                target: Target::Node(node),
                start: aim.to_start(),
                duration: Some(duration),
            });
        }
    }
    episodes
}

/// Returns the seed's kinds whose effect depends on the moment at which they start.
fn enabled_kinds(generator: &Generator<'_>, key: Key) -> Vec<(FaultKind, u32)> {
    let swarm = generator.swarm;
    let mut kinds = Vec::new();
    for &(kind, weight) in &swarm.kinds {
        if kind == FaultKind::Crash {
            kinds.push((kind, weight.saturating_mul(ENDING_WEIGHT)));
        } else if [FaultKind::Pause, FaultKind::Cut, FaultKind::ClockOffset].contains(&kind) {
            kinds.push((kind, weight));
        }
    }
    if let Some(weight) = swarm.weight_of(FaultKind::Kill) {
        kinds.push((FaultKind::Kill, weight.saturating_mul(ENDING_WEIGHT)));
    }
    let is_enabled = |(index, _): &(u64, _)| swarm.uniform || key.with(*index).chance(ENABLED);
    let enabled = (0..).zip(kinds).filter(is_enabled);
    enabled.map(|(_, kind)| kind).collect()
}

/// Samples a fault and its duration.
fn fault(generator: &Generator<'_>, key: Key, kind: FaultKind) -> (Fault, Duration) {
    let swarm = generator.swarm;
    let fault = generator.fault(key.with_text("strength"), kind);
    let duration = if fault.ends_program() {
        let longest = swarm.shortest.saturating_mul(OUTAGE_FACTOR);
        let longest = longest.min(swarm.longest);
        log_uniform(key.with_text("length"), swarm.shortest, longest)
    } else {
        generator.length(key)
    };
    (fault, duration)
}

/// Starts some episodes together with a fault that rarely matters alone: a crash with a torn write,
/// and a pause or a partition with a step of the node's clock.
pub(super) fn with_companions(generator: &Generator<'_>, episodes: Vec<Episode>) -> Vec<Episode> {
    let swarm = generator.swarm;
    if generator.aiming == Aiming::Off {
        return episodes;
    }
    let mut all = Vec::new();
    for (index, episode) in (0..).zip(episodes) {
        let key = generator.part("companions").with(index);
        let suspends = matches!(episode.fault, Fault::Pause | Fault::Cut { .. });
        let companion = if episode.fault == (Fault::Crash { wipe_disk: false }) {
            Some(FaultKind::TornTail)
        } else {
            let is_on_node = matches!(episode.target, Target::Node(node) if node != Target::SENDER);
            (suspends && is_on_node).then_some(FaultKind::ClockOffset)
        };
        if let Some(kind) = companion
            && swarm.kinds.iter().any(|(allowed, _)| *allowed == kind)
            && key.chance(ACCOMPANIED)
        {
            // It comes first, because episodes with equal starts begin in the order of the plan.
            all.push(Episode {
                fault: generator.fault(key.with_text("strength"), kind),
                ..episode.clone()
            });
        }
        all.push(episode);
    }
    all
}
