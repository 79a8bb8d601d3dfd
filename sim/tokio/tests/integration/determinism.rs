//! A plain program under all faults behaves identically wherever its seed is run.

#![expect(
    clippy::disallowed_methods,
    reason = "these are programs under test, written as people write them"
)]

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::{SEED_VARIABLE, Test, test};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::{interval, sleep, timeout};

use crate::hosts::{assert_contains, node, report};

type Counts = Arc<Mutex<HashMap<String, u64>>>;

/// Counts the words it receives and records all counts at every tick.
async fn server() -> io::Result<()> {
    let counts = Counts::default();
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    let mut ticks = interval(Duration::from_millis(300));
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let (stream, _) = accepted?;
                drop(tokio::spawn(serve(stream, counts.clone())));
            }
            _ = ticks.tick() => {
                // In the map's iteration order, which differs between processes.
                let all: Vec<_> = counts.lock().await.keys().cloned().collect();
                node().note(format!("counts {}", all.join(" ")));
            }
        }
    }
}

async fn serve(stream: TcpStream, counts: Counts) {
    let (read, mut write) = stream.into_split();
    let mut lines = BufReader::new(read).lines();
    while let Ok(Some(word)) = lines.next_line().await {
        let count = {
            let mut counts = counts.lock().await;
            let count = counts.entry(word).or_default();
            *count += 1;
            *count
        };
        let response = format!("{count}\n");
        if write.write_all(response.as_bytes()).await.is_err() {
            return;
        }
    }
}

/// Sends requests repeatedly, regardless of their outcome.
async fn client(name: &'static str) {
    for number in 0..25 {
        let request = async {
            let mut stream = TcpStream::connect("server:7000").await?;
            let word = format!("{name}{}\n", number % 5);
            stream.write_all(word.as_bytes()).await?;
            let mut response = String::new();
            BufReader::new(stream).read_line(&mut response).await?;
            io::Result::Ok(response)
        };
        let response = timeout(Duration::from_millis(500), request).await;
        node().note(format!("{name} {number}: {response:?}"));
        sleep(Duration::from_millis(100)).await;
    }
}

fn program(seeds: std::ops::Range<u64>) -> Test {
    test("counts")
        .seeds(seeds)
        .duration(Duration::from_secs(30))
        .swarm(
            Swarm::of(FaultKind::MESSAGES)
                .and(FaultKind::NODES)
                .and(FaultKind::CLOCKS)
                .and(FaultKind::DISKS)
                .between(Duration::ZERO, Duration::from_secs(4)),
        )
        .host("server", server)
        .host("other", || client("other"))
        .client("one", || client("one"))
        .client("two", || client("two"))
}

fn seeds() -> std::ops::Range<u64> {
    steadfast::__private::seeds_or(0..12)
}

#[test]
fn digest_is_independent_of_batching_and_process() {
    let batch = program(seeds()).jobs(2).digests(|_world| async { Ok(()) });
    let one_by_one = program(seeds()).jobs(1).digests(|_world| async { Ok(()) });
    assert_eq!(batch, one_by_one);
    for (seed, digest) in seeds().zip(&batch).step_by(3) {
        let alone = program(seed..seed + 1).digests(|_world| async { Ok(()) });
        assert_eq!(alone, [*digest], "seed {seed} alone");
    }
    let different: std::collections::BTreeSet<_> = batch.iter().collect();
    assert_eq!(different.len(), batch.len(), "seeds do different things");
}

#[test]
fn program_passes_the_determinism_check() {
    assert!(std::env::var(SEED_VARIABLE).is_err(), "all seeds are run");
    program(seeds()).check_determinism().run_programs();
}

#[test]
fn payloads_of_clients_and_within_a_host_are_compared() {
    async fn send_process_id(to: &str) -> io::Result<()> {
        sleep(Duration::from_millis(10)).await;
        let id = format!("{:012}", std::process::id());
        TcpStream::connect(to).await?.write_all(id.as_bytes()).await
    }
    async fn listen() -> io::Result<()> {
        let _listener = TcpListener::bind("0.0.0.0:7000").await?;
        std::future::pending().await
    }
    let from_client = |test: Test| test.client("client", || send_process_id("server:7000"));
    let within_host = |test: Test| {
        test.host("local", || async {
            let _listener = TcpListener::bind("127.0.0.1:1").await?;
            send_process_id("127.0.0.1:1").await
        })
    };
    type Setup = fn(Test) -> Test;
    let cases: [(Setup, &str); 2] = [
        (from_client, "workload sent 12 bytes to n1:7000"),
        (within_host, "n2 sent 12 bytes to n2:1"),
    ];
    for (add_sender, expected) in cases {
        let test = || {
            add_sender(
                test("payloads")
                    .no_faults()
                    .seeds(0..1)
                    .host("server", listen),
            )
        };
        let report = report(test().check_determinism());
        assert_contains(&report, &["not deterministic"]);
        assert_eq!(report.matches(expected).count(), 2, "{report}");
        assert!(!test().event_log(0).contains(expected));
    }
}
