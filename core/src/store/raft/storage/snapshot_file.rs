//! Snapshot files. Each snapshot is durable before older ones are removed.
//!
//! In format 2, `snapshot-INDEX` holds a [`Manifest`] in the format of
//! `runtime/file_format.rs`. It contains the last piece of the state, and names the files
//! `part-ID-N` with the others. They are written first, so the manifest completes a snapshot.
//!
//! In format 1, the file holds a checksum, the metadata and [`Machine::snapshot`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::files::{Condition, Files};
use super::snapshot_progress::{SavedSnapshots, SnapshotProgress};
use crate::runtime::file_format::{self, FormatError};
use crate::runtime::{FileName, Storage, StorageError};
use crate::store::Value;
use crate::store::machine::{Assembler, Machine, Pieces, SnapshotError};
use crate::store::raft::adapter::Meta;
use crate::store::raft::semaphore::Semaphore;
use crate::sync::Mutex;

const VERSION: u32 = 2;

/// The ID of a snapshot that has no part files.
const NO_PARTS: u64 = 0;

/// A snapshot could not be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SnapshotFileError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// Synced data was lost.
    #[error("{} is damaged or missing", .file.on_disk())]
    Damaged { file: FileName },
    #[error(
        "{} has format {found}, but this release reads {VERSION}: use the release that wrote it",
        .file.on_disk()
    )]
    Version { file: FileName, found: u32 },
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Manifest {
    meta: Meta,
    id: u64,
    /// The checksums of the part files.
    parts: Vec<u64>,
    last_piece: Value,
}

/// A snapshot that was read from disk.
pub(crate) struct LoadedSnapshot {
    pub(crate) meta: Meta,
    pub(crate) machine: Machine,
    /// `None` in format 1.
    manifest: Option<Manifest>,
}

#[derive(Default)]
struct State {
    current: Option<Meta>,
    /// The checksums of the files of the current snapshot.
    checksums: BTreeMap<FileName, u64>,
    /// The highest ID in use, once the part files have been listed.
    last_id: Option<u64>,
    /// The IDs of snapshots that are being written.
    unfinished: BTreeSet<u64>,
    /// The IDs of snapshots that a restart may find.
    finished: BTreeSet<u64>,
    /// Whether part files of other snapshots may exist.
    has_garbage: bool,
}

/// The snapshot files of one node.
#[derive(Clone)]
pub(crate) struct SnapshotFiles {
    files: Files,
    piece_len: usize,
    progress: SnapshotProgress,
    state: Arc<Mutex<State>>,
    /// A lock on the manifest files.
    manifests: Semaphore,
}

impl SnapshotFiles {
    pub(crate) fn new(files: Files, piece_len: usize) -> Self {
        Self {
            files,
            piece_len,
            progress: SnapshotProgress::default(),
            state: Arc::default(),
            manifests: Semaphore::default(),
        }
    }

    /// Returns a handle that tracks the last entry covered by a saved snapshot.
    pub(crate) fn progress(&self) -> SavedSnapshots {
        self.progress.subscribe()
    }

    /// Returns the metadata of the newest snapshot that this run has saved.
    pub(crate) fn current(&self) -> Option<Meta> {
        self.state.lock().current.clone()
    }

    /// Returns the files of the current snapshot.
    pub(crate) fn files(&self) -> Vec<FileName> {
        self.state.lock().checksums.keys().cloned().collect()
    }

    /// Verifies a file of the current snapshot, which is not replaced meanwhile.
    pub(crate) async fn verify(&self, file: &FileName) -> Result<Condition, StorageError> {
        let _exclusive = self.manifests.acquire().await;
        let Some(checksum) = self.state.lock().checksums.get(file).copied() else {
            return Ok(Condition::Unused);
        };
        let is_intact = |bytes: &[u8]| xxh3_64(bytes) == checksum;
        self.files.verify(file, is_intact).await
    }

    fn part(&self, id: u64, number: usize) -> Result<FileName, StorageError> {
        self.files.name(&format!("part-{id}-{number}"))
    }

    /// Loads the newest snapshot, if any.
    pub(crate) async fn load(&self) -> Result<Option<LoadedSnapshot>, SnapshotFileError> {
        let Some(file) = self.files.list("snapshot-").await?.pop() else {
            return Ok(None);
        };
        let bytes = self.files.storage.read(&file).await?;
        let damaged = |file: &FileName| SnapshotFileError::Damaged { file: file.clone() };
        let manifest: Manifest = match file_format::decode(VERSION, &bytes) {
            Ok(manifest) => manifest,
            Err(FormatError::Damaged) => return Err(damaged(&file)),
            // Format 1 has no version. Its first byte is the tag of an `Option`.
            Err(FormatError::Version(0 | 1)) => return load_whole(file, &bytes).map(Some),
            Err(FormatError::Version(found)) => {
                return Err(SnapshotFileError::Version { file, found });
            }
        };
        // Even if other files are damaged, its parts stay until another snapshot replaces it.
        self.state.lock().finished.insert(manifest.id);
        let mut assembler = Assembler::new();
        for (number, checksum) in manifest.parts.iter().enumerate() {
            let part = self.part(manifest.id, number)?;
            let piece = self.files.read(&part).await?;
            let piece = piece.filter(|piece| xxh3_64(piece) == *checksum);
            let added = piece.and_then(|piece| assembler.add(&piece, None).ok());
            added.ok_or_else(|| damaged(&part))?;
        }
        let added = assembler.add(&manifest.last_piece, None);
        let machine = added.and_then(|()| assembler.finish());
        Ok(Some(LoadedSnapshot {
            meta: manifest.meta.clone(),
            machine: machine.map_err(|_error| damaged(&file))?,
            manifest: Some(manifest),
        }))
    }

    /// Makes a loaded snapshot the current one. Its manifest is written again: data that an
    /// earlier run failed to sync may be readable but not durable.
    pub(crate) async fn adopt(&self, loaded: &LoadedSnapshot) -> Result<(), StorageError> {
        match &loaded.manifest {
            Some(manifest) => self.commit(manifest).await,
            None => self.save(loaded.meta.clone(), loaded.machine.clone()).await,
        }
    }

    /// Saves a state, one piece at a time.
    pub(crate) async fn save(&self, meta: Meta, machine: Machine) -> Result<(), StorageError> {
        let runtime = &self.files.storage;
        let short = self.piece_len.min(machine.snapshot_len() / 2);
        let piece_len = runtime.tuned("store.snapshot.piece", self.piece_len, short);
        let mut pieces = Pieces::new(machine, piece_len);
        let mut writer = self.writer();
        loop {
            let (piece, is_last) = pieces.next_piece();
            if is_last {
                return writer.finish(meta, piece.into()).await;
            }
            writer.add(&piece).await?;
        }
    }

    /// Starts a snapshot.
    pub(crate) fn writer(&self) -> SnapshotWriter {
        SnapshotWriter {
            files: self.clone(),
            id: None,
            parts: Vec::new(),
        }
    }

    /// Returns an ID that no part file has, and protects its files from removal.
    async fn allocate_id(&self) -> Result<u64, StorageError> {
        // Repeatedly interrupted snapshots would otherwise fill the disk.
        self.remove_unneeded_parts().await?;
        let mut state = self.state.lock();
        let id = state.last_id.unwrap_or(0) + 1;
        state.last_id = Some(id);
        state.unfinished.insert(id);
        Ok(id)
    }

    /// Makes a manifest durable and removes all others, unless a newer one has been saved.
    async fn commit(&self, manifest: &Manifest) -> Result<(), StorageError> {
        let _exclusive = self.manifests.acquire().await;
        let last = manifest.meta.last_log_id;
        // A local snapshot can finish after a newer one was installed. Its commit would remove the
        // newer manifest, on which the purged log depends.
        if let Some(current) = self.current()
            && current.last_log_id > last
        {
            return Ok(());
        }
        // Zero-padded, so that the newest file sorts last.
        let index = last.map_or(0, |log_id| log_id.index);
        let file = self.files.name(&format!("snapshot-{index:020}"))?;
        // A restart may find the manifest even if its write fails, so the parts must stay.
        self.state.lock().finished.insert(manifest.id);
        let bytes = file_format::encode(VERSION, manifest);
        self.files.write(&file, &bytes).await?;
        let mut checksums = BTreeMap::from([(file.clone(), xxh3_64(&bytes))]);
        for (number, checksum) in manifest.parts.iter().enumerate() {
            checksums.insert(self.part(manifest.id, number)?, *checksum);
        }
        self.state.lock().checksums = checksums;
        self.state.lock().current = Some(manifest.meta.clone());
        // This allows the log to be purged, so it must follow the durable write of the manifest.
        if let Some(last) = last {
            self.progress.advance(last);
        }
        for other in self.files.list("snapshot-").await? {
            if other != file {
                self.files.storage.remove(&other).await?;
            }
            // A remnant of abandoned data would hide this snapshot if it reappeared.
            if other > file {
                self.files.storage.sync(&other).await?;
            }
        }
        let mut state = self.state.lock();
        // Until the part files have been listed, those of an earlier run may exist.
        let is_unlisted = state.last_id.is_none();
        if is_unlisted || state.finished.iter().any(|id| *id != NO_PARTS) {
            state.has_garbage = true;
        }
        state.finished = BTreeSet::from([manifest.id]);
        Ok(())
    }

    /// Removes the part files of replaced and abandoned snapshots.
    pub(crate) async fn remove_garbage(&self) -> Result<(), StorageError> {
        let has_garbage = std::mem::take(&mut self.state.lock().has_garbage);
        if !has_garbage {
            return Ok(());
        }
        self.remove_unneeded_parts().await
    }

    async fn remove_unneeded_parts(&self) -> Result<(), StorageError> {
        let parts = self.files.list("part-").await?;
        let ids = parts.iter().map(|part| self.files.number(part, "part-"));
        {
            // A new snapshot must not reuse the ID of files that are about to be removed.
            let mut state = self.state.lock();
            state.last_id = state.last_id.max(Some(ids.max().unwrap_or(0)));
        }
        for part in &parts {
            let id = self.files.number(part, "part-");
            let is_needed = {
                let state = self.state.lock();
                state.unfinished.contains(&id) || state.finished.contains(&id)
            };
            if !is_needed {
                self.files.storage.remove(part).await?;
            }
        }
        Ok(())
    }
}

/// Decodes a file of format 1 whose checksum is valid.
fn load_whole(file: FileName, bytes: &[u8]) -> Result<LoadedSnapshot, SnapshotFileError> {
    let Ok((meta, state)) = postcard::from_bytes::<(Meta, &[u8])>(&bytes[8..]) else {
        return Err(SnapshotFileError::Damaged { file });
    };
    match Machine::from_snapshot(state) {
        Ok(machine) => Ok(LoadedSnapshot {
            meta,
            machine,
            manifest: None,
        }),
        Err(SnapshotError::Version { found }) => Err(SnapshotFileError::Version { file, found }),
        Err(_) => Err(SnapshotFileError::Damaged { file }),
    }
}

/// A snapshot that is being written. If it is dropped unfinished, its files become garbage.
pub(crate) struct SnapshotWriter {
    files: SnapshotFiles,
    /// Allocated for the first part.
    id: Option<u64>,
    parts: Vec<u64>,
}

impl SnapshotWriter {
    /// Durably writes a piece other than the last.
    pub(crate) async fn add(&mut self, piece: &[u8]) -> Result<(), StorageError> {
        let id = match self.id {
            Some(id) => id,
            None => *self.id.insert(self.files.allocate_id().await?),
        };
        let part = self.files.part(id, self.parts.len())?;
        self.files.files.write(&part, piece).await?;
        self.parts.push(xxh3_64(piece));
        Ok(())
    }

    /// Completes the snapshot. It is durable when this returns.
    pub(crate) async fn finish(
        mut self,
        meta: Meta,
        last_piece: Value,
    ) -> Result<(), StorageError> {
        let manifest = Manifest {
            meta,
            id: self.id.unwrap_or(NO_PARTS),
            parts: std::mem::take(&mut self.parts),
            last_piece,
        };
        self.files.commit(&manifest).await
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            let mut state = self.files.state.lock();
            state.unfinished.remove(&id);
            state.has_garbage = true;
        }
    }
}
