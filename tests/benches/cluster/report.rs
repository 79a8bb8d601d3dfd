//! The loopback workload and its report, shared by both libraries' programs.

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The number of one-way messages in a round.
pub(crate) const MESSAGES: u64 = 300_000;
pub(crate) const ROUNDS: usize = 5;
/// The number of sequential calls.
pub(crate) const CALLS: usize = 10_000;

/// Another instance of this program, which is killed on drop.
pub(crate) struct Program(pub(crate) Child);

impl Program {
    pub(crate) fn start(arguments: &[&str]) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(arguments).stdin(Stdio::piped());
        Self(command.spawn().unwrap())
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // It may have exited already.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Completes when the parent closes this program's standard input, or exits.
pub(crate) async fn parent_done() {
    let read = || std::io::stdin().lines().count();
    tokio::task::spawn_blocking(read).await.unwrap();
}

pub(crate) fn free_ports<const N: usize>() -> [u16; N] {
    let listeners = [(); N].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    listeners.map(|listener| listener.local_addr().unwrap().port())
}

pub(crate) fn runtime() -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(2).enable_all().build().unwrap()
}

/// Runs the caller as a task. On the main thread, each call would cost two thread wake-ups
/// that a library on the same executor does not otherwise need.
pub(crate) async fn in_task(caller: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(caller).await.unwrap();
}

/// Measures a receiver that counts the messages of `cast` and returns its count to `call`.
pub(crate) async fn measure<A, B>(library: &str, cast: impl Fn(u64) -> A, call: impl Fn() -> B)
where
    A: Future<Output = ()>,
    B: Future<Output = u64>,
{
    let mut rates = Vec::new();
    for _ in 0..ROUNDS {
        let before = call().await;
        let start = Instant::now();
        for number in 0..MESSAGES {
            cast(number).await;
        }
        assert_eq!(call().await, before + MESSAGES, "messages were lost");
        rates.push(MESSAGES as f64 / start.elapsed().as_secs_f64());
    }
    rates.sort_by(f64::total_cmp);
    let mut latencies: Vec<Duration> = Vec::new();
    for _ in 0..CALLS {
        let start = Instant::now();
        call().await;
        latencies.push(start.elapsed());
    }
    latencies.sort();
    println!(
        "{library}: {:.0} one-way messages/s (median of {ROUNDS}); call p50 {:.0?}, p99 {:.0?}",
        rates[ROUNDS / 2],
        latencies[CALLS / 2],
        latencies[CALLS * 99 / 100],
    );
}
