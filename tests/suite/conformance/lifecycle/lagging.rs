//! A host whose replica of the store falls behind.

use steadfast::runtime::NodeId;
use steadfast::store::{Consistency, KeyRange, Read};
use steadfast_sim::fault::{Fault, Target};

use super::{Counter, Job, only_host};
use crate::conformance::actors::is_reported;
use crate::conformance::cluster_moves::TestExt as _;
use crate::conformance::harness::SECOND;

#[test]
fn host_serves_again_once_its_view_has_caught_up_although_a_handover_continues() {
    let test = only_host("recovered_view", 3, 3).seeds(0..1);
    let test = test.fault_on_note(Fault::Hold, Target::disk(NodeId(3)), SECOND * 30);
    test.run_systems(async |world, all| {
        let busy = all[0].actor::<Counter>("busy")?;
        for _ in 0..45 {
            busy.send(Job::Sleep(SECOND)).await?;
        }
        world.note("fault");
        all[0].store()?.put("unseen", "1").await?;
        world.sleep(SECOND * 30).await;
        assert!(is_reported(&world, "view of the store is not advancing"));
        let other = all[0].actor::<Counter>("other")?.within(SECOND * 5);
        other.call(Job::Read).await?;
        assert_eq!(busy.call(Job::Read).await?.count, 45);
        Ok(())
    });
}

#[test]
fn actor_on_a_lagging_replica_starts_from_its_last_checkpoint() {
    let test = only_host("stale_replica", 3, 3).seeds(0..1);
    let test = test.fault_on_note(Fault::Hold, Target::disk(NodeId(3)), SECOND * 30);
    test.run_systems(async |world, all| {
        let counter = all[2].actor::<Counter>("a")?;
        counter.call(Job::Checkpoint).await?;
        world.note("fault");
        world.sleep(SECOND / 10).await;
        counter.call(Job::Checkpoint).await?;
        counter.call(Job::Fail).await.unwrap_err();
        assert_eq!(counter.call(Job::Read).await?.count, 2);
        let state = Read::new(KeyRange::key("steadfast-actors/counters/a"));
        let state = state.consistency(Consistency::Local);
        let replica = all[2].store()?.read(state).await?;
        assert_eq!(replica.entries[0].version, 1, "the replica did not lag");
        Ok(())
    });
}
