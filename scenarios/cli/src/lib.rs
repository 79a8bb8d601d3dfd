//! The command line of the Steadfast simulator.

mod cli;
mod commands;
mod exit_code;
mod specimen;

pub use cli::{Builtins, command_line_with};
pub use specimen::{CaughtBy, Specimen};
