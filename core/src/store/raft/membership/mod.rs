//! Joining and leaving a cluster.
//!
//! | file | contents |
//! |---|---|
//! | `rules.rs` | the conditions under which a leader may append a membership entry |
//! | `append.rs` | appending one such entry |
//! | `change.rs` | changing the voters by joint consensus |
//! | `bootstrap.rs` | automatic bootstrap by voters with empty disks |
//! | `join.rs` | joining, on the new node |
//! | `admission.rs` | admission, promotion and removal, on the leader |
//! | `repair.rs` | sending a snapshot to a member without usable data |

pub(super) mod admission;
mod append;
pub(super) mod bootstrap;
pub(super) mod change;
mod error;
pub(super) mod join;
#[cfg(test)]
mod model_tests;
pub(super) mod repair;
mod rules;

pub(super) use append::commit;
pub(super) use change::change;
pub use error::ChangeMembersError;
pub(super) use rules::Edit;
