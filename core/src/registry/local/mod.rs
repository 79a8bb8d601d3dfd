//! The node-local in-memory backends: `memory` (one table) and `partitioned` (several
//! tables, each with its own writer lock).
//!
//! | file | contents |
//! |---|---|
//! | `store.rs`, `options.rs` | state, mutations and options |
//! | `backend.rs` | the `Backend` implementation |
//! | `partition.rs`, `holders.rs`, `fields.rs` | a table with its lock, the partitions of each process, registry-wide values |

mod backend;
mod fields;
mod holders;
mod options;
mod partition;
mod store;
#[cfg(test)]
pub(super) mod tests;

pub use options::LocalOptions;
pub use store::Local;
