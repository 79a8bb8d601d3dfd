//! Tests of the local backends.

mod active_backend;
pub(in crate::registry) mod fixture;
#[cfg(feature = "tokio")]
mod races;
mod rules;
mod threads;
