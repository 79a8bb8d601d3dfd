//! A caller that is not a process of its node, such as a plain tokio task, can outlive the runtime.

use futures_util::future::join;
use steadfast::store::Unknown;
use steadfast_sim::__private::close_ports;
use steadfast_sim::Simulated as _;

use crate::fixture::{NODES, SLACK, ensure, make_leader, replica_of, simulation, store_of};

#[test]
fn forwarded_write_is_indeterminate_if_its_node_stops() {
    let test = simulation("raft_outside_caller", 0..2).end_early();
    test.run(async |world| {
        make_leader(&world, NODES[0]).await?;
        let follower = replica_of(&world, NODES[1])?;
        let store = follower.raft.store();
        store.put("session", "").await?;
        let stop = async {
            let stopped = follower.supervisor.stop(SLACK).await;
            close_ports(follower.node.simulator());
            stopped
        };
        let (written, stopped) = join(store.put("key", ""), stop).await;
        drop(stopped?);
        let leader = store_of(&world, NODES[0])?;
        ensure!(leader.get("key").await?.is_some(), "the write was lost");
        ensure!(written == Err(Unknown::Stopped.into()), "{written:?}");
        Ok(())
    });
}
