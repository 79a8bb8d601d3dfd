//! Clients that perform random operations on the system under test and record a history.

mod call;
mod declare;
mod draw;
mod perform;
mod tally;
#[cfg(test)]
mod tests;

pub use call::{Client, ClientCall, NotDone};
pub use declare::Clients;
pub(super) use declare::Declared;
pub(super) use draw::Mix;
pub(super) use perform::both;
pub(super) use tally::{Answered, Tally};

/// The name of the clients' history and of its checker.
const HISTORY: &str = "clients";
