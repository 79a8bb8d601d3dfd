//! The quota, overload, large responses, and requests that cannot reach a leader.

use std::time::Duration;

use futures_util::future::join_all;
use steadfast::process::Node;
use steadfast::runtime::Identity as _;
use steadfast::store::{
    LeaseError, RaftOptions, RaftStatus, ReadError, TransactError, Unavailable,
};
use steadfast_sim::fault::Target;
use steadfast_sim::test;

use crate::fixture::{
    NODES, WATCHDOG, boot_with, cut, leader, make_leader, options, replicas, simulation, store_of,
    until_problem, until_status,
};
use crate::matching::assert_matches;

const LIMIT: Duration = Duration::from_secs(5);

#[test]
fn quota_of_the_leader_applies_to_all_nodes() {
    let boot = |node: Node| async move {
        let mut options = options();
        options.quota = Some(100 * node.runtime().node().0 as usize);
        boot_with(node, options).await
    };
    test("raft_quota")
        .no_faults()
        .seeds(0..2)
        .watchdog(WATCHDOG)
        .boot(boot)
        .run(|world| async move {
            for (next, quota) in [(NODES[0], 100), (NODES[2], 300)] {
                make_leader(&world, next).await?;
                let has_quota = |status: &RaftStatus| status.bytes_max == quota;
                for node in NODES {
                    until_status(&world, node, "the quota", has_quota).await?;
                }
                let put = store_of(&world, NODES[1])?.put("a", vec![0; 200]).await;
                let is_full = matches!(put, Err(TransactError::Full { .. }));
                assert_eq!(is_full, quota < 200, "with a quota of {quota}: {put:?}");
            }
            Ok(())
        });
}

#[test]
fn removed_node_reports_its_removal_after_a_restart_and_can_neither_read_nor_write() {
    simulation("raft_removed", 0..2).run(|world| async move {
        let raft = leader(&world).await?.raft;
        raft.remove_node(NODES[2], LIMIT).await?;
        let [first, _, removed] = replicas(&world)?;
        removed.stop_store().await?;
        removed.restart_store().await?;
        first.raft.store().put("a", "1").await?;
        let store = removed.raft.store();
        assert_matches!(
            store.get("a").await,
            Err(ReadError::Unavailable(Unavailable::Failed { .. }))
        );
        assert_matches!(
            store.put("a", "2").await,
            Err(TransactError::Unavailable(Unavailable::Failed { .. }))
        );
        until_problem(&world, NODES[2], "n3 was removed").await
    });
}

#[test]
fn lease_query_without_a_response_is_unavailable_and_not_unknown() {
    test("raft_lease_query")
        .seeds(0..2)
        .watchdog(WATCHDOG)
        .boot(|node| boot_with(node, options()))
        .faults(|_| vec![cut(Target::Node(NODES[2]), LIMIT / 2..LIMIT)])
        .run(|world| async move {
            make_leader(&world, NODES[0]).await?;
            let store = store_of(&world, NODES[2])?.within(LIMIT / 5);
            let lease = store.grant(LIMIT * 9).await?.lease;
            world.sleep_until(LIMIT * 3 / 5).await;
            assert_matches!(store.lease(lease).await, Err(LeaseError::Unavailable(_)));
            Ok(())
        });
}

#[test]
fn writers_at_all_followers_succeed_or_are_refused_and_a_lease_is_still_renewed() {
    let test = test("raft_writers")
        .no_faults()
        .seeds(0..1)
        .watchdog(WATCHDOG);
    let test = test.boot(|node| {
        let mut options = RaftOptions::new(NODES);
        // The first writes of a node must not evict each other's sessions.
        options.limits.sessions_max = 32;
        boot_with(node, options)
    });
    let test = test.shrink(Duration::ZERO).end_early();
    test.run(|world| async move {
        make_leader(&world, NODES[0]).await?;
        let stores = [store_of(&world, NODES[1])?, store_of(&world, NODES[2])?];
        let lease = stores[0].grant(LIMIT).await?.lease;
        let write = async |writer: usize| {
            // Thousands of small writes could overtake the upload of the first one.
            let len = if writer == 0 { 250_000 } else { 1 };
            for _ in 0..5 {
                stores[writer % 2]
                    .put(writer.to_string(), vec![0; len])
                    .await?;
            }
            Ok::<_, TransactError>(())
        };
        let writers = join_all(Vec::from_iter((0..1_100).map(write)));
        let brief = stores[0].within(LIMIT / 100);
        let (results, renewed) = tokio::join!(writers, brief.keep_alive(lease));
        let errors = Vec::from_iter(results.into_iter().filter_map(Result::err));
        let refusal = TransactError::from(Unavailable::TooManyInFlight { limit: 512 });
        assert_eq!(errors, vec![refusal; 1_100 - 2 * 512]);
        assert_eq!(renewed, Ok(LIMIT));
        Ok(())
    });
}
