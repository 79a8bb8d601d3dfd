//! Detects a test whose settings keep every fault shorter than the sessions of its locks and elections.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast_base::event::{CoordinationEvent, ElectionEvent, Event, LockEvent, SessionEvent};
use steadfast_base::types::LeaseId;

use crate::check::framework::checker_metadata;
use crate::check::{Checker, Findings};
use crate::record::Syntax;
use crate::run::os::record_assertion;
use crate::search::verdict::Doubt;
use crate::trace::{Record, TraceEvent};

/// The reachability assertion that holds if a running holder can lose its lock or leadership.
pub(super) const ASSERTION: &str = "steadfast.failover.takeover";

/// The site by which a test accepts that it never does.
pub(super) const SITE: &str = "missed fencing";

/// Returns the doubt about a test in which that assertion has never held.
pub(super) fn doubt() -> Doubt {
    Doubt::new(
        "no fault was long enough to take a lock or leadership from a running holder, so missing \
         fencing goes unnoticed\n  a pause or partition must outlast the session's TTL, which is 10 s \
         by default: use the recommended faults with their default duration, or raise `.duration(…)` \
         and the swarm's `.lengths(…)` to twice the TTL",
        Syntax::Rust.allow_site(SITE),
    )
}

/// Evaluates that assertion. It reports no violation.
pub(super) struct Takeovers {
    /// The longest time for which the test's faults can suspend a node.
    reach: Duration,
    /// The open sessions whose TTL is at least that long.
    out_of_reach: BTreeSet<LeaseId>,
}

impl Takeovers {
    pub(super) fn new(reach: Duration) -> Self {
        Self {
            reach,
            out_of_reach: BTreeSet::new(),
        }
    }
}

impl Checker for Takeovers {
    checker_metadata!(name: "takeovers", reads_traffic: false);

    fn observe(&mut self, record: &Record, _: &mut Findings) {
        use CoordinationEvent::{Election, Lock, Session};
        let TraceEvent::Core(Event::Coordination(event)) = &record.event else {
            return;
        };
        if let Session(SessionEvent::Opened { session, ttl, .. }) = event
            && *ttl >= self.reach
        {
            self.out_of_reach.insert(*session);
        } else if let Session(SessionEvent::Ended { session, .. }) = event {
            self.out_of_reach.remove(session);
        } else if let Lock(LockEvent::Granted { session, .. })
        | Election(ElectionEvent::Elected { session, .. }) = event
        {
            record_assertion(ASSERTION, !self.out_of_reach.contains(session));
        }
    }
}
