//! The two interfaces to a node's disk: `storage` implements the `Storage` capability on flat file
//! names, and `files` is a path-based API. They add latency, and record the disk's events.

mod files;
mod storage;

pub use crate::run::disk::file_tree::is_normal;
pub use crate::run::disk::flags::{FileSystem, OpenFlags};
pub use files::{FileStatus, SimFile, SimFiles};
pub(super) use storage::{SimulatedStorage, corrupt};
