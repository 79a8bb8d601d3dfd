//! Checks Raft's invariants against the log events of every node.

mod disk;
mod input;
mod logs;
mod terms;
#[cfg(test)]
mod tests;

pub use logs::RaftLogs;
pub use terms::RaftTerms;
