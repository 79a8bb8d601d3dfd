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
