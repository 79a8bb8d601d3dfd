//! Tests of this package on tokio and in the simulator.
//!
//! The functions listed in `behaviours!` return their observations, which must match those on
//! tokio itself (`expected.txt`) on both backends.

#![expect(
    clippy::disallowed_macros,
    clippy::disallowed_types,
    clippy::unwrap_used,
    reason = "these are programs under test, written as people write them"
)]

extern crate steadfast_tokio as tokio;
extern crate tokio as real_tokio;

mod backends;
mod backlog;
mod budget;
mod cancellations;
mod datagrams;
mod default_faults;
mod defaults;
mod determinism;
mod error_paths;
mod existing;
mod exits;
mod expected;
mod fault_calls;
mod faults;
mod files;
mod hosts;
mod intervals;
mod join_sets;
mod joined_errors;
mod leaks;
mod linux;
mod network;
mod newest;
mod node_limits;
mod ownership;
mod release_build;
mod reports;
mod schedules;
mod selects;
mod socket_states;
mod split_segments;
mod streams;
mod sync;
mod task_notes;
mod tasks;
mod time;
mod waits;
mod wakers;

/// Turns each function into a test that must observe the same on both backends.
macro_rules! behaviours {
    ($clock:ident: $($name:ident)*) => {
        mod on_both_backends {
            $(
                #[test]
                fn $name() {
                    crate::backends::compare(
                        stringify!($name),
                        crate::backends::Clock::$clock,
                        super::$name,
                    );
                }
            )*
        }
    };
}

use behaviours;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
use network::on_one_host;
