//! File metadata.

#![expect(
    clippy::disallowed_types,
    reason = "programs read the times of files in the standard type"
)]

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt as _};
use std::time::SystemTime;

use steadfast_sim::files::FileStatus;

use crate::node::located;

/// Metadata of a file; see [`std::fs::Metadata`].
#[derive(Debug, Clone)]
pub struct Metadata(Known);

#[derive(Debug, Clone)]
enum Known {
    Real(std::fs::Metadata),
    Simulated(FileStatus),
}

impl From<std::fs::Metadata> for Metadata {
    fn from(metadata: std::fs::Metadata) -> Self {
        Self(Known::Real(metadata))
    }
}

/// It returns a `Result`, like its counterpart in `std_metadata.rs`.
pub(super) const fn simulated(status: FileStatus) -> io::Result<Metadata> {
    Ok(Metadata(Known::Simulated(status)))
}

impl Metadata {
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
            Known::Real(metadata) => metadata.file_type().into(),
            Known::Simulated(status) => FileType {
                is_dir: status.is_folder,
                is_file: !status.is_folder,
                is_symlink: false,
                real: None,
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
    #[track_caller]
    pub fn modified(&self) -> io::Result<SystemTime> {
        self.as_real("modified", "timestamps")?.modified()
    }

    /// Returns the last access time.
    ///
    /// # Errors
    ///
    /// See [`modified`](Self::modified).
    #[track_caller]
    pub fn accessed(&self) -> io::Result<SystemTime> {
        self.as_real("accessed", "timestamps")?.accessed()
    }

    /// Returns the creation time.
    ///
    /// # Errors
    ///
    /// See [`modified`](Self::modified).
    #[track_caller]
    pub fn created(&self) -> io::Result<SystemTime> {
        self.as_real("created", "timestamps")?.created()
    }

    #[track_caller]
    fn as_real(&self, method: &str, missing: &str) -> io::Result<&std::fs::Metadata> {
        match &self.0 {
            Known::Real(metadata) => Ok(metadata),
            Known::Simulated(_) => {
                let text = format!("Metadata::{method}: simulated disks do not store {missing}");
                Err(located(text, std::panic::Location::caller()))
            }
        }
    }
}

/// Defines methods that panic for a simulated file.
macro_rules! real_attributes {
    ($type:ty: $($name:ident)+) => {$(
        #[track_caller]
        fn $name(&self) -> $type {
            match self.as_real(stringify!($name), "this attribute") {
                Ok(metadata) => metadata.$name(),
                Err(error) => panic!("{error}"),
            }
        }
    )+};
}

/// For a simulated file, all methods but `size` and `mode` panic.
impl MetadataExt for Metadata {
    fn size(&self) -> u64 {
        self.len()
    }

    fn mode(&self) -> u32 {
        const S_IFDIR: u32 = 0o040_000;
        const S_IFREG: u32 = 0o100_000;
        match &self.0 {
            Known::Real(metadata) => metadata.mode(),
            Known::Simulated(status) if status.is_folder => S_IFDIR | self.permissions().mode(),
            Known::Simulated(_) => S_IFREG | self.permissions().mode(),
        }
    }

    real_attributes!(u32: uid gid);
    real_attributes!(u64: dev ino nlink rdev blksize blocks);
    real_attributes!(i64: atime atime_nsec mtime mtime_nsec ctime ctime_nsec);
}

/// The type of a file; see [`std::fs::FileType`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FileType {
    is_dir: bool,
    is_file: bool,
    is_symlink: bool,
    real: Option<std::fs::FileType>,
}

impl From<std::fs::FileType> for FileType {
    fn from(real: std::fs::FileType) -> Self {
        Self {
            is_dir: real.is_dir(),
            is_file: real.is_file(),
            is_symlink: real.is_symlink(),
            real: Some(real),
        }
    }
}

impl FileType {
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

impl FileTypeExt for FileType {
    fn is_block_device(&self) -> bool {
        self.real.is_some_and(|real| real.is_block_device())
    }

    fn is_char_device(&self) -> bool {
        self.real.is_some_and(|real| real.is_char_device())
    }

    fn is_fifo(&self) -> bool {
        self.real.is_some_and(|real| real.is_fifo())
    }

    fn is_socket(&self) -> bool {
        self.real.is_some_and(|real| real.is_socket())
    }
}
