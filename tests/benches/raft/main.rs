//! The replicated store against etcd: three nodes each, on loopback, on the same disk,
//! every acknowledged write synced by a majority, all connections over TLS with
//! certificates on both ends, in one run.
//!
//! Prints committed writes per second with 1, 16 and 128 clients, lock handover latency,
//! and write unavailability after the leader is killed. Steadfast's three nodes share this
//! process with their clients. etcd's are separate processes (`/usr/bin/etcd` of Debian's
//! `etcd-server`, or the path after `--etcd`), and its clients call the leader directly
//! with gRPC over HTTP/2. Steadfast is measured twice: at the leader, as an embedded store
//! is used, and at a node that forwards to the leader over the network, like the client of
//! a server.
//!
//! With the argument `names`, it compares the `consistent` registry with the store instead.
//!
//! Without `--bench`, as `cargo test --benches` runs it, everything is done once and
//! quickly, to show that it still works, and etcd is left out if it is not installed.

mod certificates;
mod etcd;
mod failover;
mod grpc;
mod handover;
mod load;
mod names;
mod ours;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use load::{Figures, Load};

type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

/// The heartbeat interval and the election timeout of both systems.
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(50);
pub(crate) const ELECTION: Duration = Duration::from_millis(250);

/// Size of each written value, in bytes.
pub(crate) const VALUE_LEN: usize = 128;

/// Duration and repetition counts of the measurements.
#[derive(Clone, Copy)]
struct Scale {
    time: Duration,
    rounds: usize,
    failovers: usize,
    handovers: usize,
}

const THOROUGH: Scale = Scale {
    time: Duration::from_secs(4),
    rounds: 3,
    failovers: 15,
    handovers: 200,
};

const QUICK: Scale = Scale {
    time: Duration::from_millis(300),
    rounds: 1,
    failovers: 1,
    handovers: 2,
};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let thorough = arguments.iter().any(|argument| argument == "--bench");
    let scale = if thorough { THOROUGH } else { QUICK };
    let given = arguments.iter().position(|argument| argument == "--etcd");
    let given = given.and_then(|at| arguments.get(at + 1));
    let etcd = PathBuf::from(given.map_or("/usr/bin/etcd", String::as_str));
    let etcd = etcd.exists().then_some(etcd);
    let executor = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("the executor starts");
    let result = if arguments.iter().any(|argument| argument == "names") {
        executor.block_on(names::compare(scale))
    } else {
        executor.block_on(compare(etcd, scale))
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(what) => report_failure(&what.to_string()),
    }
}

#[expect(clippy::print_stderr, reason = "the benchmark prints its error")]
fn report_failure(what: &str) -> ExitCode {
    eprintln!("{what}");
    ExitCode::FAILURE
}

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
async fn compare(etcd: Option<PathBuf>, scale: Scale) -> Result<()> {
    if etcd.is_none() {
        println!("etcd is not installed (`apt-get install etcd-server`): ours alone");
    }
    println!(
        "committed writes a second (median of {} rounds):",
        scale.rounds
    );
    println!(
        "{:>7} {:>9} {:>9} {:>9} {:>6} {:>6}   {:>9} {:>9} {:>9}",
        "clients",
        "etcd",
        "leader",
        "forward",
        "ratio",
        "ratio",
        "etcd p50",
        "leader p50",
        "forward p50"
    );
    for clients in [1, 16, 128] {
        let load = Load {
            clients,
            time: scale.time,
        };
        let [mut theirs, mut direct, mut forwarded] = [const { Vec::new() }; 3];
        for _ in 0..scale.rounds {
            if let Some(etcd) = &etcd {
                theirs.push(etcd::writes(etcd, load).await?);
            }
            let [at_leader, at_follower] = ours::writes(load).await?;
            direct.push(at_leader);
            forwarded.push(at_follower);
        }
        let [theirs, direct, forwarded] = [theirs, direct, forwarded].map(Figures::median);
        println!(
            "{clients:>7} {:>9.0} {:>9.0} {:>9.0} {:>6.2} {:>6.2}   {:>7.0}us {:>7.0}us {:>7.0}us",
            theirs.rate,
            direct.rate,
            forwarded.rate,
            direct.rate / theirs.rate,
            forwarded.rate / theirs.rate,
            theirs.median_us,
            direct.median_us,
            forwarded.median_us,
        );
    }
    let theirs = match &etcd {
        Some(etcd) => handover::on_etcd(etcd, scale.handovers).await?,
        None => Vec::new(),
    };
    let ours = handover::on_steadfast(scale.handovers).await?;
    print_medians(
        "from the release of a lock to its next holder",
        theirs,
        ours,
    );
    let mut theirs = Vec::new();
    let mut ours = Vec::new();
    for _ in 0..scale.failovers {
        if let Some(etcd) = &etcd {
            theirs.push(failover::on_etcd(etcd).await?);
        }
        ours.push(failover::on_steadfast().await?);
    }
    print_medians("without a leader after it was killed", theirs, ours);
    Ok(())
}

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn print_medians(what: &str, theirs: Vec<Duration>, ours: Vec<Duration>) {
    let count = ours.len();
    let [theirs, ours] = [theirs, ours].map(|mut times| {
        times.sort();
        times.get(times.len() / 2).copied().unwrap_or_default()
    });
    println!(
        "{what} (median of {count}): etcd {theirs:?}, ours {ours:?}, ratio {:.2}",
        theirs.as_secs_f64() / ours.as_secs_f64(),
    );
}
