//! Client-visible behaviour of a store while its process stops and restarts.

use std::sync::Arc;

use steadfast::process::Context;
use steadfast::runtime::NodeId;
use steadfast::store::{
    KeyRange, LeaseError, LocalOptions, LocalStore, RaftOptions, RaftStore, ReadError, Store,
    Unavailable, WatchError,
};
use steadfast::supervision::SupervisorRef;
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, LONG, Polled, Workload, builder, expect_eq, expect_matches, kill, ms, promptly,
    supervise,
};
use crate::common::{Rng, actions};

const WATCHES_MAX: usize = 2;

actions! {
    enum Action {
        Restart = "restart" * 2,
        Stop = "stop",
        Kill = "kill",
        Watch = "watch",
        ExpireLease = "expire",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(6);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "requests wait while a store restarts, and fail within a bounded time if it stays down";
    builder("store_restart_model", description, WORKLOAD, run).build()
}

async fn run(world: World, context: Context) -> Checked {
    let (child, store) = if world.plan().seed.is_multiple_of(2) {
        let options = LocalOptions::default().watches_max(WATCHES_MAX);
        LocalStore::child_spec(context.runtime(), "store", options)
    } else {
        let mut options = RaftOptions::new([NodeId(1)]);
        options.watches_max = WATCHES_MAX;
        let (child, raft) = RaftStore::child_spec(context.runtime(), "store", options);
        (child, raft.store())
    };
    let top = supervise(context.node(), child).await?;
    for (action, mut rng) in WORKLOAD.steps(&world) {
        match action {
            Action::Restart => restart(&world, &top, &store, &mut rng).await?,
            Action::Stop => {
                let mut watch = store.watch(KeyRange::all()).await?;
                let mut next = Polled::start(watch.next());
                top.terminate_child("store").await?;
                expect_matches!("a watch of a stopped store", next.output(), Some(Err(_)))?;
                expect_stopped(&world, &store, 1_100).await?;
                top.restart_child("store").await?;
            }
            Action::Kill => {
                // Wait until the grace period of any earlier stop has expired.
                world.sleep(ms(1_100)).await;
                kill(context.node(), &top, "store").await?;
                store.get("key").await?;
            }
            Action::ExpireLease => {
                let lease = store.grant(ms(200)).await?.lease;
                context.sleep(store.lease(lease).await?.remaining).await;
                let renewed = store.keep_alive(lease).await;
                expect_eq!(
                    "a renewal at the deadline",
                    renewed,
                    Err(LeaseError::NotFound { lease }),
                )?;
            }
            Action::Watch => watch(&store).await?,
        }
    }
    drop(top.stop(LONG).await?);
    expect_stopped(&world, &store, 5).await
}

async fn expect_stopped(world: &World, store: &Store, within_ms: u64) -> Checked {
    let read = promptly(world, "a refusal", ms(within_ms), store.get("key")).await?;
    expect_eq!(
        "a stopped store",
        read,
        Err(ReadError::Unavailable(Unavailable::NotRunning)),
    )
}

/// Checks that requests of every kind made while the store is down succeed after it
/// restarts.
async fn restart(world: &World, top: &SupervisorRef, store: &Store, rng: &mut Rng) -> Checked {
    let lease = store.grant(LONG).await?.lease;
    let other = store.grant(LONG).await?.lease;
    let revision = store.put("key", "").await?;
    top.terminate_child("store").await?;
    let request = |kind| async move {
        match kind {
            0 => expect_matches!("a key", store.get("key").await?, Some(_))?,
            1 => drop(store.put("key", "").await?),
            2 => drop(store.grant(LONG).await?),
            3 => drop(store.keep_alive(lease).await?),
            4 => drop(store.revoke(other).await?),
            5 => drop(store.lease(lease).await?),
            6 => drop(store.leases().await?),
            7 => drop(store.watch(KeyRange::all()).await?),
            _ => store.compact(revision).await?,
        }
        Checked::Ok(())
    };
    let mut waiting = Vec::from_iter(
        (0..9)
            .filter(|_| rng.chance(0.5))
            .map(request)
            .map(Polled::start),
    );
    world.sleep(ms(50)).await;
    expect_matches!(
        "an early answer",
        waiting.iter_mut().find_map(Polled::output),
        None
    )?;
    top.restart_child("store").await?;
    let results = Polled::wait_all(world, &mut waiting, ms(700)).await;
    expect_eq!("all requests have ended", results.len(), waiting.len())?;
    results.into_iter().collect()
}

/// Checks the watch limit, and that a change wakes only the matching watch.
async fn watch(store: &Store) -> Checked {
    let mut near = store.watch(KeyRange::key("key")).await?;
    let mut far = store.watch(KeyRange::key("other")).await?;
    let rejected = store.watch(KeyRange::all()).await.err();
    expect_eq!(
        "one watch too many",
        rejected,
        Some(WatchError::TooMany { limit: WATCHES_MAX }),
    )?;
    let mut near = Polled::start(near.next());
    let mut far = Polled::start(far.next());
    let revision = store.put("key", "").await?;
    expect_eq!(
        "a change",
        near.output().transpose()?.map(|change| change.revision),
        Some(revision),
    )?;
    expect_eq!("a change of another key", far.output(), None)
}
