//! The files of a store: the log, snapshots and the mark.
//!
//! | file | contents |
//! |---|---|
//! | `files.rs` | the names of the files |
//! | `record.rs` | the format of the log |
//! | `segments.rs` | the segment files of the log |
//! | `log_store.rs` | writing the log |
//! | `shared_log.rs` | serializing the writers of the log; openraft's log storage |
//! | `log_reader.rs` | reading the log |
//! | `mark.rs` | a second record of how far the log was written |
//! | `snapshot_file.rs` | writing and loading snapshots |
//! | `snapshot_progress.rs` | how far the log may be purged |
//! | `recovery.rs` | loading all files, and distinguishing a crash from damage |
//! | `dry_run.rs` | the result of recovery, for the simulator |

pub(crate) mod dry_run;
mod files;
mod log_reader;
mod log_store;
mod mark;
mod record;
pub(super) mod recovery;
mod segments;
mod shared_log;
mod snapshot_file;
mod snapshot_progress;
#[cfg(test)]
mod tests;

pub(super) use files::{Condition, Files};
pub(super) use log_reader::LogReader;
pub(super) use log_store::{LogContext, LogStore};
pub(super) use mark::{DurableWrites, MarkWriter};
pub(crate) use record::{LogContent, SegmentKind};
pub(super) use recovery::{LoadError, Loss, Recovered, RecoveredData};
pub(super) use shared_log::SharedLog;
pub(super) use snapshot_file::{SnapshotFiles, SnapshotWriter};
#[cfg(fuzzing)]
pub(crate) use {mark::is_damaged, snapshot_file::Manifest};
