//! Explicit bootstrap of a single-node cluster, empty or from a backup. Other nodes then
//! join it (see `membership/join.rs`).
//!
//! The files are those of a sole voter that has taken a snapshot and purged its log. The
//! identity is written last, so a directory that contains one is complete.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::{CommittedLeaderId, Membership as Members};

use super::backup::{Backup, BackupError};
use crate::process::{SpawnError, impl_into_exit_reason};
use crate::runtime::{AnyRuntime, Clock, Entropy, FileName, Identity as _, StorageError};
use crate::store::machine::Machine;
use crate::store::raft::adapter::{LogId, Membership, Meta, Vote};
use crate::store::raft::identity::{Affiliation, ClusterId, Identity};
use crate::store::raft::options::RaftOptions;
use crate::store::raft::storage::{Files, LogContent, SegmentKind, SnapshotFiles};

/// The margin by which restored revisions exceed the clock. At 10,000 writes per second, it
/// lasts three years.
const REVISION_MARGIN: u64 = 1_000_000_000_000;

/// Returns the number of revisions to skip on restore, so that values issued after the backup,
/// such as fencing tokens, are not reissued.
///
/// The backup cannot show whether it has been restored before, so revisions continue from the
/// wall clock in microseconds. No cluster creates revisions faster than that.
fn skipped_revisions(revision: u64, unix_time: Duration) -> u64 {
    let micros = u64::try_from(unix_time.as_micros()).unwrap_or(0);
    let target = micros.saturating_add(REVISION_MARGIN);
    match target.saturating_sub(revision) {
        // The clock is behind the backup.
        0 => REVISION_MARGIN,
        skipped => skipped,
    }
}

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
        "the directory has {}, but no complete data of a cluster: use an empty directory, or \
         remove the files of the store first",
        .file.on_disk()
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

impl_into_exit_reason!(FoundError);

/// Bootstraps a cluster whose only member is the node that owns `storage`.
pub(crate) async fn create_cluster(
    storage: &AnyRuntime,
    options: &RaftOptions,
    backup: Option<&Backup>,
) -> Result<ClusterId, FoundError> {
    options.check()?;
    let files = Files::new(storage.clone(), options.files.clone());
    let identity = Identity::new(storage.clone(), files.name("cluster")?, 0);
    if let Some(file) = files.list("").await?.pop() {
        // A corrupt identity is treated as missing.
        let found = identity.read().await.ok().flatten();
        return Err(match found.and_then(Affiliation::cluster) {
            Some(cluster) => FoundError::Exists { cluster },
            None => FoundError::Incomplete { file },
        });
    }
    let machine = match backup {
        Some(backup) => {
            let mut machine = backup.machine();
            machine.skip_revisions(skipped_revisions(machine.revision().0, storage.unix_time()));
            machine
        }
        None => Machine::new(options.limits.clone()),
    };
    let node = storage.node().0;
    let first = LogId::new(CommittedLeaderId::new(1, node), 1);
    let voters = vec![BTreeSet::from([node])];
    let meta = Meta {
        last_log_id: Some(first),
        last_membership: Membership::new(Some(first), Members::new(voters, ())),
        snapshot_id: first.to_string(),
    };
    let snapshots = SnapshotFiles::new(files.clone(), options.piece_len());
    snapshots.save(meta, machine).await?;
    let mut log = LogContent {
        vote: Some(Vote::new(1, node)),
        committed: Some(first),
        purged: Some(first),
        ..LogContent::default()
    };
    let file = files.name("log")?;
    let segment = log.begin_segment(SegmentKind::Complete);
    files.write(&file, &segment).await?;
    let cluster = ClusterId::random(&mut storage.stream("store: cluster"));
    identity.set(Affiliation::Member(cluster)).await?;
    Ok(cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_restore_starts_above_everything_that_an_earlier_one_issued() {
        let day = Duration::from_secs(86_400);
        let restored = |revision, time| revision + skipped_revisions(revision, time);
        // A million writes per second for a day.
        let issued = 86_400_000_000 - 1;
        let first = restored(7, day * 20_000);
        assert!(restored(7, day * 20_001) > first + issued);
        // A backup of the restored cluster is itself restored twice.
        let second = restored(first + 7, day * 20_001);
        assert!(restored(first + 7, day * 20_002) > second + issued);
        assert_eq!(restored(first, Duration::ZERO), first + REVISION_MARGIN);
    }
}
