//! The segment files of the log.
//!
//! Writes go to the last segment. Earlier ones are removed once their entries are purged, so
//! purging never rewrites more than a small log.
//!
//! A segment is also started before each snapshot, which then includes all entries of the earlier
//! ones. Its first write repeats the rest of the log's state, so recovery needs nothing from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::files::Files;
use super::record::{LogContent, Replayed, Tail};
use crate::runtime::{FileName, Storage, StorageError};
use crate::sync::Mutex;

/// One file of the log.
#[derive(Debug)]
struct Segment {
    file: FileName,
    len: usize,
    /// An upper bound on the indexes of its entries.
    end: u64,
}

/// The log as found on disk.
pub(crate) struct RecoveredLog {
    pub(crate) content: LogContent,
    /// The end of the last segment.
    pub(crate) tail: Tail,
    /// The valid bytes of the last segment.
    pub(crate) last_bytes: Vec<u8>,
    pub(crate) segments: Segments,
    /// The segments before the last one that have invalid bytes, which no crash causes.
    pub(crate) damaged: Vec<FileName>,
}

/// Replays all segments.
pub(crate) async fn read(files: &Files) -> Result<RecoveredLog, StorageError> {
    let mut found = RecoveredLog {
        content: LogContent::default(),
        tail: Tail::Intact,
        last_bytes: Vec::new(),
        segments: Segments::new(files.clone()),
        damaged: Vec::new(),
    };
    for file in files.list("log").await? {
        if found.tail != Tail::Intact {
            let previous = found.segments.list.last();
            found
                .damaged
                .extend(previous.map(|segment| segment.file.clone()));
        }
        let mut bytes = files.storage.read(&file).await?;
        let Replayed { len, tail } = found.content.replay(&bytes);
        bytes.truncate(len);
        // A segment is created with its first records, so an empty one has lost them.
        found.tail = match tail {
            Tail::Intact if len == 0 => Tail::Torn,
            Tail::Intact | Tail::Torn | Tail::Interrupted => tail,
        };
        found.last_bytes = bytes;
        let end = found.content.last().map_or(0, |last| last.index);
        let segments = &mut found.segments;
        segments.list.push(Segment { file, len, end });
        segments.recovered_writes = segments.recovered_writes.max(found.content.writes);
    }
    Ok(found)
}

/// Files that are no longer needed. They are removed in the background, because that takes
/// time that grows with their size.
#[derive(Clone, Default)]
pub(crate) struct Obsolete(Arc<Mutex<Vec<FileName>>>);

impl Obsolete {
    /// Removes the files. After an error, the next run of the store finds the rest.
    pub(crate) async fn remove(&self, files: &Files) -> Result<(), StorageError> {
        let obsolete = std::mem::take(&mut *self.0.lock());
        for file in obsolete {
            files.storage.remove(&file).await?;
        }
        Ok(())
    }
}

/// The segments of a log, oldest first.
pub(crate) struct Segments {
    files: Files,
    list: Vec<Segment>,
    pub(crate) obsolete: Obsolete,
    /// The highest write number that recovery found in any segment or in the mark.
    pub(crate) recovered_writes: u64,
}

impl Segments {
    pub(crate) fn new(files: Files) -> Self {
        Self {
            files,
            list: Vec::new(),
            obsolete: Obsolete::default(),
            recovered_writes: 0,
        }
    }

    pub(crate) fn last_len(&self) -> usize {
        self.list.last().map_or(0, |segment| segment.len)
    }

    pub(crate) fn total_len(&self) -> usize {
        self.list.iter().map(|segment| segment.len).sum()
    }

    /// Returns the name and the length of each segment.
    pub(crate) fn lens(&self) -> BTreeMap<FileName, usize> {
        let segments = self.list.iter();
        segments
            .map(|segment| (segment.file.clone(), segment.len))
            .collect()
    }

    fn last(&mut self) -> Result<&mut Segment, StorageError> {
        if self.list.is_empty() {
            let file = self.files.name("log")?;
            let len = 0;
            let end = 0;
            self.list.push(Segment { file, len, end });
        }
        let last = self.list.len() - 1;
        Ok(&mut self.list[last])
    }

    /// Durably appends to the last segment. `end` is the last index of the log.
    pub(crate) async fn append(&mut self, bytes: &[u8], end: u64) -> Result<(), StorageError> {
        let storage = self.files.storage.clone();
        let last = self.last()?;
        last.len += bytes.len();
        // The file still holds entries that a later record has truncated.
        last.end = last.end.max(end);
        storage.append_synced(&last.file, bytes).await
    }

    /// Durably replaces the last segment.
    pub(crate) async fn replace_last(
        &mut self,
        bytes: &[u8],
        end: u64,
    ) -> Result<(), StorageError> {
        let files = self.files.clone();
        let last = self.last()?;
        last.len = bytes.len();
        last.end = end;
        files.write(&last.file, bytes).await
    }

    /// Durably replaces all segments with one.
    pub(crate) async fn replace_all(&mut self, bytes: &[u8], end: u64) -> Result<(), StorageError> {
        self.replace_last(bytes, end).await?;
        self.release(u64::MAX);
        Ok(())
    }

    /// Durably adds a segment.
    pub(crate) async fn add(&mut self, bytes: &[u8], end: u64) -> Result<(), StorageError> {
        let last = self.last()?.file.clone();
        let number = self.files.number(&last, "log-") + 1;
        // Zero-padded, so that the files sort by age.
        let file = self.files.name(&format!("log-{number:020}"))?;
        self.list.push(Segment { file, len: 0, end });
        self.replace_last(bytes, end).await
    }

    /// Releases the oldest segments, as far as all their entries are at or before `purged`.
    pub(crate) fn release(&mut self, purged: u64) {
        let sealed = self.list.iter().take(self.list.len().saturating_sub(1));
        // Only a prefix is released, because replay discards everything before a missing segment.
        let count = sealed.take_while(|segment| segment.end <= purged).count();
        let released = self.list.drain(..count).map(|segment| segment.file);
        self.obsolete.0.lock().extend(released);
    }
}
