//! Coordination cases, run on every store engine, on tokio and in simulation.
//!
//! A case is written once, against the coordination primitives.

mod agreements;
mod barriers;
mod cancellation;
mod candidates;
mod counters;
mod double_barriers;
mod elections;
mod engines;
mod fixture;
mod locks;
mod semaphores;
mod sessions;
mod sharing;

use steadfast::coordination::{Election, Leadership, Session};
use steadfast::event::{CoordinationEvent, Event};

use super::harness::assert_matches;
use engines::coordination_cases;
use fixture::{Fixture, LONG};

/// Campaigns in the election `x` until `session` is elected.
async fn elect(session: &Session, value: &str) -> Leadership {
    let election = Election::new(session, "x");
    election.campaign(value, LONG).await.unwrap()
}

/// Returns the coordination events emitted so far.
fn coordination_events(fixture: &Fixture) -> Vec<CoordinationEvent> {
    fixture.bench.events(Default::default(), |event| {
        let Event::Coordination(event) = event else {
            return None;
        };
        Some(event.clone())
    })
}
