//! The wait for a settled state, from which the rules of a calm plan apply again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use steadfast::actor::ClusterActor as _;
use steadfast::cluster::ChildLocation;
use steadfast::registry::RegistryKey;
use steadfast::runtime::Clock as _;
use steadfast::store::{LeaseError, Store};
use steadfast_sim::{TestError, World};

use super::actors::Wallet;
use super::caller::{self, AMPLE, CALL_MAX, Call};
use super::calm::Kind;
use super::driver::{POLL_INTERVAL, are_ready, members, system};
use super::history::History;
use super::ledger::Ledger;
use super::notes::Note;
use super::operations;
use super::programs::{ACCOUNTS, NAMES, echo_name};
use super::scripts::Script;
use super::settings::{Engine, Settings};
use crate::common::{Handles, Mutex, listed};
use crate::registry::workload::exerciser::Exerciser;

/// The time within which the running calls and restarts must end.
pub(super) const QUIET_MAX: Duration = CALL_MAX.saturating_add(Duration::from_secs(10));

/// Waits until no call runs, the leases of dead owners have expired, every node reaches every
/// service and healthy child, the views agree, and all reminders have fired.
pub(super) async fn settle(world: &World) {
    world.fact(Note::Settling);
    let quiet = async {
        await_calls(world).await;
        while !are_ready(world) {
            world.sleep(POLL_INTERVAL).await;
        }
    };
    if world.within(QUIET_MAX, quiet).await.is_none() {
        let detail = "a node does not serve its names after its restart, or a call still runs";
        return world.fact(Note::Unsettled(detail.to_owned()));
    }
    let ledger = world.shared_state::<Mutex<Ledger>>();
    ledger.lock().scripts.values_mut().for_each(Script::calm);
    world.fact(Note::Settling);
    let mut problem = "no lease expires".to_owned();
    let attempts = async {
        while outlive_leases(world).await.is_err() {
            world.sleep(POLL_INTERVAL).await;
        }
        "the probes do not return".clone_into(&mut problem);
        while let Err(error) = probe(world).await {
            problem = error.to_string();
            world.sleep(POLL_INTERVAL * 3).await;
        }
        // No call runs, and the abandoned writes have ended during the wait for the leases.
        for (_, exerciser) in Handles::<Arc<Exerciser>>::running(world) {
            exerciser.settle();
        }
    };
    let limit = Kind::of(world.plan()).settle_max();
    world.fact(match world.within(limit, attempts).await {
        Some(()) => Note::Settled,
        None => Note::Unsettled(format!("after {limit:?} without a fault, {problem}")),
    });
}

pub(super) async fn await_calls(world: &World) {
    let ledger = world.shared_state::<Mutex<Ledger>>();
    loop {
        // A call that has just been started is counted at its first poll.
        world.sleep(POLL_INTERVAL).await;
        if ledger.lock().running_calls == 0 {
            return;
        }
    }
}

/// Waits for the expiry of a new lease. Every session without an owner has expired before it.
async fn outlive_leases(world: &World) -> Result<(), TestError> {
    let system = system(world, members(world)[0]).ok_or("a node is down")?;
    let store = system.store()?;
    let mut ttl = system.config().session_ttl;
    if Settings::generate(world.plan()).engine == Engine::Etcd {
        // A write to etcd is not repeated, so one that a fault has lost is pending until its timeout.
        ttl = ttl.max(Store::LIMIT);
    }
    let grant = world.within(AMPLE, store.grant(ttl));
    let lease = grant.await.ok_or("timed out")??.lease;
    loop {
        world.sleep(POLL_INTERVAL * 3).await;
        let found = world.within(AMPLE, store.lease(lease)).await;
        match found.ok_or("timed out")? {
            Err(LeaseError::NotFound { .. }) => return Ok(()),
            found => drop(found?),
        }
    }
}

async fn probe(world: &World) -> Result<(), TestError> {
    let ledger = world.shared_state::<Mutex<Ledger>>();
    let nodes = members(world);
    compare_views(world)?;
    // No probe activates these actors. A clock that was far ahead has set a reminder for much later.
    let clock = world.node(nodes[0]).ok_or("a node is down")?;
    let by = clock.runtime().unix_time() + AMPLE;
    let is_awaited = |(_, wallet): &(_, &History)| wallet.awaits_reminder(by);
    if let Some((key, _)) = ledger.lock().wallets.iter().find(is_awaited) {
        return Err(format!("the acknowledged reminder of {key} has not fired").into());
    }
    for node in &nodes {
        let system = system(world, *node).ok_or("a node is down")?;
        for child in system.cluster()?.children() {
            let key = RegistryKey::new(child.child_type, child.name);
            let is_placed = matches!(child.location, ChildLocation::Node(_));
            let may_wait = ledger.lock().misbehaving.contains(&key)
                && (key.scope == Wallet::NAME || child.location != ChildLocation::Pending);
            if !is_placed && !may_wait {
                return Err(format!("{key} is {:?} on {node}", child.location).into());
            }
        }
    }
    ledger.lock().probed.clear();
    for node in &nodes {
        let system = system(world, *node).ok_or("a node is down")?;
        let call = Call::last(operations::PROBE, 0, &nodes);
        caller::start(world, &system, call);
    }
    await_calls(world).await;
    let probed = ledger.lock().probed.clone();
    match nodes.iter().find(|node| !probed.contains(*node)) {
        Some(node) => Err(format!("{node} is not ready, or cannot reach a child").into()),
        None => Ok(()),
    }
}

/// Checks that each node of a Raft store is in the bootstrapped cluster, and sees the configured
/// voters and learners.
pub(super) fn check_roles(world: &World) -> Result<(), TestError> {
    let roles = Settings::generate(world.plan()).roles;
    let nodes = members(world);
    for node in &nodes {
        if let Ok(raft) = system(world, *node).ok_or("a node is down")?.raft() {
            let status = raft.status().filter(|status| status.changing_to.is_none());
            let status = status.ok_or("a store is not running, or is changing its voters")?;
            let expected = world.shared_state::<Mutex<Ledger>>().lock().cluster;
            if expected.is_some() && status.cluster != expected {
                let [found, expected] = [status.cluster, expected].map(listed);
                return Err(format!("{node} is in cluster {found}, not {expected}").into());
            }
            let checked = roles.check(&status.voters, &status.learners, &nodes);
            checked.map_err(|problem| format!("on {node}, {problem}"))?;
        }
    }
    Ok(())
}

/// Checks that all nodes see the same members and healthy children, and no other names than the
/// services'.
pub(super) fn compare_views(world: &World) -> Result<(), TestError> {
    check_roles(world)?;
    let nodes = &members(world);
    let services = BTreeSet::from_iter(nodes.iter().copied().map(echo_name));
    let mut first = None;
    for node in nodes {
        let system = system(world, *node).ok_or("a node is down")?;
        let names = system.registry()?.names(NAMES)?;
        let names = BTreeSet::from_iter(names.iter().map(ToString::to_string));
        if names != services {
            return Err(format!("{node} sees the names {}", listed(&names)).into());
        }
        let mut children = system.cluster()?.children();
        children.retain(|child| child.child_type == ACCOUNTS);
        let children = children.into_iter();
        let children = BTreeMap::from_iter(children.map(|child| (child.name, child.location)));
        let first = first.get_or_insert_with(|| children.clone());
        for name in children.keys().chain(first.keys()) {
            let location = children.get(name);
            let expected = first.get(name);
            let is_stranded = match location {
                Some(ChildLocation::Node(host)) => !nodes.contains(host),
                other => other == Some(&ChildLocation::Pending),
            };
            if is_stranded || location != expected {
                let text = |found: Option<_>| listed(found.map(|found| format!("{found:?}")));
                let [location, expected] = [location, expected].map(text);
                let views = format!("{location} on {node}, and {expected} on the first node");
                return Err(format!("the location of {ACCOUNTS}/{name} is {views}").into());
            }
        }
    }
    Ok(())
}
