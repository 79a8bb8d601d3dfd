//! A node that keeps running after its removal from the cluster.

use std::future::pending;

use futures_util::future::join;
use steadfast::cluster::{ChildError, ChildLocation};
use steadfast::process::ProcessSpec;
use steadfast::runtime::NodeId;
use steadfast::store::{
    ChangeMembersError, Consistency, KeyRange, Read, TransactError, Unavailable,
};
use steadfast::{Context, System, SystemBuilder, SystemError};
use steadfast_sim::TestError;

use super::{
    Counter, Job, Start, counter_on, counters, nodes, only_host, script_starts, this_node,
};
use crate::conformance::cluster_moves::{TestExt as _, leader_of};
use crate::conformance::harness::{SECOND, assert_matches};

#[test]
fn removed_node_cannot_use_the_store() {
    counters("removed_client", 3).run_systems(async |_, all| {
        let (member, removed) = (all[0].store()?, all[2].store()?);
        removed.put("price", "10").await?;
        all[0].remove_node(3).await?;

        assert_matches!(
            removed.put("price", "0").await,
            Err(TransactError::Unavailable(Unavailable::Failed { .. }))
        );
        assert_matches!(removed.get("price").await, Err(_));
        let local = Read::new(KeyRange::all()).consistency(Consistency::Local);
        assert_matches!(removed.read(local).await, Err(_));
        assert_matches!(removed.grant(SECOND * 10).await, Err(_));
        assert_matches!(all[2].remove_node(2).await, Err(_));

        assert_eq!(member.get("price").await?.unwrap().value, "10".into());
        assert_eq!(all[0].raft()?.status().unwrap().voters.len(), 2);
        Ok(())
    });
}

#[test]
fn removed_node_cannot_call_an_actor_that_it_has_located() {
    counters("removed_sender", 3).run_systems(async |_, all| {
        let counter = counter_on(&all[0], "a", 1).await?;
        let through_removed = all[2].actor::<Counter>("a")?.within(SECOND * 3);
        assert_eq!(through_removed.call(Job::Add).await?.count, 2);
        all[0].remove_node(3).await?;

        assert_matches!(through_removed.call(Job::Add).await, Err(_));
        assert_eq!(counter.call(Job::Read).await?.count, 2);
        Ok(())
    });
}

#[test]
fn removal_hands_over_the_children_and_leaves_the_node_id_undrained() {
    counters("removed_host", 3).run_systems(async |world, all| {
        let counter = counter_on(&all[0], "a", 3).await?;
        all[0].remove_node(3).await?;
        let status = counter.within(SECOND).call(Job::Read).await?;
        assert!(status.node != 3 && status.count == 1, "{status:?}");
        let cluster = all[0].cluster()?;
        assert!(
            world
                .until(SECOND * 8, || cluster.drained().is_empty())
                .await
        );
        Ok(())
    });
}

/// Returns the system of the store's leader, and the next node.
fn leader_and_next(all: &[System]) -> (&System, NodeId) {
    let leader = leader_of(&all[0]).unwrap().0;
    (&all[leader as usize - 1], NodeId(leader % 3 + 1))
}

/// Checks that a counter has left its host during a removal, long before the lease could expire.
async fn expect_handover(
    system: &System,
    host: NodeId,
    removal: impl Future<Output = Result<(), ChangeMembersError>>,
) -> Result<(), TestError> {
    let counter = counter_on(system, "a", host.0).await?;
    removal.await?;
    let status = counter.within(SECOND).call(Job::Read).await?;
    assert!(status.node != host.0 && status.count == 1, "{status:?}");
    Ok(())
}

#[test]
fn removal_through_the_store_hands_over_the_children() {
    counters("removed_by_store", 3).run_systems(async |_, all| {
        let (leader, host) = leader_and_next(&all);
        let removal = leader.raft()?.remove_node(host, SECOND * 5);
        expect_handover(leader, host, removal).await
    });
}

#[test]
fn change_of_voters_hands_over_the_children_of_a_dropped_voter() {
    counters("removed_voter", 3).run_systems(async |_, all| {
        let (leader, host) = leader_and_next(&all);
        let others = Vec::from_iter((1..=3).map(NodeId).filter(|node| *node != host));
        let removal = leader.raft()?.change_voters(others, SECOND * 5);
        expect_handover(leader, host, removal).await
    });
}

#[test]
fn removal_of_a_learner_hands_over_its_children() {
    let test = nodes("removed_learner", 3).system(|builder| match this_node() {
        3 => builder.actors::<Counter>().learner(),
        _ => builder.actors::<Counter>(),
    });
    test.run_systems(async |_, all| {
        let (leader, _) = leader_and_next(&all);
        let removal = leader.raft()?.remove_learner(NodeId(3), SECOND * 5);
        expect_handover(leader, NodeId(3), removal).await
    });
}

#[test]
fn removal_is_refused_if_no_other_node_can_run_a_child() {
    only_host("removed_only_host", 3, 3).run_systems(async |_, all| {
        let counter = all[0].actor::<Counter>("a")?;
        counter.call(Job::Add).await?;
        let error = all[0].remove_node(3).await.unwrap_err().to_string();
        assert!(error.contains("no other node can run"), "{error}");
        assert!(all[0].cluster()?.drained().is_empty());
        assert_eq!(counter.call(Job::Add).await?.count, 2);
        Ok(())
    });
}

#[test]
fn failed_removal_keeps_a_drain_that_began_during_it() {
    counters("drained_in_removal", 3).run_systems(async |world, all| {
        let (leader, host) = leader_and_next(&all);
        let (raft, cluster) = (leader.raft()?, leader.cluster()?);
        let counter = counter_on(leader, "a", host.0).await?;
        // The handover waits for this handler, which outlasts the removal.
        counter.send(Job::Sleep(SECOND * 4)).await?;
        let drain = async {
            world.sleep(SECOND).await;
            cluster.drain(host, SECOND * 30).await
        };
        let (removed, drained) = join(raft.remove_node(host, SECOND * 2), drain).await;
        assert_matches!(removed, Err(_));
        drained?;
        assert_eq!(Vec::from_iter(cluster.drained()), [host]);
        Ok(())
    });
}

#[test]
fn node_cannot_be_undrained_during_its_removal() {
    counters("undrained_in_removal", 3).run_systems(async |world, all| {
        let (leader, host) = leader_and_next(&all);
        let (raft, cluster) = (leader.raft()?, leader.cluster()?);
        let counter = counter_on(leader, "a", host.0).await?;
        counter.send(Job::Sleep(SECOND * 2)).await?;
        cluster.drain(host, SECOND / 2).await.unwrap_err();
        let undrain = async {
            world.sleep(SECOND / 2).await;
            cluster.undrain(host, SECOND).await
        };
        let (removed, undrained) = join(raft.remove_node(host, SECOND * 10), undrain).await;
        assert_eq!(undrained, Err(ChildError::BeingRemoved(host)));
        removed?;
        cluster.undrain(host, SECOND).await?;
        assert!(cluster.drained().is_empty());
        Ok(())
    });
}

#[test]
fn node_that_is_told_of_its_own_removal_has_removed_itself() {
    nodes("removed_twice", 3)
        .system(SystemBuilder::store)
        .run_systems(async |_, all| {
            let (leader, other) = leader_and_next(&all);
            leader.remove_node(other.0).await?;
            let removed = all[other.0 as usize - 1].raft()?;
            Ok(removed.remove_node(other, SECOND * 10).await?)
        });
}

#[test]
fn removal_fails_once_if_its_handover_loses_work() {
    counters("removed_lossy", 3).run_systems(async |world, all| {
        let counter = counter_on(&all[0], "a", 3).await?;
        script_starts(&world, &[1, 2], Start::FailsAfter(SECOND));
        let send = async {
            world.sleep(SECOND / 2).await;
            // The start keeps failing on the node that the actor tries first.
            let children = all[0].cluster().unwrap().children();
            let is_first = children[0].location == ChildLocation::Node(NodeId(1));
            script_starts(&world, &[if is_first { 2 } else { 1 }], Start::Succeeds);
            // It is too large to be stored for the next instance.
            counter.send(Job::Bytes(vec![0; 128 << 10])).await
        };
        let (removed, sent) = join(all[0].remove_node(3), send).await;
        sent?;
        let error = removed.unwrap_err().to_string();
        assert!(error.contains("may have lost"), "{error}");
        assert_eq!(all[0].raft()?.status().unwrap().voters.len(), 3);
        Ok(all[0].remove_node(3).await?)
    });
}

#[test]
fn replicated_names_of_a_removed_node_are_released() {
    let test = nodes("removed_holder", 3);
    let test = test.system(|builder| builder.store().names("jobs"));
    test.run_systems(async |world, all| {
        let hold = async |context: Context| {
            context.register("jobs", "billing").await?;
            pending::<Result<(), SystemError>>().await
        };
        all[2].node().start(ProcessSpec::new("holder"), hold)?;
        let names = all[0].registry()?;
        names
            .await_registered("jobs", "billing", SECOND * 10)
            .await?;
        all[0].remove_node(3).await?;
        let is_released = || names.names("jobs").is_ok_and(|names| names.is_empty());
        assert!(world.until(SECOND * 30, is_released).await);
        Ok(())
    });
}
