//! Detects a workload that never succeeds, or that no fault ever meets.
//!
//! A test with faults must tolerate failed calls, and so cannot notice by itself that all of them fail.

use std::cell::Cell;
use std::collections::BTreeMap;

use steadfast_base::__private::audit::{ActorFact, Evidence, UpgradeEvidence};
use steadfast_base::event::{CoordinationEvent, Event, LockEvent, ProcessEvent};

use super::recommended::Recommendation;
use super::summary::IDLE_FAULTS;
use crate::check::framework::checker_metadata;
use crate::check::{Checker, Findings};
use crate::record::Syntax;
use crate::run::calls;
use crate::run::os::record_assertion;
use crate::run::runtime::ownership::Policy;
use crate::search::verdict::Doubt;
use crate::trace::conventions::{APPLICATION, is_library_process};
use crate::trace::{FaultEvent, Phase, Record, RunEvent, TraceEvent};

thread_local! {
    /// Whether the body, the clients or the liveness check of the run on this thread are running.
    static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
}

/// Runs a part of the test that can observe the effects of faults.
pub(super) async fn as_workload<T>(work: impl Future<Output = T>) -> T {
    IS_RUNNING.set(true);
    let result = work.await;
    IS_RUNNING.set(false);
    result
}

/// Returns `true` while such a part is running.
pub(super) fn is_running() -> bool {
    IS_RUNNING.get()
}

/// The reachability assertions that hold after a success. The first is followed by a type's name.
const HANDLED: &str = "steadfast.workload.actor.";
const GRANTED: &str = "steadfast.workload.lock";

/// The one that holds if a fault can affect any of the user's code.
const OVERLAPPED: &str = "steadfast.workload.overlap";

/// The site by which a test accepts that a kind of request always fails.
const SITE: &str = "failed requests";

/// Returns the doubt for one of these assertions that has held in no run, unless the test allows it.
pub(super) fn doubt(assertion: &str, policy: &Policy, faults: Recommendation) -> Option<Doubt> {
    let (site, reason) = match assertion {
        OVERLAPPED => (
            IDLE_FAULTS,
            "no fault ever met the workload: the system has no worker, and the body ends before any \
             fault takes effect\n  add a worker, or keep the body calling the system while the faults last"
                .to_owned(),
        ),
        // With faults of its own, a test may well expect that each of these calls fails.
        calls::SUCCEEDS if faults == Recommendation::None => return None,
        calls::SUCCEEDS => (
            SITE,
            "no call in `World::within` succeeded in any run\n  print the errors that the test ignores"
                .to_owned(),
        ),
        GRANTED => (
            SITE,
            "no request for a lock succeeded in any run\n  print the errors that the test ignores"
                .to_owned(),
        ),
        _ => (
            SITE,
            format!(
                "no request to an actor of the type {:?} succeeded in any run\n  check that the system \
                 registers it with `.actors::<T>()`, and print the errors that the test ignores",
                assertion.strip_prefix(HANDLED)?
            ),
        ),
    };
    (!policy.allows_name(site)).then(|| Doubt::new(reason, Syntax::Rust.allow_site(site)))
}

/// The names of the assertions that begin alike, and end with the name of an actor type.
#[derive(Default)]
pub(super) struct ActorAssertions(BTreeMap<&'static str, &'static str>);

impl ActorAssertions {
    /// Returns the name for a type. All calls must pass the same `start`.
    pub(super) fn name(&mut self, start: &str, actor_type: &'static str) -> &'static str {
        let name = self.0.entry(actor_type);
        name.or_insert_with(|| format!("{start}{actor_type}").leak())
    }
}

/// Evaluates those assertions. It reports no violation.
pub(super) struct Workloads {
    /// Whether the test has nothing but a system and a body, which the recommended faults must meet.
    needs_overlap: bool,
    assertions: ActorAssertions,
}

impl Workloads {
    pub(super) fn new(needs_overlap: bool) -> Self {
        Self {
            needs_overlap,
            assertions: ActorAssertions::default(),
        }
    }

    fn evaluate_overlap(&self, event: &TraceEvent) {
        if !self.needs_overlap {
            return;
        }
        if let TraceEvent::Fault(FaultEvent::Effective { .. }) = event {
            record_assertion(OVERLAPPED, is_running());
        } else if let TraceEvent::Core(Event::Process(ProcessEvent::Spawned { path, .. })) = event {
            // A process of the user is a workload of its own.
            let is_users = !is_library_process(path) && **path != *APPLICATION;
            record_assertion(OVERLAPPED, is_users);
        }
    }
}

impl Checker for Workloads {
    checker_metadata!(name: "workloads", reads_traffic: false);

    fn observe(&mut self, record: &Record, _: &mut Findings) {
        self.evaluate_overlap(&record.event);
        if let TraceEvent::Core(Event::Coordination(CoordinationEvent::Lock(event))) = &record.event
        {
            record_assertion(GRANTED, matches!(event, LockEvent::Granted { .. }));
        } else if let TraceEvent::Run(RunEvent::PhaseStarted {
            phase: Phase::Liveness,
        }) = record.event
        {
            // An endless workload has been dropped.
            IS_RUNNING.set(false);
        }
    }

    fn audit(&mut self, _: u64, evidence: &Evidence) {
        use ActorFact::{CannotStart, Failed, Handled, NoHost, RequestFailed};
        if let Evidence::Upgrade(UpgradeEvidence::Actor {
            actor_type,
            fact: fact @ (Handled | Failed(_) | CannotStart(_) | NoHost | RequestFailed),
            ..
        }) = evidence
        {
            let assertion = self.assertions.name(HANDLED, actor_type);
            record_assertion(assertion, matches!(fact, Handled));
        }
    }
}
