//! Tokio behaviours that programs rely on, tested on both of this package's backends: tokio
//! and the simulator.
//!
//! Each behaviour returns its observations, which must match those on tokio itself.

#![expect(
    clippy::disallowed_macros,
    clippy::disallowed_types,
    clippy::unwrap_used,
    reason = "these are programs under test, written as people write them"
)]

extern crate steadfast_tokio as tokio;

mod datagrams;
mod faults;
mod intervals;
mod join_sets;
mod node_limits;
mod seen;
mod selects;
mod streams;
mod sync;
mod tasks;
mod time;
mod world;

/// Turns each function into a test that must observe the same on both backends.
macro_rules! behaviours {
    ($clock:ident: $($name:ident)*) => {
        mod in_both_worlds {
            $(
                #[test]
                fn $name() {
                    crate::world::compare(
                        stringify!($name),
                        crate::world::Clock::$clock,
                        super::$name,
                    );
                }
            )*
        }
    };
}

use behaviours;
