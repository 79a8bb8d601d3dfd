//! The node-local in-memory backends: `memory` (one table) and `partitioned` (several
//! tables, each with its own writer lock).
//!
//! | file | contents |
//! |---|---|
//! | `options.rs` | options |
//! | `partitions.rs` | the tables with their locks, and all mutations |
//! | `backend.rs` | the `Backend` implementation |
//! | `holders.rs` | the partitions in which each process has registrations |

mod backend;
mod holders;
mod options;
mod partitions;
#[cfg(test)]
mod tests;

pub use options::MemoryOptions;
pub use partitions::Local;
