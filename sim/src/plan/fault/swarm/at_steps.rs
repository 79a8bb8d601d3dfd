//! Swarm episodes that are [aimed](Aim) at the steps of any node.

use std::time::Duration;

use super::at_events::{fault_and_target, target_of};
use super::config::Swarm;
use super::fault_kind::FaultKind;
use super::generator::{Generator, extra_indexes};
use super::sampling::choose_weighted;
use crate::fault::{Aim, Choice, Episode, Fault, Start, Target, Trigger};
use crate::plan::fault::Timing;
use crate::plan::key::Key;

/// The probability that a fault is followed by another within its recovery.
const SECOND_FAULT: f64 = 0.35;

/// The probability that a window includes the first boot, which a random start would miss.
const AT_ONCE: f64 = 0.2;

/// The weight of a fault that takes effect at once, relative to one that needs luck.
const IMMEDIATE: u32 = 6;

/// The kinds that start on the node of the step or on its peer, even if they affect links.
const ON_NODES: [(FaultKind, Fault); 5] = [
    (FaultKind::Stop, Fault::Stop),
    (FaultKind::Kill, Fault::Kill),
    (FaultKind::Reset, Fault::Reset),
    (FaultKind::StoreErrors, Fault::StoreErrors),
    (FaultKind::LowLimits, Fault::LowLimits),
];

const CRASH: Fault = Fault::Crash { wipe_disk: false };

/// The length of a hang. It exceeds the delay of an acknowledgement, but few timeouts.
const HANG: Duration = Duration::from_millis(200);

/// The longest delay of one protocol. Its messages may arrive that long after the episode.
const PORT_DELAY_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
enum Strike {
    Kind(FaultKind),
    /// One of [`ON_NODES`].
    OnNode(Fault),
    PortDelay,
    /// A pause that ends in a crash. The machine acknowledges data that its program never reads.
    Hang,
}

pub(super) fn at_steps(generator: &Generator<'_>) -> Vec<Episode> {
    let swarm = generator.swarm;
    let all = generator.part("steps");
    let span = swarm.last.saturating_sub(swarm.first);
    let mut episodes = Vec::new();
    let strikes = strikes(swarm);
    if generator.nodes.is_empty() || span.is_zero() || strikes.is_empty() {
        return episodes;
    }
    let mut add = |key: Key, aim: &Aim| {
        let strike = choose_weighted(key.with_text("kind"), &strikes);
        episodes.extend(episodes_at(generator, key, strike, aim));
    };
    for index in extra_indexes(all, swarm.at_steps.unwrap_or_default()) {
        let key = all.with(index);
        // Early starts are favoured, because a workload may end long before the window.
        let mut start = swarm.first + span.mul_f64(0.9 * key.with_text("start").unit().powf(1.5));
        if key.with_text("at once").chance(AT_ONCE) {
            start = swarm.first;
        }
        let choices = [(Choice::Any, 1), (Choice::Rare, 2)];
        let mut aim = Aim {
            node: Aim::ANY_NODE,
            window: start..swarm.last,
            moment: choose_weighted(key.with_text("choice"), &choices),
        };
        add(key, &aim);
        if key.with_text("is followed").chance(SECOND_FAULT) {
            aim.moment = Choice::Recovery;
            add(key.with_text("second"), &aim);
        }
    }
    episodes
}

/// Returns the swarm's faults whose effect depends on the moment, with their weights.
fn strikes(swarm: &Swarm) -> Vec<(Strike, u32)> {
    use FaultKind::{Crash, Cut, Hold, Pause};
    let mut strikes = Vec::new();
    for &(kind, weight) in &swarm.kinds {
        // These have the same effect if they start a little earlier.
        if kind == FaultKind::TornTail || FaultKind::CLOCKS.contains(&kind) {
            continue;
        }
        if ON_NODES.iter().any(|(listed, _)| *listed == kind) {
            continue;
        }
        let factor = if [Crash, Cut, Hold, Pause].contains(&kind) {
            IMMEDIATE
        } else {
            1
        };
        strikes.push((Strike::Kind(kind), weight.saturating_mul(factor)));
    }
    if swarm.has(Hold) {
        strikes.push((Strike::PortDelay, IMMEDIATE));
    }
    // The crash would follow the pause of any node, including one that the swarm excludes.
    if swarm.has(Pause) && swarm.has(Crash) && swarm.nodes.is_empty() {
        strikes.push((Strike::Hang, 2 * IMMEDIATE));
    }
    for (kind, fault) in ON_NODES {
        if let Some(weight) = swarm.weight_of(kind) {
            strikes.push((Strike::OnNode(fault), weight.saturating_mul(IMMEDIATE)));
        }
    }
    strikes
}

fn episodes_at(generator: &Generator<'_>, key: Key, strike: Strike, aim: &Aim) -> Vec<Episode> {
    let swarm = generator.swarm;
    let own = Target::Node(Target::EVENT_NODE);
    let episode = |(fault, target)| Episode {
        fault,
        target,
        start: aim.to_start(),
        duration: generator.duration(key),
    };
    let target_like = |kind| target_of(generator, key, kind);
    match strike {
        Strike::Kind(kind) => {
            let (fault, target) = fault_and_target(generator, key, kind);
            let tears = fault == CRASH && target == own && swarm.has(FaultKind::TornTail);
            // It comes first, because episodes with equal starts begin in the order of the plan.
            let torn =
                (tears && key.with_text("torn").chance(0.5)).then_some((Fault::TornTail, own));
            let faults = torn.into_iter().chain([(fault, target)]);
            faults.map(episode).collect()
        }
        Strike::OnNode(fault) => vec![episode((fault, target_like(FaultKind::Crash)))],
        Strike::PortDelay => {
            let milliseconds = generator.length(key).min(PORT_DELAY_MAX).as_millis().max(1) as u64;
            let fault = Fault::PortDelay { milliseconds };
            vec![episode((fault, target_like(FaultKind::Hold)))]
        }
        Strike::Hang => {
            let hang = HANG.min(swarm.longest).max(swarm.shortest);
            // The crash must start within the swarm's window too.
            let window = aim.window.start..aim.window.end.saturating_sub(hang);
            if window.is_empty() {
                return Vec::new();
            }
            let pause = Episode {
                start: Aim {
                    window: window.clone(),
                    ..aim.clone()
                }
                .to_start(),
                duration: Some(hang),
                ..episode((Fault::Pause, own.clone()))
            };
            let delay = hang.mul_f64(0.9);
            let event = Trigger::timed("node.paused", &Timing { window, delay });
            let crash = Episode {
                start: Start::On { event, count: 1 },
                ..episode((CRASH, own))
            };
            vec![pause, crash]
        }
    }
}
