//! Simulated runs inside `cargo test` and `cargo nextest`.

#[cfg(feature = "library")]
mod actors;
mod clients;
mod determinism;
mod existing;
mod failovers;
mod failure;
mod failure_directory;
mod programs;
mod recommended;
mod rehearsal;
mod replay;
mod results_file;
mod runs;
mod scheduled;
mod scratch;
mod services;
mod snapshot;
mod specification;
mod summary;
#[cfg(feature = "library")]
mod systems;
mod takeovers;
mod test;
mod test_id;
#[cfg(test)]
mod tests;
#[cfg(feature = "library")]
mod upgrade;
mod variables;
mod ways;
mod workloads;

pub use clients::{Client, ClientCall, Clients, NotDone};
pub use existing::{ExistingTest, note_test_on_tokio};
pub use programs::ProgramEnd;
pub use replay::{assert_passes, replay};
pub use snapshot::Snapshot;
pub use test::{Test, test, this_test};
pub use test_id::shell_quote;
pub use variables::SEED_VARIABLE;
