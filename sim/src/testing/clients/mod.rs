//! Clients that perform random operations on the system under test and record a history.

mod builder;
mod call;
mod driver;
mod generate;
mod tally;
#[cfg(test)]
mod tests;

pub use builder::Clients;
pub(super) use builder::Declared;
pub use call::{Client, ClientCall, NotDone};
pub(super) use driver::both;
pub(super) use generate::Mix;
pub(super) use tally::{Answered, Tally};

/// The name of the clients' history and of its checker.
const HISTORY: &str = "clients";
