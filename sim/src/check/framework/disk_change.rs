//! The files of a node, from which a checker derives what a power failure could leave.

use steadfast_base::runtime::{FileName, NodeId};

/// The disk of a node after an attempt to remove or replace a file.
pub struct DiskChange<'a> {
    /// The node.
    pub node: NodeId,
    /// The file of the operation.
    pub file: &'a FileName,
    /// The number of times that a fault has wiped or corrupted the disk.
    pub damages: u64,
    /// Returns all files, including removed ones, in ascending order of their names.
    pub files: &'a dyn Fn() -> Vec<FileVersions<'a>>,
}

/// Two versions of a file. A power failure can leave either, independently of other files.
#[derive(Debug, Clone, Copy)]
pub struct FileVersions<'a> {
    /// The name of the file.
    pub name: &'a FileName,
    /// The version without the unsynced changes.
    pub synced: FileVersion<'a>,
    /// The version with all of them.
    pub latest: FileVersion<'a>,
}

/// One version of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileVersion<'a> {
    /// The contents, or `None` if the file does not exist.
    pub bytes: Option<&'a [u8]>,
    /// Whether a fault has corrupted the file since it was last replaced. A file that the fault
    /// removed counts as damaged until the next crash.
    pub is_damaged: bool,
}
