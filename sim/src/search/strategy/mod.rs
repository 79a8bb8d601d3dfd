//! [proptest](https://docs.rs/proptest) strategies for faults, operations and plans.
//! Requires the `proptest` feature.
//!
//! When a property fails, the generated values shrink towards fewer faults and operations
//! that are earlier, shorter, on the first node, and in their simplest form.
//!
//! The following property is false, and proptest shrinks the failure to the one relevant
//! crash:
//!
//! ```test_harness,should_panic
//! use std::time::Duration;
//! use proptest::prelude::*;
//! use steadfast::runtime::NodeId;
//! use steadfast_sim::fault::FaultKind;
//! use steadfast_sim::strategy::episodes;
//!
//! proptest! {
//!     #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]
//!     #[test]
//!     fn n2_never_crashes(
//!         faults in episodes(&[FaultKind::Drop, FaultKind::Crash], 3, Duration::from_secs(5)),
//!     ) {
//!         steadfast_sim::test("n2_never_crashes")
//!             .seeds(1..2)
//!             .faults(move |_seed| faults.clone())
//!             .run(|world| async move {
//!                 world.sleep(Duration::from_secs(9)).await;
//!                 match world.incarnation(NodeId(2)) {
//!                     Some(incarnation) if incarnation.0 > 1 => Err("n2 has crashed".into()),
//!                     _ => Ok(()),
//!                 }
//!             });
//!     }
//! }
//! ```
//!
//! ```text
//! Test failed:
//! n2_never_crashes seed 1: violated
//!   n2 has crashed
//!   …
//!     0 crash on n2 at 0ns for 1ms (effective, healed)
//! ```
//!
//! Each case runs on its own thread in the test process, without a watchdog. Statics therefore
//! keep their values. The runs write no files, and are not examined for leaks.

mod episodes;
mod operations;
#[cfg(test)]
mod tests;

pub use episodes::{episodes, faults};
pub use operations::{operations, plans};
