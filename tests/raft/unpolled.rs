//! A caller may stop polling a request without dropping it, as `select!` does with a pinned future.
//! Such a request must hold nothing that others wait for.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use steadfast::runtime::NodeId;
use steadfast::store::{Operation, RaftStore, Transaction};
use steadfast_sim::{TestError, World};

use crate::fixture::{NODES, SLACK, make_leader, replica_of, simulation};

const LIMIT: Duration = Duration::from_secs(3);
const LEADER: NodeId = NODES[0];
const FOLLOWER: NodeId = NODES[1];
/// A node that does not run.
const ABSENT: NodeId = NodeId(9);

/// A size that fills the congestion window.
const LARGE: usize = 200_000;

/// More than the store's concurrent entries and rounds of reads.
const COPIES: usize = 4;

#[derive(Debug, Clone, Copy)]
enum Request {
    Read,
    Lease,
    LargeWrite,
    LargeResponse,
    Transfer,
    Learner,
    Removal,
}

impl Request {
    async fn send(self, raft: &RaftStore) -> Result<(), TestError> {
        let store = raft.store().within(LIMIT);
        match self {
            Self::Read => drop(store.get("key").await?),
            Self::Lease => drop(store.keep_alive(store.grant(LIMIT).await?.lease).await?),
            Self::LargeWrite => drop(store.put("key", vec![0; LARGE]).await?),
            Self::LargeResponse => {
                let read = Transaction::of([Operation::read("key")]);
                store.transact(read).await?;
            }
            Self::Transfer => raft.transfer_lead(FOLLOWER, LIMIT).await?,
            Self::Learner => raft.remove_learner(ABSENT, LIMIT).await?,
            Self::Removal => raft.remove_node(ABSENT, LIMIT).await?,
        }
        Ok(())
    }
}

/// Polls a request this many times, or until it completes. Returns it in either case.
async fn abandon<T>(mut request: BoxFuture<'_, T>, mut polls: u64) -> BoxFuture<'_, T> {
    poll_fn(|task| {
        polls -= 1;
        if request.as_mut().poll(task).is_ready() || polls == 0 {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
    request
}

async fn run(world: World, node: NodeId, request: Request) -> Result<(), TestError> {
    let raft = replica_of(&world, node)?.raft;
    make_leader(&world, LEADER).await?;
    Request::LargeWrite.send(&raft).await?;
    let mut abandoned = Vec::new();
    for polls in 1..=4 {
        if matches!(request, Request::Learner | Request::Removal) {
            raft.add_learner(ABSENT, LIMIT).await?;
        }
        let copies = (0..COPIES).map(|_| abandon(Box::pin(request.send(&raft)), polls));
        abandoned.push(join_all(Vec::from_iter(copies)).await);
        world.sleep(SLACK).await;
        make_leader(&world, LEADER).await?;
        raft.store().within(LIMIT).put("other", "").await?;
        if matches!(request, Request::Learner) {
            raft.add_learner(ABSENT, LIMIT).await?;
        }
        request.send(&raft).await?;
        make_leader(&world, LEADER).await?;
    }
    Ok(())
}

#[test]
fn unpolled_requests_do_not_block_others() {
    for (name, node, request) in [
        ("raft_unpolled_read", LEADER, Request::Read),
        ("raft_unpolled_lease", LEADER, Request::Lease),
        ("raft_unpolled_upload", FOLLOWER, Request::LargeWrite),
        ("raft_unpolled_download", FOLLOWER, Request::LargeResponse),
        ("raft_unpolled_transfer", LEADER, Request::Transfer),
        ("raft_unpolled_change", LEADER, Request::Learner),
        ("raft_unpolled_removal", LEADER, Request::Removal),
    ] {
        let test = simulation(name, 0..1).end_early();
        test.run(move |world| run(world, node, request));
    }
}
