//! Logs a node's events and retains incidents and metrics for operators.

use std::sync::OnceLock;
use std::time::Duration;

use super::emit::{Source, emit, milliseconds};
use super::events;
use super::incidents::{Incident, Incidents, describe};
#[cfg(feature = "http")]
use super::metrics::Metrics;
use super::peers::{Away, PeerView, Peers};
use crate::event::{Event, FailureEvent, MembershipEvent, ProcessEvent};
use crate::label::Label;
use crate::runtime::{AnyRuntime, Clock as _, Identity as _, NodeId};
use crate::types::{ExitReason, ProcessId};

/// The shortest unreported outage whose end is logged at `info`.
const NOTABLE: Duration = Duration::from_secs(1);

/// Forwards a node's events to `tracing`. Retention for operators costs one comparison
/// until it is enabled.
#[derive(Default)]
pub(crate) struct Reporter {
    peers: Peers,
    kept: OnceLock<Kept>,
}

/// The data retained for operators.
#[derive(Default)]
struct Kept {
    incidents: Incidents,
    #[cfg(feature = "http")]
    metrics: OnceLock<Metrics>,
}

impl Reporter {
    /// Enables the incident history.
    pub(crate) fn keep_incidents(&self) {
        self.kept.get_or_init(Kept::default);
    }

    /// Enables metrics.
    #[cfg(feature = "http")]
    pub(crate) fn count_events(&self) {
        let kept = self.kept.get_or_init(Kept::default);
        kept.metrics.get_or_init(Metrics::new);
    }

    /// Returns the metrics, if enabled.
    #[cfg(feature = "http")]
    pub(crate) fn metrics(&self) -> Option<&Metrics> {
        self.kept.get()?.metrics.get()
    }

    /// Returns the most recent incidents, oldest first.
    pub(crate) fn incidents(&self) -> Vec<Incident> {
        let kept = self.kept.get();
        kept.map_or_else(Vec::new, |kept| kept.incidents.list())
    }

    /// Returns all known peers.
    pub(crate) fn peers(&self, runtime: &AnyRuntime) -> Vec<PeerView> {
        self.peers.view(runtime.now())
    }

    /// Logs and records an event.
    pub(crate) fn log(&self, runtime: &AnyRuntime, event: &Event) {
        if let Event::Membership(event) = event {
            self.membership(runtime, event);
        } else {
            super::emit(runtime.node(), runtime.incarnation(), event);
        }
        self.keep(runtime, event);
    }

    /// Logs a process exit. `place` is the source location of the panic, if known.
    pub(crate) fn log_exit(
        &self,
        runtime: &AnyRuntime,
        process: ProcessId,
        path: impl FnOnce() -> Option<Label>,
        reason: &ExitReason,
        place: Option<&str>,
    ) {
        if !super::is_heard() {
            return;
        }
        let event = ProcessEvent::Exited {
            process,
            reason: reason.clone(),
        };
        events::process(Source::of(runtime), &event, path().as_ref(), place);
    }

    /// Logs that a peer is unreachable, unless that would be a repeat.
    pub(crate) fn log_unreachable(&self, runtime: &AnyRuntime, incident: &Event, peer: NodeId) {
        if self.kept.get().is_none() && !super::is_heard() {
            return;
        }
        let Some(suppressed) = self.peers.unreachable(peer, runtime.now()) else {
            return;
        };
        self.keep(runtime, incident);
        let Event::Failure(FailureEvent::Incident { failure, what, .. }) = incident else {
            return;
        };
        let source = Source::of(runtime);
        let suppressed = (suppressed > 0).then_some(suppressed);
        emit!(source warn "failure.incident"
            failure = failure.map(tracing::field::display), %what, %peer, suppressed);
    }

    /// Records contact from a peer. Called for every message.
    pub(crate) fn heard_of(&self, runtime: &AnyRuntime, peer: NodeId) {
        let Some((away, told)) = self.peers.heard_of(peer, || runtime.now()) else {
            return;
        };
        let Away { lasted, suppressed } = away;
        let (source, away_ms) = (Source::of(runtime), milliseconds(lasted));
        if told || lasted >= NOTABLE {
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

    fn membership(&self, runtime: &AnyRuntime, event: &MembershipEvent) {
        let away = self.peers.membership(event, runtime.now());
        events::membership(Source::of(runtime), event, away);
    }

    fn keep(&self, runtime: &AnyRuntime, event: &Event) {
        let Some(kept) = self.kept.get() else { return };
        let incident = describe(event);
        #[cfg(feature = "http")]
        if let Some(metrics) = kept.metrics.get() {
            metrics.count(event);
            if let Some((severity, ..)) = &incident {
                metrics.incident(*severity);
            }
        }
        if let Some((severity, event, what)) = incident {
            let at = runtime.now();
            kept.incidents.add(Incident {
                at,
                severity,
                event,
                what,
            });
        }
    }
}
