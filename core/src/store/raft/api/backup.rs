//! Backups: the live data of a store at one revision. Those of 0.1.4 and earlier also have the
//! history and the cached responses, in the same format.
//!
//! | bytes | meaning |
//! |---|---|
//! | 8 | magic |
//! | 4 | version of the layout |
//! | | frames |
//!
//! A frame is a 4-byte length, the xxh3-64 of its payload, and the payload. The first holds the
//! [`Header`], encoded by postcard, and the others hold the pieces of a snapshot. Version 1 has
//! one checksum instead of frames, then the header and [`Machine::snapshot`].
//!
//! Numbers are little-endian.

use std::fmt;
use std::io::{self, Read, Write};
use std::time::Duration;

use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::process::impl_into_exit_reason;
use crate::runtime::{AnyRuntime, BoxFuture, Clock, StorageError};
use crate::store::budgets::{Class, Demand};
use crate::store::machine::{Assembler, Machine, Pieces, SnapshotError};
use crate::store::raft::adapter::offload;
use crate::store::raft::client::RaftEngine;
use crate::store::raft::codec::{decode, encode};
use crate::store::raft::identity::{Affiliation, ClusterId, Identity};
use crate::store::raft::options::RaftOptions;
use crate::store::raft::storage::{Files, LoadError, Recovered, SnapshotFiles, recovery};
use crate::store::{Consistency, KeyRange, Revision, Unavailable};

const MAGIC: [u8; 8] = *b"sfbackup";
const VERSION: u32 = 2;
const PIECE_LEN: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Header {
    cluster: Option<ClusterId>,
    revision: Revision,
}

/// A copy of a replicated store at one revision: its keys, leases and locks, without their history.
#[derive(Clone, PartialEq, Eq)]
pub struct Backup {
    header: Header,
    machine: Machine,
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

impl_into_exit_reason!(BackupError);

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

    /// Returns the number of keys, including Steadfast's own. It visits all of them.
    #[must_use]
    pub fn key_count(&self) -> usize {
        let all = crate::store::Read::new(KeyRange::all()).limit(1);
        self.machine.read(&all).map_or(0, |reading| reading.count)
    }

    /// Serializes the backup.
    ///
    /// # Panics
    ///
    /// Does not panic in practice: every header can be encoded.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.clone()
            .write_to(&mut bytes)
            .expect("writing to memory cannot fail");
        bytes
    }

    /// Writes the backup one piece at a time.
    pub(crate) fn write_to(self, writer: &mut dyn Write) -> io::Result<()> {
        writer.write_all(&MAGIC)?;
        writer.write_all(&VERSION.to_le_bytes())?;
        write_frame(writer, &encode(&self.header))?;
        let mut pieces = Pieces::new(self.machine, PIECE_LEN);
        loop {
            let (piece, is_last) = pieces.next_piece();
            write_frame(writer, &piece)?;
            if is_last {
                return Ok(());
            }
        }
    }

    /// Deserializes a backup.
    ///
    /// # Errors
    ///
    /// Returns [`BackupError`] if the bytes are not a valid backup of a supported version.
    pub fn from_bytes(mut bytes: &[u8]) -> Result<Self, BackupError> {
        Self::read_from(&mut bytes)
    }

    /// Deserializes a backup one piece at a time, which needs less memory than
    /// [`from_bytes`](Self::from_bytes).
    ///
    /// # Errors
    ///
    /// Returns [`BackupError`] if reading fails, or the bytes are not a valid backup of a supported
    /// version.
    pub fn read_from(reader: &mut dyn Read) -> Result<Self, BackupError> {
        if read_up_to(reader, 8)? != MAGIC {
            return Err(BackupError::Foreign);
        }
        let version = read_up_to(reader, 4)?.try_into();
        match u32::from_le_bytes(version.map_err(|_short| BackupError::Damaged)?) {
            VERSION => {}
            1 => return Self::from_whole(&read_up_to(reader, u64::MAX)?),
            found => return Err(BackupError::Version { found }),
        }
        let header = read_frame(reader)?.and_then(|header| decode(&header));
        let header = header.ok_or(BackupError::Damaged)?;
        let mut assembler = Assembler::new();
        while let Some(piece) = read_frame(reader)? {
            assembler.add(&piece, None)?;
        }
        let machine = assembler.finish().map_err(|_cut| BackupError::Damaged)?;
        Ok(Self { header, machine })
    }

    /// Decodes the part of a version 1 backup that follows the version.
    fn from_whole(bytes: &[u8]) -> Result<Self, BackupError> {
        let (checksum, rest) = bytes.split_first_chunk().ok_or(BackupError::Damaged)?;
        if xxh3_64(rest) != u64::from_le_bytes(*checksum) {
            return Err(BackupError::Damaged);
        }
        let (header, state) =
            postcard::take_from_bytes(rest).map_err(|_error| BackupError::Damaged)?;
        let machine = Machine::from_snapshot(state)?;
        Ok(Self { header, machine })
    }

    fn new(cluster: Option<ClusterId>, mut machine: Machine) -> Self {
        machine.retain_live_data();
        let revision = machine.revision();
        let header = Header { cluster, revision };
        Self { header, machine }
    }

    pub(crate) fn machine(&self) -> Machine {
        self.machine.clone()
    }
}

fn write_frame(writer: &mut dyn Write, payload: &[u8]) -> io::Result<()> {
    let len = u32::try_from(payload.len()).map_err(io::Error::other)?;
    writer.write_all(&len.to_le_bytes())?;
    writer.write_all(&xxh3_64(payload).to_le_bytes())?;
    writer.write_all(payload)
}

/// Returns the payload of the next frame, or `None` at the end.
fn read_frame(reader: &mut dyn Read) -> Result<Option<Vec<u8>>, BackupError> {
    let (len, checksum) = match read_up_to(reader, 12)?[..] {
        [] => return Ok(None),
        [l0, l1, l2, l3, ref checksum @ ..] => ([l0, l1, l2, l3], checksum.to_vec()),
        _ => return Err(BackupError::Damaged),
    };
    let len = u64::from(u32::from_le_bytes(len));
    let payload = read_up_to(reader, len)?;
    if payload.len() as u64 != len || checksum != xxh3_64(&payload).to_le_bytes() {
        return Err(BackupError::Damaged);
    }
    Ok(Some(payload))
}

fn read_up_to(reader: &mut dyn Read, len: u64) -> Result<Vec<u8>, BackupError> {
    let mut bytes = Vec::new();
    match reader.take(len).read_to_end(&mut bytes) {
        Ok(_) => Ok(bytes),
        Err(error) => Err(unusable(&error)),
    }
}

fn unusable(reason: &dyn fmt::Display) -> BackupError {
    let reason = reason.to_string();
    BackupError::Files { reason }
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
pub(crate) fn of_running(
    engine: &RaftEngine,
    limit: Duration,
) -> BoxFuture<'_, Result<Backup, Unavailable>> {
    Box::pin(async move {
        let _permit = engine
            .budgets
            .admit(Class::System, Demand::Ordinary, None)?;
        let deadline = engine.runtime.now() + limit;
        let machine = engine
            .with_state(Consistency::Linearizable, limit, |state| {
                state.machine.clone()
            })
            .await?;
        let replica = engine.ready(deadline).await?;
        let cluster = replica.identity.get().cluster();
        // Removing a long history would delay heartbeats.
        let backup = replica.enter(offload(move || Backup::new(cluster, machine)));
        // A handle of openraft must not outlive its run.
        drop(replica);
        backup.await.ok_or(Unavailable::NotRunning)
    })
}

/// Creates a backup from a stopped node's snapshot and entire log, including uncommitted
/// entries. Also returns descriptions of the damage that does not prevent this.
pub(crate) async fn of_stopped(
    storage: &AnyRuntime,
    options: &RaftOptions,
) -> Result<(Backup, Vec<&'static str>), BackupError> {
    let files = Files::new(storage.clone(), options.files.clone());
    let identity = Identity::new(storage.clone(), files.name("cluster")?, 0);
    let snapshots = SnapshotFiles::new(files.clone(), PIECE_LEN);
    let data = match recovery::load(&files, &identity, &snapshots, None).await {
        Ok(Recovered::Data(data)) if data.log.content.vote.is_some() => data,
        Ok(Recovered::Data(_) | Recovered::Waiting(_)) => {
            return Err(unusable(&"the node has no complete copy of the store"));
        }
        Ok(Recovered::Lost { loss, .. }) => return Err(unusable(&loss)),
        Err(LoadError::Storage(error)) => return Err(error.into()),
        Err(error) => return Err(unusable(&error)),
    };
    let mut damage = Vec::new();
    if data.log.content.suspect.is_some() {
        damage.push(
            "the log may lack its last acknowledged writes: prefer the directory of another node",
        );
    }
    if data.is_mark_damaged {
        damage.push("store+mark is damaged or missing");
    }
    if data.is_affiliation_restored {
        damage.push("store+cluster is damaged or missing");
    }
    let (last, mut machine) = match data.snapshot {
        Some(loaded) => (loaded.meta.last_log_id, loaded.machine),
        None => (None, Machine::new(options.limits.clone())),
    };
    let applied = last.map(|last| last.index);
    let entries = data.log.content.entries.into_values();
    for entry in entries.map(|stored| stored.entry) {
        if let EntryPayload::Normal(batch) = entry.payload
            && Some(entry.log_id.index) > applied
        {
            batch.apply(entry.log_id, &mut machine);
        }
    }
    let backup = Backup::new(data.affiliation.and_then(Affiliation::cluster), machine);
    Ok((backup, damage))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::limits::Limits;
    use crate::testing::read_damaged;

    fn backup() -> Backup {
        Backup::new(Some(ClusterId(7)), Machine::new(Limits::default()))
    }

    #[test]
    fn backup_round_trips() {
        let backup = backup();
        let read = Backup::from_bytes(&backup.to_bytes());
        assert_eq!(read.as_ref(), Ok(&backup));
    }

    #[test]
    fn backup_of_version_1_is_read_and_never_causes_a_panic() {
        let backup = backup();
        let file = |content: &[u8]| {
            let checksum = xxh3_64(content).to_le_bytes();
            [&MAGIC[..], &1_u32.to_le_bytes(), &checksum, content].concat()
        };
        let content = [encode(&backup.header), backup.machine.snapshot()].concat();
        assert_eq!(Backup::from_bytes(&file(&content)), Ok(backup));
        read_damaged(&[content], |content| {
            drop(Backup::from_bytes(&file(content)));
        });
    }

    #[test]
    fn damaged_truncated_or_newer_backup_is_rejected() {
        let whole = backup().to_bytes();
        for offset in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[offset] ^= 1;
            let expected = match offset {
                0..8 => BackupError::Foreign,
                8..12 => BackupError::Version {
                    found: u32::from_le_bytes([damaged[8], damaged[9], damaged[10], damaged[11]]),
                },
                _ => BackupError::Damaged,
            };
            assert_eq!(Backup::from_bytes(&damaged), Err(expected), "{offset}");
            assert!(Backup::from_bytes(&whole[..offset]).is_err(), "{offset}");
        }
    }
}
