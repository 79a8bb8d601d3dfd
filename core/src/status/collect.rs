//! Collects the status of a node from its components.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::probes::{alive, ready_with};
use super::queues::Queues;
use super::report::{
    IncidentStatus, MemberState, MemberStatus, NameStatus, ScopeStatus, Status, StoreStatus,
    TreeStatus,
};
use super::sources::Sources;
use super::store::StoreHealth;
use super::tree::tree;
use crate::coordination::Overview;
use crate::label::Label;
use crate::registry::Registry;
use crate::runtime::{Clock as _, Identity as _, NodeId, Timestamp, timeout};
use crate::supervision::SupervisorRef;
use crate::telemetry::{PeerView, Presence};

/// Timeout for each component. The others are still reported if one times out.
const LIMIT: Duration = Duration::from_secs(1);

/// Scopes with more registrations are not listed, only counted.
const LISTED_MAX: usize = 10_000;

/// Returns the full status. Takes at most a few seconds.
pub(super) async fn status(sources: &Sources, filter: &str) -> Status {
    let mut status = summary(sources, filter).await;
    status.trees = trees(sources, &mut status.missing).await;
    if let Some(registry) = sources.registry.get() {
        for scope in &mut status.names {
            scope.names = names(registry, scope);
        }
    }
    status
}

/// Returns the status without supervision trees and names, which can be large.
pub(super) async fn summary(sources: &Sources, filter: &str) -> Status {
    let node = &sources.node;
    let runtime = sources.node.runtime();
    let mut missing = Vec::new();
    let store = StoreHealth::check(sources).await;
    let ready = ready_with(sources, &store);
    let alive = alive(sources).await;
    let queues = queues(sources, &mut missing).await;
    let store = store.status;
    let cluster = sources.cluster.get();
    let now = runtime.now();
    let time = whole_millis(runtime.unix_time());
    Status {
        node: runtime.node(),
        incarnation: runtime.incarnation(),
        cluster: sources.settings.cluster.clone(),
        version: env!("CARGO_PKG_VERSION").into(),
        time,
        uptime: whole_millis(now.since(sources.started_at)),
        ready,
        alive,
        processes: node.process_count(),
        members: members(sources, store.as_ref(), now),
        trees: Vec::new(),
        names: sources.registry.get().map_or_else(Vec::new, scopes),
        store,
        locks: queues.locks,
        elections: queues.elections,
        sessions: queues.sessions,
        network: (sources.settings.network)(node),
        certificate: (sources.settings.certificate)(node),
        messaging: cluster.map(|cluster| super::cluster::status(cluster, filter, time)),
        actors: sources.actors.status(),
        incidents: incidents(sources, now, time),
        missing,
    }
}

/// Truncates a duration to whole milliseconds.
fn whole_millis(duration: Duration) -> Duration {
    Duration::from_millis(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}

async fn trees(sources: &Sources, missing: &mut Vec<Label>) -> Vec<TreeStatus> {
    let runtime = sources.node.runtime();
    let mut trees = Vec::new();
    let mut budget = Status::PROCESSES_MAX;
    let application = sources.application.get();
    for supervisor in application.into_iter().chain([&sources.system]) {
        let supervisor: SupervisorRef = supervisor.clone().with_limit(LIMIT);
        match timeout(runtime, LIMIT, tree(&supervisor, &mut budget)).await {
            Ok(Ok(tree)) => trees.push(tree),
            Ok(Err(error)) => missing.push(format!("a supervision tree: {error}").into()),
            Err(_) => missing.push("a supervision tree: its supervisor is busy".into()),
        }
    }
    trees
}

async fn queues(sources: &Sources, missing: &mut Vec<Label>) -> Queues {
    let runtime = sources.node.runtime();
    let mut overview = Overview::default();
    if let Some(coordinator) = sources.coordinator.get() {
        match timeout(runtime, LIMIT, Overview::read(coordinator)).await {
            Ok(Ok(read)) => overview = read,
            Ok(Err(error)) => missing.push(format!("locks and sessions: {error}").into()),
            Err(_) => missing.push("locks and sessions: the store request timed out".into()),
        }
    }
    let queues = Queues::from_overview(overview, Status::QUEUES_MAX);
    if queues.more {
        missing.push("some locks, elections or sessions: the list was truncated".into());
    }
    queues
}

fn members(sources: &Sources, store: Option<&StoreStatus>, now: Timestamp) -> Vec<MemberStatus> {
    let runtime = sources.node.runtime();
    let own = runtime.node();
    let peers = sources.node.reporter().peers(runtime).into_iter();
    let peers: BTreeMap<NodeId, PeerView> = peers.map(|peer| (peer.node, peer)).collect();
    let links = (sources.settings.links)(&sources.node);
    let mut nodes: BTreeSet<NodeId> = [own].into();
    nodes.extend(links.keys());
    nodes.extend(sources.settings.addresses.keys());
    nodes.extend(peers.keys());
    if let Some(store) = store {
        nodes.extend(store.voters.union(&store.learners));
    }
    let is_active = |node: NodeId| {
        links.get(&node).is_some_and(|link| link.connected)
            || store.is_some_and(|store| store.leader == Some(node))
    };
    let member = |node: NodeId| {
        let peer = peers.get(&node);
        let presence = peer.map_or(Presence::Unknown, |peer| peer.presence);
        let unreachable_since = peer.and_then(|peer| peer.unreachable_since);
        let (state, incarnation) = match presence {
            Presence::Down(incarnation) => (MemberState::Down, Some(incarnation)),
            Presence::Left(incarnation) => (MemberState::Left, Some(incarnation)),
            Presence::Suspect(incarnation) => (MemberState::Suspect, Some(incarnation)),
            Presence::Up(incarnation) if unreachable_since.is_some() => {
                (MemberState::Unreachable, Some(incarnation))
            }
            Presence::Up(incarnation) => (MemberState::Up, Some(incarnation)),
            Presence::Unknown if unreachable_since.is_some() => (MemberState::Unreachable, None),
            Presence::Unknown if is_active(node) => (MemberState::Up, None),
            Presence::Unknown => (MemberState::Unknown, None),
        };
        let (state, incarnation) = if node == own {
            (MemberState::Itself, Some(runtime.incarnation()))
        } else {
            (state, incarnation)
        };
        MemberStatus {
            node,
            address: match links.get(&node) {
                Some(link) => Some(link.address.clone()),
                None => sources.settings.addresses.get(&node).cloned(),
            },
            incarnation,
            state,
            unreachable: unreachable_since.map(|since| whole_millis(now.since(since))),
        }
    };
    nodes.into_iter().map(member).collect()
}

fn scopes(registry: &Registry) -> Vec<ScopeStatus> {
    let scopes = registry.stats().scopes.into_iter();
    let scope = scopes.map(|stats| ScopeStatus {
        scope: stats.scope,
        keys: stats.keys,
        entries: stats.entries,
        names: Vec::new(),
    });
    scope.collect()
}

fn names(registry: &Registry, scope: &ScopeStatus) -> Vec<NameStatus> {
    if scope.entries > LISTED_MAX {
        return Vec::new();
    }
    // A scope closed in the meantime has no names.
    let entries = registry.list(&scope.scope).unwrap_or_default();
    let names = entries.into_iter().take(Status::NAMES_MAX);
    let name = names.map(|entry| NameStatus {
        name: entry.key.name.clone(),
        process: entry.process,
    });
    name.collect()
}

/// Returns the recent incidents. `time` is the Unix time that corresponds to `now`.
fn incidents(sources: &Sources, now: Timestamp, time: Duration) -> Vec<IncidentStatus> {
    let incidents = sources.node.reporter().incidents().into_iter();
    let incidents = incidents.map(|incident| IncidentStatus {
        time: time.saturating_sub(whole_millis(now.since(incident.at))),
        severity: incident.severity,
        event: incident.event.into(),
        what: incident.what,
    });
    incidents.collect()
}
