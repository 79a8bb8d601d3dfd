//! The public handle and its administrative operations.
//!
//! | file | contents |
//! |---|---|
//! | `handle.rs` | starting a member, its status, and membership changes |
//! | `admin.rs` | bootstrap, backup, restore and node removal |
//! | `backup.rs` | the backup format |
//! | `new_cluster.rs` | writing the files of a new cluster |

mod admin;
mod backup;
mod handle;
mod new_cluster;

pub use backup::{Backup, BackupError};
pub use handle::{RaftStatus, RaftStore};
pub use new_cluster::FoundError;
