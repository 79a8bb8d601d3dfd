//! Checks that restarts are counted correctly, required, and not lost.

mod budget;
mod pending_restarts;
mod restart_counts;
mod restart_rules;

pub use budget::RestartBudget;
pub(super) use restart_rules::is_needed;
