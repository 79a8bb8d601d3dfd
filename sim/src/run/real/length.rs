//! Extends a scenario's plan to a longer duration or more nodes.

use std::time::Duration;

use steadfast::runtime::NodeId;

use super::NODES_MAX;
use crate::fault::{Episode, Fault, Start};
use crate::plan::{Key, Plan};
use crate::run::scenario::Scenario;

/// Overrides for the duration and node count of a scenario's plan.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Length {
    /// The duration of the faults and workload.
    pub time: Option<Duration>,
    /// The number of nodes.
    pub nodes: Option<u32>,
}

/// An error for a scenario that cannot run with these overrides, or on real processes at
/// all. Nothing was started.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LengthError {
    /// The scenario only runs in simulation.
    #[error("{scenario} cannot run on operating-system processes: {reason}")]
    SimulatedOnly {
        /// The name of the scenario.
        scenario: &'static str,
        /// The reason why it needs the simulator.
        reason: &'static str,
    },
    /// The scenario has a fixed number of nodes.
    #[error("{scenario} has a fixed number of nodes ({nodes})")]
    FixedNodes {
        /// The name of the scenario.
        scenario: &'static str,
        /// Its number of nodes.
        nodes: u32,
    },
    /// There are too few or too many nodes.
    #[error("{scenario} needs {min} to {NODES_MAX} nodes, not {nodes}")]
    Nodes {
        /// The name of the scenario.
        scenario: &'static str,
        /// The minimum number of nodes.
        min: u32,
        /// The requested number of nodes.
        nodes: u32,
    },
}

impl Length {
    /// Generates the plan for a seed. A longer plan concatenates the plans of consecutive
    /// seeds, each mapped to a new random choice of nodes.
    ///
    /// # Errors
    ///
    /// Returns a [`LengthError`] if the scenario only runs in simulation or does not
    /// support the number of nodes.
    pub fn plan(&self, scenario: &dyn Scenario, seed: u64) -> Result<Plan, LengthError> {
        let name = scenario.name();
        if let Some(reason) = scenario.simulated_only() {
            let scenario = name;
            return Err(LengthError::SimulatedOnly { scenario, reason });
        }
        let mut plan = scenario.plan(seed);
        let generated = plan.topology.nodes;
        let nodes = self.nodes.unwrap_or(generated);
        if nodes != generated && !scenario.takes_any_nodes() {
            return Err(LengthError::FixedNodes {
                scenario: name,
                nodes: generated,
            });
        }
        let min = scenario.nodes_min().max(generated);
        if !(min..=NODES_MAX).contains(&nodes) {
            return Err(LengthError::Nodes {
                scenario: name,
                min,
                nodes,
            });
        }
        if self.time.is_some() || nodes != generated {
            let time = self.time.unwrap_or(plan.limits.safety);
            extend_plan(&mut plan, scenario, nodes, time);
        }
        Ok(plan)
    }
}

fn extend_plan(plan: &mut Plan, scenario: &dyn Scenario, nodes: u32, time: Duration) {
    let seed = plan.seed;
    plan.episodes.clear();
    plan.operations.clear();
    let mut begin = Duration::ZERO;
    for part in 0_u32.. {
        if begin >= time {
            break;
        }
        let generated = scenario.plan(seed.wrapping_add(u64::from(part)));
        let length = generated.limits.safety.max(Duration::from_secs(1));
        let shuffled = shuffled(Key::new(seed, "nodes").with(u64::from(part)), nodes);
        let node = |node: NodeId| {
            // Ids outside the plan are placeholders, and stay unchanged.
            let index = (node.0 as usize).checked_sub(1);
            index
                .and_then(|index| shuffled.get(index))
                .copied()
                .unwrap_or(node)
        };
        let episodes = generated.episodes.into_iter();
        plan.episodes
            .extend(episodes.map(|episode| shift_episode(episode, begin, length, part, &node)));
        plan.operations
            .extend(generated.operations.into_iter().map(|mut operation| {
                operation.at += begin;
                operation.node = node(operation.node);
                operation
            }));
        begin += length;
    }
    plan.topology.nodes = nodes;
    plan.limits.safety = time;
    let parts = u64::from((time.as_secs() / 10) as u32).max(1);
    plan.limits.records_max = plan.limits.records_max.saturating_mul(parts);
}

/// Moves an episode into its part of a longer plan.
fn shift_episode(
    mut episode: Episode,
    begin: Duration,
    length: Duration,
    part: u32,
    node: &impl Fn(NodeId) -> NodeId,
) -> Episode {
    if let Some(target) = episode.target.try_map(|named| Some(node(named))) {
        episode.target = target;
    }
    match &mut episode.start {
        Start::At(at) => {
            // An episode that would last until the end of its run lasts until the end of
            // its part.
            let left = length.saturating_sub(*at);
            let lasts = episode.duration.unwrap_or(left);
            let is_down = matches!(episode.fault, Fault::Crash { .. } | Fault::Pause);
            episode.duration = Some(if is_down { lasts.min(left) } else { lasts });
            *at += begin;
        }
        Start::On { count, .. } => {
            *count = count.saturating_mul(part + 1);
            episode.duration = episode.duration.or(Some(length / 4));
        }
    }
    episode
}

/// Returns all nodes, shuffled by the key.
fn shuffled(key: Key, nodes: u32) -> Vec<NodeId> {
    let mut all: Vec<_> = (1..=nodes).map(NodeId).collect();
    all.sort_by_key(|node| key.with(u64::from(node.0)).bits());
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::Target;
    use crate::plan::Operation;
    use crate::run::scenario::ScenarioBuilder;
    use crate::run::script::script;
    use crate::trace::fixture::{CRASH, permanent};

    fn scenario() -> ScenarioBuilder {
        script().takes_any_nodes().plan(|plan| {
            let node = NodeId(2);
            let crash = permanent(CRASH, Target::Node(node), Duration::from_secs(4));
            plan.episodes.push(crash);
            plan.operations.push(Operation {
                at: Duration::from_secs(1),
                node,
                action: "act".into(),
                value: plan.seed,
            });
        })
    }

    #[test]
    fn long_plan_concatenates_the_plans_of_consecutive_seeds() {
        let length = Length {
            time: Some(Duration::from_secs(25)),
            nodes: Some(5),
        };
        let plan = length.plan(&*scenario().build(), 7).unwrap();
        plan.validate().unwrap();
        let summary = |operation: &Operation| (operation.at.as_secs(), operation.value);
        let operations = Vec::from_iter(plan.operations.iter().map(summary));
        assert_eq!(operations, [(1, 7), (11, 8), (21, 9)]);
        let lengths = plan.episodes.iter().map(|episode| episode.duration);
        assert!(lengths.eq([Some(Duration::from_secs(6)); 3]));
        assert_eq!((plan.topology.nodes, plan.limits.safety.as_secs()), (5, 25));
    }

    #[test]
    fn unsupported_length_is_rejected_with_the_reason() {
        let with = |nodes| Length {
            time: None,
            nodes: Some(nodes),
        };
        let refused = |length: Length, scenario: ScenarioBuilder| {
            length.plan(&*scenario.build(), 0).unwrap_err().to_string()
        };
        let too_many = refused(with(10), scenario());
        assert_eq!(too_many, "script needs 3 to 9 nodes, not 10");
        let fixed = refused(with(2), script());
        assert_eq!(fixed, "script has a fixed number of nodes (3)");
        let reason = "it looks at two nodes at one instant";
        let simulated = script().simulated_only(reason);
        let refused = refused(Length::default(), simulated);
        assert!(refused.ends_with(&format!(": {reason}")), "{refused}");
    }
}
