//! Prometheus metrics derived from events.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Metric, Registry};

use super::ChildChange;
use super::actors::ActorFamilies;
use crate::event::{
    CoordinationEvent, ElectionEvent, Event, LockEvent, ProcessEvent, RegistryEvent, SessionEvent,
    StoreEvent, SupervisionEvent,
};
use crate::failure::Severity;
use crate::types::ExitReason;

/// A single label with a small, fixed set of values.
type OneLabel = [(&'static str, &'static str); 1];

/// Histogram buckets for durations, from 1 ms to 90 s.
pub(super) const SECONDS: [f64; 11] = [
    0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0, 90.0,
];

/// Histogram buckets for queue lengths.
const QUEUE_LENGTHS: [f64; 9] = [1.0, 2.0, 3.0, 5.0, 10.0, 20.0, 50.0, 100.0, 500.0];

/// The metrics of one node.
pub(crate) struct Metrics {
    registry: Registry,
    exits: Family<OneLabel, Counter>,
    restarts: Counter,
    limits_exceeded: Counter,
    messages_discarded: Counter,
    incidents: Family<OneLabel, Counter>,
    name_conflicts: Counter,
    leader_changes: Counter,
    locks: LockMetrics,
    leaderships_held: Gauge,
    sessions: Gauge,
    pub(crate) actors: ActorFamilies,
}

impl Metrics {
    pub(crate) fn new() -> Self {
        let mut registry = Registry::with_prefix("steadfast");
        let r = &mut registry;
        Self {
            exits: add(
                r,
                "child_exits",
                "Child exits, by reason",
                family(
                    "reason",
                    &["normal", "shutdown", "error", "panic", "killed"],
                ),
            ),
            restarts: counter(r, "restarts", "Restarts scheduled by supervisors"),
            limits_exceeded: counter(
                r,
                "restart_limits_exceeded",
                "Supervisors and children that exceeded their restart limit",
            ),
            messages_discarded: counter(
                r,
                "mailbox_messages_discarded",
                "Messages that full mailboxes dropped",
            ),
            incidents: add(
                r,
                "incidents",
                "Incidents, by severity",
                family("severity", &["warning", "error"]),
            ),
            name_conflicts: counter(
                r,
                "name_conflicts",
                "Names that processes of this node lost to another node",
            ),
            leader_changes: counter(
                r,
                "store_leader_changes",
                "Store leader changes seen by this node",
            ),
            locks: LockMetrics::new(r),
            leaderships_held: add(
                r,
                "leaderships_held",
                "Elections currently led by processes on this node",
                Gauge::default(),
            ),
            sessions: add(r, "sessions", "Open sessions", Gauge::default()),
            actors: ActorFamilies::new(r),
            registry,
        }
    }

    /// Returns the metric registry, for encoding.
    pub(crate) const fn registry(&self) -> &Registry {
        &self.registry
    }

    pub(super) fn leader_changed(&self) {
        self.leader_changes.inc();
    }

    pub(super) fn incident(&self, severity: Severity) {
        let severity = match severity {
            Severity::Warning => "warning",
            Severity::Error => "error",
        };
        self.incidents
            .get_or_create(&[("severity", severity)])
            .inc();
    }

    pub(super) fn count(&self, event: &Event) {
        match event {
            Event::Process(ProcessEvent::MessageDiscarded { .. }) => {
                self.messages_discarded.inc();
            }
            Event::Supervision(event) => self.supervision(event),
            Event::Registry(RegistryEvent::ConflictLost { .. }) => {
                self.name_conflicts.inc();
            }
            Event::Coordination(CoordinationEvent::Lock(event)) => self.locks.count(event),
            Event::Coordination(CoordinationEvent::Election(event)) => self.election(event),
            Event::Coordination(CoordinationEvent::Session(SessionEvent::Opened { .. })) => {
                self.sessions.inc();
            }
            Event::Coordination(CoordinationEvent::Session(SessionEvent::Ended { .. })) => {
                self.sessions.dec();
            }
            Event::Store(StoreEvent::Led { .. }) => self.leader_changed(),
            Event::Process(_)
            | Event::Boot(_)
            | Event::Membership(_)
            | Event::Registry(_)
            | Event::Coordination(_)
            | Event::Store(_)
            | Event::Failure(_) => {}
        }
    }

    fn child_exited(&self, reason: &ExitReason) {
        let reason = match reason {
            ExitReason::Normal => "normal",
            ExitReason::Shutdown(_) => "shutdown",
            ExitReason::Error(_) => "error",
            ExitReason::Panic(_) => "panic",
            ExitReason::Killed | ExitReason::NoProcess => "killed",
        };
        self.exits.get_or_create(&[("reason", reason)]).inc();
    }

    pub(super) fn count_cluster_child(&self, change: ChildChange<'_>) {
        match change {
            ChildChange::Exited(reason) => self.child_exited(reason),
            ChildChange::Restarted => drop(self.restarts.inc()),
            ChildChange::GivenUp => drop(self.limits_exceeded.inc()),
        }
    }

    fn supervision(&self, event: &SupervisionEvent) {
        use SupervisionEvent as S;
        if let S::ChildExited { reason, .. } = event {
            self.child_exited(reason);
        }
        if matches!(event, S::RestartScheduled { .. }) {
            self.restarts.inc();
        }
        if matches!(
            event,
            S::IntensityExceeded { .. } | S::ChildLimitExceeded { .. }
        ) {
            self.limits_exceeded.inc();
        }
    }

    fn election(&self, event: &ElectionEvent) {
        use ElectionEvent as E;
        match event {
            E::Elected { .. } | E::Resumed { .. } => {
                self.leaderships_held.inc();
            }
            E::Resigned { .. } | E::Lost { .. } => {
                self.leaderships_held.dec();
            }
            E::Campaigned { .. }
            | E::Proclaimed { .. }
            | E::Refused { .. }
            | E::Withdrawn { .. }
            | E::Removed { .. }
            | E::Observed { .. } => {}
        }
    }
}

/// Lock metrics.
struct LockMetrics {
    wait: Histogram,
    hold: Histogram,
    queue: Histogram,
    held: Gauge,
    lost: Counter,
    refusals: Counter,
}

impl LockMetrics {
    fn new(r: &mut Registry) -> Self {
        let wait = "Time from the request for a lock to its grant";
        let hold = "Time for which locks were held";
        let queue = "Queue length of a lock when it was granted";
        let refusals = "Failed lock requests";
        Self {
            wait: histogram(r, "lock_wait_seconds", wait, SECONDS),
            hold: histogram(r, "lock_hold_seconds", hold, SECONDS),
            queue: histogram(r, "lock_queue_length", queue, QUEUE_LENGTHS),
            held: add(r, "locks_held", "Locks currently held", Gauge::default()),
            lost: counter(r, "locks_lost", "Locks that were lost while held"),
            refusals: counter(r, "lock_requests_failed", refusals),
        }
    }

    fn count(&self, event: &LockEvent) {
        use LockEvent as L;
        match event {
            L::Granted { waited, queue, .. } => {
                self.wait.observe(waited.as_secs_f64());
                #[expect(clippy::cast_precision_loss, reason = "no queue is that long")]
                self.queue.observe(*queue as f64);
                self.held.inc();
            }
            L::Released { held, .. } => self.ended(*held),
            L::Lost { held, .. } => {
                self.ended(*held);
                self.lost.inc();
            }
            L::Refused { .. } => {
                self.refusals.inc();
            }
            L::Requested { .. }
            | L::Queued { .. }
            | L::Withdrawn { .. }
            | L::Downgraded { .. }
            | L::RevocationRequested { .. }
            | L::Removed { .. } => {}
        }
    }

    fn ended(&self, held: Duration) {
        self.hold.observe(held.as_secs_f64());
        self.held.dec();
    }
}

pub(super) fn add<M: Metric + Clone>(
    registry: &mut Registry,
    name: &str,
    help: &str,
    metric: M,
) -> M {
    registry.register(name, help, metric.clone());
    metric
}

fn histogram<const N: usize>(
    registry: &mut Registry,
    name: &str,
    help: &str,
    buckets: [f64; N],
) -> Histogram {
    add(registry, name, help, Histogram::new(buckets))
}

/// Creates a counter family with every value initialized to zero, so that the first
/// increment shows as an increase.
fn family(label: &'static str, values: &[&'static str]) -> Family<OneLabel, Counter> {
    let family = Family::<OneLabel, Counter>::default();
    for value in values {
        drop(family.get_or_create(&[(label, *value)]));
    }
    family
}

fn counter(registry: &mut Registry, name: &str, help: &str) -> Counter {
    add(registry, name, help, Counter::default())
}
