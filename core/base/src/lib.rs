//! The events and runtime traits that Steadfast's library and simulator share.
//!
//! The library, `steadfast`, emits the events and runs on the traits. The simulator,
//! `steadfast-sim`, implements the traits and checks the events. `steadfast` re-exports every item,
//! so only tests that do not use the library need to depend on this crate.

#![forbid(unsafe_code)]
#![cfg_attr(not(test), warn(clippy::unused_result_ok))]

#[doc(hidden)]
#[path = "private.rs"]
pub mod __private;
pub mod event;
mod incident;
pub mod label;
pub mod runtime;
mod sync;
pub mod types;
