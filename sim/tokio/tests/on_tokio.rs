//! Runs the same behaviours directly on tokio, without this package, to verify the expected
//! observations.

#![expect(
    clippy::disallowed_macros,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::unwrap_used,
    reason = "these are programs under test, written as people write them"
)]

#[path = "behaviours/datagrams.rs"]
mod datagrams;
#[path = "behaviours/intervals.rs"]
mod intervals;
#[path = "behaviours/join_sets.rs"]
mod join_sets;
#[path = "behaviours/seen.rs"]
mod seen;
#[path = "behaviours/selects.rs"]
mod selects;
#[path = "behaviours/streams.rs"]
mod streams;
#[path = "behaviours/sync.rs"]
mod sync;
#[path = "behaviours/tasks.rs"]
mod tasks;
#[path = "behaviours/time.rs"]
mod time;

/// Turns each function into a test that must match its recorded observation.
macro_rules! behaviours {
    ($clock:ident: $($name:ident)*) => {
        mod on_tokio {
            $(
                #[test]
                fn $name() {
                    let paused = stringify!($clock) == "Paused";
                    let runtime = tokio::runtime::Builder::new_current_thread()
                        .enable_all()
                        .start_paused(paused)
                        .build()
                        .unwrap();
                    let seen = format!("{:?}", runtime.block_on(super::$name()));
                    assert_eq!(seen, crate::seen::seen(stringify!($name)));
                }
            )*
        }
    };
}

use behaviours;
