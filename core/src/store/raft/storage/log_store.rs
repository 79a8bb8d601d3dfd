//! The log and the vote, on disk and in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::entry::RaftPayload as _;

use super::log_reader::LogReader;
use super::mark::MarkWriter;
use super::record::{LogContent, Record, SegmentKind};
use super::segments::{Obsolete, RecoveredLog, Segments};
use super::snapshot_progress::SavedSnapshots;
use crate::runtime::{AnyRuntime, Clock, FileName, Observer as _, StorageError};
use crate::store::raft::adapter::{Entry, LogId, Vote, Weight, discard};
use crate::store::raft::log_events::{LogEvents, log_entry};
use crate::sync::Mutex;

/// A log of at most this weight is rewritten once its files are larger than twice its content
/// plus [`SLACK_BYTES`].
const SMALL_LOG: u64 = 1 << 20;
const SLACK_BYTES: usize = 1 << 16;

/// Entries could not be appended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AddError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the snapshot up to entry {purged} was not saved, so no entries can follow it")]
    MissingSnapshot { purged: u64 },
}

/// The collaborators and settings of a log.
pub(crate) struct LogContext {
    pub(crate) runtime: AnyRuntime,
    pub(crate) snapshots: SavedSnapshots,
    pub(crate) marks: MarkWriter,
    pub(crate) events: LogEvents,
    /// The size from which a segment is not appended to, in bytes.
    pub(crate) segment_len: usize,
}

/// The log of one node. All writes are synced before they are acknowledged.
pub(crate) struct LogStore {
    context: LogContext,
    segments: Segments,
    content: Arc<Mutex<LogContent>>,
    /// Whether the files do not hold this log yet. The first write replaces them.
    is_blank: bool,
    /// Whether the files record that entries may be lost.
    was_suspect: bool,
    /// Records buffered until the next durable write.
    unwritten: Vec<u8>,
    /// A purge whose snapshot is not on disk yet. The files still contain the entries.
    pending_purge: Option<LogId>,
    /// The error of a failed write. Nothing is appended after a possibly torn write.
    broken: Option<StorageError>,
}

impl LogStore {
    /// Creates an empty log, which leaves existing segments untouched until its first write.
    ///
    /// Its write numbers continue theirs. A crash can bring back a removed segment, and higher
    /// numbers in that one would hide the loss of a newer segment from the mark.
    pub(crate) fn blank(context: LogContext, segments: Segments) -> Self {
        if segments.recovered_writes > 0 {
            context
                .runtime
                .reached("steadfast.store.write_numbers_continue");
        }
        let content = LogContent {
            writes: segments.recovered_writes,
            ..LogContent::default()
        };
        Self {
            context,
            segments,
            content: Arc::new(Mutex::new(content)),
            is_blank: true,
            was_suspect: false,
            unwritten: Vec::new(),
            pending_purge: None,
            broken: None,
        }
    }

    /// Opens a recovered log: removes a torn write at its end, purges a log that ends before the
    /// snapshot, and makes the rest durable.
    pub(crate) async fn open(
        context: LogContext,
        found: RecoveredLog,
    ) -> Result<Self, StorageError> {
        let mut content = found.content;
        let mut bytes = found.last_bytes;
        let mut log = Self::blank(context, found.segments);
        let snapshot = log.context.snapshots.last();
        if content.vote.is_none() && content.last().is_none() && snapshot.is_none() {
            return Ok(log);
        }
        if let Some(snapshot) =
            snapshot.filter(|snapshot| index(content.last()) < Some(snapshot.index))
        {
            content.apply(Record::Purged(snapshot));
        }
        // Always rewrite: data that an earlier run failed to sync may be readable but not
        // durable.
        let end = index(content.last()).unwrap_or(0);
        let small = log.context.runtime.tuned("store.large_log", SMALL_LOG, 0);
        if content.writes == 0 || bytes.is_empty() || content.weight_since(0) <= small {
            drop(bytes);
            let bytes = content.begin_segment(SegmentKind::Complete);
            log.segments.replace_all(&bytes, end).await?;
        } else {
            let records = [
                content.purged.map(Record::Purged),
                content.vote.map(Record::Vote),
                Some(Record::Suspect(content.suspect)),
            ];
            for record in records.into_iter().flatten() {
                record.encode(&mut bytes);
            }
            content.end_write(&mut bytes);
            log.segments.replace_last(&bytes, end).await?;
            if let Some(purged) = content.purged {
                log.segments.release(purged.index);
            }
        }
        // The mark is written last: after a crash, a mark ahead of the log would indicate data
        // loss.
        let marks = &log.context.marks;
        marks
            .begin(content.writes, content.vote, index(snapshot))
            .await?;
        log.was_suspect = content.suspect.is_some();
        *log.content.lock() = content;
        log.is_blank = false;
        Ok(log)
    }

    pub(crate) fn obsolete(&self) -> Obsolete {
        self.segments.obsolete.clone()
    }

    pub(crate) fn reader(&self) -> LogReader {
        LogReader::new(self.content.clone(), self.context.runtime.clone())
    }

    /// Returns the files of this log with their lengths, which are unknown after a failed write.
    pub(crate) fn files(&self) -> Result<BTreeMap<FileName, usize>, StorageError> {
        self.check_intact()?;
        if self.is_blank {
            return Ok(BTreeMap::new());
        }
        Ok(self.segments.lens())
    }

    /// Emits the event for the opened log. `snapshot` is the last entry in a snapshot.
    pub(crate) fn emit_opened(&self, snapshot: Option<LogId>) {
        let (vote, entries) = {
            let content = self.content.lock();
            let entries = content.entries.values();
            let entries = entries.map(|stored| log_entry(&stored.entry)).collect();
            (content.vote, entries)
        };
        self.context.events.opened(vote, snapshot, entries);
    }

    /// Fails with the error of an earlier write. That write may have left a torn record, which
    /// recovery can discard only at the end of the log, so no later write may follow it.
    fn check_intact(&self) -> Result<(), StorageError> {
        if let Some(error) = &self.broken {
            return Err(error.clone());
        }
        Ok(())
    }

    /// Records the outcome of a write.
    fn track_outcome(&mut self, written: Result<(), StorageError>) -> Result<(), StorageError> {
        self.broken = written.as_ref().err().cloned();
        written
    }

    /// Makes the unwritten records durable, without marking them. Returns the number of the
    /// write.
    async fn write_unmarked(&mut self) -> Result<u64, StorageError> {
        if self.is_blank {
            return self.begin_segment(SegmentKind::Complete).await;
        }
        self.check_intact()?;
        let mut bytes = std::mem::take(&mut self.unwritten);
        let (writes, end) = {
            let mut content = self.content.lock();
            content.end_write(&mut bytes);
            (content.writes, index(content.last()).unwrap_or(0))
        };
        let written = self.segments.append(&bytes, end).await;
        self.track_outcome(written).map(|()| writes)
    }

    /// Makes the unwritten records durable, and marks them unless the log is busy.
    async fn write(&mut self) -> Result<(), StorageError> {
        let began = self.context.runtime.now();
        let writes = self.write_unmarked().await?;
        let time = self.context.runtime.now().since(began);
        let marked = self.context.marks.written(writes, time).await;
        self.track_outcome(marked)
    }

    /// Starts and marks a segment; see [`LogContent::begin_segment`]. No purge may be pending.
    async fn begin_segment(&mut self, kind: SegmentKind) -> Result<u64, StorageError> {
        self.check_intact()?;
        // The new segment includes them.
        self.unwritten.clear();
        let (bytes, writes, vote, end) = {
            let mut content = self.content.lock();
            let bytes = content.begin_segment(kind);
            let end = index(content.last()).unwrap_or(0);
            (bytes, content.writes, content.vote, end)
        };
        let written = match kind {
            SegmentKind::Complete => self.segments.replace_all(&bytes, end).await,
            SegmentKind::Continuation => self.segments.add(&bytes, end).await,
        };
        self.track_outcome(written)?;
        let marks = self.context.marks.clone();
        let marked = if self.is_blank {
            self.is_blank = false;
            marks.begin(writes, vote, None).await
        } else {
            marks.advance(writes);
            marks.flush().await
        };
        self.track_outcome(marked).map(|()| writes)
    }

    /// Writes a vote to the log, and then to the mark. If the writes overlapped, a crash or a
    /// full disk could tear both, which recovery cannot distinguish from damage.
    pub(crate) async fn vote(&mut self, vote: Vote) -> Result<(), StorageError> {
        self.buffer(Record::Vote(vote));
        let writes = self.write_unmarked().await.inspect_err(|_| {
            self.context
                .runtime
                .reached("steadfast.store.failed_vote_is_not_marked");
        })?;
        self.context.marks.advance(writes);
        let marked = self.context.marks.voted(vote).await;
        self.track_outcome(marked)?;
        self.context.events.voted(&vote);
        Ok(())
    }

    /// Records the commit index. It need not be durable: a restarted node recovers it.
    pub(crate) fn commit(&mut self, committed: LogId) {
        self.buffer(Record::Committed(committed));
    }

    /// Removes the entries from the index `since` on.
    pub(crate) async fn truncate(&mut self, since: u64) -> Result<(), StorageError> {
        // Emit the event first: the record may survive even if its sync fails.
        self.context.events.truncated(since);
        self.record(Record::Truncated(since)).await
    }

    /// Starts a segment; see [`LogContent::begin_segment`]. Does nothing if the log has no files
    /// yet, or while they hold purged entries that no saved snapshot includes.
    pub(crate) async fn rotate(&mut self, kind: SegmentKind) -> Result<(), StorageError> {
        if self.is_blank || self.context.snapshots.last() < self.pending_purge {
            return Ok(());
        }
        self.purge_file().await?;
        self.begin_segment(kind).await.map(drop)
    }

    /// Adds a record that need not be durable before the next write.
    fn buffer(&mut self, record: Record) {
        record.encode(&mut self.unwritten);
        self.content.lock().apply(record);
    }

    async fn record(&mut self, record: Record) -> Result<(), StorageError> {
        self.buffer(record);
        self.write().await
    }

    /// Appends entries. If a purge is pending, waits for its snapshot first; otherwise the
    /// file would have a gap.
    pub(crate) async fn add(
        &mut self,
        entries: impl IntoIterator<Item = Entry>,
    ) -> Result<(), AddError> {
        if let Some(LogId { index: purged, .. }) = self.pending_purge {
            if !self.context.snapshots.wait_for(purged).await {
                return Err(AddError::MissingSnapshot { purged });
            }
            self.purge_file().await?;
        }
        let runtime = &self.context.runtime;
        let segment_len = runtime.tuned("store.log.segment", self.context.segment_len, 1 << 11);
        if !self.is_blank && self.segments.last_len() >= segment_len {
            self.begin_segment(SegmentKind::Continuation).await?;
        }
        // The end of a suspicion becomes durable with the next entries.
        if self.was_suspect && self.content.lock().suspect.is_none() {
            self.was_suspect = false;
            self.buffer(Record::Suspect(None));
        }
        let mut stored = Vec::new();
        let mut changes_members = false;
        for entry in entries {
            stored.push(log_entry(&entry));
            changes_members |= entry.get_membership().is_some();
            self.buffer(Record::Entry(entry));
        }
        self.write().await?;
        // A membership change is marked before it is acknowledged, even while the mark lags.
        if changes_members {
            let marked = self.context.marks.flush().await;
            self.track_outcome(marked)?;
        }
        self.context.events.stored(stored);
        Ok(())
    }

    /// Purges entries. openraft purges while the covering snapshot is still being
    /// installed, which may fail, so the file keeps the entries until the snapshot is
    /// saved.
    pub(crate) async fn remove(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let (purged, weight) = {
            let mut content = self.content.lock();
            let weight = content.weight_since(0) - content.weight_since(log_id.index + 1);
            (content.purge(log_id), weight)
        };
        discard(purged, Weight(weight));
        self.pending_purge = Some(log_id);
        if self.context.snapshots.last() >= self.pending_purge {
            return self.purge_file().await;
        }
        Ok(())
    }

    /// Applies a pending purge to the files.
    async fn purge_file(&mut self) -> Result<(), StorageError> {
        let Some(purged) = self.pending_purge.take() else {
            return Ok(());
        };
        let len = {
            let runtime = &self.context.runtime;
            let content = self.content.lock();
            let lens = content.entries.values().map(|stored| stored.len);
            let is_small = content.weight_since(0) <= SMALL_LOG
                && (content.entries.is_empty() || !runtime.fault_point("store.large_log"));
            is_small.then(|| lens.sum::<usize>())
        };
        let runtime = &self.context.runtime;
        let slack = runtime.threshold("store.log.slack", SLACK_BYTES);
        // An installed snapshot empties the log, and does not end at a segment.
        if len.is_some_and(|len| len == 0 || self.segments.total_len() > 2 * len + slack) {
            return self.begin_segment(SegmentKind::Complete).await.map(drop);
        }
        self.record(Record::Purged(purged)).await?;
        self.segments.release(purged.index);
        Ok(())
    }
}

fn index(log_id: Option<LogId>) -> Option<u64> {
    log_id.map(|log_id| log_id.index)
}
