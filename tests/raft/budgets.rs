//! A party that exhausts a budget of the store is refused or waits, and a bystander is still served.

use std::fmt::Display;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::try_join;
use futures_util::stream::FuturesUnordered;
use steadfast::coordination::{DoubleBarrier, Mutex};
use steadfast::registry::RegistryConfig;
use steadfast::runtime::Identity as _;
use steadfast::store::{KeyRange, RaftOptions, Unknown};
use steadfast::{System, SystemBuilder};
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{Test, TestError, World, test};

use crate::fixture::{
    NODES, SECOND, WATCHDOG, another, boot_with, delay, in_memory_if_alone, make_leader, put,
    store_of,
};

/// The delay of all messages, for which requests stay in flight.
const DELAY: Duration = Duration::from_millis(10);

#[track_caller]
fn slow_links(name: &'static str) -> Test {
    let slow = Episode::during(delay(DELAY, DELAY), Target::All, SECOND..SECOND * 60);
    // A single node has no links to delay.
    let test = test(name)
        .allow_site("idle faults")
        .seeds(0..1)
        .watchdog(WATCHDOG)
        .end_early();
    let test = test.shrink(Duration::ZERO);
    test.faults(move |_| vec![slow.clone()])
}

fn with_registry(builder: SystemBuilder) -> SystemBuilder {
    let registry: RegistryConfig =
        toml::from_str("backend.kind = 'consistent'").expect("the TOML is valid");
    builder.store().registry(registry).configure(|config| {
        config.session_ttl = SECOND;
        config.quota_bytes = Some(20_000);
    })
}

async fn follower(world: &World) -> Result<System, TestError> {
    let first = world.system(NODES[0]).await;
    world.sleep_until(SECOND * 2).await;
    let leader = first.raft()?.status().and_then(|status| status.leader);
    Ok(world.system(another(leader.as_slice())).await)
}

/// Runs requests concurrently.
async fn flood<F: Future>(count: usize, request: impl Fn(usize) -> F) -> Vec<F::Output> {
    let requests = FuturesUnordered::from_iter((0..count).map(request));
    requests.collect().await
}

/// Asserts that an error and one incident name a limit.
async fn assert_refused<T>(system: &System, result: Result<T, impl Display>, limit: &str) {
    let error = result.err().expect("the request is refused").to_string();
    assert!(error.contains(limit), "{error}");
    let incidents = system.status().await.incidents;
    let is_refusal = |what: &str| what.contains("budget") && what.contains(limit);
    let refusals = incidents
        .iter()
        .filter(|incident| is_refusal(&incident.what));
    assert_eq!(refusals.count(), 1, "{incidents:?}");
}

#[test]
fn lease_calls_of_the_application_wait_and_do_not_end_a_session() {
    let test = slow_links("raft_lease_calls").system(with_registry);
    test.run(|world| async move {
        let system = follower(&world).await?;
        let (store, held) = (system.store()?, system.lock("a", SECOND).await?);
        let lease = store.grant(SECOND * 60).await?.lease;
        let end = world.time() + SECOND * 3 / 2;
        let calls = flood(1_100, async |caller| {
            while world.time() < end {
                if caller % 2 == 0 {
                    store.lease(lease).await.unwrap();
                } else {
                    store.keep_alive(lease).await.unwrap();
                }
            }
        });
        let put = async {
            world.sleep(DELAY * 5).await;
            store.within(SECOND).put("a", "").await
        };
        tokio::join!(calls, put).1?;
        assert!(held.is_held());
        Ok(())
    });
}

#[test]
fn requests_of_the_application_leave_room_for_the_library_and_for_deletions() {
    let test = slow_links("raft_requests").system(with_registry);
    test.run(|world| async move {
        let system = follower(&world).await?;
        let store = system.store()?;
        let lease = store.grant(SECOND * 60).await?.lease;
        let mut reads = Vec::from_iter((0..512).map(|_| Box::pin(store.get("a"))));
        for read in &mut reads {
            assert!(futures_util::poll!(read).is_pending());
        }
        let refused = store.put("a", "").await;
        system.lock("a", SECOND).await?.release().await?;
        system.registry()?.put_meta("a", 1).await?;
        store.delete(KeyRange::key("a")).await?;
        store.revoke(lease).await?;
        assert_refused(&system, refused, "512 requests").await;
        Ok(())
    });
}

#[test]
fn locks_work_at_the_limits_of_watches_and_leases() {
    let test = slow_links("store_watches_and_leases").nodes(1);
    test.system(in_memory_if_alone(1, with_registry))
        .run(|world| async move {
            let system = world.system(NODES[0]).await;
            let store = system.store()?;
            let mut watches = Vec::new();
            for _ in 0..10_000 {
                watches.push(store.watch(KeyRange::key("a")).await?);
            }
            assert_refused(&system, store.watch(KeyRange::all()).await, "10000 watches").await;
            let held = system.lock("a", SECOND).await?;
            let release = async {
                world.sleep(SECOND).await;
                held.release().await.map(|()| world.time())
            };
            let (next, released_at) = tokio::join!(system.lock("a", SECOND * 2), release);
            assert!(next?.is_held() && world.time() < released_at? + DELAY / 10);

            let session = system.session().await?;
            drop(watches);
            while store.grant(SECOND * 60).await.is_ok() {}
            assert_refused(&system, store.grant(SECOND).await, "90000 leases").await;
            world.sleep(SECOND * 2).await;
            let _held = Mutex::new(&session, "a").lock(SECOND).await?;
            session.close().await?;
            store.grant(SECOND).await?;
            Ok(())
        });
}

#[test]
fn full_store_lets_a_lock_be_revoked_and_a_barrier_be_left() {
    let body = |world: World| async move {
        let system = world.system(NODES[0]).await;
        // A Raft leader proposes its quota in the background.
        world.sleep(SECOND).await;
        let (store, session) = (system.store()?, system.session().await?);
        let mutex = Mutex::new(&session, "a");
        let held = mutex.lock(SECOND).await?;
        let inside = DoubleBarrier::new(&session, "b", 1).enter(SECOND).await?;
        for len in [4_096, 512, 64, 8, 1] {
            let mut value = store.get("a").await?.map_or(0, |entry| entry.value.len()) + len;
            while store.put("a", vec![0; value]).await.is_ok() {
                value += len;
            }
        }
        assert_eq!(mutex.request_revocation().await?, 1);
        inside.leave(SECOND).await?;
        let quota = "quota is 20000; delete keys, or raise `quota_bytes`";
        assert_refused(&system, store.put("b", vec![0; 999]).await, quota).await;
        Ok(held.release().await?)
    };
    for (name, nodes) in [("memory_full", 1), ("raft_full", 3)] {
        let test = slow_links(name).nodes(nodes);
        test.system(in_memory_if_alone(nodes, with_registry))
            .run(body);
    }
}

#[test]
fn flood_from_one_node_is_retried_and_the_others_are_served() {
    // The reads exceed the served requests. The writes exceed the proposals and the unconfirmed ones.
    for (reads, writes) in [(7_500, 0), (0, 2_500)] {
        let test = slow_links("raft_flood").boot(|node| {
            let is_flooding = node.runtime().node() == NODES[1];
            let mut options = RaftOptions::new(NODES);
            options.in_flight_max = if is_flooding { 8_000 } else { 512 };
            options.limits.sessions_max = 2;
            boot_with(node, options)
        });
        test.run(move |world| async move {
            make_leader(&world, NODES[0]).await?;
            world.sleep_until(SECOND * 2).await;
            let [flooding, other] = [store_of(&world, NODES[1])?, store_of(&world, NODES[2])?];
            let lease = flooding.grant(SECOND * 60).await?.lease;
            let reads = flood(reads, async |_| flooding.get("a").await.unwrap());
            let writes = flood(writes, async |_| flooding.put("a", "").await.unwrap());
            let brief = [flooding.within(SECOND / 2), other.within(SECOND / 2)];
            let bystanders = try_join(brief[0].keep_alive(lease), brief[1].grant(SECOND));
            tokio::join!(biased; reads, writes, bystanders).2?;

            // A third client session evicts only the least recently used one.
            for node in [NODES[2], NODES[0], NODES[2]] {
                put(&world, node, "b").await?;
            }
            assert_eq!(flooding.put("b", "").await, Err(Unknown::Forgotten.into()));
            put(&world, NODES[1], "b").await.map(drop)
        });
    }
}

#[test]
fn small_write_overtakes_a_backlog_of_large_ones() {
    let test = slow_links("raft_large_writes").system(SystemBuilder::store);
    test.run(|world| async move {
        let other = follower(&world).await?;
        let leader = other.raft()?.status().and_then(|status| status.leader);
        let leader = world.system(leader.ok_or("no leader")?).await;
        let store = leader.store()?.within(SECOND * 50);
        let upload = flood(100, |_| store.put("a", vec![0; 100_000]));
        let bystander = async {
            world.sleep(SECOND / 5).await;
            other.store()?.within(SECOND).put("b", "").await?;
            Ok::<_, TestError>(world.time())
        };
        let (puts, written_at) = tokio::join!(upload, bystander);
        assert!(written_at? + SECOND < world.time());
        assert!(puts.iter().all(Result::is_ok));
        Ok(())
    });
}

#[test]
fn backlog_of_dropped_guards_does_not_delay_the_release_of_another() {
    let test = slow_links("raft_withdrawals").system(SystemBuilder::store);
    test.run(|world| async move {
        let system = follower(&world).await?;
        let (session, other) = (system.session().await?, system.session().await?);
        let lock = async |name: usize| Mutex::new(&session, name.to_string()).lock(SECOND).await;
        let mut guards = flood(200, lock).await;
        guards.push(Mutex::new(&session, "a").lock(SECOND).await);
        assert!(guards.into_iter().all(|guard| guard.is_ok()));
        let held = Mutex::new(&other, "a").lock(SECOND).await?;
        Ok(held.release().await?)
    });
}
