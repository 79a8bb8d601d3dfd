//! Time on a simulated node.
//!
//! `node_clock` converts simulated time to a node's drifting clocks, and `sleep` implements the
//! `Clock` capability. `std_clocks` and `libc_clocks` make `std::time` read the same clocks. `spin`
//! detects loops that wait for a clock without yielding.

mod libc_clocks;
mod node_clock;
mod sleep;
mod spin;
mod std_clocks;

#[cfg(target_os = "linux")]
pub(crate) use libc_clocks::in_libc;
pub(crate) use node_clock::NodeClock;
pub(crate) use sleep::{NodeSleep, SimulatedSleep, now, unix_time};
pub(crate) use spin::SpinDetector;
pub(crate) use std_clocks::{check_std_clocks, supports_clock_faults};
