//! The types with which openraft is instantiated.

use std::io::Cursor;

use openraft::{EmptyNode, RaftTypeConfig};
use serde::{Deserialize, Serialize};

use super::async_runtime::CurrentRuntime;
use super::batch::{Batch, Reply};

/// The type configuration of openraft.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Types;

impl RaftTypeConfig for Types {
    type D = Batch;
    type R = Reply;
    type NodeId = u32;
    type Node = EmptyNode;
    type Entry = openraft::Entry<Self>;
    type SnapshotData = Cursor<Vec<u8>>;
    type AsyncRuntime = CurrentRuntime;
    type Responder = openraft::impls::OneshotResponder<Self>;
}

pub(crate) type RaftHandle = openraft::Raft<Types>;
pub(crate) type Entry = openraft::Entry<Types>;
pub(crate) type LogId = openraft::LogId<u32>;
pub(crate) type Vote = openraft::Vote<u32>;
pub(crate) type Membership = openraft::StoredMembership<u32, EmptyNode>;
pub(crate) type Metrics = openraft::RaftMetrics<u32, EmptyNode>;
pub(crate) type Meta = openraft::SnapshotMeta<u32, EmptyNode>;
pub(crate) type RaftStorageError = openraft::StorageError<u32>;
