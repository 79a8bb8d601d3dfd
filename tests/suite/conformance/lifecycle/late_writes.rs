//! Writes that time out, take effect late or conflict.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use steadfast::cluster::{Child, ChildType};
use steadfast::coordination::Election;
use steadfast::process::ExitReason;
use steadfast::runtime::NodeId;
use steadfast::store::{Limits, Store};
use steadfast::{Context, System};
use steadfast_scenarios::__private::{Fault, FaultyStore};
use steadfast_sim::{TestError, World};

use super::{bare_node, nodes};
use crate::conformance::actors::{Account, Request, hooks};
use crate::conformance::cluster_moves::{LIMIT, TENTH, shared};
use crate::conformance::harness::SECOND;

const JOBS: &str = "jobs";
const STATE: &str = "steadfast-actors/accounts/a";
/// Longer than the time for which a checkpoint is retried.
const CONFLICT_DELAY: Duration = Duration::from_secs(11);

#[derive(Default)]
struct Instances {
    has_failed: AtomicBool,
    /// Each running instance holds a clone.
    running: Arc<()>,
}

impl Instances {
    fn count(&self) -> usize {
        Arc::strong_count(&self.running) - 1
    }
}

/// Fails at its first start.
async fn job(_: Context, mut child: Child<(), u8>) -> Result<u8, ExitReason> {
    let instances = shared::<Instances>();
    if !instances.has_failed.swap(true, Relaxed) {
        return Err("requested failure".into());
    }
    let _running = instances.running.clone();
    while child.mailbox.receive().await.is_some() {}
    Ok(child.state)
}

/// Starts a store on the node `id`, and returns it with a client that has faults.
async fn start_store(world: &World, id: u32) -> Result<(Arc<FaultyStore>, Store), TestError> {
    let server = bare_node(world, id).await;
    let faulty = FaultyStore::with_limits(world, &server, Limits::default())?;
    Ok((faulty.clone(), Store::new(faulty)))
}

/// Starts one of two nodes. Jobs start on the second if it is available, and are not rebalanced.
async fn start_system(world: &World, id: u32, store: Store) -> Result<System, TestError> {
    let jobs = ChildType::new(JOBS, job).backoff(SECOND * 2, SECOND * 2);
    let jobs = jobs
        .rebalance(0)
        .placement(|_, hosts| hosts[hosts.len() - 1]);
    let builder = System::builder().id(id).nodes([1, 2]);
    // The nodes share one store in memory.
    let builder = builder.configure(|config| config.allow_unshared_store = true);
    let builder = builder.store_from(move |_| store.clone()).child_type(jobs);
    let node = bare_node(world, id).await;
    Ok(builder.start_on(&node).await?)
}

#[test]
fn release_that_times_out_and_arrives_late_does_not_cause_two_instances() {
    nodes("late_release", 3).run(async |world| {
        let (faulty, slow) = start_store(&world, 3).await?;
        let first = start_system(&world, 1, slow).await?;
        let second = start_system(&world, 2, faulty.inner.clone()).await?;
        world.sleep(SECOND).await;
        let cluster = second.cluster()?;
        let instances = world.shared_state::<Instances>();

        // The job fails on the first node, which keeps it during the backoff.
        cluster.drain(NodeId(2), LIMIT).await?;
        cluster.start_child(JOBS, "a", LIMIT, 0_u8).await?;
        world.sleep(TENTH * 2).await;
        cluster.undrain(NodeId(2), LIMIT).await?;
        world.sleep(TENTH * 2).await;

        // That node's release times out, and the drain is cancelled before the backoff ends.
        faulty.fail_always(Fault::LateRequest);
        cluster.drain(NodeId(1), TENTH * 5).await.unwrap_err();
        cluster.undrain(NodeId(1), LIMIT).await?;
        world.sleep(TENTH * 2).await;
        faulty.heal()?;
        assert!(world.until(LIMIT, || instances.count() == 1).await);

        // The release arrives while the first node cannot observe it.
        faulty.stall_watches(true);
        assert!(faulty.has_late());
        faulty.deliver_late().await;
        assert!(!world.until(SECOND, || instances.count() > 1).await);

        faulty.stall_watches(false);
        first.stop().await.unwrap();
        second.stop().await.unwrap();
        Ok(())
    });
}

/// Changes the revision of [`STATE`], as a cancelled checkpoint does.
async fn rewrite_state(store: &Store) {
    let entry = store.get(STATE).await.unwrap().unwrap();
    store.put(STATE, entry.value).await.unwrap();
}

#[test]
fn second_conflict_of_a_checkpoint_is_retried_after_its_deadline() {
    nodes("repeated_conflict", 2).run(async |world| {
        let (faulty, slow) = start_store(&world, 2).await?;
        let builder = System::builder().id(1).store_from(move |_| slow.clone());
        let node = bare_node(&world, 1).await;
        let system = builder.actors::<Account>().start_on(&node).await?;
        let account = system.actor::<Account>("a")?;
        account.call(Request::Deposit(1)).await?;
        world.sleep(SECOND).await;
        let store = &faulty.inner;
        let before = store.get(STATE).await?.unwrap().value;

        rewrite_state(store).await;
        faulty.fail_always(Fault::SlowConflict(CONFLICT_DELAY));
        account.send(Request::Deposit(2)).await?;
        assert!(world.until(SECOND, || !faulty.occurred().is_empty()).await);
        faulty.heal()?;
        rewrite_state(store).await;
        world.sleep(CONFLICT_DELAY + SECOND).await;
        assert_ne!(store.get(STATE).await?.unwrap().value, before);
        assert_eq!(hooks(&world), ["New 0"]);
        Ok(())
    });
}

#[test]
fn late_request_of_an_abandoned_resume_does_not_move_the_leadership() {
    nodes("late_resume", 2).run(async |world| {
        let (faulty, slow) = start_store(&world, 2).await?;
        let builder = System::builder().id(1).store_from(move |_| slow.clone());
        let system = builder.start_on(&bare_node(&world, 1).await).await?;
        let (old, new) = (system.session().await?, system.session().await?);
        let leadership = Election::new(&old, "x").campaign("old", LIMIT).await?;
        let record = leadership.record().unwrap();

        faulty.fail_always(Fault::LateRequest);
        let election = Election::new(&new, "x");
        let resumed = world.within(TENTH, election.resume(&record, "new")).await;
        assert!(resumed.is_none());
        faulty.heal()?;
        world.sleep(SECOND).await;
        assert!(faulty.has_late());
        faulty.deliver_late().await;
        assert_eq!(election.leader().await?.session, Some(old.id()));
        Ok(())
    });
}
