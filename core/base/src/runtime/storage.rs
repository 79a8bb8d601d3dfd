//! Node-local file storage.

use std::fmt;
use std::future::Future;

use serde::{Deserialize, Serialize};

use crate::label::Label;

/// The name of a file: segments of letters, digits, `.`, `_` and `-`, joined by `/`.
///
/// A segment is neither empty nor `.` nor `..`, so a name never leaves the
/// node's own directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct FileName(Label);

impl FileName {
    /// The maximum length of a name, in bytes.
    pub const LEN_MAX: usize = 200;

    /// Validates a file name.
    ///
    /// # Errors
    ///
    /// Returns [`StorageError::BadName`] if the name is invalid.
    pub fn new(name: impl Into<String>) -> Result<Self, StorageError> {
        let name = name.into();
        let good_byte = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
        let good = name.len() <= Self::LEN_MAX
            && name.split('/').all(|segment| {
                !segment.is_empty()
                    && segment != "."
                    && segment != ".."
                    && segment.bytes().all(good_byte)
            });
        if good {
            Ok(Self(name.into()))
        } else {
            Err(StorageError::BadName { name })
        }
    }

    /// Returns the name as a string slice.
    #[must_use]
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

#[doc(hidden)]
impl FileName {
    /// Returns the name that the file has in a data directory, which is flat.
    pub fn on_disk(&self) -> String {
        self.as_str().replace('/', "+")
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl TryFrom<String> for FileName {
    type Error = StorageError;
    fn try_from(name: String) -> Result<Self, StorageError> {
        Self::new(name)
    }
}

impl From<FileName> for String {
    fn from(name: FileName) -> Self {
        name.as_str().to_owned()
    }
}

/// Reads and writes the files of one node.
///
/// Only synced data survives a crash. Until [`sync`](Self::sync) returns `Ok` for a file, a
/// crash can lose any suffix of the data appended to it, leave any of its pages zeroed, and undo
/// a [`replace`](Self::replace) or [`remove`](Self::remove). It never mixes the old and new
/// contents of a replace. A node's operations on one file take effect in call order.
pub trait Storage {
    /// Reads the entire file.
    ///
    /// # Errors
    ///
    /// See [`StorageError`]. Returns [`NotFound`](StorageError::NotFound) if the file does
    /// not exist.
    fn read(&self, file: &FileName) -> impl Future<Output = Result<Vec<u8>, StorageError>> + Send;

    /// Appends `data`, creating the file if it does not exist.
    ///
    /// # Errors
    ///
    /// See [`StorageError`]. After an error a prefix of `data` may have been added.
    fn append(
        &self,
        file: &FileName,
        data: &[u8],
    ) -> impl Future<Output = Result<(), StorageError>> + Send;

    /// Appends `data` and makes the file durable. Equivalent to [`append`](Self::append)
    /// followed by [`sync`](Self::sync), but cheaper on some implementations.
    ///
    /// # Errors
    ///
    /// See [`StorageError`]. On error, a prefix of `data` may have been appended, and no
    /// additional data is guaranteed to be durable.
    fn append_synced(
        &self,
        file: &FileName,
        data: &[u8],
    ) -> impl Future<Output = Result<(), StorageError>> + Send
    where
        Self: Sync,
    {
        async move {
            self.append(file, data).await?;
            self.sync(file).await
        }
    }

    /// Atomically replaces the file's contents with `data`, creating the file if it does
    /// not exist.
    ///
    /// # Errors
    ///
    /// See [`StorageError`]. On error, the old contents are unchanged.
    fn replace(
        &self,
        file: &FileName,
        data: &[u8],
    ) -> impl Future<Output = Result<(), StorageError>> + Send;

    /// Makes all previous changes to the file durable, including its removal.
    ///
    /// # Errors
    ///
    /// See [`StorageError`]. On error, no additional data is guaranteed to be durable. A
    /// later successful sync covers only data written after the error, so the data must be
    /// rewritten.
    fn sync(&self, file: &FileName) -> impl Future<Output = Result<(), StorageError>> + Send;

    /// Returns the names of all files that start with `prefix`, in ascending order. No
    /// earlier operation takes effect later, even if it was cancelled.
    ///
    /// # Errors
    ///
    /// See [`StorageError`].
    fn list(
        &self,
        prefix: &str,
    ) -> impl Future<Output = Result<Vec<FileName>, StorageError>> + Send;

    /// Removes the file. Succeeds if it does not exist.
    ///
    /// # Errors
    ///
    /// See [`StorageError`]. On error, the file may or may not exist.
    fn remove(&self, file: &FileName) -> impl Future<Output = Result<(), StorageError>> + Send;
}

/// The storage operation that failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum StorageOperation {
    /// [`Storage::read`].
    Read,
    /// [`Storage::append`].
    Append,
    /// [`Storage::replace`].
    Replace,
    /// [`Storage::sync`].
    Sync,
    /// [`Storage::list`].
    List,
    /// [`Storage::remove`].
    Remove,
}

impl fmt::Display for StorageOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Append => "append",
            Self::Replace => "replace",
            Self::Sync => "sync",
            Self::List => "list",
            Self::Remove => "remove",
        })
    }
}

/// A storage operation failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// The name is not a [`FileName`]. No effect; a retry cannot help.
    #[error(
        "{name:?} is not a file name: use segments of letters, digits, '.', '_', '-' joined by '/'"
    )]
    BadName {
        /// The name.
        name: String,
    },
    /// There is no such file. No effect.
    #[error("{file} does not exist")]
    NotFound {
        /// The file.
        file: FileName,
    },
    /// The disk is full. An append may have added a prefix; a retry helps once
    /// there is room.
    #[error("cannot {operation} {file}: the disk is full")]
    Full {
        /// The failed operation.
        operation: StorageOperation,
        /// The file.
        file: FileName,
    },
    /// An I/O error. See the operation's documentation for its effect. A retry may succeed.
    #[error("cannot {operation} {file}: {reason}")]
    Io {
        /// The failed operation.
        operation: StorageOperation,
        /// The file, or the prefix of a list.
        file: String,
        /// The underlying error message.
        reason: String,
    },
}
