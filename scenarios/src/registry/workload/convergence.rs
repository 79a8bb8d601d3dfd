//! The settle phase of the registry scenarios, which runs after a quorum of nodes is
//! healed.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use steadfast::process::ProcessId;
use steadfast::registry::{Metadata, Registry, RegistryKey};
use steadfast::runtime::NodeId;
use steadfast_sim::{TestError, World};

use super::backends::{TO_LOCAL, TO_SHARED};
use super::client::private_name;
use super::exerciser::SCOPES;
use super::fixture::Fixture;
use super::process_tree::switch;
use super::setup::SERVICES;
use super::unhealthy_backend::UnhealthyBackend;
use crate::common::{failure_note, invariants, listed, tree};

invariants! {
    NAMES_WITHDRAWN = "who stops to share is seen no longer":
        "the names of a node that stops replicating are removed";
    NAMES_DRAINED = "who hands its names over is seen no longer":
        "the names of a drained node are removed";
}

/// Polling interval, in simulated time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The time in which a client executes the commands that it has received during a pause.
const BACKLOG_MAX: Duration = Duration::from_secs(2);

/// Timeout for the healed nodes to converge once every client holds its private name.
const CONVERGED_WITHIN: Duration = Duration::from_secs(15);

/// Timeout of a backend switch. Unhealed faults may delay every message.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for which other nodes may still see the entries of a node that stopped sharing.
const REMOVED_WITHIN: Duration = Duration::from_secs(5);

/// Waits until all clients on the healed nodes are running and every client
/// holds its private name, then records a final read of the whole registry.
pub(super) async fn settled(world: &World, clients: u64) -> Result<(), TestError> {
    await_private_names(world, clients).await?;
    while world
        .core()
        .into_iter()
        .any(|node| waits_for_fail_over(world, node))
    {
        world.sleep(POLL_INTERVAL).await;
    }
    world.sleep(BACKLOG_MAX).await;
    audit(world);
    Ok(())
}

/// Like [`settled`], but for a shared registry: also waits, up to a timeout, until the
/// nodes converge. The checkers decide whether they did.
pub(super) async fn converged(world: &World, clients: u64) -> Result<(), TestError> {
    // The final drain takes the names that a client expects after each command.
    world.sleep(BACKLOG_MAX).await;
    await_private_names(world, clients).await?;
    for node in world.core() {
        start_sharing(world, node).await;
    }
    if let Some(node) = world.core().first() {
        stop_sharing(world, *node).await;
        start_sharing(world, *node).await;
    }
    let agreed = await_agreement(world, || sees_all_clients(world, clients)).await;
    audit(world);
    if agreed {
        drain_one(world).await;
        // If a process lost a name to that node, the node's removal may be seen before the
        // loss.
        await_agreement(world, || common_view(world).is_some()).await;
    }
    Ok(())
}

/// Waits up to [`CONVERGED_WITHIN`] for `agreed` to hold. Returns whether it did.
async fn await_agreement(world: &World, agreed: impl Fn() -> bool) -> bool {
    let limit = world.time() + CONVERGED_WITHIN;
    while !agreed() {
        if world.time() >= limit {
            return false;
        }
        world.sleep(POLL_INTERVAL).await;
    }
    true
}

/// Drains one node, as before a graceful leave. Its entries must soon disappear from the
/// other nodes, although the node and its processes stay alive.
async fn drain_one(world: &World) {
    let Some(node) = world.core().into_iter().next_back() else {
        return;
    };
    // The store may be unreachable, and a node with a local registry has nothing to drain.
    if let Some(fixture) = Fixture::of(world, node)
        && fixture.registry.drain().await.is_ok()
    {
        await_removal(world, node, NAMES_DRAINED, || true).await;
    }
}

async fn await_private_names(world: &World, clients: u64) -> Result<(), TestError> {
    tree::await_children(world.clone(), &["players"]).await?;
    for node in world.core() {
        while !all_hold_private_names(world, node, clients) {
            world.sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Returns whether a node's backend is unhealthy and has not been replaced yet.
fn waits_for_fail_over(world: &World, node: NodeId) -> bool {
    Fixture::of(world, node).is_some_and(|fixture| {
        fixture.backends.is_unhealthy.load(Ordering::Relaxed)
            && fixture.registry.backend_kind() == UnhealthyBackend::KIND
    })
}

/// Switches a node to a local backend, if it supports switching. Its entries must soon
/// disappear from the other nodes, although the node and its processes stay alive.
async fn stop_sharing(world: &World, node: NodeId) {
    if let Some(fixture) = Fixture::of(world, node)
        && let Some(shared) = fixture.backends.mode.shared_kind()
    {
        switch(world, &fixture, TO_LOCAL, SWITCH_TIMEOUT).await;
        let is_local = || {
            Fixture::of(world, node).is_some_and(|latest| latest.registry.backend_kind() != shared)
        };
        await_removal(world, node, NAMES_WITHDRAWN, is_local).await;
    }
}

/// Waits, while `is_gone` holds, until no other healed node sees entries of `node`. Fails
/// the run on timeout.
async fn await_removal(world: &World, node: NodeId, invariant: &str, is_gone: impl Fn() -> bool) {
    let limit = world.time() + REMOVED_WITHIN;
    let others = || world.core().into_iter().filter(|other| *other != node);
    let sees = |other| {
        Fixture::of(world, other).is_some_and(|fixture| has_entries_of(&fixture.registry, node))
    };
    while is_gone() && others().any(sees) {
        if world.time() > limit {
            let others = listed(others().filter(|other| sees(*other)));
            let detail = format!("{others} still have entries of {node}");
            return world.note(failure_note(invariant, detail));
        }
        world.sleep(POLL_INTERVAL).await;
    }
}

fn scopes() -> impl Iterator<Item = &'static str> {
    SCOPES.into_iter().map(|(scope, _)| scope).chain([SERVICES])
}

/// Returns whether a registry contains an entry of a process on `node`.
fn has_entries_of(registry: &Registry, node: NodeId) -> bool {
    let mut entries = scopes().flat_map(|scope| registry.list(scope).unwrap_or_default());
    entries.any(|entry| entry.process.node == node)
}

/// Switches a node to the shared backend, if it supports switching.
async fn start_sharing(world: &World, node: NodeId) {
    while let Some(fixture) = Fixture::of(world, node)
        && let Some(shared) = fixture.backends.mode.shared_kind()
        && fixture.registry.backend_kind() != shared
    {
        switch(world, &fixture, TO_SHARED, SWITCH_TIMEOUT).await;
        world.sleep(POLL_INTERVAL).await;
    }
}

fn audit(world: &World) {
    for node in world.core() {
        if let Some(fixture) = Fixture::of(world, node) {
            fixture.exerciser.audit();
        }
    }
}

fn all_hold_private_names(world: &World, node: NodeId, clients: u64) -> bool {
    let Some(fixture) = Fixture::of(world, node) else {
        return false;
    };
    (0..clients).all(|client| {
        let name = private_name(node, client).name;
        let holder = fixture.registry.whereis(SERVICES, &name).ok().flatten();
        holder.is_some() && holder == fixture.client(client)
    })
}

/// Returns whether the healed nodes have identical views that include all their clients.
fn sees_all_clients(world: &World, clients: u64) -> bool {
    let Some(seen) = common_view(world) else {
        return false;
    };
    let holders: BTreeSet<_> = seen.iter().map(|(_, process, _)| *process).collect();
    let quorum = world.core().into_iter();
    quorum
        .flat_map(|node| (0..clients).map(move |client| (node, client)))
        .all(|(node, client)| {
            let client = Fixture::of(world, node).and_then(|fixture| fixture.client(client));
            client.is_some_and(|client| holders.contains(&client))
        })
}

type View = Vec<(RegistryKey, ProcessId, Metadata)>;

/// Returns the common view of the healed nodes, or `None` if their views differ or contain
/// entries of dead incarnations.
fn common_view(world: &World) -> Option<View> {
    let quorum = world.core().into_iter();
    let mut views = quorum.map(|node| view(world, node));
    let first = views.next()??;
    let same = views.all(|view| view.as_ref() == Some(&first));
    same.then_some(first)
}

/// Returns a node's view of the entries of the healed nodes, or `None` while it contains an
/// entry of a dead incarnation.
fn view(world: &World, node: NodeId) -> Option<View> {
    let registry = &Fixture::of(world, node)?.registry;
    let quorum = world.core();
    let mut seen = Vec::new();
    for scope in scopes() {
        for entry in registry.list(scope).ok()? {
            let owner = entry.process.node;
            if !world.is_up(owner) || world.incarnation(owner) != Some(entry.process.incarnation) {
                return None;
            }
            if quorum.contains(&owner) {
                seen.push((entry.key.clone(), entry.process, entry.metadata.clone()));
            }
        }
    }
    Some(seen)
}
