//! The TCP and UDP stacks of the simulated hosts, as a pure state machine.

pub(crate) mod address;
pub(crate) mod binding;
pub(crate) mod connection;
pub(crate) mod kernel;
pub(crate) mod packet;
pub(crate) mod readiness;
mod reset;
#[cfg(test)]
mod tests;
mod variation;
