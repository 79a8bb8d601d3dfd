//! Tests of tasks, each over many interleavings.

mod exits;
mod fixture;
mod streaming;
#[cfg(feature = "tokio")]
mod threads;
