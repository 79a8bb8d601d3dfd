//! Tests of the store over a simulated etcd cluster: it fails over between members, and its
//! watches miss no events despite crashes and broken connections.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use steadfast::__private::few_or_all;
use steadfast::coordination::{
    Coordinator, CoordinatorOptions, Mutex as Lock, Session, SessionOptions,
};
use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId, Port};
use steadfast::store::etcd::{EtcdOptions, EtcdStore};
use steadfast::store::{
    CompactError, Compare, KeyRange, LocalOptions, LocalStore, Operation, RaftOptions, RaftStore,
    Read, ReadError, Revision, Store, TransactError, Transaction, Unavailable,
};
use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::etcd::{Member, MemberWire, Restrictions};
use steadfast_sim::fault::{Episode, Fault, Start, Target};
use steadfast_sim::{Key, Test, TestError, World, test};

/// The timeout per seed, allowing for a busy machine.
const WATCHDOG: Duration = Duration::from_secs(300);

const MEMBER_PORT: Port = Port(2_379);
const RESPONSE_PORT: Port = Port(2_378);

fn supervisor() -> SupervisorSpec {
    SupervisorSpec::new(Strategy::RestForOne).intensity(100, Duration::from_secs(1))
}

/// Returns a store on `node` that connects to `members`.
fn over(node: &Node, members: &[NodeId]) -> Result<Store, TestError> {
    let runtime = node.runtime().clone();
    let members = members.iter().copied();
    let wire = MemberWire::open(&runtime, members, MEMBER_PORT, RESPONSE_PORT)?;
    Ok(EtcdStore::over(
        runtime,
        Arc::new(wire),
        EtcdOptions::default(),
    ))
}

/// Starts one member on n1, and returns its client on n2.
async fn one_member(world: &World, restrictions: Restrictions) -> Result<Store, TestError> {
    let server = world.node(NodeId(1)).ok_or("n1 is down")?;
    let client = world.node(NodeId(2)).ok_or("n2 is down")?;
    let (behind, store) =
        LocalStore::child_spec(server.runtime(), "store", LocalOptions::default());
    let member = Member::restricted(server.runtime(), "etcd", store, MEMBER_PORT, restrictions);
    Supervisor::start(&server, "stores", supervisor().child(behind).child(member)).await?;
    over(&client, &[NodeId(1)])
}

/// The members of a cluster with durable disks, and its client n4.
const MEMBERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const CLIENT: NodeId = NodeId(4);

/// Starts one node's member of a cluster of `members`, in every incarnation.
async fn boot(node: Node, members: &[NodeId]) -> Result<(), TestError> {
    if !members.contains(&node.runtime().node()) {
        return Ok(());
    }
    start(node, members, Restrictions::default()).await
}

async fn start(
    node: Node,
    members: &[NodeId],
    restrictions: Restrictions,
) -> Result<(), TestError> {
    let options = RaftOptions::new(members.iter().copied());
    let (behind, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let runtime = node.runtime();
    let store = raft.store();
    let member = Member::restricted(runtime, "etcd", store, MEMBER_PORT, restrictions);
    let spec = supervisor().child(behind).child(member);
    Supervisor::start(&node, "stores", spec).await?;
    Ok(())
}

/// The writes and watch events observed in one run.
#[derive(Default)]
struct Observed {
    /// The acknowledged revision of each key.
    put: BTreeMap<String, Revision>,
    /// Keys whose write was indeterminate.
    unknown: Vec<String>,
    increments: u64,
    increments_unknown: u64,
    events: Vec<(Revision, String)>,
}

/// Writes its own keys and increments a shared counter.
async fn writer(world: &World, store: Store, name: &str, observed: &Mutex<Observed>) {
    let store = store.within(Duration::from_secs(2));
    let mut number = 0_u64;
    while world.time() < WORKLOAD {
        number += 1;
        let key = format!("w/{name}/{number}");
        let put = store.put(key.as_str(), number.to_string()).await;
        let counted = increment(&store).await;
        {
            let mut observed = observed.lock().expect("the lock is not poisoned");
            match put {
                Ok(revision) => drop(observed.put.insert(key, revision)),
                Err(TransactError::Unknown(_)) => observed.unknown.push(key),
                Err(_) => {}
            }
            match counted {
                Ok(done) => observed.increments += u64::from(done),
                Err(TransactError::Unknown(_)) => observed.increments_unknown += 1,
                Err(_) => {}
            }
        }
        world.sleep(Duration::from_millis(30)).await;
    }
}

/// Increments the counter unless it was modified concurrently.
async fn increment(store: &Store) -> Result<bool, TransactError> {
    let Ok(found) = store.get("counter").await else {
        return Ok(false);
    };
    let value = found.as_ref().map_or(0, |entry| {
        entry.value.to_string().parse::<u64>().unwrap_or(0)
    });
    let revision = found.map_or(Revision::NONE, |entry| entry.mod_revision);
    let transaction = Transaction::when([Compare::mod_revision("counter", revision)])
        .then([Operation::put("counter", (value + 1).to_string())]);
    Ok(store.transact(transaction).await?.succeeded)
}

/// Consumes a single watch without ever recreating it.
async fn watcher(world: &World, store: Store, observed: &Mutex<Observed>) -> TestError {
    let mut watch = loop {
        match store.watch_from(KeyRange::prefix("w/"), Revision(1)).await {
            Ok(watch) => break watch,
            Err(_) => world.sleep(Duration::from_millis(50)).await,
        }
    };
    loop {
        match watch.next().await {
            Ok(changes) => {
                let mut observed = observed.lock().expect("the lock is not poisoned");
                for change in &changes.changes {
                    observed
                        .events
                        .push((changes.revision, change.key().to_string()));
                }
            }
            Err(error) => return error.into(),
        }
    }
}

/// Runs all writers to completion, and the watcher until it has received every event or
/// [`DEADLINE`] is reached.
async fn run_workload(world: &World, members: &[NodeId]) -> Result<Observed, TestError> {
    let client = world.node(CLIENT).ok_or("the client is down")?;
    let store = over(&client, members)?;
    let observed = Mutex::new(Observed::default());
    {
        let start = |name| Box::pin(writer(world, store.clone(), name, &observed));
        let mut writers = Vec::from(["a", "b", "c"].map(start));
        let mut watcher = Box::pin(watcher(world, store.clone(), &observed));
        let mut end = Box::pin(world.sleep_until(DEADLINE));
        std::future::poll_fn(|task| {
            if let Poll::Ready(error) = watcher.as_mut().poll(task) {
                return Poll::Ready(Err(error));
            }
            writers.retain_mut(|writer| writer.as_mut().poll(task).is_pending());
            end.as_mut().poll(task).map(Ok)
        })
        .await?;
        if !writers.is_empty() {
            return Err("a writer did not finish".into());
        }
    }
    audit(&store, &observed).await?;
    Ok(observed.into_inner()?)
}

/// Checks that each acknowledged write was applied once and that the watch reported every
/// stored key.
async fn audit(store: &Store, observed: &Mutex<Observed>) -> Result<(), TestError> {
    let reading = store.read(Read::new(KeyRange::prefix("w/"))).await?;
    let counter = store.get("counter").await?;
    let observed = observed.lock().expect("the lock is not poisoned");
    if observed.put.len() < 60 {
        return Err(format!("only {} keys were put", observed.put.len()).into());
    }
    let present: BTreeMap<_, _> = reading
        .entries
        .iter()
        .map(|entry| (entry.key.to_string(), entry.mod_revision))
        .collect();
    for (key, revision) in &observed.put {
        if present.get(key) != Some(revision) {
            return Err(format!("{key} was put at {revision}: {:?}", present.get(key)).into());
        }
    }
    if let Some(key) = present
        .keys()
        .find(|key| !observed.put.contains_key(*key) && !observed.unknown.contains(key))
    {
        return Err(format!("{key} exists, but no write can have created it").into());
    }
    let mut expected: Vec<_> = present.into_iter().map(|(key, at)| (at, key)).collect();
    expected.sort_unstable();
    if observed.events != expected {
        return Err(format!(
            "the watch reported {} changes instead of {}",
            observed.events.len(),
            expected.len()
        )
        .into());
    }
    let counter = counter.map_or(0, |entry| entry.value.to_string().parse().unwrap_or(0));
    let done = observed.increments;
    let unknown = observed.increments_unknown;
    if counter < done || counter > done + unknown {
        return Err(format!("{done} increments, {unknown} unknown, and {counter}").into());
    }
    Ok(())
}

fn episode(fault: Fault, target: NodeId, at: u64, duration: u64) -> Episode {
    let time = Duration::from_millis(at)..Duration::from_millis(at + duration);
    Episode::during(fault, Target::Node(target), time)
}

/// Returns faults that crash or isolate one member at a time, with message loss and
/// duplication.
fn random_faults(seed: u64, members: &[NodeId]) -> Vec<Episode> {
    let key = Key::new(seed, "weather");
    let always = |fault| Episode {
        fault,
        target: Target::All,
        start: Start::At(Duration::ZERO),
        duration: None,
    };
    let mut episodes = vec![
        always(Fault::TornTail),
        always(Fault::Duplicate { probability: 0.2 }),
    ];
    for round in 0..3_u64 {
        let draw = |what: &str, bound: u64| key.with_text(what).with(round).below(bound);
        let fault = match draw("fault", 4) {
            0 => Fault::Cut { in_flight: true },
            1 => Fault::Drop { probability: 0.2 },
            _ => Fault::Crash { wipe_disk: false },
        };
        let target = members[draw("member", members.len() as u64) as usize];
        let at = 1_500 + round * 2_500 + draw("at", 800);
        episodes.push(episode(fault, target, at, 300 + draw("for", 1_000)));
    }
    episodes
}

/// The workload duration, and the deadline for watches to deliver all events.
const WORKLOAD: Duration = Duration::from_secs(10);
const DEADLINE: Duration = Duration::from_secs(16);

/// Returns a test of three members and a client. By default, it runs only the first seed.
fn cluster_test(name: &'static str, seeds: u64) -> Test {
    test(name)
        .no_faults()
        .nodes(4)
        .seeds(0..few_or_all(1, seeds))
        .watchdog(WATCHDOG)
        .plan(|plan| plan.limits.safety = Duration::from_secs(60))
}

/// Runs the workload while random faults affect `members`.
fn run_under_faults(name: &'static str, seeds: u64, members: &'static [NodeId]) {
    cluster_test(name, seeds)
        .boot(move |node| async move { boot(node, members).await })
        .faults(move |seed| random_faults(seed, members))
        .run(move |world| async move { run_workload(&world, members).await.map(drop) });
}

#[test]
fn watch_misses_nothing_while_members_crash() {
    run_under_faults("etcd_cluster", 4, &MEMBERS);
}

#[test]
fn watch_misses_nothing_while_the_only_member_restarts() {
    run_under_faults("etcd_restart", 6, &MEMBERS[..1]);
}

#[test]
fn client_fails_over_when_its_member_is_partitioned() {
    let cut = Fault::Cut { in_flight: true };
    cluster_test("etcd_failover", 3)
        .boot(|node| async move { boot(node, &MEMBERS).await })
        .faults(move |_| vec![episode(cut, MEMBERS[0], 3_000, 20_000)])
        .run(|world| async move {
            let client = world.node(CLIENT).ok_or("the client is down")?;
            let store = over(&client, &MEMBERS)?;
            world.sleep_until(Duration::from_secs(2)).await;
            let before = store.put("a", "1").await?;
            let mut watch = store.watch(KeyRange::key("a")).await?;
            world.sleep_until(Duration::from_secs(4)).await;
            // A read fails over to the next member when the first does not respond.
            let found = store.get("a").await?;
            if found.map(|entry| entry.mod_revision) != Some(before) {
                return Err("the acknowledged write is missing".into());
            }
            let after = store.put("a", "2").await?;
            let events = watch.next().await?;
            if events.revision != after || world.time() > Duration::from_secs(15) {
                return Err(format!("received {events:?}, but wrote at {after}").into());
            }
            Ok(())
        });
}

/// Starts all members of a cluster and returns a handle that controls which requests it
/// rejects.
async fn restricted_cluster(world: &World) -> Result<Restrictions, TestError> {
    let restrictions = Restrictions::default();
    for member in MEMBERS {
        let node = world.node(member).ok_or("a member is down")?;
        start(node, &MEMBERS, restrictions.clone()).await?;
    }
    Ok(restrictions)
}

/// Runs the workload while `change` alters the cluster's restrictions.
async fn run_workload_during(
    world: &World,
    change: impl Future<Output = ()>,
) -> Result<Observed, TestError> {
    let mut run_workload = std::pin::pin!(run_workload(world, &MEMBERS));
    let mut change = std::pin::pin!(change);
    let mut changed = false;
    std::future::poll_fn(|task| {
        changed = changed || change.as_mut().poll(task).is_ready();
        run_workload.as_mut().poll(task)
    })
    .await
}

#[test]
fn writes_rejected_by_a_full_cluster_are_absent() {
    cluster_test("etcd_room", 6).run(|world| async move {
        let restrictions = restricted_cluster(&world).await?;
        let change = async {
            for second in [3, 6] {
                world.sleep_until(Duration::from_secs(second)).await;
                restrictions.run_out_of_room();
                world.sleep(Duration::from_secs(1)).await;
                restrictions.make_room();
            }
        };
        let observed = run_workload_during(&world, change).await?;
        assert!(!observed.unknown.is_empty(), "no write is indeterminate");
        Ok(())
    });
}

#[test]
fn client_survives_auth_changes_and_demoted_members() {
    cluster_test("etcd_users", 4).run(|world| async move {
        let restrictions = restricted_cluster(&world).await?;
        let change = async {
            for (round, member) in MEMBERS.into_iter().enumerate() {
                world
                    .sleep_until(Duration::from_secs(2 * (round as u64 + 1)))
                    .await;
                restrictions.change_users();
                restrictions.demote(member);
                world.sleep(Duration::from_secs(1)).await;
                restrictions.promote(member);
            }
        };
        let observed = run_workload_during(&world, change).await?;
        assert_eq!(observed.unknown, [""; 0], "writes are indeterminate");
        Ok(())
    });
}

#[test]
fn prefix_permission_is_sufficient_for_all_operations() {
    test("etcd_permissions")
        .no_faults()
        .nodes(2)
        .seeds(0..2)
        .run(|world| async move {
            let restrictions = Restrictions::default();
            let store = one_member(&world, restrictions.clone()).await?;
            let mine = KeyRange::prefix("mine/");
            restrictions.permit_only(mine.clone());
            let denied = store.put("other", "").await;
            let denied = matches!(
                denied,
                Err(TransactError::Unavailable(Unavailable::Failed { .. }))
            );
            assert!(denied, "another key was put");
            let mut watch = store.watch(mine.clone()).await?;
            let lease = store.grant(Duration::from_secs(9)).await?.lease;
            let first = store.put("mine/a", "1").await?;
            assert_eq!(watch.next().await?.revision, first);
            assert_eq!(store.leases().await?, [lease]);
            let second = store.put("mine/a", "2").await?;
            store.compact(second).await?;
            let past = store.read(Read::new(mine.clone()).at(first)).await;
            assert!(matches!(past, Err(ReadError::Compacted { .. })), "{past:?}");
            let later = store.read(Read::new(mine).at(Revision(99))).await;
            assert!(matches!(later, Err(ReadError::Future { .. })), "{later:?}");
            let again = store.compact(first).await;
            let expected = CompactError::Compacted {
                requested: first,
                compacted: first,
            };
            assert_eq!(again, Err(expected));
            let later = store.compact(Revision(99)).await;
            let expected = CompactError::Future {
                requested: Revision(99),
                current: second,
            };
            assert_eq!(later, Err(expected));
            Ok(())
        });
}

/// A session of a coordinator on a node.
async fn session(world: &World, node: NodeId) -> Result<Session, TestError> {
    let node = world.node(node).ok_or("a client is down")?;
    let store = over(&node, &[NodeId(1)])?;
    let options = CoordinatorOptions::default();
    let coordinator = Coordinator::start(&node, "coordination", store, options).await?;
    let options = SessionOptions::ttl(Duration::from_secs(5));
    Ok(coordinator.session(options).await?)
}

#[test]
fn lock_rejected_by_a_full_store_is_free_afterwards() {
    test("etcd_locks_without_room")
        .no_faults()
        .nodes(4)
        .seeds(0..6)
        .run(|world| async move {
            let restrictions = Restrictions::default();
            one_member(&world, restrictions.clone()).await?;
            let one = session(&world, NodeId(3)).await?;
            let two = session(&world, NodeId(4)).await?;
            let limit = Duration::from_secs(3);
            let held = Lock::new(&one, "held").lock(limit).await?;
            restrictions.run_out_of_room();
            // The queue entry was created anyway: it is either found and granted, or
            // withdrawn.
            drop(Lock::new(&one, "refused").lock(limit).await);
            let refused = Lock::new(&one, "refused again").lock(limit).await;
            assert!(refused.is_err(), "{refused:?}");
            // Operations that need no space still succeed.
            held.release().await?;
            restrictions.make_room();
            for lock in ["held", "refused", "refused again"] {
                drop(Lock::new(&two, lock).lock(limit).await?);
            }
            assert!(one.is_alive(), "the rejected client lost its session");
            Ok(())
        });
}
