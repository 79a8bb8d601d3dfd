//! Workers, including those of the manual, while the store is full or unavailable.

use std::time::Duration;

use futures_util::future::select_all;
use steadfast::process::Node;
use steadfast::runtime::{Identity as _, timeout};
use steadfast::store::{Change, KeyRange, Revision, Store, TransactError};
use steadfast::supervision::{ChildSpec, Strategy, SupervisorSpec};
use steadfast::{Context, System, SystemBuilder, SystemError};
use steadfast_sim::{Simulated as _, Test, TestError, World};

use crate::fixture::{NODES, SECOND, Systems, bare_simulation, ensure, lock};
use crate::manual_workers::{archiver_spec, scheduler_spec};
use crate::matching::assert_matches;

/// The length of an outage: several timeouts of the store, and two of a session.
const OUTAGE: Duration = Duration::from_secs(25);

/// The time in which workers must resume after an outage.
const RECOVERY: Duration = Duration::from_secs(30);

type Worker = fn(String) -> ChildSpec;

/// The workers of the manual, each with a part of a key that it writes.
const WORKERS: [(Worker, &str); 2] = [(scheduler_spec, "jobs/1"), (archiver_spec, "archive")];

fn small_store() -> SystemBuilder {
    let builder = System::builder().store();
    builder.configure(|config| config.quota_bytes = Some(20_000))
}

/// Starts a system, with `worker` from the node's second start. `Test::system` would hide the end
/// of a system by restarting it.
async fn boot(node: Node, worker: Option<Worker>) -> Result<(), TestError> {
    let runtime = node.simulator();
    let mut builder = small_store().nodes(1..=3);
    if let Some(worker) = worker.filter(|_| runtime.incarnation().0 > 1) {
        builder = builder.child(worker("worker".into()));
    }
    let system = builder.start_on(&node).await?;
    lock(&runtime.shared_state::<Systems>().0).insert(runtime.node(), system);
    Ok(())
}

#[track_caller]
fn cluster(name: &'static str, worker: Option<Worker>) -> Test {
    bare_simulation(name, 0..2)
        .boot(move |node| boot(node, worker))
        .plan(|plan| plan.limits.safety = SECOND * 90)
        .end_early()
}

async fn systems_at(world: &World, time: Duration) -> Result<Vec<System>, TestError> {
    world.sleep_until(time).await;
    let systems = world.shared_state::<Systems>();
    let systems: Vec<_> = lock(&systems.0).values().cloned().collect();
    ensure!(systems.len() == NODES.len(), "a node has not started");
    Ok(systems)
}

/// Writes keys under `filler/` until not even an empty value fits.
async fn fill(store: &Store) -> Result<(), TestError> {
    for len in [4096, 512, 64, 0] {
        for number in 0.. {
            let key = format!("filler/{len}/{number}");
            match store.put(key, vec![0; len]).await {
                Ok(_) => {}
                Err(TransactError::Full { .. }) => break,
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(())
}

/// Checks that no system ends within the length of an outage.
async fn ensure_running(world: &World, systems: &[System]) -> Result<(), TestError> {
    let ends = systems.iter().map(|system| Box::pin(system.ended()));
    let end = world.within(OUTAGE, select_all(ends)).await;
    let end = end.map(|(result, ..)| result);
    ensure!(end.is_none(), "a node has ended: {end:?}");
    Ok(())
}

/// Waits until a worker has written a key that contains `marker`.
async fn ensure_progress(world: &World, system: &System, marker: &str) -> Result<(), TestError> {
    let store = system.store()?.within(RECOVERY);
    let is_marked = |change: &Change| change.key().to_string().contains(marker);
    let progress = async {
        let mut watch = store.watch_from(KeyRange::all(), Revision(1)).await?;
        while !watch.next().await?.changes.iter().any(is_marked) {}
        Ok(())
    };
    let result = world.within(RECOVERY, progress).await;
    result.ok_or("the workers have not resumed")?
}

#[test]
fn nodes_restart_with_a_full_store_and_resume_after_keys_are_deleted() {
    for (worker, marker) in WORKERS {
        cluster("full_store", Some(worker))
            .restart("n1", SECOND * 6..SECOND * 7)
            .restart("n2", SECOND * 10..SECOND * 11)
            .restart("n3", SECOND * 14..SECOND * 15)
            .run(move |world| async move {
                fill(systems_at(&world, SECOND * 3).await?[0].store()?).await?;
                let systems = systems_at(&world, SECOND * 18).await?;
                ensure_running(&world, &systems).await?;

                let store = systems[0].store()?;
                store.delete(KeyRange::prefix("filler/")).await?;
                ensure_progress(&world, &systems[0], marker).await
            });
    }
}

#[test]
fn workers_that_fail_together_outlast_a_lost_quorum() {
    for (worker, marker) in WORKERS {
        let outage = SECOND * 3..SECOND * 4 + OUTAGE;
        cluster("lost_quorum", None)
            .partition("n1", outage.clone())
            .partition("n2", outage)
            .run(move |world| async move {
                let systems = systems_at(&world, SECOND * 4).await?;
                // One more than the default limit of restarts.
                for number in 0..4 {
                    let spec = worker(format!("worker {number}"));
                    systems[0].supervisor()?.start_child(spec).await?;
                }
                ensure_running(&world, &systems).await?;
                ensure_progress(&world, &systems[0], marker).await
            });
    }
}

#[test]
fn worker_outlasts_a_store_that_only_another_node_has_found_full() {
    cluster("filled_elsewhere", None).run(|world| async move {
        let systems = systems_at(&world, SECOND * 3).await?;
        fill(systems[0].store()?).await?;
        world.sleep(SECOND).await;
        let failing = ChildSpec::worker("failing", async |_: Context| Err::<(), _>("no tea"));
        systems[1].supervisor()?.start_child(failing).await?;
        ensure_running(&world, &systems).await
    });
}

/// Fills the store, and adds a worker that always fails without using it.
async fn fail_with_a_full_store(builder: SystemBuilder) -> Result<System, TestError> {
    let system = builder.start().await?;
    fill(system.store()?).await?;
    let failing = ChildSpec::worker("failing", async |_: Context| Err::<(), _>("no tea"));
    system.supervisor()?.start_child(failing).await?;
    Ok(system)
}

async fn end_within(system: &System, limit: Duration) -> Option<Result<(), SystemError>> {
    let runtime = system.node().runtime();
    timeout(runtime, limit, system.ended()).await.ok()
}

#[tokio::test(start_paused = true)]
async fn failing_worker_exceeds_a_default_limit_only_after_the_outage() -> Result<(), TestError> {
    let own_strategy = SupervisorSpec::new(Strategy::RestForOne);
    for builder in [small_store(), small_store().supervisor(own_strategy)] {
        let system = fail_with_a_full_store(builder).await?;
        let end = end_within(&system, SECOND * 600).await;
        assert!(end.is_none(), "{end:?}");

        system.store()?.delete(KeyRange::prefix("filler/")).await?;
        let end = end_within(&system, RECOVERY).await;
        assert_matches!(end, Some(Err(SystemError::GaveUp { .. })));
        let _ = system.stop().await;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn explicit_limit_applies_during_an_outage() -> Result<(), TestError> {
    let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(3, SECOND * 5);
    let system = fail_with_a_full_store(small_store().supervisor(spec)).await?;
    let end = end_within(&system, SECOND).await;
    assert_matches!(end, Some(Err(SystemError::GaveUp { .. })));
    let _ = system.stop().await;
    Ok(())
}

#[test]
fn manual_has_the_tested_workers() {
    let pages = [
        include_str!("../../README.md"),
        include_str!("../../docs/coordination.md"),
    ];
    let workers = include_str!("manual_workers.rs");
    for worker in workers.split("\nasync fn ").skip(1) {
        let is_printed = pages.iter().any(|page| page.contains(worker));
        assert!(is_printed, "the manual lacks:\nasync fn {worker}");
    }
}
