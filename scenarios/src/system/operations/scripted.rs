//! Actors that follow scripts, and the operator's work on their states.

use std::time::Duration;

use futures_util::future::join_all;
use steadfast::__private::system::delete_state;
use steadfast::actor::{ActorError, ActorRef, ClusterActor as _};
use steadfast::cluster::Cluster;
use steadfast::runtime::{Clock as _, timeout};
use steadfast_sim::TestError;

use super::Outcome;
use crate::common::{Checks as _, Rng, ensure, invariants, listed};
use crate::system::actors::{Order, Wallet};
use crate::system::caller::{CALL_MAX, Caller};
use crate::system::disturbances::Cause;
use crate::system::history::{CHECKPOINT_DURABLE, Repair, STATE_INTACT};
use crate::system::notes::{Note, Route, Scope};
use crate::system::programs::Kill;
use crate::system::scripts::{Bounds, HEALTHY_LEN_MAX, Script, Step};
use crate::system::settings::{Deployment, SMALL_QUOTA};

super::operations! {
    scripted: local, in_cluster, broken_node, repair, convert, backlog, calls_later, fill_the_store,
        kill,
}

invariants! {
    REPAIR_PERSISTS = "a_deleted_state_stays_deleted":
        "a repaired state is not overwritten by an earlier instance";
    DELETE_WHEN_FULL = "a_full_store_can_be_emptied":
        "actors can delete their states while the store is full";
    KILLED_IS_RESTARTED = "a_killed_actor_is_restarted":
        "a new instance serves the address of a killed actor";
}

/// The time within which a healthy script ends, and the default timeout of an actor's address.
const SCRIPT_MAX: Duration = Duration::from_secs(60);
const DEFAULT_LIMIT: Duration = Duration::from_secs(30);

const SHORT_IDLE: Duration = Duration::from_millis(100);

/// The reserve beyond a small quota, according to `docs/limits.md`.
const RESERVE: u64 = 4 << 20;

/// Assigns a script to the actor with this key.
fn install(caller: &Caller, key: &str, mut script: Script) {
    if script.misbehaves {
        caller.misbehaves(Wallet::key(key));
    }
    let scripts = &mut caller.ledger.lock().scripts;
    // Each batch that stalls delays the next by up to a second, and a fault point gives each row its
    // own batch. Many such rows are an outage of the database for the healthy actors too.
    let stalls = |script: &Script| script.rejections > 0 && !script.rejection_delay.is_zero();
    if scripts.values().any(stalls) {
        script.rejection_delay = Duration::ZERO;
    }
    scripts.insert(key.to_owned(), script);
}

/// Returns the address of a new local actor, or of a cluster actor.
async fn address(
    caller: &Caller,
    key: &str,
    is_local: bool,
) -> Result<ActorRef<Wallet>, TestError> {
    if !is_local {
        return Ok(caller.system.actor(key)?);
    }
    let key = key.to_owned();
    let new_wallet = move || Wallet::named(key.clone());
    Ok(caller.system.spawn(new_wallet).await?)
}

async fn play(
    caller: &mut Caller,
    is_local: bool,
    draw: fn(&mut Rng, Bounds) -> Script,
) -> Outcome {
    let bounds = Bounds {
        stop_limit: caller.system.config().stop_limit,
        is_local,
        has_database: caller.settings.has_database,
        // A state that is too large is encoded again at each attempt to passivate it.
        may_grow: !caller.settings.has_small_quota() && caller.settings.idle_limit > SHORT_IDLE,
        is_wild: caller.is_wild,
    };
    let script = draw(&mut caller.rng, bounds);
    let key = caller.own_name();
    install(caller, &key, script.clone());
    let address = address(caller, &key, is_local).await?;
    let must_stop = caller.rng.chance(0.7);
    let to = (&*key, if is_local { Route::Local } else { Route::Send });
    let run = async {
        for steps in script.messages {
            Wallet::send(&caller.context, &address, to, Order::Run(steps)).await?;
        }
        if must_stop {
            address.stop().await?;
        }
        if !must_stop || !is_local {
            let address = address.within(SCRIPT_MAX);
            Wallet::call(&caller.context, &address, to, Order::Read).await?;
        }
        Ok::<_, ActorError>(())
    };
    if script.misbehaves {
        // It may hang or fail. The standard checkers verify that its failures are reported.
        if let Ok(result) = caller.within(run).await {
            caller.context.check_error("ActorRef", &result);
        }
        return Ok(());
    }
    Ok(timeout(caller.context.runtime(), SCRIPT_MAX, run).await??)
}

pub(super) async fn local(caller: &mut Caller) -> Outcome {
    play(caller, true, Script::draw).await
}

pub(super) async fn in_cluster(caller: &mut Caller) -> Outcome {
    play(caller, false, Script::draw).await
}

pub(super) async fn backlog(caller: &mut Caller) -> Outcome {
    play(caller, false, Script::backlog).await
}

pub(super) async fn calls_later(caller: &mut Caller) -> Outcome {
    let is_local = caller.rng.chance(0.5);
    play(caller, is_local, Script::calls_later).await
}

/// Calls an actor that cannot start on one node, and so must be tried on another.
pub(super) async fn broken_node(caller: &mut Caller) -> Outcome {
    let key = caller.own_name();
    let script = Script {
        start: vec![Step::FailOn(caller.any_node())],
        misbehaves: true,
        ..Script::default()
    };
    install(caller, &key, script);
    let drains = caller.ledger.lock().drains;
    let may_lack_a_host = caller.nodes.len() < 2 || !caller.system.cluster()?.drained().is_empty();
    let address = caller.system.actor::<Wallet>(key)?.within(caller.limit);
    let result = address.call(Order::Deposit).await;
    // A drain that began before the call may have taken effect during it.
    let may_lack_a_host = may_lack_a_host || !caller.system.cluster()?.drained().is_empty();
    if !may_lack_a_host && drains == caller.ledger.lock().drains {
        result?;
    }
    Ok(())
}

/// Kills an actor from outside: while it is idle, in a handler, in a save or in its `stop` hook. The
/// oracle accounts for its messages and changes.
pub(super) async fn kill(caller: &mut Caller) -> Outcome {
    let key = caller.own_name();
    let is_local = caller.rng.chance(0.4);
    let work = Step::Work(Duration::from_millis(caller.rng.one_of(&[1, 10])));
    let script = Script {
        stop: vec![work],
        misbehaves: true,
        ..Script::default()
    };
    install(caller, &key, script);
    let address = address(caller, &key, is_local).await?.within(caller.limit);
    let to = (&*key, if is_local { Route::Local } else { Route::Send });
    Wallet::call(&caller.context, &address, to, Order::Deposit).await?;
    let instance = |caller: &Caller| {
        let ledger = caller.ledger.lock();
        let local = ledger.local_wallets.get(&key).copied();
        let process = local.or_else(|| ledger.wallets.get(&key)?.process);
        process.ok_or("no instance has started")
    };
    let killed = instance(caller)?;
    for _ in 0..caller.rng.between(0, 3) {
        let change = caller.rng.one_of(&[Step::Tip, Step::Deposit]);
        Wallet::send(
            &caller.context,
            &address,
            to,
            Order::Run(vec![change, work]),
        )
        .await?;
    }
    if !is_local && caller.rng.chance(0.3) {
        address.stop().await?;
    }
    caller.linger().await;
    let cluster = caller.system.cluster()?;
    cluster.run(killed.node, caller.limit, Kill(killed)).await?;
    let state = Wallet::call(&caller.context, &address, to, Order::Read).await?;
    ensure!(caller, instance(caller)? != killed, KILLED_IS_RESTARTED:
        "{killed} still runs the actor after it was killed");
    ensure!(caller, is_local || state.saved > 0, CHECKPOINT_DURABLE:
        "the successor of {killed} lacks the deposit of its checkpoint");
    if is_local {
        address.stop().await?;
    }
    Ok(())
}

/// Deletes a state as `steadfastctl` does, while its actor is busy or inactive.
pub(super) async fn repair(caller: &mut Caller) -> Outcome {
    let name = caller.own_name();
    let key = Wallet::key(&name);
    let address = caller.system.actor::<Wallet>(&name)?.within(caller.limit);
    for _ in 0..3 {
        address.call(Order::Deposit).await?;
    }
    // It loses its queued messages, and stays pending if the repair is interrupted.
    caller.misbehaves(key.clone());
    let promise = Order::Promise(Duration::from_millis(100));
    match caller.rng.between(0, 2) {
        0 => address.stop().await?,
        1 => Wallet::send(&caller.context, &address, (&name, Route::Send), promise).await?,
        _ => {}
    }
    caller.linger().await;
    if let Some(known) = caller.ledger.lock().wallets.get_mut(&name) {
        known.repair = Repair::Pending;
    }
    let deleted = delete_state(caller.system.cluster()?, &key, caller.limit);
    caller.within(deleted).await??;
    let state = address.call(Order::Confirm).await?;
    // The last message may have been on its way.
    ensure!(caller, state.saved <= 1, REPAIR_PERSISTS:
        "{key} has saved {} deposits after the deletion of its state", state.saved);
    Ok(())
}

/// Converts all states while they are in use. The checks of later instances verify the result.
pub(super) async fn convert(caller: &mut Caller) -> Outcome {
    if caller.settings.deployment == Deployment::AddsDatabase {
        return Ok(());
    }
    let cluster = caller.system.cluster()?;
    let reports = [
        Cluster::convert_states(cluster, Wallet::NAME, DEFAULT_LIMIT).await?,
        Cluster::check_states(cluster, Wallet::NAME, DEFAULT_LIMIT).await?,
    ];
    for report in reports {
        let first = listed(report.problems.first().map(|(key, _)| key));
        ensure!(caller, report.unreadable == 0, STATE_INTACT:
            "{} states are unreadable, such as that of {first}", report.unreadable);
    }
    Ok(())
}

/// Passivates actors whose states need half to twice the quota and its reserve, and deletes them.
pub(super) async fn fill_the_store(caller: &mut Caller) -> Outcome {
    const GROUP_LEN: usize = 12;
    caller.note(Note::Disturbs(Cause::Restart));
    let len = HEALTHY_LEN_MAX;
    let fitting = (SMALL_QUOTA as u64 + RESERVE) / len;
    let mut addresses = Vec::new();
    let large = (0..caller.rng.between(fitting / 2, fitting * 2)).map(|_| len);
    // Ever smaller states take the room that remains.
    let smaller = (2..32).map(|step| len >> (step / 2));
    let states = Vec::from_iter(large.chain(smaller).enumerate());
    // Each activation waits behind the retries of the saves that do not fit, which write their whole
    // states to the log. The actors of a group share that wait.
    let runtime = caller.context.runtime();
    let fill_until = runtime.now() + CALL_MAX / 3;
    for group in states.chunks(GROUP_LEN) {
        if runtime.now() >= fill_until {
            break;
        }
        let mut calls = Vec::new();
        for (number, len) in group {
            let address = caller.system.actor::<Wallet>(format!("large-{number}"))?;
            let steps = vec![Step::Tip, Step::Grow(*len), Step::Passivate];
            addresses.push(address.clone());
            calls.push(async move { address.call(Order::Run(steps)).await });
        }
        for error in join_all(calls).await.into_iter().filter_map(Result::err) {
            caller.complain(Scope::NoAccident, DELETE_WHEN_FULL, error);
        }
    }
    let deletions = addresses.iter().map(|address| address.call(Order::Delete));
    let replies = join_all(deletions).await;
    for error in replies.into_iter().filter_map(Result::err) {
        caller.complain(Scope::NoAccident, DELETE_WHEN_FULL, error);
    }
    Ok(())
}
