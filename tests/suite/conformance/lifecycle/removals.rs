//! A node that keeps running after its removal from the cluster.

use steadfast::store::{Consistency, KeyRange, Read, TransactError, Unavailable};

use super::{Counter, Job, counter_on, counters};
use crate::conformance::cluster_moves::TestExt as _;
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
