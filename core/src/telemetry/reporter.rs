//! Logs a node's events and retains incidents and metrics for operators.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use steadfast_base::__private::describe_incident;

use super::actors::ActorMetrics;
use super::emit::{Source, emit, milliseconds};
use super::incidents::{Incident, Incidents};
#[cfg(feature = "http")]
use super::metrics::Metrics;
use super::peers::{EndedOutage, PeerView, Peers};
use super::spans::Tracer;
use super::{events, fallback};
use crate::event::{Event, FailureEvent, MembershipEvent, ProcessEvent};
use crate::label::Label;
use crate::runtime::{AnyRuntime, Clock as _, Identity as _, NodeId, Timestamp};
use crate::sync::Mutex;
use crate::types::{ExitReason, ProcessId, Severity};

/// The shortest unreported outage whose end is logged at `info`.
const INFO_OUTAGE_MIN: Duration = Duration::from_secs(1);

/// The shortest time between two incidents about one budget.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(60);

/// Forwards a node's events to `tracing`. Retention for operators costs one comparison
/// until it is enabled.
#[derive(Default)]
pub(crate) struct Reporter {
    peers: Peers,
    pub(crate) tracer: Tracer,
    retained: OnceLock<Retained>,
    /// The number of errors in replies without a caller, by actor type.
    dropped_replies: Mutex<BTreeMap<&'static str, u64>>,
    /// The earliest time of the next incident about each budget.
    next_refusals: Mutex<BTreeMap<&'static str, Timestamp>>,
}

/// The data retained for operators.
#[derive(Default)]
struct Retained {
    incidents: Incidents,
    #[cfg(feature = "http")]
    metrics: OnceLock<Metrics>,
}

impl Reporter {
    /// Enables the incident history.
    pub(crate) fn keep_incidents(&self) {
        self.retained.get_or_init(Retained::default);
    }

    /// Enables metrics.
    #[cfg(feature = "http")]
    pub(crate) fn count_events(&self) {
        let retained = self.retained.get_or_init(Retained::default);
        retained.metrics.get_or_init(Metrics::new);
    }

    /// Returns the metrics, if enabled.
    #[cfg(feature = "http")]
    pub(crate) fn metrics(&self) -> Option<&Metrics> {
        self.retained.get()?.metrics.get()
    }

    /// Returns the most recent incidents, oldest first.
    pub(crate) fn incidents(&self) -> Vec<Incident> {
        let retained = self.retained.get();
        retained.map_or_else(Vec::new, |retained| retained.incidents.list())
    }

    /// Counts an error in a reply without a caller, and returns the total for its actor type.
    pub(crate) fn count_dropped_reply(&self, actor: &'static str) -> u64 {
        let mut counts = self.dropped_replies.lock();
        let count = counts.entry(actor).or_default();
        *count += 1;
        *count
    }

    /// Logs and records that a budget refused a request, unless that would be a repeat.
    pub(crate) fn log_refusal(
        &self,
        runtime: &AnyRuntime,
        budget: &'static str,
        error: &dyn Display,
    ) {
        let now = runtime.now();
        let mut next_refusals = self.next_refusals.lock();
        if next_refusals.get(budget).is_some_and(|next| now < *next) {
            return;
        }
        next_refusals.insert(budget, now + REFUSAL_INTERVAL);
        drop(next_refusals);
        let incident = Event::Failure(FailureEvent::Incident {
            severity: Severity::Warning,
            failure: None,
            what: format!("the budget for {budget} is exhausted: {error}").into(),
        });
        self.log(runtime, &incident);
    }

    /// Returns all known peers.
    pub(crate) fn peers(&self, runtime: &AnyRuntime) -> Vec<PeerView> {
        self.peers.view(runtime.now())
    }

    /// Discards the reports of a membership that has stopped.
    pub(crate) fn forget_membership(&self) {
        self.peers.clear();
    }

    /// Logs and records an event.
    pub(crate) fn log(&self, runtime: &AnyRuntime, event: &Event) {
        self.record(runtime, event);
        if let Event::Membership(event) = event {
            self.membership(runtime, event);
        } else {
            events::log_event(runtime.node(), runtime.incarnation(), event);
        }
    }

    /// Shows the error of a process whose exit no other code receives, even without a subscriber.
    pub(crate) fn print_unseen_error(runtime: &AnyRuntime, path: &Label, reason: &ExitReason) {
        let what = format_args!("`{path}` ended: {reason}");
        fallback::print(runtime, Severity::Warning, what);
    }

    /// Returns `true` if a peer has left the cluster gracefully, and has not returned.
    pub(crate) fn has_left(&self, peer: NodeId) -> bool {
        self.peers.has_left(peer)
    }

    /// Logs a process exit. `location` is the source location of the panic, if known.
    pub(crate) fn log_exit(
        &self,
        runtime: &AnyRuntime,
        process: ProcessId,
        path: impl FnOnce() -> Option<Label>,
        reason: &ExitReason,
        location: Option<&str>,
    ) {
        if !super::is_enabled() {
            return;
        }
        let event = ProcessEvent::Exited {
            process,
            reason: reason.clone(),
        };
        events::process(Source::of(runtime), &event, path().as_ref(), location);
    }

    /// Logs that a peer is unreachable, unless that would be a repeat.
    pub(crate) fn log_unreachable(&self, runtime: &AnyRuntime, incident: &Event, peer: NodeId) {
        let Some(suppressed) = self.peers.unreachable(peer, runtime.now()) else {
            return;
        };
        self.record(runtime, incident);
        let Event::Failure(FailureEvent::Incident { failure, what, .. }) = incident else {
            return;
        };
        let source = Source::of(runtime);
        let suppressed = (suppressed > 0).then_some(suppressed);
        emit!(source warn "failure.incident"
            failure = failure.map(tracing::field::display), %what, %peer, suppressed);
    }

    /// Records contact from a peer. Called for every message.
    pub(crate) fn record_contact(&self, runtime: &AnyRuntime, peer: NodeId) {
        let Some((ended, logged)) = self.peers.record_contact(peer, || runtime.now()) else {
            return;
        };
        let EndedOutage {
            duration,
            suppressed,
        } = ended;
        let source = Source::of(runtime);
        let away_ms = milliseconds(duration);
        if logged || duration >= INFO_OUTAGE_MIN {
            emit!(source info "peer.back" %peer, away_ms, suppressed);
        } else {
            emit!(source debug "peer.back" %peer, away_ms, suppressed);
        }
    }

    /// Logs that this node follows a new store leader.
    #[cfg(feature = "raft")]
    pub(crate) fn follows(&self, runtime: &AnyRuntime, store: &Label, leader: NodeId, term: u64) {
        let source = Source::of(runtime);
        emit!(source info "store.follows" %store, %leader, term);
        #[cfg(feature = "http")]
        if let Some(metrics) = self.metrics() {
            metrics.leader_changed();
        }
    }

    /// Logs the progress of a snapshot transfer to this node.
    #[cfg(feature = "raft")]
    pub(crate) fn receiving(&self, runtime: &AnyRuntime, store: &Label, bytes: u64, total: u64) {
        let source = Source::of(runtime);
        emit!(source info "store.receiving" %store, bytes, total_bytes = total);
    }

    /// Logs that a stopping leader has not transferred leadership.
    #[cfg(feature = "raft")]
    pub(crate) fn step_down_failed(&self, runtime: &AnyRuntime, store: &Label, error: &str) {
        let source = Source::of(runtime);
        emit!(source info "store.step_down_failed" %store, %error);
    }

    /// Counts a change of a cluster child, which has no supervision events.
    #[cfg_attr(
        not(feature = "http"),
        expect(unused_variables, reason = "only the HTTP server has metrics")
    )]
    pub(crate) fn count_cluster_child(&self, change: ChildChange<'_>) {
        #[cfg(feature = "http")]
        if let Some(metrics) = self.metrics() {
            metrics.count_cluster_child(change);
        }
    }

    /// Returns the metrics of a type of actors, if metrics are enabled.
    #[cfg(feature = "http")]
    pub(crate) fn actor_metrics(&self, actor_type: &'static str) -> Option<Arc<ActorMetrics>> {
        Some(self.metrics()?.actors.of(actor_type))
    }

    #[cfg(not(feature = "http"))]
    #[expect(clippy::unused_self, reason = "only the HTTP server has metrics")]
    pub(crate) const fn actor_metrics(&self, _: &'static str) -> Option<Arc<ActorMetrics>> {
        None
    }

    fn membership(&self, runtime: &AnyRuntime, event: &MembershipEvent) {
        let ended = self.peers.membership(event, runtime.now());
        events::membership(Source::of(runtime), event, ended);
    }

    /// Passes an event to its consumers other than `tracing`.
    fn record(&self, runtime: &AnyRuntime, event: &Event) {
        let incident = describe_incident(event);
        if let Some((severity, _, what)) = &incident {
            fallback::print(runtime, *severity, what);
        }
        let Some(retained) = self.retained.get() else {
            return;
        };
        #[cfg(feature = "http")]
        if let Some(metrics) = retained.metrics.get() {
            metrics.count(event);
            if let Some((severity, ..)) = &incident {
                metrics.incident(*severity);
            }
        }
        if let Some((severity, event, what)) = incident {
            let at = runtime.now();
            retained.incidents.add(Incident {
                at,
                severity,
                event,
                what,
            });
        }
    }
}

/// A change of a cluster child that the metrics count.
#[derive(Clone, Copy)]
#[cfg_attr(
    not(feature = "http"),
    expect(dead_code, reason = "only the HTTP server has metrics")
)]
pub(crate) enum ChildChange<'a> {
    Exited(&'a ExitReason),
    Restarted,
    GivenUp,
}
