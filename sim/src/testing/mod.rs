//! Simulated runs inside `cargo test` and `cargo nextest`.

mod clients;
mod command;
mod determinism;
#[cfg(test)]
mod determinism_tests;
mod failure;
mod failure_folder;
#[cfg(test)]
mod failure_tests;
mod kept;
#[cfg(test)]
mod kept_tests;
mod programs;
#[cfg(test)]
mod recovery_tests;
mod replay;
mod runs;
mod services;
mod snapshot;
mod stored_plan;
mod summary;
mod systems;
mod test;
#[cfg(test)]
mod tests;

pub use clients::{Client, ClientCall, Clients, NotDone};
pub use programs::ProgramEnd;
pub use replay::{assert_passes, replay};
pub use test::{CAPSULE_VARIABLE, SEED_VARIABLE, Test, test};
