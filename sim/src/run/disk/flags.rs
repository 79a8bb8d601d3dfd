//! The settings of a file system and of an open file.

use nix::errno::Errno;

/// The guarantees that a simulated disk gives after a crash.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileSystem {
    /// Only what POSIX guarantees: a creation, rename or removal is durable once its directory
    /// has been synced.
    #[default]
    Posix,
    /// ext4 with its default options. Names and truncations become durable in order, within 5
    /// seconds or at a sync. Unsynced data follows after 35 to 40 seconds, or 5 if it replaces a
    /// file by a rename or after a truncation. Until then, a crash can leave zeros in its place.
    Ext4,
}

/// Options for opening a file, named as in [`std::fs::OpenOptions`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenFlags {
    /// Opens the file for reading.
    pub read: bool,
    /// Opens the file for writing.
    pub write: bool,
    /// Makes all writes go to the end of the file.
    pub append: bool,
    /// Truncates the file to length 0.
    pub truncate: bool,
    /// Creates the file if it does not exist.
    pub create: bool,
    /// Creates the file and fails if it already exists.
    pub create_new: bool,
}

impl OpenFlags {
    /// Rejects the same combinations as the standard library.
    pub(super) const fn check(self) -> Result<(), Errno> {
        let writes = self.write || self.append;
        let creates = self.truncate || self.create || self.create_new;
        let bad = ((creates || !self.read) && !writes)
            || (self.append && self.truncate && !self.create_new);
        if bad { Err(Errno::EINVAL) } else { Ok(()) }
    }
}
