//! The command line of the Steadfast simulator.

mod specimen;

pub use specimen::{CaughtBy, Specimen};
