//! Execution of one plan, from node startup to the report.

mod director;
mod hang;
mod hosted;
mod panics;
mod plan;
mod recovery;
mod reseed;
#[cfg(test)]
mod script;
#[cfg(test)]
mod tests;

pub(crate) use hang::busy_tasks;
pub(crate) use panics::{Caught, Quiet, catch, contained, text_of, unseen_panic};
pub use plan::run_plan;
pub(crate) use plan::run_plan_reseeded;
pub(crate) use reseed::Reseed;
#[cfg(test)]
pub(crate) use script::script;
