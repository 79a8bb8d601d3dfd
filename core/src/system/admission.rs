//! Connects the members of a Raft store to the layers that decide which nodes they serve.

use std::sync::Arc;

use crate::process::Node;
use crate::runtime::StoreMembers;
use crate::store::RaftStore;

/// Lets the network admit the store's members, and messaging and membership exclude removed nodes.
pub(super) fn follow_members(node: &Node, raft: &RaftStore) {
    let members = raft.members();
    node.set_extension(Arc::<StoreMembers>::downgrade(&members));
    #[cfg(feature = "tokio")]
    {
        use crate::runtime::tokio::TokioRuntime;

        let runtime = node.runtime().downcast_ref::<TokioRuntime>();
        if let Some(peers) = runtime.and_then(TokioRuntime::peers) {
            peers.admit_members(members);
        }
    }
}
