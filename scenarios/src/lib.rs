//! The scenario catalogue, the specimens (known-bad scenarios that the simulator must
//! catch) and the `steadfast` command line.

mod bystanders;
mod catalogue;
mod command_line;
mod coordination;
mod draw;
mod fault_profiles;
mod handles;
mod models;
mod panics;
mod registry;
mod settle;
mod specimens;
mod store;
mod workers;

pub use catalogue::catalogue;
pub use command_line::command_line;
pub use specimens::specimens;
pub use steadfast_cli::{CaughtBy, Specimen};
