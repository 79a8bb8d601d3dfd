//! Unmodified libraries under crashes, partitions and pauses.

mod grpc;
pub(super) mod http;
pub(super) mod redis;
mod sqlite;
mod tls;

use std::time::Duration;

use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::{Test, TestError};
use tokio::time::{sleep, timeout};

use super::{Checked, MILLISECOND, SECOND, seeds, test};

/// The number of requests of a client, which together outlast the faults.
const ROUNDS: u32 = 8;

/// Returns a test of a server and a client with faults during the first second.
fn under_faults(server: Process, client: Process) -> Test {
    let kinds = [FaultKind::Crash, FaultKind::Cut, FaultKind::Pause];
    let swarm = Swarm::of(&kinds).calm(0.0).between(Duration::ZERO, SECOND);
    let test = test().seeds(seeds(4)).duration(60 * SECOND);
    test.swarm(swarm.lengths(10 * MILLISECOND, SECOND))
        .process_host("server", server)
        .process_client("client", client)
}

/// Repeats a request until it has succeeded [`ROUNDS`] times.
async fn repeat(mut request: impl AsyncFnMut(u32) -> Checked) -> Checked {
    for round in 0..ROUNDS {
        loop {
            sleep(100 * MILLISECOND).await;
            let result = timeout(SECOND, request(round)).await;
            match result.unwrap_or_else(|elapsed| Err(TestError::from(elapsed))) {
                Ok(()) => break,
                Err(error) => println!("round {round}: {error}"),
            }
        }
    }
    Ok(())
}

/// Returns a payload. One of them is larger than every buffer on its path.
fn payload(round: u32) -> String {
    format!("round {round} ").repeat(if round == 3 { 30_000 } else { 1 })
}
