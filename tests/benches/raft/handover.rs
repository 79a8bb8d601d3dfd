//! Latency from the release of a lock to its acquisition by the next waiter. Both clients
//! connect to followers.

use std::future::Future;
use std::path::Path;
use std::time::Duration;

use steadfast::coordination::{Coordinator, CoordinatorOptions, Mutex, SessionOptions};
use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::grpc::{Channel, Content, bytes, field, number};
use crate::load::sleep;
use crate::{Result, etcd, ours};

/// Time allowed for the next client to enter the queue.
const QUEUED: Duration = Duration::from_millis(10);

/// Timeout for acquiring the lock.
const LIMIT: Duration = Duration::from_secs(20);

const TTL: Duration = Duration::from_secs(30);

/// Passes a lock back and forth between two clients. Returns the latency of each handover.
async fn measure<G, A, R>(
    times: usize,
    acquire: impl Fn(usize) -> A,
    release: impl Fn(usize, G) -> R,
) -> Result<Vec<Duration>>
where
    G: Send + 'static,
    A: Future<Output = Result<G>> + Send + 'static,
    R: Future<Output = Result<()>>,
{
    let mut held = acquire(0).await?;
    let mut latencies = Vec::new();
    for turn in 0..times {
        let next = acquire((turn + 1) % 2);
        let mut waiting = JoinSet::new();
        waiting.spawn(async move { (next.await, Instant::now()) });
        sleep(QUEUED).await;
        let start = Instant::now();
        release(turn % 2, held).await?;
        let (next, at) = waiting.join_next().await.ok_or("there is no waiter")??;
        held = next?;
        latencies.push(at - start);
    }
    Ok(latencies)
}

pub(crate) async fn on_etcd(program: &Path, times: usize) -> Result<Vec<Duration>> {
    let mut cluster = etcd::Cluster::start(program).await?;
    let leader = cluster.leader().await?;
    let mut clients = Vec::new();
    for other in [1, 2] {
        let channel = cluster.channel((leader + other) % 3).await?;
        let granted = channel
            .call("/etcdserverpb.Lease/LeaseGrant", &number(1, TTL.as_secs()))
            .await?;
        let Some(Content::Number(lease)) = field(&granted, 2) else {
            return Err("etcd granted no lease".into());
        };
        clients.push((channel, lease));
    }
    measure(
        times,
        |client| {
            let (channel, lease) = clients[client].clone();
            async move { lock(&channel, lease).await }
        },
        |client, key| {
            let (channel, _) = clients[client].clone();
            async move {
                let unlocked = channel.call("/v3lockpb.Lock/Unlock", &bytes(1, &key)).await;
                unlocked.map(drop)
            }
        },
    )
    .await
}

async fn lock(channel: &Channel, lease: u64) -> Result<Vec<u8>> {
    let mut request = bytes(1, b"handover");
    request.extend(number(2, lease));
    let locked = channel.call("/v3lockpb.Lock/Lock", &request).await?;
    match field(&locked, 2) {
        Some(Content::Bytes(key)) => Ok(key.to_vec()),
        Some(Content::Number(_)) | None => Err("etcd named no key".into()),
    }
}

pub(crate) async fn on_steadfast(times: usize) -> Result<Vec<Duration>> {
    let cluster = ours::Cluster::start().await?;
    let leader = cluster.leader().ok_or("there is no leader")?;
    let mut clients = Vec::new();
    for other in [1, 2] {
        let member = (leader + other) % 3;
        let node = cluster.node(member);
        let store = cluster.store(member);
        let coordinator = Coordinator::new(node, "locks", store, CoordinatorOptions::default());
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(coordinator.child_spec());
        Supervisor::start(node, "top", spec).await?;
        clients.push(coordinator.session(SessionOptions::ttl(TTL)).await?);
    }
    let latencies = measure(
        times,
        |client| {
            let mutex = Mutex::new(&clients[client], "handover");
            async move { Ok(mutex.lock(LIMIT).await?) }
        },
        |_, held| async move { Ok(held.release().await?) },
    )
    .await;
    cluster.stop().await;
    latencies
}
