//! The scenario catalogue, the specimens (known-bad scenarios that the simulator must
//! catch) and the `steadfast` command line.

// Each domain has its `scenarios`, its model-based scenarios (`models`), its `specimens`, and
// the `workload` code that they share.
mod cluster;
mod coordination;
mod membership;
mod registry;
mod runtime;
mod store;
mod supervision;

mod catalogue;
mod cli;
mod commands;
mod common;
mod exit_code;
mod specimen;
mod specimens;

pub use catalogue::catalogue;
pub use cli::command_line;
pub use specimen::{CaughtBy, Specimen};
pub use specimens::specimens;
