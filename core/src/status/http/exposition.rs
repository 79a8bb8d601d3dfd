//! Metrics in the text formats of OpenMetrics and Prometheus.

use std::fmt;
use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::prometheus_text;
use prometheus_client::encoding::text::{encode_eof, encode_registry};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;

use crate::actor::ActorTypeStatus;
use crate::status::certificate::CertificateStatus;
use crate::status::cluster::{ChildTypeStatus, MessagingStatus, ReminderStatus};
use crate::status::report::{MemberState, NetworkStatus, Status, StoreStatus};
use crate::telemetry::Metrics;

/// A text format for metrics. Both have the same samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    /// OpenMetrics 1.0.
    OpenMetrics,
    /// Prometheus text format 0.0.4, which every scraper and `promtool` can read.
    Prometheus,
}

impl Format {
    /// Returns the format for a request with this `Accept` header.
    pub(super) fn accepted(accept: &str) -> Self {
        if accept.contains("application/openmetrics-text") {
            Self::OpenMetrics
        } else {
            Self::Prometheus
        }
    }

    pub(super) const fn content_type(self) -> &'static str {
        match self {
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Self::Prometheus => prometheus_text::CONTENT_TYPE,
        }
    }
}

/// Maximum number of scopes exported, because each is a time series.
const SCOPES_MAX: usize = 50;

type Labelled = Family<[(&'static str, String); 1], Gauge<f64, AtomicU64>>;

/// Encodes the event counters and the metrics derived from the status.
pub(super) fn write(
    status: &Status,
    events: Option<&Metrics>,
    format: Format,
) -> Result<String, fmt::Error> {
    let encode = match format {
        Format::OpenMetrics => encode_registry,
        Format::Prometheus => prometheus_text::encode,
    };
    let mut text = String::new();
    if let Some(events) = events {
        encode(&mut text, events.registry())?;
    }
    encode(&mut text, &registry(status))?;
    if format == Format::OpenMetrics {
        encode_eof(&mut text)?;
    }
    Ok(text)
}

fn registry(status: &Status) -> Registry {
    let mut registry = Registry::with_prefix("steadfast");
    let r = &mut registry;
    let info = [
        ("node", status.node.0.to_string()),
        ("cluster", status.cluster.to_string()),
        ("version", status.version.to_string()),
    ];
    let help = "Node ID, cluster name and library version";
    r.register("node", help, Info::new(info));
    let ready = f64::from(u8::from(status.ready.ok));
    let help = "Whether all components of the node are ready";
    gauge(r, "ready", help, ready);
    let uptime = status.uptime.as_secs_f64();
    gauge(r, "uptime_seconds", "Uptime of the node in seconds", uptime);
    let help = "Number of running processes";
    gauge(r, "processes", help, count(status.processes));
    members(r, status);
    let names = Labelled::default();
    for scope in status.names.iter().take(SCOPES_MAX) {
        let label = [("scope", scope.scope.to_string())];
        names.get_or_create(&label).set(count(scope.entries));
    }
    let help = "Registrations visible on this node, by scope";
    r.register("names", help, names);
    let waiting = status.locks.iter().map(|lock| lock.waiting.len());
    let help = "Number of waiting lock requests in the cluster";
    gauge(r, "lock_waiters", help, count(waiting.sum()));
    if let Some(store) = &status.store {
        self::store(r, status, store);
    }
    if let Some(network) = &status.network {
        self::network(r, network);
    }
    actors(r, &status.actors.types);
    if let Some(certificate) = &status.certificate {
        self::certificate(r, certificate);
    }
    if let Some(messaging) = &status.messaging {
        self::messaging(r, messaging);
        cluster_children(r, status, &messaging.child_types);
        reminders(r, &messaging.reminders);
    }
    registry
}

fn members(r: &mut Registry, status: &Status) {
    let members = Labelled::default();
    let states = [
        (MemberState::Up, "up"),
        (MemberState::Suspect, "suspect"),
        (MemberState::Unreachable, "unreachable"),
        (MemberState::Down, "down"),
        (MemberState::Left, "left"),
        (MemberState::Unknown, "unknown"),
    ];
    for (state, name) in states {
        let others = status.members.iter();
        let others = others.filter(|member| member.state == state).count();
        let label = [("state", name.to_owned())];
        members.get_or_create(&label).set(count(others));
    }
    r.register("members", "Other nodes of the cluster, by state", members);
}

fn store(r: &mut Registry, status: &Status, store: &StoreStatus) {
    if let Some((bytes, quota)) = store.bytes.zip(store.bytes_max) {
        let help = "Total size of the live keys and values in the store";
        gauge(r, "store_size_bytes", help, number(bytes));
        let help = "Size of the store above which writes are rejected";
        gauge(r, "store_quota_bytes", help, number(quota));
    }
    let help = "Whether the store is full, so that writes of the application can fail";
    gauge(r, "store_full", help, f64::from(u8::from(store.is_full)));
    if store.engine != "raft" {
        return;
    }
    let has_leader = f64::from(u8::from(store.leader.is_some()));
    let leads = f64::from(u8::from(store.leader == Some(status.node)));
    let help = "Whether this node is in contact with a store leader that has a quorum";
    gauge(r, "store_has_leader", help, has_leader);
    let help = "Whether this node is the store leader and has a quorum";
    gauge(r, "store_leads", help, leads);
    if let Some(voters) = store.fault_tolerance {
        let help = "Number of further voters that the store can lose and still have a quorum";
        gauge(r, "store_fault_tolerance", help, count(voters));
    }
    let unapplied = store.last_index.saturating_sub(store.applied_index);
    let help = "Log entries stored on this node but not yet applied";
    gauge(r, "store_unapplied_entries", help, number(unapplied));
    let lag = Labelled::default();
    for (node, entries) in &store.lag {
        let label = [("member", node.0.to_string())];
        lag.get_or_create(&label).set(number(*entries));
    }
    let help = "Replication lag of each member in log entries, reported by the leader";
    r.register("store_replication_lag_entries", help, lag);
}

fn network(r: &mut Registry, network: &NetworkStatus) {
    let received = Counter::<u64>::default();
    received.inc_by(network.received);
    let help = "Messages received from other nodes";
    r.register("network_messages_received", help, received);
    let dropped = Family::<[(&'static str, &'static str); 1], Counter>::default();
    let reasons = [
        ("inbox_full", network.inbox_full),
        ("unbound", network.unbound),
        ("link_lost", network.link_lost),
    ];
    for (reason, count) in reasons {
        dropped.get_or_create(&[("reason", reason)]).inc_by(count);
    }
    let help = "Messages dropped between nodes, by reason";
    r.register("network_messages_dropped", help, dropped);
}

fn certificate(r: &mut Registry, certificate: &CertificateStatus) {
    let expires_at = certificate.expires_at.as_secs_f64();
    let help = "Unix time at which the certificate of this node expires";
    gauge(r, "certificate_expiry_timestamp_seconds", help, expires_at);
    let is_unusable = f64::from(u8::from(certificate.reload_error.is_some()));
    let help = "Whether the latest reload of the certificate files failed";
    gauge(r, "certificate_reload_failed", help, is_unusable);
}

fn messaging(r: &mut Registry, messaging: &MessagingStatus) {
    let mut counter = |name: &str, help: &str, value| {
        let counter = Counter::<u64>::default();
        counter.inc_by(value);
        r.register(name, help, counter);
    };
    let help = "Messages sent to processes on other nodes";
    counter("remote_messages_sent", help, messaging.sent);
    let help = "Messages received from processes on other nodes";
    counter("remote_messages_received", help, messaging.received);
    let help = "Casts that were rejected or whose link was lost";
    counter("remote_casts_failed", help, messaging.casts_failed);
    let help = "Messaging links that ended without a graceful shutdown";
    counter("remote_links_lost", help, messaging.links_lost);
    let [queued, unconfirmed, pending] = [(); 3].map(|()| Labelled::default());
    for link in &messaging.links {
        let label = [("member", link.node.0.to_string())];
        queued.get_or_create(&label).set(count(link.queued_bytes));
        unconfirmed
            .get_or_create(&label)
            .set(count(link.unconfirmed));
        pending.get_or_create(&label).set(count(link.pending));
    }
    let help = "Unsent or unacknowledged bytes, by destination";
    r.register("remote_queued_bytes", help, queued);
    let help = "Messages that are not yet in their mailboxes, by destination";
    r.register("remote_unconfirmed_messages", help, unconfirmed);
    let help = "Sends, calls, tasks and monitors awaiting a response, by destination";
    r.register("remote_pending_requests", help, pending);
}

fn actors(r: &mut Registry, types: &[ActorTypeStatus]) {
    let mut register = |name: &str, help: &str, value: fn(&ActorTypeStatus) -> usize| {
        let family = Labelled::default();
        for actor_type in types {
            let label = [("type", actor_type.name.to_string())];
            family.get_or_create(&label).set(count(value(actor_type)));
        }
        r.register(name, help, family);
    };
    let help = "Actors on this node, by type";
    register("actors", help, |actors| actors.running);
    let help = "Actors that have been in one handler for 30 seconds or more, by type";
    register("actors_stuck", help, |actors| actors.stuck);
    let help = "Messages in the mailboxes of actors, by type";
    register("actor_mailbox_messages", help, |actors| actors.queued);
    let help = "Messages in the longest mailbox of an actor, by type";
    register("actor_mailbox_messages_max", help, |actors| {
        actors.queued_max
    });
}

fn cluster_children(r: &mut Registry, status: &Status, child_types: &[ChildTypeStatus]) {
    let children = Family::<[(&'static str, String); 2], Gauge<f64, AtomicU64>>::default();
    for child_type in child_types.iter().take(SCOPES_MAX) {
        let here = child_type.running.get(&status.node).copied().unwrap_or(0);
        let elsewhere = child_type.running.values().sum::<usize>() - here;
        let states = [
            ("here", here),
            ("elsewhere", elsewhere),
            ("pending", child_type.pending),
            ("given_up", child_type.given_up),
        ];
        for (state, value) in states {
            let labels = [
                ("type", child_type.name.to_string()),
                ("state", state.to_owned()),
            ];
            children.get_or_create(&labels).set(count(value));
        }
    }
    let help = "Children of the cluster supervisor, by type and state";
    r.register("cluster_children", help, children);
}

fn reminders(r: &mut Registry, types: &[ReminderStatus]) {
    let [failing, overdue] = [(); 2].map(|()| Labelled::default());
    for status in types {
        let label = [("type", status.name.to_string())];
        failing.get_or_create(&label).set(count(status.failing));
        overdue.get_or_create(&label).set(count(status.overdue));
    }
    let help = "Actors in the cluster with a reminder whose last attempt failed, by type";
    r.register("reminders_failing", help, failing);
    let help = "Actors in the cluster with a reminder that is over 30 seconds late, by type";
    r.register("reminders_overdue", help, overdue);
}

fn gauge(r: &mut Registry, name: &str, help: &str, value: f64) {
    let gauge = Gauge::<f64, AtomicU64>::default();
    gauge.set(value);
    r.register(name, help, gauge);
}

fn count(count: usize) -> f64 {
    number(count as u64)
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus has floats only")]
const fn number(count: u64) -> f64 {
    count as f64
}
