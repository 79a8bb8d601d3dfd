//! Joining and leaving a cluster.
//!
//! | file | contents |
//! |---|---|
//! | `change.rs` | changing the voters by joint consensus |
//! | `bootstrap.rs` | automatic bootstrap by voters with empty disks |
//! | `join.rs` | joining, on the new node |
//! | `admission.rs` | admission, promotion and removal, on the leader |
//! | `repair.rs` | sending a snapshot to a member without usable data |

pub(super) mod admission;
pub(super) mod bootstrap;
pub(super) mod change;
pub(super) mod join;
pub(super) mod repair;

pub use change::ChangeMembersError;
pub(super) use change::{change, outcome};
