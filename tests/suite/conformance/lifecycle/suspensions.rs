//! A stopping voter suspends the other hosts only if, and for as long as, they need its vote.

use futures_util::future::join;
use steadfast::runtime::NodeId;
use steadfast::{System, SystemBuilder};
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{Test, TestError};

use super::{Counter, Job, counter_on, reaching};
use crate::conformance::actors::is_reported;
use crate::conformance::cluster_moves::{CRASH, CUT, LIMIT, TestExt as _, on_note};
use crate::conformance::harness::SECOND;

/// Returns a test in which all nodes run counters, and which must reach `assertion`.
fn voters(assertion: &str, name: &'static str, count: u32, faults: Vec<Episode>) -> Test {
    reaching(assertion, name, count, faults).system(SystemBuilder::actors::<Counter>)
}

/// Makes the handover of the first node take 20 seconds. The counter `busy` then has a count of 21.
async fn queue_backlog(system: &System) -> Result<(), TestError> {
    let busy = counter_on(system, "busy", 1).await?;
    for _ in 0..20 {
        busy.send(Job::Sleep(SECOND)).await?;
    }
    Ok(())
}

#[test]
fn last_of_two_voters_waits_beyond_its_stop_limit_for_a_handover() {
    let assertion = "steadfast.process.stop_is_extended";
    voters(assertion, "slow_host", 2, Vec::new()).run_systems(async |world, all| {
        queue_backlog(&all[0]).await?;
        let began_at = world.time();
        all[1].stop().await.unwrap();
        assert!(world.time() > began_at + all[1].config().stop_limit);
        all[0].stop().await.unwrap();
        Ok(())
    });
}

#[test]
fn last_of_two_voters_stops_waiting_for_a_host_that_crashes_during_its_handover() {
    let assertion = "steadfast.cluster.stalled_suspension_ends";
    let crash = on_note(1, CRASH, Target::Node(NodeId(1)), SECOND * 15);
    let restart = on_note(2, CRASH, Target::Node(NodeId(2)), SECOND);
    voters(assertion, "dead_host", 2, vec![crash, restart]).run_systems(async |world, all| {
        queue_backlog(&all[0]).await?;
        let crash = async {
            world.sleep(SECOND * 2).await;
            world.note("fault");
        };
        // Without a quorum, the lease of the crashed host cannot expire.
        let (stopped, ()) = join(world.within(SECOND * 30, all[1].stop()), crash).await;
        assert!(matches!(stopped, Some(Err(_))), "{stopped:?}");
        assert!(is_reported(&world, "its view has stalled"));
        // The first node needs this voter to start again.
        world.note("fault");
        let restarted = world.system(NodeId(1)).await;
        restarted.actor::<Counter>("busy")?.call(Job::Read).await?;
        Ok(())
    });
}

#[test]
fn stopping_voter_ends_the_suspension_once_a_restart_restores_the_majority() {
    let assertion = "steadfast.cluster.quorum_returns_during_a_stop";
    let crash = on_note(1, CRASH, Target::Node(NodeId(3)), SECOND * 8);
    voters(assertion, "restored_majority", 3, vec![crash]).run_systems(async |world, all| {
        let idle = counter_on(&all[0], "idle", 1).await?;
        queue_backlog(&all[0]).await?;
        world.note("fault");
        world.sleep(SECOND * 3).await;
        // Both limits end before the backlog does.
        assert!(matches!(
            world.within(SECOND * 10, all[1].stop()).await,
            Some(Ok(()))
        ));
        assert_eq!(idle.within(SECOND * 5).call(Job::Read).await?.count, 1);
        let busy = all[0].actor::<Counter>("busy")?.within(SECOND * 20);
        assert_eq!(busy.call(Job::Read).await?.count, 21);
        Ok(())
    });
}

#[test]
fn removed_node_whose_replica_lists_it_as_a_voter_does_not_suspend_the_hosts() {
    let assertion = "steadfast.cluster.cut_off_node_does_not_suspend";
    let isolate = |count, time| on_note(count, CUT, Target::Node(NodeId(3)), time);
    let faults = vec![isolate(1, SECOND * 6), isolate(2, SECOND * 9 / 2)];
    voters(assertion, "removed_voter", 3, faults).run_systems(async |world, all| {
        let counter = counter_on(&all[0], "a", 1).await?;
        // The partition keeps the removal out of the third node's log.
        world.note("fault");
        world.sleep(SECOND * 3).await;
        all[0].remove_node(3).await?;
        let is_removed = || is_reported(&world, "n3 was removed");
        assert!(world.until(LIMIT, is_removed).await);
        world.sleep(SECOND * 5).await;
        assert!(all[2].raft()?.status().unwrap().voters.contains(&NodeId(3)));
        // The second partition would fail its probes, and end in time for the write of a suspension.
        world.note("fault");
        assert!(matches!(
            world.within(SECOND * 2, all[2].stop()).await,
            Some(Ok(()))
        ));
        world.sleep(SECOND * 5).await;
        assert_eq!(counter.within(SECOND).call(Job::Read).await?.count, 1);
        Ok(())
    });
}
