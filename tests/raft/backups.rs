//! The contents of backups.

use std::time::Duration;

use steadfast::store::{Backup, KeyRange, RaftStore};
use steadfast_sim::{TestError, World};

use crate::fixture::{another, ensure, leader, options, simulation, store_of};

/// Part of every key and value that is deleted or overwritten.
const OBSOLETE: &str = "obsolete";

fn check(backup: &Backup) -> Result<(), TestError> {
    let bytes = backup.to_bytes();
    let text = String::from_utf8_lossy(&bytes);
    ensure!(!text.contains(OBSOLETE), "old data in {text:?}");
    ensure!(text.contains("current"), "no live value in {text:?}");
    ensure!(backup.key_count() == 1, "{} keys", backup.key_count());
    assert_eq!(Backup::from_bytes(&bytes)?, *backup);
    Ok(())
}

async fn back_up_after_changes(world: World) -> Result<(), TestError> {
    let replica = leader(&world).await?;
    let store = replica.raft.store();
    store.put("kept", OBSOLETE).await?;
    // The cached response to the last write of another node has the previous value.
    let other = store_of(&world, another(&[replica.node()]))?;
    other.put("kept", "current").await?;
    // A compaction would keep the key that the last revision has deleted.
    store.put(OBSOLETE, OBSOLETE).await?;
    store.delete(KeyRange::key(OBSOLETE)).await?;
    check(&replica.raft.backup(Duration::from_secs(5)).await?)?;

    replica.stop_store().await?;
    check(&RaftStore::backup_stopped(replica.node.runtime(), &options()).await?)
}

#[test]
fn backups_of_running_and_stopped_nodes_have_no_deleted_or_overwritten_data() {
    simulation("raft_backup_contents", 0..1)
        .end_early()
        .run(back_up_after_changes);
}
