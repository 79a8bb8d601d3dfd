//! The TCP and UDP stacks of the simulated hosts, as a pure state machine.
//!
//! An operation of the `kernel` changes the `tables`, and leaves wakers and `event`s to its caller.
//! Nothing here has access to links, tasks or the trace.

pub(crate) mod address;
pub(crate) mod binding;
pub(crate) mod connection;
pub(crate) mod event;
pub(crate) mod kernel;
pub(crate) mod options;
pub(crate) mod packet;
mod ports;
pub(crate) mod readiness;
mod reset;
pub(crate) mod settings;
pub(crate) mod tables;
#[cfg(test)]
mod tests;
pub(crate) mod udp;
mod variation;
