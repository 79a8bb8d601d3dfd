//! What programs rely on in tokio, observed in both worlds of this package: on tokio and in the
//! simulator.
//!
//! Each behaviour answers what it has seen. That must be what it sees on tokio itself.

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

/// Makes each function a test: it must see the same in both worlds.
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
