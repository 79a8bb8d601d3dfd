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

/// The rejected connections that keep a store from starting.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Rejections(String);

/// Returns the last rejection of each peer to which the node cannot connect, if there is any.
#[cfg(feature = "tokio")]
pub(super) fn rejections(node: &Node) -> Option<Rejections> {
    use crate::runtime::tokio::TokioRuntime;

    let peers = node.runtime().downcast_ref::<TokioRuntime>()?.peers()?;
    let describe = |(peer, reason)| format!("the connection to {peer} was rejected: {reason}");
    let all = Vec::from_iter(peers.rejections().into_iter().map(describe));
    (!all.is_empty()).then(|| Rejections(all.join("; ")))
}

#[cfg(not(feature = "tokio"))]
pub(super) const fn rejections(_: &Node) -> Option<Rejections> {
    None
}
