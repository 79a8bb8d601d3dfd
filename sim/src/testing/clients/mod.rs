//! Clients that perform random operations on the system under test and record a history.

mod builder;
mod call;
mod driver;
mod generate;
mod tally;
#[cfg(test)]
mod tests;

pub(super) use builder::ClientWorkload;
pub use builder::Clients;
pub use call::{Client, ClientCall, NotDone};
pub(super) use generate::OperationMix;
pub(super) use tally::{CountsByName, OperationCounts, Tally};

/// The name of the clients' history and of its checker.
pub(super) const HISTORY: &str = "clients";
