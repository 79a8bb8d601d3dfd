//! Messages, tasks and children across nodes.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::join_all;
use steadfast::actor::ClusterActor as _;
use steadfast::cluster::{
    ChildError, ChildLocation, Cluster, ClusterAddress, ClusterChild, Down, ReceiverError,
    RemoteError,
};
use steadfast::registry::RegistryKey;
use steadfast::runtime::NodeId;
use steadfast::store::{KeyRange, Read, Revoked};
use steadfast_sim::{Simulated as _, TestError};

use super::{Outcome, actor, store};
use crate::common::{Checks as _, ensure, invariants};
use crate::system::actors::Wallet;
use crate::system::caller::{CALL_MAX, CHANGE_IN_EFFECT, Caller};
use crate::system::drains::DrainResult;
use crate::system::messages::{Stamp, announce, check_rejected};
use crate::system::misbehaviour::name_of;
use crate::system::notes::{Note, Route, Scope, Topic};
use crate::system::placement::{PLACEMENT_APPLIES, was_selected};
use crate::system::programs::{
    ACCOUNTS, Ending, FLAKY, GROUPS, NAMES, Ping, ROGUES, Request, SERVICES, SINGLETON, Shape,
    account_type, echo_name,
};
use crate::system::scripts::Script;
use crate::system::settings::Deployment;

super::operations! {
    cluster: call, call_all, forward, stream, short_lived_child, flaky, rogue, task, monitor,
        dispatch, restart, drain, call_every_object, probe, revoke_lease, inspect, give_up,
}

invariants! {
    FAILED_TASK_IS_ERROR = "a_failed_task_returns_an_error": "a failed task returns an error";
    NOT_ABANDONED = "a_healthy_child_is_not_given_up": "a healthy child is not abandoned";
}

/// The number of accounts that are never stopped.
const KEPT: u64 = 4;

/// The timeout of a request to which a misbehaving receiver may never reply.
const SHORT: Duration = Duration::from_millis(300);

/// The time for which a receiver is kept busy, so that its mailbox fills up.
const WORK: Duration = Duration::from_millis(10);

type Address = ClusterAddress<Request>;

/// Returns the address of a healthy child, and starts the child unless it exists.
async fn healthy(caller: &Caller, child_type: &str, name: &str) -> Result<Address, TestError> {
    let cluster = caller.system.cluster()?;
    let mut children = cluster.children().into_iter();
    let child = children.find(|child| child.child_type == child_type && child.name == name);
    let location = child.map(|child| child.location);
    if let Some(ChildLocation::GivenUp(reason)) = &location
        && !FLAKY.contains(&name)
    {
        let detail = format!("{child_type}/{name} was given up: {reason}");
        caller.complain(Scope::Always, NOT_ABANDONED, detail);
    }
    if matches!(location, None | Some(ChildLocation::GivenUp(_))) {
        let child_type = child_type.to_owned();
        let name = name.to_owned();
        match Cluster::start_child(cluster, child_type, name, caller.limit, 0_u64).await {
            Ok(()) | Err(ChildError::AlreadyStarted(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(cluster.address(child_type.to_owned(), name.to_owned()))
}

/// Returns the address of one of the accounts, the singleton, or a service.
async fn receiver(caller: &Caller, number: u64) -> Result<Address, TestError> {
    match number.checked_sub(KEPT) {
        None => healthy(caller, ACCOUNTS, &number.to_string()).await,
        Some(0) => healthy(caller, SINGLETON, SINGLETON).await,
        Some(index) => {
            let name = echo_name(caller.nodes[index as usize - 1]);
            Ok(caller.system.cluster()?.address(NAMES, name))
        }
    }
}

fn last_receiver(caller: &Caller) -> u64 {
    // A service is down while its node is.
    let services = caller.nodes.len() * usize::from(caller.uses_services);
    KEPT + services as u64
}

async fn any_receiver(caller: &mut Caller) -> Result<Address, TestError> {
    let number = caller.rng.between(0, last_receiver(caller));
    receiver(caller, number).await
}

pub(super) async fn call(caller: &mut Caller) -> Outcome {
    let address = any_receiver(caller).await?;
    for _ in 0..caller.rng.one_of(&[1, 1, 20]) {
        ClusterAddress::call(&address, caller.limit, Request::Deposit).await?;
        caller.linger().await;
    }
    Ok(())
}

pub(super) async fn call_all(caller: &mut Caller) -> Outcome {
    for number in 0..=last_receiver(caller) {
        let address = receiver(caller, number).await?;
        address.call(caller.limit, Request::Deposit).await?;
    }
    Ok(())
}

/// Calls every receiver, including those that have failed. Must not overlap with [`flaky`].
pub(super) async fn call_every_object(caller: &mut Caller) -> Outcome {
    for name in FLAKY {
        let address = healthy(caller, ACCOUNTS, name).await?;
        address.call(caller.limit, Request::Deposit).await?;
    }
    store::check_denied(caller).await?;
    actor::call_all(caller).await?;
    call_all(caller).await
}

/// Waits for an instance of each account and wallet, which checks its stored state.
pub(super) async fn inspect(caller: &mut Caller) -> Outcome {
    let names = Vec::from_iter(caller.ledger.lock().accounts.keys().cloned());
    let cluster = caller.system.cluster()?;
    for name in &names {
        let child_type = account_type(name);
        // A kept child that is missing is created again, and then lacks its balance.
        let is_kept = !caller.ledger.lock().short_lived.contains(name);
        if is_kept
            || (cluster
                .find_child(child_type, &**name, caller.limit)
                .await?)
                .is_some()
        {
            let address = healthy(caller, child_type, name).await?;
            address.process(CALL_MAX / 3).await?;
        }
    }
    actor::audit(caller).await?;
    caller.ledger.lock().is_inspected = true;
    Ok(())
}

pub(super) async fn give_up(caller: &mut Caller) -> Outcome {
    let retries = caller.settings.retries_given_up;
    crate::system::give_up::check(caller, retries.ok_or("the nodes lack the type")?).await
}

/// Records whether this node is ready, and reaches every service and shared child.
pub(super) async fn probe(caller: &mut Caller) -> Outcome {
    store::probe(caller).await?;
    call_all(caller).await?;
    actor::call_all(caller).await?;
    caller.ledger.lock().probed.insert(caller.context.id().node);
    Ok(())
}

/// Makes an account fail while messages wait for it. Only the last round checks its recovery.
pub(super) async fn flaky(caller: &mut Caller) -> Outcome {
    let name = caller.rng.one_of(&FLAKY);
    caller.misbehaves(RegistryKey::new(ACCOUNTS, name));
    let address = healthy(caller, ACCOUNTS, name).await?;
    let messages = (0..caller.rng.one_of(&[1, 3, 10])).map(|_| {
        if caller.rng.chance(0.3) {
            Request::Fail
        } else {
            Request::Work(WORK)
        }
    });
    let messages: Vec<_> = messages.collect();
    let send = |request| address.send(SHORT, request);
    for sent in join_all(messages.into_iter().map(send)).await {
        caller.context.check_error("send", &sent);
    }
    Ok(())
}

/// Monitors the latest instance of an account for a while. The standard checkers verify an exit.
pub(super) async fn monitor(caller: &mut Caller) -> Outcome {
    let name = caller.rng.between(0, KEPT - 1).to_string();
    let account = caller.ledger.lock().account_process(&name);
    let process = account.unwrap_or_else(|| caller.context.id());
    if caller.nodes.contains(&process.node)
        && let Ok(Down::Unreachable) = caller
            .within(caller.system.cluster()?.monitor(process))
            .await
    {
        return Err(format!("{process} is unreachable").into());
    }
    Ok(())
}

/// Makes an account message itself and call another. Calls go to higher numbers, so form no cycle.
pub(super) async fn forward(caller: &mut Caller) -> Outcome {
    let first = caller.rng.between(0, KEPT - 2);
    let second = caller.rng.between(first + 1, KEPT - 1);
    receiver(caller, second).await?;
    let address = receiver(caller, first).await?;
    address.send(caller.limit, Request::Remind).await?;
    for _ in 0..caller.rng.one_of(&[1, 10]) {
        let request = |reply| Request::Forward(second.to_string(), reply);
        address.call(caller.limit, request).await??;
    }
    Ok(())
}

/// Sends numbered messages to one receiver, and continues after errors.
pub(super) async fn stream(caller: &mut Caller) -> Outcome {
    let number = caller.rng.between(0, last_receiver(caller));
    let address = receiver(caller, number).await?;
    let call = caller.id;
    let limit = caller.limit;
    let is_concurrent = caller.rng.chance(0.3);
    let len = caller.rng.one_of(&[0, 0, 100, 20_000]);
    let context = &caller.context;
    let receiver = match number.checked_sub(KEPT) {
        None => RegistryKey::new(ACCOUNTS, number.to_string()),
        Some(0) => RegistryKey::new(SINGLETON, SINGLETON),
        Some(index) => RegistryKey::new(NAMES, echo_name(caller.nodes[index as usize - 1])),
    };
    let send = async |index: usize, is_cast: bool| {
        let stamp = Stamp {
            call,
            number: index as u64,
            is_concurrent,
        };
        let route = if is_cast { Route::Cast } else { Route::Send };
        let ticket = announce(context, receiver.clone(), route);
        let id = ticket.id;
        let message = Request::Stamped(ticket, stamp, vec![0; len]);
        let sent = if is_cast {
            ClusterAddress::cast(&address, limit, message).await
        } else {
            ClusterAddress::send(&address, limit, message).await
        };
        if matches!(sent, Err(RemoteError::NotDelivered(_))) {
            check_rejected(context, call, stamp.number);
        }
        // A service drops its messages when it stops.
        if sent.is_ok() && number <= KEPT {
            context.simulator().fact(Note::Accepted(id));
        }
        sent
    };
    if caller.rng.chance(0.5) {
        address.send(limit, Request::Work(WORK)).await?;
    }
    let mut results = Vec::new();
    while results.len() < 12 {
        if is_concurrent {
            let burst = results.len()..results.len() + 4;
            results.extend(join_all(burst.map(|index| send(index, false))).await);
        } else {
            results.push(send(results.len(), !caller.rng.chance(0.5)).await);
        }
        let pause = Duration::from_millis(caller.rng.one_of(&[0, 1, 5, 20]));
        context.sleep(pause).await;
    }
    // The receiver handles this call after the messages.
    address.call(limit, Request::Deposit).await?;
    let scope = if number > KEPT {
        Scope::Calm
    } else {
        Scope::NoAccident
    };
    actor::check_accepted(caller, scope, &results);
    Ok(results.into_iter().collect::<Result<(), _>>()?)
}

pub(super) async fn short_lived_child(caller: &mut Caller) -> Outcome {
    let name = caller.own_name();
    let limit = caller.limit;
    caller.ledger.lock().short_lived.insert(name.clone());
    let address = healthy(caller, ACCOUNTS, &name).await?;
    let process = ClusterAddress::process(&address, limit).await?;
    let runtime = caller.context.simulator();
    if caller.settings.placement.is_some() && !was_selected(runtime, &name, process.node) {
        let detail = format!("it runs as {process}");
        caller.complain(Scope::Calm, PLACEMENT_APPLIES, detail);
    }
    let cluster = caller.system.cluster()?;
    let monitor = cluster.monitor(process);
    address.call(limit, Request::Deposit).await?;
    let stopped = Cluster::stop_child(cluster, ACCOUNTS, &*name, limit).await;
    caller.check_loss(&stopped);
    stopped?;
    let found = cluster.find_child(ACCOUNTS, &*name, limit).await?;
    // The write that created it may arrive once more.
    if let Some(child) = found {
        let detail = format!("{ACCOUNTS}/{} exists after `stop_child`", child.name);
        caller.complain(Scope::NoAccident, CHANGE_IN_EFFECT, detail);
    }
    let last = caller.ledger.lock().account_process(&name);
    caller.note(Note::Deleted(last.unwrap_or(process)));
    let down = caller.owed("monitor", monitor).await?;
    if !matches!(down, Down::Exited(_)) {
        return Err(format!("the monitor of {process} reports {down:?}").into());
    }
    Ok(())
}

/// Restarts or moves a healthy child or an actor, which must keep its state.
pub(super) async fn restart(caller: &mut Caller) -> Outcome {
    let child_type = caller.rng.one_of(&[ACCOUNTS, Wallet::NAME]);
    let name = caller.rng.between(0, KEPT - 1).to_string();
    let node = caller.rng.chance(0.5).then(|| caller.any_node());
    let cluster = caller.system.cluster()?;
    let limit = caller.limit;
    let found = Cluster::find_child(cluster, child_type, &*name, limit).await?;
    let account = caller.ledger.lock().account_process(&name);
    let earlier = account.filter(|_| child_type == ACCOUNTS);
    let restarted = match node {
        Some(node) => caller.move_child(cluster, (child_type, &name), node).await,
        None => {
            let restarted = Cluster::restart_child(cluster, child_type, &*name, limit).await;
            caller.check_loss(&restarted);
            restarted
        }
    };
    if let (Ok(()), Some(earlier)) = (&restarted, earlier) {
        let address: Address = cluster.address(ACCOUNTS, name);
        if address.process(limit).await? == earlier {
            let detail = format!("{earlier} still runs after its restart");
            caller.complain(Scope::LeaseOf(earlier), CHANGE_IN_EFFECT, detail);
        }
    }
    // An account is never stopped, but an actor may be passivated.
    let may_be_missing = found.is_none() || child_type == Wallet::NAME;
    match restarted {
        Err(ChildError::NotFound(_)) if may_be_missing => Ok(()),
        Ok(()) | Err(ChildError::UnavailableNode(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Returns the result that the oracle checks, unless the request itself has failed.
fn result_of(drained: &Result<(), ChildError>) -> Option<DrainResult> {
    match drained {
        Ok(()) => Some(DrainResult::Drained),
        Err(ChildError::HandoverFailed(child)) => Some(DrainResult::HandoverFailed(name_of(child))),
        Err(ChildError::NoOtherNode(child)) => Some(DrainResult::NoOtherNode(name_of(child))),
        Err(ChildError::Undrained(node)) => Some(DrainResult::Undrained(*node)),
        Err(_) => None,
    }
}

/// Drains a node, and usually lets it run children again.
pub(super) async fn drain(caller: &mut Caller) -> Outcome {
    let node = caller.any_node();
    let cluster = caller.system.cluster()?.clone();
    let mut undrained = caller.ledger.lock().undrained(&caller.nodes);
    let own = caller.ledger.lock().begin_drain(node);
    // The loss of an earlier drain is returned again until the node is undrained.
    let is_undrained = undrained.iter().any(|(other, _)| *other == node);
    if own.begun == 1 || is_undrained {
        caller.note(Note::Begins(Topic::Drain(node)));
    }
    caller.note(Note::Drains(caller.topic.clone(), node));
    let may_take_long = |child: &ClusterChild| {
        let ledger = caller.ledger.lock();
        let script = ledger.scripts.get(&*child.name);
        let is_slow = script.is_some_and(Script::may_take_long);
        child.location == ChildLocation::Node(node) && (child.child_type == ROGUES || is_slow)
    };
    let had_slow_child = cluster.children().iter().any(may_take_long);
    let mut is_unmarked = is_undrained && !cluster.drained().contains(&node);
    let drained = {
        // It takes several writes in sequence, each of which may wait in a busy store.
        let mut drain = pin!(Cluster::drain(&cluster, node, caller.limit * 3));
        poll_fn(|task| {
            let polled = drain.as_mut().poll(task);
            if is_unmarked && cluster.drained().contains(&node) {
                is_unmarked = false;
                caller.note(Note::Draining(caller.topic.clone(), node));
            }
            polled
        })
        .await
    };
    if let Some(result) = result_of(&drained) {
        let still = caller.ledger.lock().undrained(&caller.nodes);
        undrained.retain(|entry| still.contains(entry));
        if drained.is_err() && caller.settings.deployment == Deployment::AddsDatabase {
            // Once a state is in the database, only the second release can run its actor.
            let ledger = caller.ledger.lock();
            undrained.retain(|entry| ledger.upgraded.is_empty() || ledger.is_upgraded(entry.0));
        }
        let spare = undrained.into_iter().map(|(node, _)| node).collect();
        caller.note(Note::Drained(caller.topic.clone(), result, spare));
    }
    let has_slow_child = had_slow_child || cluster.children().iter().any(may_take_long);
    caller.linger().await;
    let is_undrained = caller.rng.chance(0.8) && undrain(caller, &cluster, node).await?;
    // The write of a drain that has failed in another way may still arrive.
    let is_written = matches!(
        drained,
        Ok(()) | Err(ChildError::HandoverFailed(_) | ChildError::NoOtherNode(_))
    );
    let is_alone = own.open == 1 && caller.ledger.lock().drained[&node] == own;
    let is_undone = is_undrained && is_written && is_alone;
    if let Some(drains) = caller.ledger.lock().drained.get_mut(&node) {
        drains.open -= 1;
        drains.is_undone = is_undone;
    }
    match drained {
        Ok(())
        | Err(
            ChildError::HandoverFailed(_) | ChildError::NoOtherNode(_) | ChildError::Undrained(_),
        ) => Ok(()),
        // A drain gives a child more time than a call has.
        Err(ChildError::TimedOut(_)) if has_slow_child => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Undrains a node. Returns `false` if its removal prevents that.
async fn undrain(caller: &Caller, cluster: &Cluster, node: NodeId) -> Result<bool, TestError> {
    caller.ledger.lock().drains += 1;
    caller.note(Note::Undrains(caller.topic.clone(), node));
    match Cluster::undrain(cluster, node, caller.limit).await {
        Err(ChildError::BeingRemoved(_)) if caller.ledger.lock().removing == Some(node) => {
            Ok(false)
        }
        undrained => {
            undrained?;
            caller.note(Note::Undrained(caller.topic.clone()));
            Ok(true)
        }
    }
}

/// Revokes the leases of some running hosts.
pub(super) async fn revoke_lease(caller: &mut Caller) -> Outcome {
    let store = caller.store()?;
    let hosts = Read::new(KeyRange::prefix("steadfast-cluster/hosts/"));
    let hosts = store.read(hosts).await?.entries;
    for host in hosts {
        if let Some(lease) = host.lease
            && caller.rng.chance(0.6)
        {
            // Even a request that fails may take effect.
            caller.note(Note::Revokes(lease));
            let revoked = store.revoke(lease).await;
            let is_later = |revoked: &Revoked| revoked.revision > host.mod_revision;
            caller.context.check("revoke", &revoked, is_later);
        }
    }
    Ok(())
}

/// Starts, provokes or stops a misbehaving child. It must not affect the healthy ones.
pub(super) async fn rogue(caller: &mut Caller) -> Outcome {
    let name = caller.shared_name("rogue");
    caller.misbehaves(RegistryKey::new(ROGUES, &*name));
    let shape = Shape::draw(&mut caller.rng);
    let cluster = caller.system.cluster()?;
    let context = &caller.context;
    // Concurrent calls start and stop the same child, so neither effect has to last.
    let started = cluster.start_child(ROGUES, &*name, SHORT, shape).await;
    context.check_error("start_child", &started);
    let address: Address = cluster.address(ROGUES, &*name);
    match caller.rng.between(0, 3) {
        0 => {
            let request = Request::Misbehave(Shape::draw(&mut caller.rng));
            context.check_error("send", &address.send(SHORT, request).await);
        }
        1 => context.check_error("stop_child", &cluster.stop_child(ROGUES, name, SHORT).await),
        _ => {
            let reply = address.call(SHORT, Request::Deposit).await;
            // It never replies.
            context.check("call", &reply, |_| false);
        }
    }
    Ok(())
}

pub(super) async fn task(caller: &mut Caller) -> Outcome {
    let node = caller.any_node();
    let shape = Shape::draw(&mut caller.rng);
    let ends = [Ending::Returns, Ending::Fails, Ending::Panics].contains(&shape.ending);
    let limit = if ends { caller.limit } else { SHORT };
    let result = Cluster::run(caller.system.cluster()?, node, limit, shape).await;
    let must_succeed = shape.ending == Ending::Returns;
    ensure!(caller, must_succeed || result.is_err(), FAILED_TASK_IS_ERROR:
        "`run` on {node} succeeded for a task with the ending {:?}", shape.ending);
    match result {
        Err(RemoteError::Failed(ReceiverError::Exited(_))) if !must_succeed => Ok(()),
        Err(error) if ends && shape.is_childless() => Err(error.into()),
        Ok(()) | Err(_) => Ok(()),
    }
}

pub(super) async fn dispatch(caller: &mut Caller) -> Outcome {
    let group = caller.system.cluster()?.address(GROUPS, SERVICES);
    let results = ClusterAddress::dispatch(&group, caller.limit, Ping).await?;
    Ok(results.into_iter().try_for_each(|(_, result)| result)?)
}
