//! The names of a store's files.

use crate::label::Label;
use crate::runtime::{AnyRuntime, FileName, Storage, StorageError};

/// The result of comparing a file with the data that was written to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    /// The file has this many bytes.
    Intact(usize),
    /// The store does not depend on the file, or no longer does.
    Unused,
    Damaged,
}

/// The files of one store on one node.
///
/// | name | contents |
/// |---|---|
/// | `cluster` | the affiliation; see `identity.rs` |
/// | `log`, `log-N` | the segments of the log; see `record.rs` |
/// | `mark` | see `mark.rs` |
/// | `snapshot-INDEX`, `part-ID-N` | see `snapshot_file.rs` |
/// | `halted` | the reason why the node has stopped serving; see `state/divergence.rs` |
/// | `resigning` | empty; see `lifecycle/resignation.rs` |
#[derive(Clone)]
pub(crate) struct Files {
    pub(crate) storage: AnyRuntime,
    prefix: Label,
}

impl Files {
    pub(crate) const fn new(storage: AnyRuntime, prefix: Label) -> Self {
        Self { storage, prefix }
    }

    pub(crate) fn name(&self, name: &str) -> Result<FileName, StorageError> {
        FileName::new(format!("{}/{name}", self.prefix))
    }

    /// Returns the files whose names start with `start`, in ascending order.
    pub(crate) async fn list(&self, start: &str) -> Result<Vec<FileName>, StorageError> {
        self.storage.list(&format!("{}/{start}", self.prefix)).await
    }

    /// Reads a file. Returns `None` if it does not exist.
    pub(crate) async fn read(&self, file: &FileName) -> Result<Option<Vec<u8>>, StorageError> {
        match self.storage.read(file).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(StorageError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads a file that must exist, and checks its contents.
    pub(crate) async fn verify(
        &self,
        file: &FileName,
        is_intact: impl FnOnce(&[u8]) -> bool,
    ) -> Result<Condition, StorageError> {
        let intact = self.read(file).await?.filter(|bytes| is_intact(bytes));
        Ok(intact.map_or(Condition::Damaged, |bytes| Condition::Intact(bytes.len())))
    }

    /// Replaces a file atomically. It is durable when this returns.
    pub(crate) async fn write(&self, file: &FileName, bytes: &[u8]) -> Result<(), StorageError> {
        self.storage.replace(file, bytes).await?;
        self.storage.sync(file).await
    }

    /// Returns the number that follows `start` in a name, or 0 if there is none.
    pub(crate) fn number(&self, file: &FileName, start: &str) -> u64 {
        let rest = file.as_str().get(self.prefix.len() + 1 + start.len()..);
        let number = rest.and_then(|rest| rest.split('-').next()?.parse().ok());
        number.unwrap_or(0)
    }
}
