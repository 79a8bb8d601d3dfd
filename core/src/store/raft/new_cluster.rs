//! Explicit bootstrap of a single-node cluster, empty or from a backup. Other nodes then
//! join it (see `join.rs`).
//!
//! The files are those of a sole voter that has taken a snapshot and purged its log. The
//! identity is written last, so a directory that contains one is complete.

use std::collections::BTreeSet;

use openraft::{CommittedLeaderId, Membership as Members};

use super::backup::{Backup, BackupError};
use super::cluster::{Affiliation, ClusterId, Identity};
use super::consensus::{LogId, Membership, Meta, Vote};
use super::options::RaftOptions;
use super::record::Content;
use super::snapshot_file::{Saved, SnapshotFileError, SnapshotFiles};
use crate::process::{SpawnError, ends_a_process};
use crate::runtime::{AnyRuntime, Entropy, FileName, Identity as _, Storage, StorageError};
use crate::store::machine::Machine;

/// The number of revisions skipped on restore, so that values issued after the backup, such
/// as fencing tokens, are not reissued. At 10,000 writes per second, they last three years.
pub(super) const REVISIONS_SKIPPED: u64 = 1_000_000_000_000;

/// Bootstrapping a cluster failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FoundError {
    /// The node already has data of a cluster. The data was not modified.
    #[error(
        "the directory has data of cluster {cluster}: start the node on it, or bootstrap a new \
         cluster on an empty directory"
    )]
    Exists {
        /// The ID of the existing cluster.
        cluster: ClusterId,
    },
    /// The node has incomplete store files from an interrupted join or bootstrap. They were
    /// not modified.
    #[error(
        "the directory has {file}, but no complete data of a cluster: use an empty directory, or \
         remove the files of the store first"
    )]
    Incomplete {
        /// One of the files.
        file: FileName,
    },
    /// An option is invalid.
    #[error(transparent)]
    Options(#[from] SpawnError),
    /// The backup cannot be read.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The disk failed. Some files may have been written: remove them before the next attempt.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

ends_a_process!(FoundError);

/// Bootstraps a cluster whose only member is the node that owns `storage`.
pub(super) async fn found(
    storage: &AnyRuntime,
    options: &RaftOptions,
    backup: Option<&Backup>,
) -> Result<ClusterId, FoundError> {
    options.check()?;
    let named = |name: &str| FileName::new(format!("{}/{name}", options.files));
    let identity = Identity::new(storage.clone(), named("cluster")?, 0);
    if let Some(file) = storage.list(&format!("{}/", options.files)).await?.pop() {
        // A corrupt identity is treated as missing.
        let found = identity.read().await.ok().flatten();
        return Err(match found.and_then(Affiliation::cluster) {
            Some(cluster) => FoundError::Exists { cluster },
            None => FoundError::Incomplete { file },
        });
    }
    let machine = match backup {
        Some(backup) => {
            let mut machine = backup.machine()?;
            machine.skip_revisions(REVISIONS_SKIPPED);
            machine
        }
        None => Machine::new(options.limits.clone()),
    };
    let node = storage.node().0;
    let first = LogId::new(CommittedLeaderId::new(1, node), 1);
    let voters = vec![BTreeSet::from([node])];
    let saved = Saved {
        meta: Meta {
            last_log_id: Some(first),
            last_membership: Membership::new(Some(first), Members::new(voters, ())),
            snapshot_id: first.to_string(),
        },
        state: machine.snapshot(),
    };
    let snapshots = SnapshotFiles::new(storage.clone(), format!("{}/snapshot-", options.files));
    snapshots.save(&saved).await.map_err(|error| match error {
        SnapshotFileError::Storage(error) => error.into(),
        SnapshotFileError::Damaged { file } => FoundError::Incomplete { file },
    })?;
    let log = Content {
        vote: Some(Vote::new(1, node)),
        committed: Some(first),
        purged: Some(first),
        ..Content::default()
    };
    let file = named("log")?;
    storage.replace(&file, &log.encode()).await?;
    storage.sync(&file).await?;
    let cluster = ClusterId::random(&mut storage.stream("store: cluster"));
    identity.set(Affiliation::Member(cluster)).await?;
    Ok(cluster)
}
