//! The reasons why a voter without data does not bootstrap a cluster. The protocol is in
//! `membership/bootstrap.rs`.

use std::collections::BTreeSet;

use crate::runtime::NodeId;
use crate::store::raft::identity::ClusterId;
use crate::store::raft::quorum::node_list;

/// The reason why a voter without data waits, with the remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FoundingProblem {
    #[error(
        "{node} has no data, and is waiting for all voters before it bootstraps a store, because \
         one may have the data of an existing cluster: no response from {}. Start the missing \
         nodes. If they are running, check their addresses and credentials. To create a new \
         cluster without them, stop the others, run `steadfastctl \
         bootstrap` (or `SystemBuilder::bootstrap`) for one, and give all nodes `start = \"join\"`",
        node_list(.silent)
    )]
    Silent { node: NodeId, silent: BTreeSet<u32> },
    #[error(
        "{node} was started with the voters {}, but {other} with {}: start all nodes with the same \
         voters",
        node_list(.voters), node_list(.theirs)
    )]
    OtherVoters {
        node: NodeId,
        voters: BTreeSet<u32>,
        other: NodeId,
        theirs: BTreeSet<u32>,
    },
    #[error(
        "{node} cannot bootstrap a store, because its voters have no majority without {}, which \
         only join a cluster: list the other nodes in `voters`, on all nodes",
        node_list(.joining)
    )]
    NoMajority {
        node: NodeId,
        joining: BTreeSet<u32>,
    },
    #[error(
        "{node} has no data of the store, but {other} has data of cluster {cluster}. It is waiting \
         for a snapshot from a leader elected without it, and needs `start = \"join\"` unless it \
         is a member. If too many voters lost their data for an election, run `steadfastctl \
         restore` with a backup or the data directory of {other}; writes that it lacks are lost. \
         If the data belongs to another cluster, start that node on its own directory, and remove \
         the files of the store at {node}"
    )]
    ClusterHasData {
        node: NodeId,
        other: NodeId,
        cluster: ClusterId,
    },
    #[error(
        "{node} has no data of the store, but a cluster is known to exist. It is waiting for a \
         snapshot: start the nodes that have data. If all data is lost, stop all nodes, remove the \
         files of their stores, and restore a backup or start again with an empty store"
    )]
    ClusterIsKnown { node: NodeId },
}
