//! The decisions of [fault points](steadfast::runtime::Observer::fault_point).

use steadfast::runtime::NodeId;

use crate::plan::Key;
use crate::run::injector::FaultPoints;
use crate::run::runtime::State;
use crate::trace::{RunEvent, TraceEvent};

/// The prefix of the points that belong to [`StoreErrors`](crate::fault::ExtendedFault).
const STORE_ERRORS: &str = "store.error.";

/// The probabilities with which a point fires. Each episode selects one for each point.
const PROBABILITIES: [f64; 6] = [0.0, 0.0, 0.02, 0.1, 0.5, 1.0];

/// Returns whether a fault point fires. The first time in an episode is noted in the trace.
pub(crate) fn fault_point(state: &mut State, now: u64, node: NodeId, name: &'static str) -> bool {
    if state.node(node).faults.points.is_empty() {
        return false;
    }
    let seed = state.seed;
    // Under the earlier models, all points share one counter.
    let counter = if state.behaviors.counts_each_point {
        name
    } else {
        ""
    };
    let node_state = state.node_mut(node);
    let visits = node_state.points_reached.entry(counter).or_default();
    *visits += 1;
    let visit = *visits;
    let fires = |points: &&FaultPoints| {
        let key = Key::new(seed, "fault point")
            .with(points.key)
            .with_text(name);
        let probability = PROBABILITIES[key.below(PROBABILITIES.len() as u64) as usize];
        points.are_store_errors == name.starts_with(STORE_ERRORS)
            && key.with(node.0.into()).with(visit).chance(probability)
    };
    let Some(episode) = node_state
        .faults
        .points
        .iter()
        .find(fires)
        .map(|point| point.episode)
    else {
        return false;
    };
    let is_first = node_state.points_fired.insert((episode, name));
    if is_first {
        state.mark_effective(now, episode);
        let text = format!("the fault point {name} fires").into();
        state.record(now, Some(node), TraceEvent::Run(RunEvent::Note { text }));
    }
    true
}
