//! Episodes: faults with a target, a start and a duration.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast_base::runtime::NodeId;

use super::kind::Fault;
use super::placeholder::{Placeholder, Placeholders};
use super::trigger::{Timing, Trigger};

/// A fault interval: one fault that is active for some time. For each episode, a run
/// reports whether it was armed, fired, was effective (changed something) and was healed.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast_sim::NodeId;
/// use steadfast_sim::fault::{Episode, Fault, Target};
///
/// fn main() {
///     // Node 3 is partitioned from the others for five seconds.
///     let period = Duration::from_secs(10)..Duration::from_secs(15);
///     let fault = Fault::Cut { in_flight: true };
///     let partition = Episode::during(fault, Target::Node(NodeId(3)), period);
///     assert_eq!(partition.duration, Some(Duration::from_secs(5)));
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Episode {
    /// The fault to inject.
    pub fault: Fault,
    /// The nodes or links that it affects.
    pub target: Target,
    /// The time or event at which it starts.
    pub start: Start,
    /// The duration. `None` makes the episode *permanent*: it lasts until the workload has
    /// finished, and the liveness phase heals it only for a quorum of nodes.
    pub duration: Option<Duration>,
}

/// The nodes or links that an episode affects. A node fault that targets links affects
/// their senders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Target {
    /// Every node and every link.
    All,
    /// One node. For message faults, every link to and from it (isolation).
    Node(NodeId),
    /// The node that leads a replicated store when the episode starts. If there is no
    /// leader, the episode does not start.
    Leader,
    /// One directed link.
    Link {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
    },
    /// Every link between two groups, in both directions: a two-way partition.
    Between {
        /// One side.
        left: Vec<NodeId>,
        /// The other side.
        right: Vec<NodeId>,
    },
    /// Every link from one group to another: a one-way partition.
    OneWay {
        /// The senders.
        from: Vec<NodeId>,
        /// The receivers.
        to: Vec<NodeId>,
    },
}

impl Target {
    /// The pseudo-node that represents a disk as the destination of a link. No real node
    /// has this id.
    pub const DISK: NodeId = NodeId(0);

    /// A placeholder for the node that leads a replicated store when the episode starts. If
    /// there is no leader, the episode does not start.
    pub const LEADER: NodeId = Placeholder::Leader.id();

    /// A placeholder for the node whose event starts the episode; see [`Start::On`].
    ///
    /// ```
    /// use steadfast_sim::fault::Target;
    ///
    /// let its_disk = Target::disk(Target::EVENT_NODE);
    /// let its_link = Target::Link { from: Target::EVENT_NODE, to: Target::EVENT_PEER };
    /// # assert!(its_disk.nodes().is_empty() && its_link.nodes().is_empty());
    /// ```
    pub const EVENT_NODE: NodeId = Placeholder::EventNode.id();

    /// A placeholder for a peer of the node whose event starts the episode: the node that
    /// the event refers to, such as the receiver of a message, or otherwise any other node.
    pub const EVENT_PEER: NodeId = Placeholder::EventPeer.id();

    pub(crate) const BUSIEST: NodeId = Placeholder::Busiest.id();
    pub(crate) const SENDER: NodeId = Placeholder::Sender.id();
    pub(crate) const RECEIVER: NodeId = Placeholder::Receiver.id();
    pub(crate) const CLIENTS: NodeId = Placeholder::Clients.id();

    /// Returns the target for a node's disk, represented as the link from the node to the
    /// disk.
    ///
    /// [`Fault::Hold`] stalls the disk: no operation completes until the episode ends.
    /// [`Fault::Delay`] adds latency to each operation. No other fault is valid on this
    /// target; faults that make a disk fail target its node.
    ///
    /// ```
    /// use std::time::Duration;
    /// use steadfast::runtime::NodeId;
    /// use steadfast_sim::fault::{Episode, Fault, Start, Target};
    ///
    /// let stall = Episode {
    ///     fault: Fault::Hold,
    ///     target: Target::disk(NodeId(2)),
    ///     start: Start::At(Duration::from_secs(1)),
    ///     duration: Some(Duration::from_secs(3)),
    /// };
    /// assert_eq!(stall.fault.word_on(&stall.target), "disk_stall");
    /// ```
    #[must_use]
    pub const fn disk(node: NodeId) -> Self {
        Self::Link {
            from: node,
            to: Self::DISK,
        }
    }

    /// Returns the placeholder for the node that a workload's selector chooses when the episode is
    /// due. `index` must be less than 1,000.
    pub(crate) const fn selected(index: u32) -> NodeId {
        Placeholder::Selected(index).id()
    }

    /// Returns the first placeholder of a selector that the target has.
    pub(crate) fn selector(&self) -> Option<NodeId> {
        let mut nodes = self.named().into_iter();
        nodes.find(|node| matches!(Placeholder::of(*node), Some(Placeholder::Selected(_))))
    }

    /// Replaces the placeholder `selector` with `node`. If that is then on both sides of a partition,
    /// it stays on the first. Returns `None` if no link between two nodes remains.
    pub(crate) fn select(&self, selector: NodeId, node: NodeId) -> Option<Self> {
        let mut target =
            self.try_map(|named| Some(if named == selector { node } else { named }))?;
        if let Self::Between { left, right }
        | Self::OneWay {
            from: left,
            to: right,
        } = &mut target
        {
            right.retain(|other| !left.contains(other));
            if right.is_empty() {
                return None;
            }
        }
        Some(target).filter(|target| !matches!(target, Self::Link { from, to } if from == to))
    }

    /// Returns whether the target is a disk.
    pub(crate) const fn is_disk(&self) -> bool {
        matches!(self, Self::Link { to: Self::DISK, .. })
    }

    /// Replaces placeholders such as [`LEADER`](Self::LEADER) with real nodes. Returns
    /// `None` if one of them cannot be resolved.
    pub(crate) fn resolve(&self, placeholders: Placeholders) -> Option<Self> {
        let node = |node: NodeId| match node {
            Self::LEADER => placeholders.leader,
            Self::EVENT_NODE => placeholders.event_node,
            Self::EVENT_PEER => placeholders.event_peer,
            named => Some(named),
        };
        if *self == Self::Leader {
            return placeholders.leader.map(Self::Node);
        }
        self.try_map(node)
    }

    /// Replaces each node that the target names. Returns `None` if `node` does.
    pub(crate) fn try_map(&self, node: impl Fn(NodeId) -> Option<NodeId>) -> Option<Self> {
        let nodes = |nodes: &[NodeId]| nodes.iter().copied().map(&node).collect::<Option<Vec<_>>>();
        Some(match self {
            Self::All => Self::All,
            Self::Leader => Self::Leader,
            Self::Node(named) => Self::Node(node(*named)?),
            Self::Link { from, to } => Self::Link {
                from: node(*from)?,
                to: node(*to)?,
            },
            Self::Between { left, right } => Self::Between {
                left: nodes(left)?,
                right: nodes(right)?,
            },
            Self::OneWay { from, to } => Self::OneWay {
                from: nodes(from)?,
                to: nodes(to)?,
            },
        })
    }

    /// Returns whether the target has a placeholder that is resolved from a triggering
    /// event.
    pub(crate) fn needs_event(&self) -> bool {
        let needs = |node: &NodeId| [Self::EVENT_NODE, Self::EVENT_PEER].contains(node);
        self.named().iter().any(needs)
    }

    /// Returns whether the target has a placeholder that is resolved from the traffic.
    pub(crate) fn needs_traffic(&self) -> bool {
        let needs = |node: &NodeId| [Self::BUSIEST, Self::SENDER, Self::RECEIVER].contains(node);
        self.named().iter().any(needs)
    }

    /// Returns the nodes and placeholders that the target names.
    fn named(&self) -> Vec<NodeId> {
        match self {
            Self::All | Self::Leader => Vec::new(),
            Self::Node(node) => vec![*node],
            Self::Link { from, to } => vec![*from, *to],
            Self::Between {
                left: from,
                right: to,
            }
            | Self::OneWay { from, to } => [&from[..], to].concat(),
        }
    }

    /// Like [`named`](Self::named), to change them.
    pub(crate) fn named_mut(&mut self) -> Vec<&mut NodeId> {
        match self {
            Self::All | Self::Leader => Vec::new(),
            Self::Node(node) => vec![node],
            Self::Link { from, to } => vec![from, to],
            Self::Between { left, right }
            | Self::OneWay {
                from: left,
                to: right,
            } => left.iter_mut().chain(right).collect(),
        }
    }

    /// Returns the nodes that the target names explicitly, excluding placeholders.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        let mut nodes = self.named();
        let has_disk = self.is_disk();
        nodes.retain(|node| Placeholder::of(*node).is_none() && (!has_disk || *node != Self::DISK));
        nodes
    }

    /// Returns whether a node fault on this target applies to `node`.
    #[must_use]
    pub fn covers_node(&self, node: NodeId) -> bool {
        match self {
            Self::All => true,
            Self::Leader => false,
            Self::Node(named) => *named == node,
            Self::Link { from, .. } => *from == node,
            Self::Between { left, right } => left.contains(&node) || right.contains(&node),
            Self::OneWay { from, .. } => from.contains(&node),
        }
    }

    /// Returns whether a message fault on this target applies to messages from `sender` to
    /// `receiver`.
    #[must_use]
    pub fn covers_link(&self, sender: NodeId, receiver: NodeId) -> bool {
        match self {
            Self::All => true,
            Self::Leader => false,
            Self::Node(node) => (*node == sender) != (*node == receiver),
            Self::Link { from, to } => *from == sender && *to == receiver,
            Self::Between { left, right } => {
                left.contains(&sender) && right.contains(&receiver)
                    || right.contains(&sender) && left.contains(&receiver)
            }
            Self::OneWay { from, to } => from.contains(&sender) && to.contains(&receiver),
        }
    }
}

impl Episode {
    /// Returns whether the episode crashes, kills or stops `node`. A placeholder matches no node.
    pub(crate) fn ends_program_of(&self, node: NodeId) -> bool {
        self.fault.ends_program() && self.target.covers_node(node)
    }

    /// Creates an episode that is active during `time`, measured from the start of the run.
    ///
    /// ```
    /// use std::time::Duration;
    /// use steadfast::runtime::NodeId;
    /// use steadfast_sim::fault::{Episode, Fault, Target};
    ///
    /// let time = Duration::from_secs(2)..Duration::from_secs(5);
    /// let cut = Fault::Cut { in_flight: true };
    /// let alone = Episode::during(cut, Target::Node(NodeId(3)), time);
    /// assert_eq!(alone.duration, Some(Duration::from_secs(3)));
    /// ```
    #[must_use]
    pub const fn during(fault: Fault, target: Target, time: Range<Duration>) -> Self {
        Self {
            fault,
            target,
            start: Start::At(time.start),
            duration: Some(time.end.saturating_sub(time.start)),
        }
    }

    /// Returns whether neither a duration nor an event ends the episode.
    pub(crate) fn is_permanent(&self) -> bool {
        self.duration.is_none() && !matches!(self.start.events(), Some((_, Some(_))))
    }

    /// Returns whether the episode affects messages rather than nodes or disks.
    pub(crate) const fn is_on_links(&self) -> bool {
        self.fault.is_on_links() && !self.target.is_disk()
    }
}

/// The start condition of an episode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Start {
    /// At a time since the start of the run.
    At(Duration),
    /// At the `count`th occurrence of an event.
    On {
        /// The event.
        event: Trigger,
        /// The occurrence to wait for, starting at 1.
        count: u32,
    },
}

impl Start {
    /// See [`Trigger::events`].
    pub(crate) fn events(&self) -> Option<(Vec<&str>, Option<&str>)> {
        match self {
            Self::At(_) => None,
            Self::On { event, .. } => event.events(),
        }
    }

    /// Returns the timing of a [`Trigger::Timed`].
    pub(crate) fn timing(&self) -> Option<Timing> {
        match self {
            Self::On {
                event: Trigger::Timed(_, timing),
                ..
            } => Some(timing.clone()),
            Self::At(_) | Self::On { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // The injector hashes this text, so a change would make stored plans run differently.
    #[test]
    fn debug_output_of_targets_is_stable() {
        let from = NodeId(1);
        let to = NodeId(2);
        let targets = [
            Target::All,
            Target::Node(from),
            Target::Leader,
            Target::Link { from, to },
            Target::Between {
                left: vec![from],
                right: vec![to],
            },
            Target::OneWay {
                from: vec![from],
                to: vec![to],
            },
        ];
        let expected = [
            "All",
            "Node(NodeId(1))",
            "Leader",
            "Link { from: NodeId(1), to: NodeId(2) }",
            "Between { left: [NodeId(1)], right: [NodeId(2)] }",
            "OneWay { from: [NodeId(1)], to: [NodeId(2)] }",
        ];
        assert_eq!(targets.map(|target| format!("{target:?}")), expected);
    }
}
