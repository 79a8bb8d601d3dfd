//! Backups: the serialized state of a store at one revision.
//!
//! | bytes | meaning |
//! |---|---|
//! | 8 | magic |
//! | 4 | version of the layout |
//! | 8 | xxh3-64 of the rest |
//! | | [`Header`], encoded by postcard |
//! | | a snapshot of the store |
//!
//! Numbers are little-endian.

use std::fmt;
use std::time::Duration;

use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::cluster::{Affiliation, ClusterId, Identity};
use super::current_runtime::WithRuntime;
use super::engine::RaftEngine;
use super::options::RaftOptions;
use super::record::replay;
use super::snapshot_file::SnapshotFiles;
use super::state_machine::Checkpoint;
use crate::process::ends_a_process;
use crate::runtime::{AnyRuntime, BoxFuture, Clock, FileName, Storage, StorageError};
use crate::store::entry::Revision;
use crate::store::error::Unavailable;
use crate::store::machine::{Machine, SnapshotError};

const MAGIC: [u8; 8] = *b"sfbackup";
const VERSION: u32 = 1;
const PREFIX_LEN: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Header {
    cluster: Option<ClusterId>,
    revision: Revision,
}

/// A copy of a replicated store at one revision: its keys, leases and locks.
#[derive(Clone, PartialEq, Eq)]
pub struct Backup {
    header: Header,
    state: Vec<u8>,
}

/// A backup could not be read. Retrying with the same bytes fails again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The bytes are not a backup.
    #[error("this is not a backup of a store")]
    Foreign,
    /// The backup was written by a later release.
    #[error(
        "the backup has format {found}, but this release reads {VERSION}: use the release that \
         wrote it"
    )]
    Version {
        /// The format version.
        found: u32,
    },
    /// The backup is truncated or corrupt.
    #[error("the backup is damaged: use another one")]
    Damaged,
    /// The snapshot in the backup cannot be decoded.
    #[error(transparent)]
    State(#[from] SnapshotError),
    /// The files of a stopped node cannot be read.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The store files of a stopped node are missing or corrupt.
    #[error("the files of the node cannot be used: {reason}")]
    Files {
        /// A description of the cause.
        reason: String,
    },
}

ends_a_process!(BackupError);

impl Backup {
    /// Returns the ID of the source cluster, if it had one.
    #[must_use]
    pub const fn cluster(&self) -> Option<ClusterId> {
        self.header.cluster
    }

    /// Returns the latest revision in the backup.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.header.revision
    }

    /// Serializes the backup.
    ///
    /// # Panics
    ///
    /// Does not panic in practice: every header can be encoded.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(PREFIX_LEN + 32 + self.state.len());
        bytes.extend(MAGIC);
        bytes.extend(VERSION.to_le_bytes());
        bytes.extend([0; 8]);
        let mut bytes =
            postcard::to_extend(&self.header, bytes).expect("encoding a header cannot fail");
        bytes.extend(&self.state);
        let checksum = xxh3_64(&bytes[PREFIX_LEN..]);
        bytes[PREFIX_LEN - 8..PREFIX_LEN].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// Deserializes a backup.
    ///
    /// # Errors
    ///
    /// Returns [`BackupError`] if the bytes are not a valid backup of a supported version.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BackupError> {
        let rest = bytes.strip_prefix(&MAGIC).ok_or(BackupError::Foreign)?;
        let (version, rest) = rest.split_first_chunk().ok_or(BackupError::Damaged)?;
        let found = u32::from_le_bytes(*version);
        if found != VERSION {
            return Err(BackupError::Version { found });
        }
        let (checksum, rest) = rest.split_first_chunk().ok_or(BackupError::Damaged)?;
        if xxh3_64(rest) != u64::from_le_bytes(*checksum) {
            return Err(BackupError::Damaged);
        }
        let (header, state) =
            postcard::take_from_bytes(rest).map_err(|_error| BackupError::Damaged)?;
        let state = state.to_vec();
        Ok(Self { header, state })
    }

    pub(super) fn machine(&self) -> Result<Machine, BackupError> {
        Ok(Machine::from_snapshot(&self.state)?)
    }
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backup")
            .field("cluster", &self.header.cluster)
            .field("revision", &self.header.revision)
            .finish_non_exhaustive()
    }
}

/// Creates a backup that contains every write acknowledged before this call.
pub(super) fn of_running(
    engine: &RaftEngine,
    limit: Duration,
) -> BoxFuture<'_, Result<Backup, Unavailable>> {
    Box::pin(async move {
        let deadline = engine.runtime.now() + limit;
        let checkpoint = engine.look(true, limit, |state| Checkpoint::at(state));
        let checkpoint = checkpoint.await?;
        let running = engine.ready(deadline).await?;
        let saved = WithRuntime::new(running.host.clone(), checkpoint.encode()).await;
        let saved = saved.map_err(|_interrupted| Unavailable::NotRunning)?;
        let header = Header {
            cluster: running.identity.get().cluster(),
            revision: checkpoint.revision(),
        };
        Ok(Backup {
            header,
            state: saved.state,
        })
    })
}

/// Creates a backup from a stopped node's snapshot and entire log, including uncommitted
/// entries.
pub(super) async fn of_stopped(
    storage: &AnyRuntime,
    options: &RaftOptions,
) -> Result<Backup, BackupError> {
    let unusable = |error: &dyn std::error::Error| BackupError::Files {
        reason: error.to_string(),
    };
    let named = |name: &str| FileName::new(format!("{}/{name}", options.files));
    let identity = Identity::new(storage.clone(), named("cluster")?, 0);
    let affiliation = identity.read().await.map_err(|error| unusable(&error))?;
    if matches!(affiliation, Some(Affiliation::New { .. })) {
        let reason = "the node has no complete copy of the store".to_owned();
        return Err(BackupError::Files { reason });
    }
    let files = SnapshotFiles::new(storage.clone(), format!("{}/snapshot-", options.files));
    let snapshot = files.load().await.map_err(|error| unusable(&error))?;
    let log = storage.read(&named("log")?).await?;
    let (log, _) = replay(&log).map_err(|error| unusable(&error))?;
    let last = snapshot.as_ref().and_then(|saved| saved.meta.last_log_id);
    if log.purged > last {
        let reason = "a snapshot is missing".to_owned();
        return Err(BackupError::Files { reason });
    }
    let mut machine = match &snapshot {
        Some(saved) => Machine::from_snapshot(&saved.state)?,
        None => Machine::new(options.limits.clone()),
    };
    let next = last.map_or(0, |last| last.index + 1);
    for (_, entry) in log.entries.into_iter().filter(|(index, _)| *index >= next) {
        if let EntryPayload::Normal(batch) = entry.payload {
            for proposal in batch.0 {
                machine.apply(proposal);
            }
        }
    }
    let header = Header {
        cluster: affiliation.and_then(Affiliation::cluster),
        revision: machine.revision(),
    };
    let state = machine.snapshot();
    Ok(Backup { header, state })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::limits::Limits;
    use crate::testing::read_damaged;

    fn backup() -> Backup {
        Backup {
            header: Header {
                cluster: Some(ClusterId(7)),
                revision: Revision(1),
            },
            state: Machine::new(Limits::default()).snapshot(),
        }
    }

    #[test]
    fn a_backup_is_read_as_it_was_written() {
        let backup = backup();
        let read = Backup::from_bytes(&backup.to_bytes());
        assert_eq!(read.as_ref(), Ok(&backup));
        assert_eq!(backup.machine(), Ok(Machine::new(Limits::default())));
    }

    #[test]
    fn a_damaged_backup_with_a_right_checksum_is_read_without_a_panic() {
        let whole = backup().to_bytes();
        read_damaged(&[whole[PREFIX_LEN..].to_vec()], |content| {
            let checksum = xxh3_64(content).to_le_bytes();
            let bytes = [&whole[..PREFIX_LEN - 8], &checksum, content].concat();
            drop(Backup::from_bytes(&bytes).and_then(|backup| backup.machine()));
        });
    }

    #[test]
    fn a_backup_that_is_damaged_cut_or_of_a_later_release_is_refused() {
        let whole = backup().to_bytes();
        for place in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[place] ^= 1;
            let expected = match place {
                0..8 => BackupError::Foreign,
                8..12 => BackupError::Version {
                    found: u32::from_le_bytes([damaged[8], damaged[9], damaged[10], damaged[11]]),
                },
                _ => BackupError::Damaged,
            };
            assert_eq!(Backup::from_bytes(&damaged), Err(expected), "{place}");
            assert!(Backup::from_bytes(&whole[..place]).is_err(), "{place}");
        }
    }
}
