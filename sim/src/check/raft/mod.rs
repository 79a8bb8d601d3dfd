//! Checks Raft's invariants against the log events of every node.
//!
//! `logs`, with `disk`, checks replication, and `terms` checks elections. `input` selects
//! the records for both.

mod disk;
mod input;
mod logs;
mod terms;
#[cfg(test)]
mod tests;

pub use logs::RaftLogs;
pub use terms::RaftTerms;

use crate::check::framework::Names;

pub(super) const NAMES: &[Names] = &[
    Names::new("raft_terms", "Raft elections", &[terms::INVARIANTS]),
    Names::new("raft_logs", "Raft log", &[logs::INVARIANTS]),
];
