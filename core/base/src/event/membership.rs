//! Cluster membership events.

use serde::{Deserialize, Serialize};

use crate::types::{Member, NodeId};

/// A change in the emitting node's view of the cluster. Views of different nodes can differ
/// temporarily, and a live member can be declared dead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembershipEvent {
    /// Another node became a member. For each node, this alternates with `MemberDown` and
    /// `MemberLeft`. An incarnation older than one reported earlier comes up only if it is
    /// running and the later one is gone, which is an incident.
    MemberUp {
        /// The member.
        member: Member,
    },
    /// A member is not responding, according to this node or others. It remains a member
    /// while it can still refute the suspicion.
    MemberSuspected {
        /// The member.
        member: Member,
    },
    /// A suspected member proved that it is alive.
    MemberRefuted {
        /// The member.
        member: Member,
    },
    /// A member was declared dead, or replaced by a newer incarnation of its node.
    MemberDown {
        /// The member.
        member: Member,
    },
    /// A member left gracefully.
    MemberLeft {
        /// The member.
        member: Member,
    },
    /// This node was declared dead or its membership was restarted, and it continues with a
    /// renewed identity. Its incarnation is unchanged.
    IdentityRenewed {
        /// This node.
        member: Member,
        /// The number of renewals in this incarnation, starting at 1.
        generation: u32,
    },
    /// This node left the cluster. It has no known members until it rejoins.
    Departed {
        /// This node.
        member: Member,
    },
    /// A message from another cluster was rejected. Emitted once per peer.
    ForeignCluster {
        /// The sender.
        peer: NodeId,
    },
}
