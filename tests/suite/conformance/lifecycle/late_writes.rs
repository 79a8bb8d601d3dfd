//! Writes that time out, take effect late or conflict.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{self, Poll, Waker};
use std::time::Duration;

use steadfast::cluster::{Child, ChildType};
use steadfast::coordination::Election;
use steadfast::process::ExitReason;
use steadfast::runtime::{Clock as _, NodeId};
use steadfast::store::{
    Changes, CompactError, Engine, Granted, LeaseError, LeaseId, LeaseInfo, Limits, LocalOptions,
    LocalStore, Pending, Read, ReadError, Reading, Revision, Revoked, Store, TransactError,
    Transacted, Transaction, Unknown, Watch, WatchError, WatchFrom, WatchSource,
};
use steadfast::{Context, System};
use steadfast_sim::{SimRuntime, TestError, World};

use super::{bare_node, nodes};
use crate::conformance::actors::{Account, Request, hooks};
use crate::conformance::cluster_moves::{LIMIT, TENTH, shared};
use crate::conformance::harness::{SECOND, SharedLog};

const JOBS: &str = "jobs";
const STATE: &str = "steadfast-actors/accounts/a";
/// Longer than the time for which a checkpoint is retried.
const CONFLICT_DELAY: Duration = Duration::from_secs(11);

/// The faults of a [`SlowClient`].
#[derive(Default)]
struct Faults {
    /// Whether transactions time out, and are added to `delayed`.
    delays_writes: AtomicBool,
    delayed: SharedLog<Transaction>,
    /// Whether watches deliver nothing, and add their wakers to `stalled`.
    stalls_watches: AtomicBool,
    stalled: SharedLog<Waker>,
    /// Whether the response to the next conflict is delayed, while [`STATE`] is written again.
    repeats_conflict: AtomicBool,
}

/// A client of another store. Unlike the simulator's `StoreErrors`, it lets the test choose when a
/// write takes effect.
#[derive(Debug)]
struct SlowClient(Store);

impl Engine for SlowClient {
    fn kind(&self) -> &'static str {
        "slow"
    }

    fn limits(&self) -> &Limits {
        self.0.limits()
    }

    fn read(&self, read: Read, _: Duration) -> Pending<'_, Reading, ReadError> {
        Box::pin(self.0.read(read))
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        Box::pin(async move {
            let faults = shared::<Faults>();
            if faults.delays_writes.load(Relaxed) {
                faults.delayed.write(transaction);
                return Err(Unknown::TimedOut { limit }.into());
            }
            let done = self.0.transact(transaction).await?;
            if !done.succeeded && faults.repeats_conflict.swap(false, Relaxed) {
                rewrite_state(&self.0).await;
                let runtime = SimRuntime::current().unwrap();
                runtime.sleep(CONFLICT_DELAY).await;
            }
            Ok(done)
        })
    }

    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        _: Duration,
    ) -> Pending<'_, Granted, LeaseError> {
        match lease {
            Some(lease) => Box::pin(self.0.grant_as(lease, ttl)),
            None => Box::pin(self.0.grant(ttl)),
        }
    }

    fn keep_alive(&self, lease: LeaseId, _: Duration) -> Pending<'_, Duration, LeaseError> {
        Box::pin(self.0.keep_alive(lease))
    }

    fn revoke(&self, lease: LeaseId, _: Duration) -> Pending<'_, Revoked, LeaseError> {
        Box::pin(self.0.revoke(lease))
    }

    fn lease(&self, lease: LeaseId, _: Duration) -> Pending<'_, LeaseInfo, LeaseError> {
        Box::pin(self.0.lease(lease))
    }

    fn leases(&self, _: Duration) -> Pending<'_, Vec<LeaseId>, ReadError> {
        Box::pin(self.0.leases())
    }

    fn watch(&self, from: WatchFrom, _: Duration) -> Pending<'_, Watch, WatchError> {
        Box::pin(async move {
            let watch = match from.revision {
                Some(revision) => self.0.watch_from(from.range, revision).await?,
                None => self.0.watch(from.range).await?,
            };
            Ok(Watch::new(SlowWatch(watch)))
        })
    }

    fn compact(&self, revision: Revision, _: Duration) -> Pending<'_, (), CompactError> {
        Box::pin(self.0.compact(revision))
    }
}

struct SlowWatch(Watch);

impl WatchSource for SlowWatch {
    fn poll_next(&mut self, context: &mut task::Context<'_>) -> Poll<Result<Changes, WatchError>> {
        let faults = shared::<Faults>();
        if faults.stalls_watches.load(Relaxed) {
            faults.stalled.write(context.waker().clone());
            return Poll::Pending;
        }
        pin!(self.0.next()).poll(context)
    }

    fn position(&self) -> Revision {
        self.0.position()
    }
}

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

/// Starts a store on the node `id`, and returns it with a [`SlowClient`] of it.
async fn start_store(world: &World, id: u32) -> Result<(Store, Store), TestError> {
    let server = bare_node(world, id).await;
    let store = LocalStore::start(&server, "store", LocalOptions::default())?;
    Ok((store.clone(), Store::new(Arc::new(SlowClient(store)))))
}

/// Starts one of two nodes. Jobs start on the second if it is available, and are not rebalanced.
async fn start_system(world: &World, id: u32, store: Store) -> Result<System, TestError> {
    let jobs = ChildType::new(JOBS, job).backoff(SECOND * 2, SECOND * 2);
    let jobs = jobs
        .rebalance(0)
        .placement(|_, hosts| hosts[hosts.len() - 1]);
    let builder = System::builder().id(id).nodes([1, 2]);
    let builder = builder.store_from(move |_| store.clone()).child_type(jobs);
    let node = bare_node(world, id).await;
    Ok(builder.start_on(&node).await?)
}

#[test]
fn release_that_times_out_and_arrives_late_does_not_cause_two_instances() {
    nodes("late_release", 3).run(async |world| {
        let (store, slow) = start_store(&world, 3).await?;
        let first = start_system(&world, 1, slow).await?;
        let second = start_system(&world, 2, store.clone()).await?;
        world.sleep(SECOND).await;
        let cluster = second.cluster()?;
        let faults = world.shared_state::<Faults>();
        let instances = world.shared_state::<Instances>();

        // The job fails on the first node, which keeps it during the backoff.
        cluster.drain(NodeId(2), LIMIT).await?;
        cluster.start_child(JOBS, "a", LIMIT, 0_u8).await?;
        world.sleep(TENTH * 2).await;
        cluster.undrain(NodeId(2), LIMIT).await?;
        world.sleep(TENTH * 2).await;

        // That node's release times out, and the drain is cancelled before the backoff ends.
        faults.delays_writes.store(true, Relaxed);
        cluster.drain(NodeId(1), TENTH * 5).await.unwrap_err();
        cluster.undrain(NodeId(1), LIMIT).await?;
        world.sleep(TENTH * 2).await;
        faults.delays_writes.store(false, Relaxed);
        assert!(world.until(LIMIT, || instances.count() == 1).await);

        // The release arrives while the first node cannot observe it.
        faults.stalls_watches.store(true, Relaxed);
        let delayed = faults.delayed.take();
        assert!(!delayed.is_empty());
        for transaction in delayed {
            store.transact(transaction).await?;
        }
        assert!(!world.until(SECOND, || instances.count() > 1).await);

        faults.stalls_watches.store(false, Relaxed);
        faults.stalled.take().into_iter().for_each(Waker::wake);
        assert!(first.stop().await);
        assert!(second.stop().await);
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
        let (store, slow) = start_store(&world, 2).await?;
        let builder = System::builder().id(1).store_from(move |_| slow.clone());
        let node = bare_node(&world, 1).await;
        let system = builder.actors::<Account>().start_on(&node).await?;
        let account = system.actor::<Account>("a")?;
        account.call(Request::Deposit(1)).await?;
        world.sleep(SECOND).await;
        let before = store.get(STATE).await?.unwrap().value;

        let faults = world.shared_state::<Faults>();
        rewrite_state(&store).await;
        faults.repeats_conflict.store(true, Relaxed);
        account.send(Request::Deposit(2)).await?;
        world.sleep(CONFLICT_DELAY + SECOND).await;
        assert!(!faults.repeats_conflict.load(Relaxed));
        assert_ne!(store.get(STATE).await?.unwrap().value, before);
        assert_eq!(hooks(&world), ["New 0"]);
        Ok(())
    });
}

#[test]
fn late_request_of_an_abandoned_resume_does_not_move_the_leadership() {
    nodes("late_resume", 2).run(async |world| {
        let (store, slow) = start_store(&world, 2).await?;
        let builder = System::builder().id(1).store_from(move |_| slow.clone());
        let system = builder.start_on(&bare_node(&world, 1).await).await?;
        let (old, new) = (system.session().await?, system.session().await?);
        let leadership = Election::new(&old, "x").campaign("old", LIMIT).await?;
        let record = leadership.record().unwrap();

        let faults = world.shared_state::<Faults>();
        faults.delays_writes.store(true, Relaxed);
        let election = Election::new(&new, "x");
        let resumed = world.within(TENTH, election.resume(&record, "new")).await;
        assert!(resumed.is_none());
        faults.delays_writes.store(false, Relaxed);
        world.sleep(SECOND).await;
        store.transact(faults.delayed.take().remove(0)).await?;
        assert_eq!(election.leader().await?.session, Some(old.id()));
        Ok(())
    });
}
