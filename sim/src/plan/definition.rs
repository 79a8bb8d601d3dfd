//! Plans: the complete input of a run.

use std::time::Duration;

use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Serialize, Serializer};
use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;

use super::event::{EventKind, KindSet};
use super::fault::{Episode, Fault, Start, split_event};
use super::order::{Order, Preemption};
use super::topology::Topology;

/// The complete input of a run. A plan is plain data that can be printed, stored, edited
/// and shrunk.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast_sim::fault::{Episode, Fault, Target};
/// use steadfast_sim::{NodeId, Plan};
///
/// let seed = 7;
/// let nodes = 3;
/// let mut plan = Plan::new("locks", seed, nodes);
///
/// let crash = Fault::Crash { wipe_disk: false };
/// let period = Duration::from_secs(1)..Duration::from_secs(2);
/// let episode = Episode::during(crash, Target::Node(NodeId(3)), period);
/// plan.episodes.push(episode);
/// assert!(plan.validate().is_ok());
///
/// // The crashed node must be part of the topology.
/// plan.topology.nodes = 2;
/// assert!(plan.validate().is_err());
/// ```
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The scenario's name.
    pub scenario: Label,
    /// The seed for all decisions about messages, writes and the workload.
    pub seed: u64,
    /// The seed of the task scheduler, independent of `seed`.
    pub scheduler_seed: u64,
    /// The order in which the ready tasks of each node run.
    #[serde(default)]
    pub order: Order,
    /// Whether they can also switch at operations that are ready.
    #[serde(default)]
    pub preemption: Preemption,
    /// The nodes and the fault-free network between them.
    pub topology: Topology,
    /// The operations of the workload, in ascending order of time.
    pub operations: Vec<Operation>,
    /// The faults to inject.
    pub episodes: Vec<Episode>,
    /// The time and size limits of the run.
    pub limits: Limits,
}

// A file omits the default order and preemption, so that a plan of an earlier release is written as it
// was read. `skip_serializing_if` would also omit them from postcard, which cannot decode that.
impl Serialize for Plan {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self {
            scenario,
            seed,
            scheduler_seed,
            order,
            preemption,
            topology,
            operations,
            episodes,
            limits,
        } = self;
        let is_positional = !serializer.is_human_readable();
        let has_order = is_positional || *order != Order::default();
        let has_preemption = is_positional || *preemption != Preemption::default();
        let len = 7 + usize::from(has_order) + usize::from(has_preemption);
        let mut fields = serializer.serialize_struct("Plan", len)?;
        fields.serialize_field("scenario", scenario)?;
        fields.serialize_field("seed", seed)?;
        fields.serialize_field("scheduler_seed", scheduler_seed)?;
        if has_order {
            fields.serialize_field("order", order)?;
        }
        if has_preemption {
            fields.serialize_field("preemption", preemption)?;
        }
        fields.serialize_field("topology", topology)?;
        fields.serialize_field("operations", operations)?;
        fields.serialize_field("episodes", episodes)?;
        fields.serialize_field("limits", limits)?;
        fields.end()
    }
}

/// One step of a scenario's workload. The scenario defines the meaning of the action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// The time since the start of the run.
    pub at: Duration,
    /// The node on which the operation runs.
    pub node: NodeId,
    /// The scenario-defined action.
    pub action: Label,
    /// A scenario-defined argument.
    pub value: u64,
}

/// The limits of a run. A run either finishes or reports the limit that it exceeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// The duration of the safety phase (faults and workload), in simulated time.
    pub safety: Duration,
    /// The time allowed for the healed quorum to converge, in simulated time.
    pub liveness: Duration,
    /// The time allowed for the final graceful stop of a node, in simulated time.
    pub stop: Duration,
    /// The maximum number of trace records.
    pub records_max: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            safety: Duration::from_secs(10),
            liveness: Duration::from_secs(30),
            stop: Duration::from_secs(60),
            records_max: 2_000_000,
        }
    }
}

/// An error for an invalid plan. Nothing was run; correct the plan.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PlanError {
    /// The cluster is empty or too large.
    #[error("a plan needs 1 to {} nodes, not {nodes}", Topology::NODES_MAX)]
    Nodes {
        /// The requested number of nodes.
        nodes: u32,
    },
    /// A value is out of range.
    #[error("{what} is {value}, but must be {range}")]
    OutOfRange {
        /// The name of the value.
        what: String,
        /// The actual value.
        value: String,
        /// The allowed range.
        range: &'static str,
    },
    /// An episode is started or ended by an unknown event.
    #[error(
        "episode {episode} waits for the event {name:?}, which does not exist{}",
        similar_events_hint(name)
    )]
    UnknownEvent {
        /// The index of the episode.
        episode: usize,
        /// The event name.
        name: String,
    },
    /// An operation or episode refers to a node that is not in the topology.
    #[error("{what} refers to {node}, but the plan has n1 to n{nodes}")]
    UnknownNode {
        /// The operation or episode.
        what: String,
        /// The node.
        node: NodeId,
        /// The number of nodes in the topology.
        nodes: u32,
    },
}

impl Plan {
    /// Creates a plan with no operations and no faults.
    #[must_use]
    pub fn new(scenario: impl Into<Label>, seed: u64, nodes: u32) -> Self {
        Self {
            scenario: scenario.into(),
            seed,
            scheduler_seed: seed,
            order: Order::Uniform,
            preemption: Preemption::Never,
            topology: Topology::new(nodes),
            operations: Vec::new(),
            episodes: Vec::new(),
            limits: Limits::default(),
        }
    }

    /// Checks that the plan can be run.
    ///
    /// # Errors
    ///
    /// Returns the first [`PlanError`] found.
    pub fn validate(&self) -> Result<(), PlanError> {
        let nodes = self.topology.nodes;
        if nodes == 0 || nodes > Topology::NODES_MAX {
            return Err(PlanError::Nodes { nodes });
        }
        if self.topology.delay_min > self.topology.delay_max {
            return Err(PlanError::OutOfRange {
                what: "topology.delay_min".to_owned(),
                value: format!("{:?}", self.topology.delay_min),
                range: "at most topology.delay_max",
            });
        }
        for (index, operation) in self.operations.iter().enumerate() {
            self.check_node(|| format!("operation {index}"), operation.node)?;
        }
        for (index, episode) in self.episodes.iter().enumerate() {
            for node in episode.target.nodes() {
                self.check_node(|| format!("episode {index}"), node)?;
            }
            if episode.target.is_disk() && !matches!(episode.fault, Fault::Hold | Fault::Delay(_)) {
                return Err(PlanError::OutOfRange {
                    what: format!("episode {index}: the fault on a disk"),
                    value: episode.fault.word().to_owned(),
                    range: "Hold or Delay; other faults must target the node",
                });
            }
            if let Some(name) = unknown_event(&episode.start) {
                return Err(PlanError::UnknownEvent {
                    episode: index,
                    name: name.to_owned(),
                });
            }
            if let Start::On { event, .. } = &episode.start
                && !event.can_be_stored()
            {
                return Err(PlanError::OutOfRange {
                    what: format!("episode {index}: its trigger"),
                    value: format!("{event:?}"),
                    range: "a prefix that ends before the words `until`, `within` and `then`, and \
                            does not begin with `@`",
                });
            }
            if episode.target.needs_event() && matches!(episode.start, Start::At(_)) {
                return Err(PlanError::OutOfRange {
                    what: format!("episode {index}: its start"),
                    value: "a time".to_owned(),
                    range: "an event, because the target is the node that emits it",
                });
            }
            if let Err((what, value, range)) = episode.fault.validate() {
                return Err(PlanError::OutOfRange {
                    what: format!("episode {index}: {what}"),
                    value,
                    range,
                });
            }
        }
        Ok(())
    }

    fn check_node(&self, what: impl Fn() -> String, node: NodeId) -> Result<(), PlanError> {
        let nodes = self.topology.nodes;
        if (1..=nodes).contains(&node.0) {
            Ok(())
        } else {
            Err(PlanError::UnknownNode {
                what: what(),
                node,
                nodes,
            })
        }
    }
}

/// Returns the first event name in `start` that matches no event kind.
fn unknown_event(start: &Start) -> Option<&str> {
    let (first, last) = start.events()?;
    let mut names = first
        .into_iter()
        .chain(last)
        .map(|event| split_event(event).0);
    names.find(|name| KindSet::named(name).is_empty())
}

/// Returns a hint that lists the events in the domain of `name`, or all domains if that
/// domain is unknown.
fn similar_events_hint(name: &str) -> String {
    let domain = |name: &'static str| name.split('.').next().unwrap_or(name);
    let wanted = name.split('.').next().unwrap_or(name);
    let names = EventKind::all().map(EventKind::name);
    let of_domain: Vec<_> = names
        .clone()
        .filter(|name| domain(name) == wanted)
        .collect();
    if !of_domain.is_empty() {
        return format!("; there are {}", of_domain.join(", "));
    }
    let mut domains: Vec<_> = names.map(domain).collect();
    domains.dedup();
    format!("; names begin with {}", domains.join(", "))
}
