//! Checks that restarts are counted correctly, required, and not lost.

mod budget;
mod counts;
mod pending;
mod rules;

pub use budget::RestartBudget;
pub(super) use rules::requires_restart;
