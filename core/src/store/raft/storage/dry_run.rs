//! Recovery without starting a store, with which the simulator checks copies of a disk.

use super::files::Files;
use super::recovery::{self, Recovered};
use super::snapshot_file::SnapshotFiles;
use crate::event::LogPosition;
use crate::label::Label;
use crate::runtime::{AnyRuntime, NodeId};
use crate::store::raft::identity::Identity;
use crate::store::raft::log_events::position;

/// The data with which a store would start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovery {
    /// The term and the candidate of the latest vote.
    pub vote: Option<(u64, NodeId)>,
    /// The last entry that the snapshot includes.
    pub snapshot: Option<LogPosition>,
    /// The entries of the log, in order.
    pub entries: Vec<LogPosition>,
}

/// Loads the files of `store` as after a power failure. Uses `storage` only to list and read them.
/// Returns `None` if the node would wait for a snapshot.
///
/// # Errors
///
/// Fails if the files are unreadable, or show that synced data was lost.
pub async fn recover(
    storage: AnyRuntime,
    store: Label,
) -> Result<Option<Recovery>, Box<dyn std::error::Error>> {
    let files = Files::new(storage.clone(), store);
    let identity = Identity::new(storage, files.name("cluster")?, 0);
    let snapshots = SnapshotFiles::new(files.clone(), usize::MAX);
    let data = match recovery::load(&files, &identity, &snapshots, None).await? {
        Recovered::Data(data) => data,
        Recovered::Waiting(_) => return Ok(None),
        Recovered::Lost { loss, .. } => return Err(loss.into()),
    };
    let log = data.log.content;
    let leader = log.vote.map(|vote| vote.leader_id);
    let snapshot = data.snapshot.and_then(|loaded| loaded.meta.last_log_id);
    let entries = log.entries.values().map(|stored| stored.entry.log_id);
    Ok(Some(Recovery {
        vote: leader.map(|leader| (leader.term, NodeId(leader.node_id))),
        snapshot: snapshot.map(position),
        entries: entries.map(position).collect(),
    }))
}
