//! The decisions of [fault points](steadfast_base::runtime::Observer::fault_point).

use steadfast_base::runtime::NodeId;

use crate::fault::Fault;
use crate::plan::Key;
use crate::run::injector::FaultPoints;
use crate::run::runtime::State;

/// The prefixes of the points that belong to another fault than `FaultPoints`.
const PREFIXES: [(&str, Fault); 2] = [
    ("store.error.", Fault::StoreErrors),
    ("steadfast.limit.", Fault::LowLimits),
];

/// The share of the limits that one episode lowers.
const LOWERED_SHARE: f64 = 0.4;

/// The probabilities with which a point fires. Each episode selects one for each point.
const PROBABILITIES: [f64; 6] = [0.0, 0.0, 0.02, 0.1, 0.5, 1.0];

/// Returns whether a fault point fires. The first time in an episode is noted in the trace.
pub(crate) fn fault_point(state: &mut State, now: u64, node: NodeId, name: &'static str) -> bool {
    if state.node(node).faults.points.is_empty() {
        return false;
    }
    let seed = state.seed;
    let owner = PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix));
    let fault = owner.map_or(Fault::FaultPoints, |(_, fault)| *fault);
    let is_limit = fault == Fault::LowLimits;
    let node_state = state.node_mut(node);
    let visits = node_state.points_reached.entry(name).or_default();
    *visits += 1;
    let visit = *visits;
    let fires = |points: &&FaultPoints| {
        let key = Key::new(seed, "fault point")
            .with(points.key)
            .with_text(name);
        let probability = PROBABILITIES[key.below(PROBABILITIES.len() as u64) as usize];
        // A limit stays low for the whole episode, so that the work that waits for it piles up.
        let is_drawn = if is_limit {
            key.chance(LOWERED_SHARE)
        } else {
            key.with(node.0.into()).with(visit).chance(probability)
        };
        points.fault == fault && is_drawn
    };
    let Some(points) = node_state.faults.points.iter().find(fires) else {
        return false;
    };
    let episode = points.episode;
    let is_first = node_state.points_fired.insert((episode, name));
    if is_first {
        state.mark_effective(now, episode);
        let text = format!("the fault point {name} fires").into();
        state.record_note(now, Some(node), text);
    }
    true
}
