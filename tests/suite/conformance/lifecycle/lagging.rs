//! A host whose replica of the store falls behind.

use steadfast::runtime::NodeId;
use steadfast_sim::fault::{Fault, Target};

use super::{Counter, Job, nodes};
use crate::conformance::actors::is_reported;
use crate::conformance::cluster_moves::{on_note, systems, this_node};
use crate::conformance::harness::SECOND;

#[test]
fn host_serves_again_once_its_view_has_caught_up_although_a_handover_continues() {
    let test = nodes("recovered_view", 3).system(|builder| match this_node() {
        3 => builder.actors::<Counter>(),
        _ => builder.messaging().store(),
    });
    let stall = on_note(1, Fault::Hold, Target::disk(NodeId(3)), SECOND * 30);
    let test = test.seeds(0..1).faults(move |_| vec![stall.clone()]);
    test.run(async |world| {
        let all = systems(&world).await;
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
