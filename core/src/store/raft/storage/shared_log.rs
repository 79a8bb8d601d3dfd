//! The log as shared by openraft and the processes that maintain its files.

use std::fmt::{Debug, Display};
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{AnyError, LogState, OptionalSend, RaftLogReader, StorageIOError};

use super::files::{Condition, Files};
use super::log_reader::LogReader;
use super::log_store::LogStore;
use super::record::{SegmentKind, valid_len};
use super::segments::Obsolete;
use crate::runtime::{FileName, StorageError};
use crate::store::raft::adapter::{Entry, LogId, RaftStorageError, Types, Vote};
use crate::store::raft::semaphore::Semaphore;
use crate::sync::Mutex;

/// A log whose operations run one at a time.
#[derive(Clone)]
pub(crate) struct SharedLog {
    /// `None` during an operation, and after one was cancelled.
    log: Arc<Mutex<Option<LogStore>>>,
    writer: Semaphore,
    pub(crate) reader: LogReader,
    pub(crate) obsolete: Obsolete,
}

impl SharedLog {
    pub(crate) fn new(log: LogStore) -> Self {
        Self {
            reader: log.reader(),
            obsolete: log.obsolete(),
            writer: Semaphore::default(),
            log: Arc::new(Mutex::new(Some(log))),
        }
    }

    /// Runs an operation after all earlier ones.
    ///
    /// An operation is cancelled only when the store stops. It may leave a torn write, so later
    /// ones do not run, and wait until they are cancelled too.
    async fn with<T>(&self, operation: impl AsyncFnOnce(&mut LogStore) -> T) -> T {
        let _writer = self.writer.acquire().await;
        let log = self.log.lock().take();
        let Some(mut log) = log else {
            return std::future::pending().await;
        };
        let output = operation(&mut log).await;
        *self.log.lock() = Some(log);
        output
    }

    /// Starts a segment. The earlier ones are no longer needed once a snapshot includes the entry
    /// that is the last one when this returns.
    pub(crate) async fn seal(&self) -> Result<(), StorageError> {
        self.with(async |log| log.rotate(SegmentKind::Continuation).await)
            .await
    }

    /// Replaces all segments with the log in memory.
    pub(crate) async fn rewrite(&self) -> Result<(), StorageError> {
        self.with(async |log| log.rotate(SegmentKind::Complete).await)
            .await
    }

    /// Returns the names of the segments.
    pub(crate) async fn files(&self) -> Result<Vec<FileName>, StorageError> {
        let lens = self.with(async |log| log.files()).await?;
        Ok(lens.into_keys().collect())
    }

    /// Verifies a segment. Writes wait only if it appears damaged, because one of them may have
    /// replaced or released it during the first read.
    pub(crate) async fn verify(
        &self,
        files: &Files,
        file: &FileName,
    ) -> Result<Condition, StorageError> {
        let len = self.with(async |log| log.files()).await?.remove(file);
        let condition = verify_segment(files, file, len).await?;
        if condition != Condition::Damaged {
            return Ok(condition);
        }
        self.with(async |log| verify_segment(files, file, log.files()?.remove(file)).await)
            .await
    }
}

/// Checks that a segment starts with `len` bytes of valid records.
async fn verify_segment(
    files: &Files,
    file: &FileName,
    len: Option<usize>,
) -> Result<Condition, StorageError> {
    let Some(len) = len else {
        return Ok(Condition::Unused);
    };
    files.verify(file, |bytes| valid_len(bytes) >= len).await
}

fn write_error(error: &impl Display) -> RaftStorageError {
    // `AnyError::new` would add the path of the error's type to the message.
    StorageIOError::write_logs(AnyError::error(error)).into()
}

impl RaftLogReader<Types> for SharedLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, RaftStorageError> {
        Ok(self.reader.entries(range, usize::MAX))
    }
}

impl RaftLogStorage<Types> for SharedLog {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, RaftStorageError> {
        Ok(LogState {
            last_purged_log_id: self.reader.purged(),
            last_log_id: self.reader.last(),
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), RaftStorageError> {
        let saved = self.with(async |log| log.vote(*vote).await).await;
        saved.map_err(|error| StorageIOError::write_vote(AnyError::error(error)).into())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, RaftStorageError> {
        Ok(self.reader.vote())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), RaftStorageError> {
        let Some(committed) = committed else {
            return Ok(());
        };
        self.with(async |log| log.commit(committed)).await;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, RaftStorageError> {
        Ok(self.reader.committed())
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
        match self.with(async |log| log.add(entries).await).await {
            Ok(()) => {
                callback.log_io_completed(Ok(()));
                Ok(())
            }
            Err(error) => {
                callback.log_io_completed(Err(io::Error::other(error.clone())));
                Err(write_error(&error))
            }
        }
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), RaftStorageError> {
        let truncated = self
            .with(async |log| log.truncate(log_id.index).await)
            .await;
        truncated.map_err(|error| write_error(&error))
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), RaftStorageError> {
        let removed = self.with(async |log| log.remove(log_id).await).await;
        removed.map_err(|error| write_error(&error))
    }
}
