//! A closed-loop write workload that counts committed writes.

use std::future::Future;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::Result;

/// The number of clients and the duration of a measurement.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) clients: usize,
    pub(crate) time: Duration,
}

/// The measured results.
#[derive(Clone, Copy)]
pub(crate) struct Figures {
    /// Committed writes a second.
    pub(crate) rate: f64,
    /// Median write latency, in microseconds.
    pub(crate) median_us: f64,
}

impl Figures {
    /// Returns the round with the median rate.
    pub(crate) fn median(mut rounds: Vec<Self>) -> Self {
        rounds.sort_by(|one, other| one.rate.total_cmp(&other.rate));
        rounds.get(rounds.len() / 2).copied().unwrap_or(Self {
            rate: f64::NAN,
            median_us: f64::NAN,
        })
    }
}

/// Returns the key of a write. Each client cycles through 100 keys.
pub(crate) fn key(client: usize, number: usize) -> String {
    format!("client/{client}/{}", number % 100)
}

/// Runs the clients. `writer` creates the write function of one client.
///
/// A tenth of the time is spent on warm-up and is not counted.
pub(crate) async fn drive<W, F>(load: Load, writer: impl Fn(usize) -> W) -> Result<Figures>
where
    W: Fn(String) -> F + Send + 'static,
    F: Future<Output = Result<()>> + Send,
{
    let begin = Instant::now() + load.time / 10;
    let end = begin + load.time;
    let mut clients = JoinSet::new();
    for client in 0..load.clients {
        let write = writer(client);
        clients.spawn(async move {
            let mut times = Vec::new();
            let mut number = 0;
            loop {
                let sent_at = Instant::now();
                if sent_at >= end {
                    return Result::<_>::Ok(times);
                }
                write(key(client, number)).await?;
                number += 1;
                if sent_at >= begin {
                    times.push(sent_at.elapsed());
                }
            }
        });
    }
    let mut times = Vec::new();
    while let Some(client) = clients.join_next().await {
        times.extend(client??);
    }
    if times.is_empty() {
        return Err("nothing was written".into());
    }
    times.sort();
    Ok(Figures {
        rate: times.len() as f64 / load.time.as_secs_f64(),
        median_us: times[times.len() / 2].as_secs_f64() * 1e6,
    })
}

/// Sleeps between polls.
#[expect(clippy::disallowed_methods, reason = "the benchmark runs in real time")]
pub(crate) async fn sleep(time: Duration) {
    tokio::time::sleep(time).await;
}
