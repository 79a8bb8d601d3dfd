//! The number of messages and incidents that the store produces.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{join3, try_join_all};
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::trace::{NetEvent, Record, TraceEvent};
use steadfast_sim::{Test, TestError, World};

use crate::fixture::{NODES, SLACK, ensure, leader, make_leader, put, simulation};
use crate::incidents::Incidents;

/// A request to each follower, and its response.
const ROUND: u64 = 4;

/// Each run has its own process.
static SENT: AtomicU64 = AtomicU64::new(0);

struct Counter;

impl Checker for Counter {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn observe(&mut self, record: &Record, _: &mut Findings) {
        let is_sent = matches!(record.event, TraceEvent::Net(NetEvent::Sent { .. }));
        SENT.fetch_add(is_sent.into(), Ordering::Relaxed);
    }
}

fn counted(name: &'static str) -> Test {
    simulation(name, 0..2).checker(|| Counter).end_early()
}

/// Returns the number of rounds during `work`, in a cluster that has completed its start.
async fn rounds(
    world: &World,
    work: impl Future<Output = Result<(), TestError>>,
) -> Result<u64, TestError> {
    put(world, leader(world).await?.node(), "key").await?;
    world.sleep(SLACK).await;
    let before = SENT.load(Ordering::Relaxed);
    work.await?;
    Ok((SENT.load(Ordering::Relaxed) - before) / ROUND)
}

#[test]
fn entries_replace_heartbeats() {
    counted("raft_busy_heartbeats").run(async |world| {
        let node = leader(&world).await?.node();
        let writes = async {
            for _ in 0..50 {
                put(&world, node, "key").await?;
                world.sleep(Duration::from_millis(40)).await;
            }
            Ok(())
        };
        // One round replicates an entry, and one announces its commit.
        let rounds = rounds(&world, writes).await?;
        ensure!((100..=101).contains(&rounds), "{rounds} rounds");
        Ok(())
    });
}

#[test]
fn concurrent_reads_share_their_rounds() {
    counted("raft_shared_reads").run(async |world| {
        let store = leader(&world).await?.raft.store();
        let reads = async {
            try_join_all(Vec::from_iter((0..200).map(|_| store.get("key")))).await?;
            Ok(())
        };
        let rounds = rounds(&world, reads).await?;
        ensure!((1..=7).contains(&rounds), "{rounds} rounds");
        Ok(())
    });
}

#[test]
fn requests_that_are_no_longer_polled_do_not_block_others() {
    counted("raft_unpolled_requests").run(async |world| {
        let store = leader(&world).await?.raft.store();
        let lease = store.grant(SLACK * 100).await?.lease;
        let requests = || {
            join3(
                store.get("key"),
                store.keep_alive(lease),
                store.put("key", "value"),
            )
        };
        let mut unpolled = Vec::from_iter((0..20).map(|_| Box::pin(requests())));
        for request in &mut unpolled {
            ensure!(request.now_or_never().is_none(), "no quorum was awaited");
        }
        let results = requests().await;
        ensure!(matches!(results, (Ok(_), Ok(_), Ok(_))), "{results:?}");
        Ok(())
    });
}

#[test]
fn reads_do_not_repeat_the_incident_of_an_unreachable_follower() {
    const CRASH_AT: Duration = Duration::from_secs(2);
    let crash = Fault::Crash { wipe_disk: false };
    let crash = Episode::during(crash, Target::Node(NODES[2]), CRASH_AT..CRASH_AT * 2);
    simulation("raft_unreachable_follower", 0..2)
        .faults(move |_| vec![crash.clone()])
        .checker(|| Incidents::default().once("no connection to n3"))
        .end_early()
        .run(async |world| {
            make_leader(&world, NODES[0]).await?;
            let store = leader(&world).await?.raft.store();
            while world.time() < CRASH_AT * 2 + SLACK {
                store.get("key").await?;
                world.sleep(Duration::from_millis(100)).await;
            }
            Ok(())
        });
}
