//! One actor on another node, called at a multiple of its capacity with a timeout of one second.

use std::path::Path;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use steadfast::prelude::*;
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use super::{LIMIT, Nodes, resident};

const TIMEOUT: Duration = Duration::from_secs(1);
const LENGTH: Duration = Duration::from_secs(10);
const CAPACITY_CALLS: u32 = 500;

/// Takes about 4 ms for each call.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Worker;

impl Actor for Worker {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): (), context: &mut ActorContext<Self>) -> ActorResult {
        context.sleep(Duration::from_millis(4)).await;
        Ok(())
    }
}

impl ClusterActor for Worker {
    const NAME: &str = "workers";
}

/// Makes calls at an interval without waiting for replies, and returns the number that succeed.
async fn load(worker: &ActorRef<Worker>, calls: u32, interval: Duration) -> usize {
    let start = Instant::now();
    let mut pending = JoinSet::new();
    for number in 0..calls {
        sleep_until((start + interval * number).into()).await;
        let worker = worker.clone();
        pending.spawn(async move { worker.call(()).await.is_ok() });
    }
    let results = pending.join_all().await;
    results.into_iter().filter(|is_ok| *is_ok).count()
}

async fn latency(worker: &ActorRef<Worker>) -> Duration {
    let start = Instant::now();
    worker.call(()).await.unwrap();
    start.elapsed()
}

pub(crate) async fn run(data: &Path) {
    let nodes = Nodes::new::<3>(Some(data));
    let [host, _third] = [2, 3].map(|id| nodes.spawn(id));
    let system = nodes.builder(1).start().await.unwrap();
    let worker = system.actor::<Worker>("hot").unwrap();
    latency(&worker).await;
    let cluster = system.cluster().unwrap();
    // Node 2 must have become a host.
    sleep(TIMEOUT * 2).await;
    let moved = cluster.move_child(Worker::NAME, "hot", NodeId(2), LIMIT);
    moved.await.unwrap();
    latency(&worker).await;

    let start = Instant::now();
    load(&worker, CAPACITY_CALLS, Duration::ZERO).await;
    let pace = start.elapsed() / CAPACITY_CALLS;
    let usual = latency(&worker).await;
    println!(
        "overload: capacity {:.0} calls/s, latency {usual:.1?}",
        pace.as_secs_f64().recip()
    );
    for factor in [1, 3, 10] {
        let calls = LENGTH.div_duration_f64(pace) as u32 * factor;
        let start = Instant::now();
        let replied = load(&worker.within(TIMEOUT), calls, pace / factor).await;
        let elapsed = start.elapsed();
        println!(
            "overload: {factor}x: {:.0}% of capacity; idle after {:.1?}, then latency {:.1?}; \
             host {}",
            100.0 * replied as f64 / elapsed.div_duration_f64(pace),
            elapsed.saturating_sub(LENGTH),
            latency(&worker).await,
            resident(host.0.id()),
        );
    }
}
