//! Tests of sessions and recipes, over the local store.

/// Returns a fixture's events of one variant of `CoordinationEvent`.
macro_rules! events {
    ($fixture:expr, $variant:ident) => {{
        use crate::event::{CoordinationEvent, Event};
        let mut events = Vec::new();
        for event in $fixture.node.test_runtime().events() {
            if let Event::Coordination(CoordinationEvent::$variant(event)) = event {
                events.push(event);
            }
        }
        events
    }};
}

mod cancel;
mod consensus;
mod counters;
mod double_barriers;
mod elections;
mod faulty_store;
mod fixture;
mod participants;
mod revoked;
pub(super) mod samples;
mod sessions;
mod store_errors;
