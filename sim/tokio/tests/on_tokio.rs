//! Runs the same behaviours directly on tokio, without this package, to verify the expected
//! observations. This is a separate binary so that it does not link the simulator, which
//! replaces functions of libc.

#![expect(
    clippy::disallowed_macros,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::unwrap_used,
    reason = "these are programs under test, written as people write them"
)]

#[path = "integration/datagrams.rs"]
mod datagrams;
#[path = "integration/expected.rs"]
mod expected;
#[path = "integration/intervals.rs"]
mod intervals;
#[path = "integration/join_sets.rs"]
mod join_sets;
#[path = "integration/selects.rs"]
mod selects;
#[path = "integration/streams.rs"]
mod streams;
#[path = "integration/sync.rs"]
mod sync;
#[path = "integration/tasks.rs"]
mod tasks;
#[path = "integration/time.rs"]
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
                    assert_eq!(seen, crate::expected::observation(stringify!($name)));
                }
            )*
        }
    };
}

use behaviours;
