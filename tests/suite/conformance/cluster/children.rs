//! Cluster children: their lifecycle, and their moves after a shutdown or a fault.

use std::future::pending;

use steadfast::cluster::{Child, ChildError, ChildLocation, ChildType, Cluster, Down, Rejection};
use steadfast::process::ExitReason;
use steadfast::runtime::NodeId;
use steadfast::{Context, SystemBuilder};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{TestError, test};

use super::{
    FAULT_START, LIMIT, LONG_TIMEOUT, Request, connected_cluster, handle, increment, isolate_third,
    rejection, three_nodes,
};
use crate::conformance::harness::{SECOND, has_incident};

async fn counter(_: Context, mut child: Child<Request, usize>) -> Result<usize, ExitReason> {
    while let Some(request) = child.mailbox.receive().await {
        handle(request, &mut child.state).await?;
    }
    Ok(child.state)
}

/// Starts a counter with a count of 7.
async fn start_counter(cluster: &Cluster, name: &str) -> Result<(), TestError> {
    cluster
        .start_child("counters", name, LIMIT, 7_usize)
        .await?;
    Ok(())
}

/// Places all counters on the last available node.
fn supervising(builder: SystemBuilder) -> SystemBuilder {
    let counters = ChildType::new("counters", counter).placement(|_, nodes| nodes[nodes.len() - 1]);
    builder.child_type(counters)
}

#[test]
fn graceful_shutdown_moves_state_without_failing_calls_and_reports_a_stuck_child() {
    three_nodes("graceful_move", supervising).run(async |world| {
        let cluster = connected_cluster(&world).await?;
        for name in ["moves", "stuck"] {
            start_counter(&cluster, name).await?;
        }
        let [moves, stuck] = ["moves", "stuck"].map(|name| cluster.address("counters", name));
        stuck.cast(LIMIT, increment()).await?;
        stuck.send(LIMIT, Request::Hang).await?;
        assert_eq!(moves.process(LIMIT).await?.node, NodeId(3));
        let third = world.system(NodeId(3)).await;
        let mut stopping = Box::pin(third.stop());
        let mut expected = 7;
        while world.within(SECOND / 100, &mut stopping).await.is_none() {
            moves.send(SECOND, increment()).await?;
            expected += 1;
            assert_eq!(moves.call(SECOND, Request::Count).await?, expected);
        }
        assert_eq!(moves.process(LIMIT).await?.node, NodeId(2));
        assert_eq!(stuck.call(LIMIT, Request::Count).await?, 7);
        assert!(cluster.children().iter().all(|child| child.restarts == 0));
        assert!(has_incident(&third, "stuck did not hand over").await);
        Ok(())
    });
}

#[test]
fn child_of_a_partitioned_node_restarts_elsewhere_from_its_stored_state() {
    let test = three_nodes("partitioned_child", supervising).faults(isolate_third);
    test.run(async |world| {
        let cluster = connected_cluster(&world).await?;
        start_counter(&cluster, "a").await?;
        let child = cluster.address("counters", "a");
        child.send(LIMIT, increment()).await?;
        let old = child.process(LIMIT).await?;
        world.sleep_until(FAULT_START + LIMIT).await;
        assert_eq!(child.call(LONG_TIMEOUT, Request::Count).await?, 7);
        assert!(!world.system(old.node).await.node().is_alive(old));
        Ok(())
    });
}

fn stall_third_disk(_seed: u64) -> Vec<Episode> {
    let time = FAULT_START..FAULT_START + SECOND * 40;
    vec![Episode::during(Fault::Hold, Target::disk(NodeId(3)), time)]
}

#[test]
fn lagging_host_whose_writes_conflict_gives_up_its_children() {
    let test = three_nodes("conflicting_host", supervising).faults(stall_third_disk);
    test.run(async |world| {
        let cluster = connected_cluster(&world).await?;
        start_counter(&cluster, "a").await?;
        world.sleep_until(FAULT_START + SECOND).await;
        // This changes the record without the host seeing it.
        let stopped = cluster.stop_child("counters", "a", SECOND).await;
        assert!(matches!(stopped, Err(ChildError::TimedOut(_))));
        let child = cluster.address("counters", "a");
        child.send(LIMIT, Request::Fail).await?;
        let stop = cluster.stop_child("counters", "a", LONG_TIMEOUT * 3);
        assert!(matches!(stop.await, Err(ChildError::WorkLost(_))));
        Ok(())
    });
}

#[test]
fn host_that_cannot_follow_the_store_gives_up_its_children() {
    let test = three_nodes("lagging_host", supervising).faults(stall_third_disk);
    test.run(async |world| {
        let cluster = connected_cluster(&world).await?;
        start_counter(&cluster, "a").await?;
        let child = cluster.address("counters", "a");
        world.sleep_until(FAULT_START + SECOND).await;
        child.send(LIMIT, Request::Fail).await?;
        world.sleep(SECOND).await;
        assert_eq!(child.call(LONG_TIMEOUT * 2, Request::Count).await?, 7);
        Ok(())
    });
}

/// Adds a child type whose body returns at once, and a singleton that never does.
fn with_further_types(builder: SystemBuilder) -> SystemBuilder {
    let finishes = ChildType::new("finishes", async |_, _: Child| Ok::<_, ExitReason>(()));
    let idle = |_, _: Child| pending::<Result<(), ExitReason>>();
    let builder = supervising(builder).child_type(finishes);
    builder.singleton("idle", idle)
}

#[test]
fn children_are_started_once_given_up_revived_and_removed() {
    three_nodes("child_lifecycle", with_further_types)
        .allow_site("system/cluster/children/counters/a")
        .run(async |world| {
            let cluster = connected_cluster(&world).await?;
            let start = || cluster.start_child("counters", "a", LIMIT, 1_usize);
            start().await?;
            assert!(matches!(start().await, Err(ChildError::AlreadyStarted(_))));
            let wrong = cluster.start_child("counters", "b", LIMIT, 1_i32).await;
            assert!(matches!(wrong, Err(ChildError::Invalid(_))));
            let unknown = cluster.start_child("typo", "b", LIMIT, ()).await;
            assert_eq!(unknown, Err(ChildError::UnknownType("typo".into())));
            let child = cluster.address("counters", "a");
            for _ in 0..4 {
                child.send(LIMIT, Request::Fail).await?;
                world.sleep(SECOND / 2).await;
            }
            let given_up = Rejection::GivenUp("error: requested failure".into());
            assert_eq!(rejection(child.send(LIMIT, increment()).await), given_up);
            start().await?;
            let monitor = cluster.monitor(child.process(LIMIT).await?);
            cluster.stop_child("counters", "a", LIMIT).await?;
            assert_eq!(monitor.await, Down::Exited(ExitReason::Normal));
            cluster.start_child("finishes", "a", LIMIT, ()).await?;
            world.sleep(SECOND).await;
            let [singleton] = &cluster.children()[..] else {
                panic!("{:?}", cluster.children());
            };
            assert!(
                singleton.name == "idle" && matches!(singleton.location, ChildLocation::Node(_))
            );
            Ok(())
        });
}

#[test]
fn child_that_another_caller_has_just_revived_is_not_given_up() {
    let test = test("concurrent_revival").no_faults().nodes(1).seeds(0..10);
    test.system(supervising)
        .allow_site("system/cluster/children/counters/a")
        .run(async |world| {
            let cluster = connected_cluster(&world).await?;
            let child = cluster.address("counters", "a");
            cluster.start_child("counters", "a", LIMIT, 1_usize).await?;
            for _ in 0..4 {
                child.send(LIMIT, Request::Fail).await?;
                world.sleep(SECOND / 2).await;
            }
            let revive = async || {
                let started = cluster.start_child("counters", "a", LIMIT, 1_usize).await;
                (started.is_ok(), child.call(LIMIT, Request::Count).await)
            };
            let (one, other) = tokio::join!(biased; revive(), revive());
            assert_eq!((one, other), ((true, Ok(1)), (false, Ok(1))));
            let monitor = cluster.monitor(child.process(LIMIT).await?);
            cluster.stop_child("counters", "a", LIMIT).await?;
            assert_eq!(monitor.await, Down::Exited(ExitReason::Normal));
            Ok(())
        });
}
