//! Placeholders: the nodes of a target that are chosen during the run.
//!
//! A placeholder is a node ID that no real node has, so that it can stand for any node of any target, as
//! in `Target::Node(Target::EVENT_NODE)`. This file has the only conversion between the two.

use steadfast_base::runtime::NodeId;

/// The ID of the first selector's placeholder.
const FIRST_SELECTED: u32 = u32::MAX - 2_000;
const SELECTORS_MAX: u32 = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placeholder {
    Leader,
    EventNode,
    EventPeer,
    /// The node that has exchanged the most messages with other nodes just before the episode starts.
    /// In most protocols, that is the leader.
    Busiest,
    /// The source of a link that has carried data before the episode starts.
    Sender,
    /// The destination of that link.
    Receiver,
    /// The machine of the clients as an end of such a link. It is not a node of the plan.
    Clients,
    /// The node that the workload's selector with this index chooses when the episode is due.
    Selected(u32),
}

impl Placeholder {
    pub(crate) const fn id(self) -> NodeId {
        NodeId(match self {
            Self::Leader => u32::MAX,
            Self::EventNode => u32::MAX - 1,
            Self::EventPeer => u32::MAX - 2,
            Self::Busiest => u32::MAX - 3,
            Self::Sender => u32::MAX - 4,
            Self::Receiver => u32::MAX - 5,
            Self::Clients => u32::MAX - 6,
            Self::Selected(index) => FIRST_SELECTED + index,
        })
    }

    /// Returns `None` for a real node.
    pub(crate) fn of(node: NodeId) -> Option<Self> {
        let index = node.0.checked_sub(FIRST_SELECTED)?;
        if index < SELECTORS_MAX {
            return Some(Self::Selected(index));
        }
        let fixed = [
            Self::Leader,
            Self::EventNode,
            Self::EventPeer,
            Self::Busiest,
            Self::Sender,
            Self::Receiver,
            Self::Clients,
        ];
        fixed.into_iter().find(|fixed| fixed.id() == node)
    }
}

/// The nodes that the placeholders of a target resolve to.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Placeholders {
    pub(crate) leader: Option<NodeId>,
    pub(crate) event_node: Option<NodeId>,
    pub(crate) event_peer: Option<NodeId>,
}

/// Returns a human-readable name for a node or placeholder.
pub(crate) fn describe_node(node: NodeId) -> String {
    let name = match Placeholder::of(node) {
        None => return node.to_string(),
        Some(Placeholder::Leader) => "the leader",
        Some(Placeholder::EventNode) => "the triggering node",
        Some(Placeholder::EventPeer) => "its peer",
        Some(Placeholder::Busiest) => "the busiest node",
        Some(Placeholder::Sender) => "an active node",
        Some(Placeholder::Receiver) => "its receiver",
        Some(Placeholder::Clients) => "the clients",
        Some(Placeholder::Selected(0)) => "the selected host",
        Some(Placeholder::Selected(index)) => return format!("selected host {}", index + 1),
    };
    name.to_owned()
}
