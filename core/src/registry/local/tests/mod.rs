//! Tests of the local backends.

#[cfg(feature = "tokio")]
mod on_tokio;
mod rules;
mod threads;
