//! File metadata.

#![expect(
    clippy::disallowed_types,
    reason = "programs read the times of files in the standard type"
)]

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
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
        match &self.0 {
            Known::Real(metadata) => FileType::real(metadata.file_type()),
            Known::Simulated(status) => FileType {
                is_dir: status.is_folder,
                is_file: !status.is_folder,
                is_symlink: false,
            },
        }
    }

    /// Returns `true` for a directory.
    #[must_use]
    pub fn is_dir(&self) -> bool {
        self.file_type().is_dir
    }

    /// Returns `true` for a regular file.
    #[must_use]
    pub fn is_file(&self) -> bool {
        self.file_type().is_file
    }

    /// Returns `true` for a symbolic link.
    #[must_use]
    pub fn is_symlink(&self) -> bool {
        self.file_type().is_symlink
    }

    /// Returns the permissions. On a simulated disk, they are always `0o755` for a directory
    /// and `0o644` for a file.
    #[must_use]
    pub fn permissions(&self) -> Permissions {
        match &self.0 {
            Known::Real(metadata) => metadata.permissions(),
            Known::Simulated(status) if status.is_folder => Permissions::from_mode(0o755),
            Known::Simulated(_) => Permissions::from_mode(0o644),
        }
    }

    /// Returns the last modification time.
    ///
    /// # Errors
    ///
    /// Always fails on a simulated node, whose disk stores no timestamps.
    pub fn modified(&self) -> io::Result<SystemTime> {
        self.with_timestamps("modified")?.modified()
    }

    /// Returns the last access time.
    ///
    /// # Errors
    ///
    /// See [`modified`](Self::modified).
    pub fn accessed(&self) -> io::Result<SystemTime> {
        self.with_timestamps("accessed")?.accessed()
    }

    /// Returns the creation time.
    ///
    /// # Errors
    ///
    /// See [`modified`](Self::modified).
    pub fn created(&self) -> io::Result<SystemTime> {
        self.with_timestamps("created")?.created()
    }

    fn with_timestamps(&self, method: &str) -> io::Result<&std::fs::Metadata> {
        match &self.0 {
            Known::Real(metadata) => Ok(metadata),
            Known::Simulated(_) => Err(io::Error::new(
                io::ErrorKind::Unsupported,
                format!("Metadata::{method}: simulated disks do not store timestamps"),
            )),
        }
    }
}

/// The type of a file; see [`std::fs::FileType`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FileType {
    is_dir: bool,
    is_file: bool,
    is_symlink: bool,
}

impl FileType {
    pub(super) fn real(real: std::fs::FileType) -> Self {
        Self {
            is_dir: real.is_dir(),
            is_file: real.is_file(),
            is_symlink: real.is_symlink(),
        }
    }

    /// Returns `true` for a symbolic link.
    #[must_use]
    pub const fn is_symlink(&self) -> bool {
        self.is_symlink
    }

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
