//! The log and the vote, in a file and in memory.

use std::fmt::{Debug, Formatter};
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader, StorageIOError};

use super::consensus::{Entry, LogId, RaftStorageError, Types, Vote};
use super::log_events::{LogEvents, log_entry};
use super::log_reader::LogReader;
use super::record::{Content, Damaged, Record, replay};
use super::snapshot_progress::SavedSnapshots;
use crate::runtime::{AnyRuntime, FileName, Storage, StorageError};

/// The file is rewritten when it is larger than twice its content plus this, in bytes.
const SLACK_BYTES: usize = 1 << 16;

/// The log could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum OpenLogError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Damaged(#[from] Damaged),
    /// A synced snapshot is missing. Not retryable.
    #[error(
        "the snapshot up to entry {purged} is missing: restore it, or remove all files of the store \
         at this node, which then gets a snapshot from the others"
    )]
    MissingSnapshot { purged: u64 },
}

/// Entries could not be appended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum AddError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the snapshot up to entry {purged} was not saved, so no entries can follow it")]
    MissingSnapshot { purged: u64 },
}

/// The log of one node. All writes are synced before they are acknowledged.
pub(super) struct LogStore {
    storage: AnyRuntime,
    file: FileName,
    content: Arc<Mutex<Content>>,
    file_len: usize,
    /// Records buffered until the next durable write.
    unwritten: Vec<u8>,
    /// A purge whose snapshot is not on disk yet. The file still contains the entries.
    pending_purge: Option<LogId>,
    snapshots: SavedSnapshots,
    /// The error of a failed write. Nothing is appended after a possibly torn write.
    broken: Option<StorageError>,
    events: LogEvents,
}

impl LogStore {
    /// Opens the log: truncates a torn write at its end, purges a log that ends before the
    /// snapshot, and makes the rest durable.
    pub(super) async fn open(
        storage: AnyRuntime,
        file: FileName,
        snapshots: SavedSnapshots,
        events: LogEvents,
    ) -> Result<Self, OpenLogError> {
        let mut bytes = match storage.read(&file).await {
            Ok(bytes) => bytes,
            Err(StorageError::NotFound { .. }) => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        let (mut content, kept) = replay(&bytes)?;
        bytes.truncate(kept);
        let index = |log_id: Option<LogId>| log_id.map(|log_id| log_id.index);
        let snapshot = snapshots.last();
        if let Some(purged) = index(content.purged).filter(|_| content.purged > snapshot) {
            return Err(OpenLogError::MissingSnapshot { purged });
        }
        if let Some(snapshot) = snapshot.filter(|_| index(content.last()) < index(snapshot)) {
            Record::Purged(snapshot).encode(&mut bytes);
            content.take(Record::Purged(snapshot));
        }
        // Always rewrite: data that an earlier run failed to sync may be readable but not
        // durable.
        if !bytes.is_empty() {
            storage.replace(&file, &bytes).await?;
            storage.sync(&file).await?;
        }
        Ok(Self {
            storage,
            file,
            content: Arc::new(Mutex::new(content)),
            file_len: bytes.len(),
            unwritten: Vec::new(),
            pending_purge: None,
            snapshots,
            broken: None,
            events,
        })
    }

    fn lock(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn reader(&self) -> LogReader {
        LogReader::new(self.content.clone())
    }

    /// Returns the last entry, even if it exists only in a snapshot.
    pub(super) fn last(&self) -> Option<LogId> {
        self.lock().last()
    }

    /// Emits the event for the opened log. `snapshot` is the last entry in a snapshot.
    pub(super) fn announce(&self, snapshot: Option<LogId>) {
        let (vote, entries) = {
            let content = self.lock();
            let entries = content.entries.values().map(log_entry).collect();
            (content.vote, entries)
        };
        self.events.opened(vote, snapshot, entries);
    }

    /// Appends the unwritten records to the file. They are durable when this returns.
    async fn write(&mut self) -> Result<(), StorageError> {
        if let Some(error) = &self.broken {
            return Err(error.clone());
        }
        let bytes = std::mem::take(&mut self.unwritten);
        let written = self.storage.append_synced(&self.file, &bytes).await;
        self.broken = written.as_ref().err().cloned();
        self.file_len += bytes.len();
        written
    }

    /// Adds a record that need not be durable before the next write.
    fn note(&mut self, record: Record) {
        record.encode(&mut self.unwritten);
        self.lock().take(record);
    }

    async fn record(&mut self, record: Record) -> Result<(), StorageError> {
        self.note(record);
        self.write().await
    }

    /// Appends entries. If a purge is pending, waits for its snapshot first; otherwise the
    /// file would have a gap.
    async fn add(&mut self, entries: impl IntoIterator<Item = Entry>) -> Result<(), AddError> {
        if let Some(LogId { index: purged, .. }) = self.pending_purge {
            if !self.snapshots.wait_for(purged).await {
                return Err(AddError::MissingSnapshot { purged });
            }
            self.purge_file().await?;
        }
        let mut stored = Vec::new();
        for entry in entries {
            stored.push(log_entry(&entry));
            self.note(Record::Entry(entry));
        }
        self.write().await?;
        self.events.stored(stored);
        Ok(())
    }

    /// Purges entries. openraft purges while the covering snapshot is still being
    /// installed, which may fail, so the file keeps the entries until the snapshot is
    /// saved.
    async fn remove(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.lock().take(Record::Purged(log_id));
        self.pending_purge = Some(log_id);
        if self.snapshots.last() >= self.pending_purge {
            return self.purge_file().await;
        }
        Ok(())
    }

    /// Applies a pending purge to the file.
    async fn purge_file(&mut self) -> Result<(), StorageError> {
        if let Some(purged) = self.pending_purge.take() {
            self.record(Record::Purged(purged)).await?;
            self.compact_file().await?;
        }
        Ok(())
    }

    /// Rewrites the file if most of it is obsolete.
    async fn compact_file(&mut self) -> Result<(), StorageError> {
        let bytes = self.lock().encode();
        if self.file_len > 2 * bytes.len() + SLACK_BYTES {
            let mut replaced = self.storage.replace(&self.file, &bytes).await;
            if replaced.is_ok() {
                replaced = self.storage.sync(&self.file).await;
            }
            self.broken = replaced.as_ref().err().cloned();
            self.unwritten.clear();
            self.file_len = bytes.len();
            return replaced;
        }
        Ok(())
    }
}

fn write_fault(error: &(impl std::error::Error + 'static)) -> RaftStorageError {
    StorageIOError::write_logs(openraft::AnyError::new(error)).into()
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, RaftStorageError> {
        Ok(self.reader().entries(range, usize::MAX))
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, RaftStorageError> {
        let content = self.lock();
        Ok(LogState {
            last_purged_log_id: content.purged,
            last_log_id: content.last(),
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), RaftStorageError> {
        let saved = self.record(Record::Vote(*vote)).await;
        if saved.is_ok() {
            self.events.voted(vote);
        }
        saved.map_err(|error| StorageIOError::write_vote(openraft::AnyError::new(&error)).into())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, RaftStorageError> {
        Ok(self.lock().vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), RaftStorageError> {
        let Some(committed) = committed else {
            return Ok(());
        };
        // Need not be durable: a restarted node recovers the commit index.
        self.note(Record::Committed(committed));
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, RaftStorageError> {
        Ok(self.lock().committed)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Result<(), RaftStorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        match self.add(entries).await {
            Ok(()) => {
                callback.log_io_completed(Ok(()));
                Ok(())
            }
            Err(error) => {
                callback.log_io_completed(Err(io::Error::other(error.clone())));
                Err(write_fault(&error))
            }
        }
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), RaftStorageError> {
        // Emit the event first: the record may survive even if its sync fails.
        self.events.truncated(log_id.index);
        let truncated = self.record(Record::Truncated(log_id.index)).await;
        truncated.map_err(|error| write_fault(&error))
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), RaftStorageError> {
        let removed = self.remove(log_id).await;
        removed.map_err(|error| write_fault(&error))
    }
}

impl Debug for LogStore {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogStore")
            .field("file", &self.file)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::super::snapshot_file::{Saved, SnapshotFiles};
    use super::*;
    use crate::process::Node;
    use crate::runtime::Spawner as _;
    use crate::testing::run;

    fn log_id(term: u64, index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(term, 1), index)
    }

    fn entry(term: u64, index: u64) -> Entry {
        Entry {
            log_id: log_id(term, index),
            payload: EntryPayload::Blank,
        }
    }

    fn snapshot(last: LogId) -> Saved {
        let mut saved = Saved::default();
        saved.meta.last_log_id = Some(last);
        saved
    }

    /// Opens the log and snapshots from disk, as on startup.
    async fn start(node: &Node) -> Result<(LogStore, SnapshotFiles), OpenLogError> {
        let storage = node.runtime().clone();
        let files = SnapshotFiles::new(storage.clone(), "snapshot-".to_owned());
        files.open().await.unwrap();
        let file = FileName::new("log").unwrap();
        let events = LogEvents::of(node, "store".into());
        let log = LogStore::open(storage, file, files.progress(), events).await?;
        Ok((log, files))
    }

    /// Returns the last purged entry and the indexes of the remaining ones.
    fn content(log: &LogStore) -> (Option<LogId>, Vec<u64>) {
        let content = log.lock();
        (content.purged, content.entries.keys().copied().collect())
    }

    #[test]
    fn a_purge_for_a_snapshot_that_is_never_saved_costs_no_entry() {
        run(0, async |node| {
            let node = node.erased();
            let (mut log, _files) = start(&node).await.unwrap();
            log.add((0..6).map(|index| entry(1, index))).await.unwrap();
            log.remove(log_id(1, 4)).await.unwrap();
            assert_eq!(content(&log), (Some(log_id(1, 4)), vec![5]));
            // An unrelated write must not persist the purge.
            log.record(Record::Vote(Vote::new(2, 1))).await.unwrap();
            let (log, _files) = start(&node).await.unwrap();
            assert_eq!(content(&log), (None, (0..6).collect()));
        });
    }

    #[test]
    fn entries_behind_a_purge_wait_until_the_snapshot_is_saved() {
        for seed in 0..20 {
            run(seed, async |node| {
                let node = node.erased();
                let (mut log, files) = start(&node).await.unwrap();
                log.add([entry(1, 0)]).await.unwrap();
                log.remove(log_id(2, 7)).await.unwrap();
                let saved = Arc::new(Mutex::new(false));
                let (done, saves) = (saved.clone(), files.clone());
                let save = node.runtime().spawn("save".into(), async move {
                    *done.lock().unwrap() = true;
                    saves.save(&snapshot(log_id(2, 7))).await.unwrap();
                });
                log.add([entry(2, 8)]).await.unwrap();
                assert!(*saved.lock().unwrap());
                drop(save);
                let (log, _files) = start(&node).await.unwrap();
                assert_eq!(content(&log), (Some(log_id(2, 7)), vec![8]));
            });
        }
    }

    #[test]
    fn entries_behind_a_purge_are_refused_once_no_snapshot_can_come() {
        run(0, async |node| {
            let node = node.erased();
            let (mut log, files) = start(&node).await.unwrap();
            log.remove(log_id(2, 7)).await.unwrap();
            drop(files);
            let refused = log.add([entry(2, 8)]).await;
            assert_eq!(refused, Err(AddError::MissingSnapshot { purged: 7 }));
            let (log, _files) = start(&node).await.unwrap();
            assert_eq!(content(&log), (None, Vec::new()));
        });
    }

    #[test]
    fn a_log_that_ends_before_the_snapshot_is_purged_at_the_start() {
        run(0, async |node| {
            let node = node.erased();
            let (mut log, files) = start(&node).await.unwrap();
            // An uncommitted entry with a later term than the snapshot.
            log.add([entry(1, 0), entry(5, 1)]).await.unwrap();
            log.remove(log_id(4, 3)).await.unwrap();
            files.save(&snapshot(log_id(4, 3))).await.unwrap();
            for _ in 0..2 {
                let (log, _files) = start(&node).await.unwrap();
                assert_eq!(content(&log), (Some(log_id(4, 3)), Vec::new()));
            }
        });
    }

    #[test]
    fn a_log_whose_snapshot_is_gone_is_not_opened() {
        run(0, async |node| {
            let node = node.erased();
            let (mut log, files) = start(&node).await.unwrap();
            files.save(&snapshot(log_id(1, 3))).await.unwrap();
            log.remove(log_id(1, 3)).await.unwrap();
            let found = node.runtime().list("snapshot-").await.unwrap();
            node.runtime().remove(&found[0]).await.unwrap();
            let refused = start(&node).await.err();
            assert_eq!(refused, Some(OpenLogError::MissingSnapshot { purged: 3 }));
        });
    }
}
