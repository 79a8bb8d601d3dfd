//! Actors on one node and across the cluster.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, join_all, select, try_join_all};
use steadfast::actor::{ActorError, ActorRef, ClusterActor as _};
use steadfast::cluster::{ChildError, Down, ReceiverError, Rejection};
use steadfast::process::ProcessSpec;
use steadfast::{Context, System};
use steadfast_sim::TestError;

use super::{Outcome, unless};
use crate::common::{Checks as _, ensure, invariants, listed};
use crate::system::actors::{Order, Wallet};
use crate::system::caller::Caller;
use crate::system::history::{self, Balances, CHECKPOINT_DURABLE};
use crate::system::messages::{Stamp, is_handled};
use crate::system::notes::{Route, Scope};
use crate::system::programs::NAMES;
use crate::system::scripts::Step;

super::operations! {
    actor: call, confirm, stream, overload, flaky, delete, local, audit, remind, publish,
}

invariants! {
    FAILED_CALL_IS_ERROR = "a_failed_call_returns_an_error": "a failed call returns an error";
    ACCEPTED_IS_HANDLED = "an_accepted_message_is_handled": "an accepted message is handled";
    pub(in crate::system) REJECTED_NOT_DELIVERED = "a_rejected_message_never_arrives":
        "a rejected message is never delivered";
    MAILBOX_SURVIVES = "a_mailbox_survives_a_restart": "a mailbox survives a restart";
}

/// The number of wallets that all calls share.
pub(super) const WALLETS: u64 = 4;
/// The key of the wallet that fails on request.
const FLAKY: &str = "flaky";

fn wallet(caller: &Caller, key: &str) -> Result<ActorRef<Wallet>, TestError> {
    Ok(caller.system.actor(key)?.within(caller.limit))
}

fn any_key(caller: &mut Caller) -> String {
    caller.rng.between(0, WALLETS - 1).to_string()
}

fn revert(caller: &mut Caller) -> Order {
    Order::Revert {
        limit: Duration::from_millis(caller.rng.one_of(&[0, 1, 1, 3, 10])),
        has_checkpoint: caller.rng.chance(0.5),
    }
}

fn failure(caller: &mut Caller) -> Order {
    if caller.rng.chance(0.5) {
        Order::Fail
    } else {
        Order::Panic
    }
}

/// Checks that each accepted message of a call was handled. `results` is in the order of the stamps.
pub(super) fn check_accepted<E>(caller: &Caller, scope: Scope, results: &[Result<(), E>]) {
    for (number, result) in (0..).zip(results) {
        if result.is_ok() && !is_handled(&caller.context, caller.id, number) {
            let detail = format!("message {number} is missing");
            caller.complain(scope, ACCEPTED_IS_HANDLED, detail);
        }
    }
}

/// Calls a wallet, and checks that the reply includes all deposits that were acknowledged before.
async fn checked_call(caller: &Caller, key: &str, order: Order) -> Result<Balances, TestError> {
    let known = || {
        let ledger = caller.ledger.lock();
        let wallet = ledger.wallets.get(key);
        wallet.map_or((0, None), |wallet| (wallet.acknowledged, wallet.stale))
    };
    let (acknowledged, was_stale) = known();
    let adds = matches!(order, Order::Deposit | Order::Promise(_));
    let least = acknowledged + u64::from(adds);
    let has_checkpoint = adds || matches!(order, Order::Confirm);
    let address = wallet(caller, key)?;
    let state = Wallet::call(&caller.context, &address, (key, Route::Send), order).await?;
    if state.saved < least {
        // Without a checkpoint, an instance cannot know that its lease was revoked.
        let (_, stale) = known();
        let stale = stale.filter(|_| !has_checkpoint && stale != was_stale);
        let scope = stale.map_or(Scope::Always, |(process, _)| Scope::LeaseOf(process));
        let detail = format!("{key} has saved {} of {least} deposits", state.saved);
        caller.complain(scope, CHECKPOINT_DURABLE, detail);
    }
    history::acknowledge(&caller.context, key, state);
    if caller.ledger.lock().has_gate {
        history::show(&caller.context, key, state);
    }
    if has_checkpoint {
        history::confirm(&caller.context, key, state);
    }
    Ok(state)
}

pub(super) async fn call(caller: &mut Caller) -> Outcome {
    for _ in 0..caller.rng.one_of(&[1, 3, 20]) {
        let number = caller.rng.between(0, WALLETS - 1);
        let delay = Duration::from_millis(caller.rng.one_of(&[0, 10, 100]));
        let order = match caller.rng.between(0, 10) {
            0 => Order::Read,
            1 => Order::Tip,
            2 => Order::Pay(any_key(caller)),
            3 => Order::Remind(delay),
            // Calls go to higher numbers, so form no cycle.
            4 => Order::Forward(caller.rng.between(number + 1, WALLETS).to_string()),
            5 => Order::Promise(delay),
            6 => Order::Confirm,
            7 => revert(caller),
            _ => Order::Deposit,
        };
        checked_call(caller, &number.to_string(), order).await?;
        caller.linger().await;
    }
    Ok(())
}

/// Keeps requesting checkpoints of unchanged states from all wallets.
pub(super) async fn confirm(caller: &mut Caller) -> Outcome {
    let keys = Vec::from_iter((0..WALLETS).map(|number| number.to_string()));
    for _ in 0..8 {
        let calls = keys
            .iter()
            .map(|key| checked_call(caller, key, Order::Confirm));
        try_join_all(calls).await?;
        caller.context.sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Calls every wallet that is healthy.
pub(super) async fn call_all(caller: &Caller) -> Outcome {
    for key in (0..WALLETS).map(|number| number.to_string()) {
        checked_call(caller, &key, Order::Deposit).await?;
    }
    Ok(())
}

/// Starts each wallet that has ever run, so that its stored state is checked.
pub(super) async fn audit(caller: &mut Caller) -> Outcome {
    let keys = Vec::from_iter(caller.ledger.lock().wallets.keys().cloned());
    let reads = keys.iter().map(async |key| {
        let address = caller.system.actor::<Wallet>(key)?;
        let result = address.call(Order::Read).await;
        if caller.ledger.lock().misbehaving.contains(&Wallet::key(key)) {
            caller.context.check_error("ActorRef", &result);
            return Ok(());
        }
        Ok::<_, TestError>(result.map(drop)?)
    });
    try_join_all(reads).await.map(drop)
}

/// Sends numbered messages concurrently, around a request to stop.
pub(super) async fn stream(caller: &mut Caller) -> Outcome {
    let key = any_key(caller);
    let address = wallet(caller, &key)?;
    let len = caller.rng.one_of(&[0, 20_000]);
    let work = Step::Work(Duration::from_millis(5));
    let to = (&*key, Route::Send);
    Wallet::send(&caller.context, &address, to, Order::Run(vec![work])).await?;
    if caller.rng.chance(0.5) {
        ActorRef::stop(&address).await?;
    }
    let call = caller.id;
    let stamps = (0..8).map(|number| Stamp {
        call,
        number,
        is_concurrent: true,
    });
    let sends = stamps.map(|stamp| {
        let order = Order::Stamped(stamp, vec![0; len]);
        Wallet::send(&caller.context, &address, to, order)
    });
    let results = join_all(sends).await;
    results.into_iter().collect::<Result<(), _>>()?;
    checked_call(caller, &key, Order::Read).await?;
    if let Some(number) = (0..8).find(|number| !is_handled(&caller.context, call, *number)) {
        let detail = format!("message {number} is missing");
        caller.complain(Scope::NoAccident, ACCEPTED_IS_HANDLED, detail);
    }
    Ok(())
}

/// Calls a wallet at up to five times its capacity. Load shedding must keep the order of the
/// remaining calls, and must not drop a send that was accepted.
pub(super) async fn overload(caller: &mut Caller) -> Outcome {
    const CALLS: u32 = 80;
    const SEND_INTERVAL: u32 = 9;
    let key = format!("wallet-{}", caller.id);
    let address = wallet(caller, &key)?;
    address.call(Order::Read).await?;
    let pace = Duration::from_millis(40);
    let interval = pace / caller.rng.one_of(&[2, 5]);
    let hurried = address.within(pace * 8);
    let (context, to) = (&caller.context, (&*key, Route::Send));
    let results = join_all((0..CALLS).map(async |number| {
        caller.system.sleep(interval * number).await;
        let stamp = Stamp {
            call: caller.id,
            number: number.into(),
            is_concurrent: true,
        };
        let order = Order::Serve(pace, stamp);
        if number.is_multiple_of(SEND_INTERVAL) {
            Wallet::send(context, &hurried, to, order).await
        } else {
            Wallet::call(context, &hurried, to, order).await.map(drop)
        }
    }))
    .await;
    Wallet::call(context, &address, to, Order::Read).await?;
    check_accepted(caller, Scope::NoAccident, &results);
    Ok(())
}

/// Makes a wallet fail among deposits, none of which may be lost once it is acknowledged.
pub(super) async fn flaky(caller: &mut Caller) -> Outcome {
    let failure = failure(caller);
    caller.misbehaves(Wallet::key(FLAKY));
    let orders = [Order::Deposit, Order::Tip, failure, Order::Deposit];
    // The failures of concurrent calls can fail each of these.
    let results = join_all(orders.map(|order| checked_call(caller, FLAKY, order))).await;
    ensure!(caller, results[2].is_err(), FAILED_CALL_IS_ERROR:
        "a failing call to {} succeeded", Wallet::key(FLAKY));
    Ok(())
}

/// Keeps a state through a passivation or a move, and then deletes it.
pub(super) async fn delete(caller: &mut Caller) -> Outcome {
    let key = format!("wallet-{}", caller.id);
    let address = wallet(caller, &key)?;
    // A failed move must not skip the checks of the state.
    let mut moved = Ok(());
    for (order, expected) in [(Order::Deposit, 1), (Order::Delete, 0)] {
        let stored = address.call(order).await?;
        history::confirm(&caller.context, &key, stored);
        if caller.rng.chance(0.3) {
            address.call(revert(caller)).await?;
        }
        if caller.id.is_multiple_of(2) {
            address.stop().await?;
        } else {
            let node = caller.any_node();
            let cluster = caller.system.cluster()?;
            match caller.move_child(cluster, (Wallet::NAME, &key), node).await {
                // The actor may have been passivated, and the node drained.
                Ok(()) | Err(ChildError::NotFound(_) | ChildError::UnavailableNode(_)) => {}
                Err(error) => moved = Err(error),
            }
        }
        caller.linger().await;
        let state = address.call(Order::Confirm).await?;
        ensure!(caller, state.saved == expected, CHECKPOINT_DURABLE:
            "{} has saved {} deposits, expected {expected}", Wallet::key(&key), state.saved);
    }
    // A late write would show in the state with which the next instance starts.
    address.stop().await?;
    let pause = Duration::from_millis(caller.rng.one_of(&[0, 300, 3_000]));
    caller.context.sleep(pause).await;
    address.call(Order::Read).await?;
    Ok(moved?)
}

/// Sets a reminder, and then waits for it with a deferred reply, or passivates its actor.
pub(super) async fn remind(caller: &mut Caller) -> Outcome {
    let key = format!("wallet-{}", caller.id);
    let address = wallet(caller, &key)?;
    let delay = Duration::from_millis(caller.rng.one_of(&[0, 100, 1_000, 2_500]));
    let stored = ActorRef::ask(&address, |reply| Order::Schedule(delay, reply)).await?;
    history::acknowledge(&caller.context, &key, stored);
    if let Some(known) = caller.ledger.lock().wallets.get_mut(&key) {
        known.is_scheduled = true;
    }
    if caller.rng.chance(0.6) {
        return Ok(address.stop().await?);
    }
    let reply = address.within(caller.limit + delay).ask(Order::Await).await;
    let stored = unless!(reply, ActorError::Failed(ReceiverError::Stopped));
    history::acknowledge(&caller.context, &key, stored);
    Ok(())
}

/// Reaches a wallet through the registry, until the exit of a process that it watches stops it.
pub(super) async fn publish(caller: &mut Caller) -> Outcome {
    let key = format!("wallet-{}", caller.id);
    let (address, context, system) = (wallet(caller, &key)?, &caller.context, &caller.system);
    let lifetime = Duration::from_millis(caller.rng.one_of(&[0, 300, 1_000]));
    let body = async move |context: Context| context.sleep(lifetime).await;
    let owner = context.spawn_child(ProcessSpec::new("owner"), body)?;
    let instance = address.ask(|reply| Order::Publish(owner, reply)).await??;
    let mut exit = system.cluster()?.monitor(instance);
    let named = system
        .actor_named::<Wallet>(NAMES, &key)?
        .within(caller.limit);
    if let Either::Left((reply, _)) = select(pin!(named.call(Order::Read)), &mut exit).await {
        unless!(reply, ActorError::NotDelivered(Rejection::NoReceiver));
    } else {
        return Ok(());
    }
    let Some(entry) = system.registry()?.lookup(NAMES, &key)? else {
        return Ok(());
    };
    let at = system.actor_at(&entry)?.within(caller.limit);
    let to = (&*key, Route::Send);
    unless!(
        Wallet::send(context, &at, to, Order::Tip).await,
        ActorError::NotDelivered(Rejection::NoReceiver)
    );
    if let Down::Exited(_) = caller.owed("monitor", exit).await? {
        address.call(Order::Read).await?;
        let stale = Wallet::call(context, &at, to, Order::Read).await;
        ensure!(caller, stale.is_err(), FAILED_CALL_IS_ERROR:
            "a call to the exited instance {} succeeded", entry.process);
    }
    Ok(())
}

/// Runs an actor on this node through a failure, which must spare its queued messages.
pub(super) async fn local(caller: &mut Caller) -> Outcome {
    let address = System::spawn(&caller.system, Wallet::default).await?;
    let address = address.within(caller.limit);
    let failure = failure(caller);
    let orders = [Order::Tip, failure, Order::Tip, Order::Tip];
    let key = caller.own_name();
    let call = |order| Wallet::call(&caller.context, &address, (&key, Route::Local), order);
    let mut results = join_all(orders.map(call)).await;
    let last = results.pop().transpose()?.map(|state| state.total);
    ensure!(caller, last == Some(2), MAILBOX_SURVIVES:
        "after a failure, the local actor {key} has {} deposits, expected 2", listed(last));
    ensure!(caller, results[1].is_err(), FAILED_CALL_IS_ERROR:
        "a failing call to the local actor {key} succeeded");
    address.stop().await?;
    caller.linger().await;
    match address.call(Order::Read).await {
        Ok(_) | Err(ActorError::NotDelivered(Rejection::NoReceiver)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
