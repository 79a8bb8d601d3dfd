//! Traits and utilities for asynchronous I/O.

mod standard;

pub use standard::{Stderr, Stdin, Stdout, stderr, stdin, stdout};
pub use tokio::io::*;
