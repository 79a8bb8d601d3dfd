//! The public description of a child.

use crate::label::Label;
use crate::runtime::NodeId;

/// A cluster child, as listed by [`Cluster::children`](crate::cluster::Cluster::children).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterChild {
    /// The name of its type.
    pub child_type: Label,
    /// Its name.
    pub name: Label,
    /// The node that runs it, if any.
    pub location: ChildLocation,
    /// The number of restarts that count against its limit.
    pub restarts: u32,
    /// The reason why it cannot start, for example that no node can decode its state.
    pub problem: Option<Label>,
}

/// The location of a cluster child.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChildLocation {
    /// This node holds the lease under which the child runs.
    Node(NodeId),
    /// The child is waiting for a node to start it.
    Pending,
    /// The child exceeded its restart limit. Contains its last failure.
    GivenUp(Label),
}
