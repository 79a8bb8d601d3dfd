//! Checkers for registries. Each builds its own model of every node's view from the events
//! that the node emits.
//!
//! `view` and `views` are that model, `query` evaluates queries on it, and `reading` defines
//! the notes of workloads. Every other file is one checker.

mod agreement;
mod answers;
mod conflicts;
mod exclusive;
mod handover;
mod holders;
mod no_dead_holders;
mod query;
mod reading;
mod refusals;
mod reports;
#[cfg(test)]
mod tests;
mod view;
mod views;
mod watchers;

pub use agreement::Agreement;
pub use answers::Answers;
pub use conflicts::Conflicts;
pub use exclusive::Exclusive;
pub use handover::Handover;
pub use holders::Holders;
pub use no_dead_holders::NoDeadHolders;
pub use query::Asked;
pub use reading::{Heard, Reading, Row};
pub use refusals::Refusals;
pub use reports::Reports;
pub use watchers::Watchers;
