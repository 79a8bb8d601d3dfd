//! File metadata.

#![expect(
    clippy::disallowed_types,
    reason = "programs read the times of files in the standard type"
)]

use std::io;
use std::time::SystemTime;

use steadfast_sim::files::FileStatus;

/// Metadata of a file; see [`std::fs::Metadata`].
#[derive(Debug, Clone)]
pub struct Metadata(Known);

#[derive(Debug, Clone)]
enum Known {
    Real(std::fs::Metadata),
    Simulated(FileStatus),
}

impl Metadata {
    pub(super) const fn real(metadata: std::fs::Metadata) -> Self {
        Self(Known::Real(metadata))
    }

    pub(super) const fn simulated(status: FileStatus) -> Self {
        Self(Known::Simulated(status))
    }

    /// Returns the size of the file in bytes.
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "as in the standard library")]
    pub fn len(&self) -> u64 {
        match &self.0 {
            Known::Real(metadata) => metadata.len(),
            Known::Simulated(status) => status.len,
        }
    }

    /// Returns the file type.
    #[must_use]
    pub fn file_type(&self) -> FileType {
        FileType {
            is_dir: self.is_dir(),
            is_file: self.is_file(),
        }
    }

    /// Returns `true` for a directory.
    #[must_use]
    pub fn is_dir(&self) -> bool {
        match &self.0 {
            Known::Real(metadata) => metadata.is_dir(),
            Known::Simulated(status) => status.is_folder,
        }
    }

    /// Returns `true` for a regular file.
    #[must_use]
    pub fn is_file(&self) -> bool {
        match &self.0 {
            Known::Real(metadata) => metadata.is_file(),
            Known::Simulated(status) => !status.is_folder,
        }
    }

    /// Returns the last modification time.
    ///
    /// # Errors
    ///
    /// Always fails on a simulated node, whose disk stores no timestamps.
    pub fn modified(&self) -> io::Result<SystemTime> {
        match &self.0 {
            Known::Real(metadata) => metadata.modified(),
            Known::Simulated(_) => Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "Metadata::modified: simulated disks do not store timestamps",
            )),
        }
    }
}

/// The type of a file; see [`std::fs::FileType`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FileType {
    is_dir: bool,
    is_file: bool,
}

impl FileType {
    /// Returns `true` for a directory.
    #[must_use]
    pub const fn is_dir(&self) -> bool {
        self.is_dir
    }

    /// Returns `true` for a regular file.
    #[must_use]
    pub const fn is_file(&self) -> bool {
        self.is_file
    }
}
