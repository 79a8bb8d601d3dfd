//! Nodes that have to catch up by more than the log.

use std::time::Duration;

use steadfast::store::{Consistency, KeyRange, Read};
use steadfast_sim::fault::Target;

use crate::fixture::{Cluster, NODES, cut, part, simulation};

#[test]
fn i11_a_node_that_was_away_for_longer_than_the_log_catches_up_by_a_snapshot() {
    simulation("raft_snapshot", 0..3)
        .faults(|_| {
            let time = Duration::from_secs(1)..Duration::from_secs(9);
            vec![cut(Target::Node(NODES[2]), time)]
        })
        .run(|world| async move {
            // Wait for the first node to boot.
            Cluster::of(&world).await;
            world.sleep_until(Duration::from_millis(1_500)).await;
            let store = part(&world, NODES[0])?.raft.store();
            let mut last = None;
            for number in 0..200_u64 {
                if let Ok(revision) = store.put("a", number.to_string()).await {
                    last = Some(revision);
                }
            }
            let away = part(&world, NODES[2])?.raft;
            if away.status().and_then(|status| status.snapshot_index) > Some(60) {
                return Err("n3 was not away".into());
            }
            world.sleep_until(Duration::from_secs(12)).await;
            let local = Read::new(KeyRange::key("a")).consistency(Consistency::Local);
            let found = away.store().read(local).await?.into_first();
            if found.map(|entry| entry.mod_revision) != last {
                return Err(format!("n3 is behind: {:?}", away.status()).into());
            }
            let status = away.status().ok_or("n3 does not run")?;
            if status.purged_index.is_none() {
                return Err(format!("n3 got no snapshot: {status:?}").into());
            }
            Ok(())
        });
}
