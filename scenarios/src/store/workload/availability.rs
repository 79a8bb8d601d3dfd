//! A client that keeps writing under one session, and a checker that bounds the gaps between
//! acknowledged writes.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Mutex, SessionOptions};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _};
use steadfast_sim::Simulated as _;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Phase, Record, RunEvent, TraceEvent};

use crate::common::{checker_metadata, fail, invariants};
use crate::coordination::workload::{FencedResources, millis};

invariants! {
    pub(crate) WRITES_COMPLETE = "writes_go_on": "writes keep completing despite faults";
}

/// The invariants that the workload checks itself.
pub(super) mod claims {
    super::invariants! {
        pub(super) LEASES_SURVIVE = "leases outlive restarts":
            "leases survive restarts of the store";
    }
}

/// The note that a node records when a write is acknowledged.
const WROTE: &str = "wrote";

/// Checks that writes keep being acknowledged on some node, from the first write to the end
/// of the safety phase.
///
/// | invariant | violated when |
/// |---|---|
/// | `writes_go_on` | no write is acknowledged for longer than the limit |
pub(crate) struct Availability {
    limit: Duration,
    last: Option<u64>,
}

impl Availability {
    /// Creates a checker that allows at most `limit` between two writes.
    pub(crate) const fn new(limit: Duration) -> Self {
        Self { limit, last: None }
    }

    fn check_gap(&mut self, now: u64, findings: &mut Findings) {
        let since = self.last.map_or(0, |last| now.saturating_sub(last));
        let since = Duration::from_nanos(since);
        if since > self.limit {
            findings.violated(WRITES_COMPLETE, format!("no write for {since:?}"));
            // Report each gap once; the next write restarts the timer.
            self.last = None;
        }
    }
}

impl Checker for Availability {
    checker_metadata!(name: "service", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        // Check at every record, not only at the next write, so that a gap is reported
        // before its consequences.
        self.check_gap(record.time, findings);
        let TraceEvent::Run(event) = &record.event else {
            return;
        };
        if record.note() == Some(WROTE) {
            self.last = Some(record.time);
        } else if matches!(event, RunEvent::PhaseStarted { phase } if *phase == Phase::Liveness) {
            self.last = None;
            self.limit = Duration::MAX;
        }
    }
}

/// Session TTL. It is longer than any period in which the store has no leader.
const TTL: Duration = Duration::from_secs(3);

/// Timeout for acquiring an uncontended lock.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Opens one session, acquires one lock, and writes until the workload is closed. The
/// session must not expire, whatever happens to other nodes.
pub(crate) async fn hold_session(context: Context, coordinator: Coordinator) {
    let runtime = context.simulator();
    let mut rng = runtime.stream("keeper");
    let resources = runtime.shared_state::<FencedResources>();
    // The lock name is unique, even across restarts of this process.
    let key = format!("post/{}/{}", context.id().node, rng.next_u64());
    let session = loop {
        match coordinator.session(SessionOptions::ttl(TTL)).await {
            Ok(session) => break session,
            Err(_) => runtime.sleep(millis(&mut rng, 100)).await,
        }
    };
    let mutex = Mutex::new(&session, key.as_str());
    let mut held = mutex.lock(TIMEOUT).await.ok();
    while !resources.is_closing() {
        let lost = held.as_ref().is_some_and(|guard| !guard.is_held());
        if lost || !session.is_alive() {
            let what = if lost { "the lock of " } else { "" };
            let detail = format!("{what}{} is lost", session.id());
            fail(runtime, claims::LEASES_SURVIVE, detail);
            break;
        }
        let write = coordinator.store().put(key.as_str(), "");
        if write.await.is_ok() {
            runtime.note(WROTE);
        }
        if held.is_none() {
            held = mutex.lock(TIMEOUT).await.ok();
        }
        runtime.sleep(millis(&mut rng, 60)).await;
    }
    std::future::pending::<()>().await;
}
