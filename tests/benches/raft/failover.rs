//! Write unavailability after the leader is killed.

use std::future::Future;
use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::load::sleep;
use crate::{Result, etcd, ours};

/// Timeout for one write attempt. It is short so that waiting for the dead leader does not
/// hide the new one.
const ATTEMPT: Duration = Duration::from_millis(50);

/// Timeout for the failover.
const LIMIT: Duration = Duration::from_secs(20);

/// Retries a write until it succeeds. Returns the time elapsed since `start`.
async fn until_written<F>(start: Instant, write: impl Fn() -> F) -> Result<Duration>
where
    F: Future<Output = Result<()>>,
{
    let mut last = String::new();
    while start.elapsed() < LIMIT {
        let until = Instant::now() + ATTEMPT;
        match timeout_at(until, write()).await {
            Ok(Ok(())) => return Ok(start.elapsed()),
            Ok(Err(error)) => {
                last = error.to_string();
                // Back off after an immediate failure.
                sleep(Duration::from_millis(5)).await;
            }
            Err(_) => {}
        }
    }
    Err(format!("nothing was written after the leader had gone: {last}").into())
}

pub(crate) async fn on_etcd(program: &Path) -> Result<Duration> {
    let mut cluster = etcd::Cluster::start(program).await?;
    let leader = cluster.leader().await?;
    let other = cluster.channel((leader + 1) % 3).await?;
    etcd::write(&other, "before").await?;
    let start = Instant::now();
    cluster.kill(leader)?;
    until_written(start, || etcd::write(&other, "after")).await
}

pub(crate) async fn on_steadfast() -> Result<Duration> {
    let cluster = ours::Cluster::start().await?;
    let leader = cluster.leader().ok_or("there is no leader")?;
    let other = cluster.store((leader + 1) % 3);
    ours::write(&other, "before").await?;
    let start = Instant::now();
    cluster.kill(leader).await;
    let latency = until_written(start, || ours::write(&other, "after")).await;
    cluster.stop().await;
    latency
}
