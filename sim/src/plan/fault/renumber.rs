//! Gives the nodes of an episode other IDs.

use steadfast_base::runtime::NodeId;

use super::aim::Aim;
use super::episode::{Episode, Start, Target};
use super::trigger::Trigger;

impl Episode {
    /// Returns the episode with its nodes renumbered, or `None` if it needs a removed node.
    pub(crate) fn renumbered(&self, renumber: &impl Fn(NodeId) -> Option<NodeId>) -> Option<Self> {
        let group = |nodes: &[NodeId]| {
            let group: Vec<_> = nodes.iter().filter_map(|node| renumber(*node)).collect();
            (!group.is_empty()).then_some(group)
        };
        let target = match &self.target {
            Target::All => Target::All,
            Target::Leader => Target::Leader,
            Target::Node(node) => Target::Node(renumber(*node)?),
            Target::Link { from, to } => Target::Link {
                from: renumber(*from)?,
                to: renumber(*to)?,
            },
            Target::Between { left, right } => Target::Between {
                left: group(left)?,
                right: group(right)?,
            },
            Target::OneWay { from, to } => Target::OneWay {
                from: group(from)?,
                to: group(to)?,
            },
        };
        let start = match &self.start {
            Start::On {
                event: Trigger::NodeStarted(node),
                count,
            } => Start::On {
                event: Trigger::NodeStarted(renumber(*node)?),
                count: *count,
            },
            Start::On {
                event: Trigger::MessageSent { from, to },
                count,
            } => Start::On {
                event: Trigger::MessageSent {
                    from: renumber(*from)?,
                    to: renumber(*to)?,
                },
                count: *count,
            },
            start @ (Start::At(_) | Start::On { .. }) => match Aim::of(start) {
                Some(aim) => Aim {
                    node: renumber(aim.node)?,
                    ..aim
                }
                .to_start(),
                None => start.clone(),
            },
        };
        Some(Self {
            fault: self.fault,
            target,
            start,
            duration: self.duration,
        })
    }
}
