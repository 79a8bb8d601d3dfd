//! Streams: the same server and clients over the simulated sockets of `steadfast-tokio`,
//! madsim and turmoil.

#![expect(
    clippy::disallowed_methods,
    reason = "the other simulators are used through their own APIs"
)]

use std::hint::black_box;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use steadfast::process::ProcessSpec;
use steadfast::runtime::{Identity as _, NodeId};
use steadfast_sim::trace::Capture;
use steadfast_sim::{Outcome, ScenarioBuilder, run_plan};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::load::{DELAY_MAX, DELAY_MIN, PORT};
use crate::meter::{Spread, cpu_time, on_thread};

/// A closed-loop workload: each client waits for a response before its next request.
#[derive(Debug, Clone, Copy)]
struct Load {
    name: &'static str,
    clients: u64,
    requests: u64,
    request_len: usize,
    response_len: usize,
}

const LOADS: [Load; 2] = [
    Load {
        name: "echo: 1 client, 3000 times 64 bytes",
        clients: 1,
        requests: 3_000,
        request_len: 64,
        response_len: 64,
    },
    Load {
        name: "requests: 20 clients, 300 times 200 bytes, answered by 2000",
        clients: 20,
        requests: 300,
        request_len: 200,
        response_len: 2_000,
    },
];

/// Timeout for a run, in simulated time.
const LIMIT: Duration = Duration::from_secs(60);

/// Defines a server that responds to each request and a client that counts responses.
macro_rules! program {
    ($module:ident, $listener:ty, $stream:ty, $spawn:path) => {
        mod $module {
            use super::*;

            pub(super) async fn serve(load: Load) -> io::Result<()> {
                let any = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
                let listener = <$listener>::bind(SocketAddr::new(any, PORT)).await?;
                loop {
                    let (stream, _) = listener.accept().await?;
                    // Dropping the handle detaches the task.
                    drop($spawn(respond(stream, load)));
                }
            }

            async fn respond(mut stream: $stream, load: Load) -> io::Result<()> {
                let mut request = vec![0; load.request_len];
                let response = vec![7; load.response_len];
                loop {
                    stream.read_exact(&mut request).await?;
                    stream.write_all(&response).await?;
                    stream.flush().await?;
                }
            }

            pub(super) async fn run_client(server: SocketAddr, load: Load) -> io::Result<u64> {
                let mut stream = <$stream>::connect(server).await?;
                let request = vec![7; load.request_len];
                let mut response = vec![0; load.response_len];
                for _ in 0..load.requests {
                    stream.write_all(&request).await?;
                    stream.flush().await?;
                    stream.read_exact(&mut response).await?;
                }
                Ok(load.requests)
            }
        }
    };
}

program!(
    ours,
    steadfast_tokio::net::TcpListener,
    steadfast_tokio::net::TcpStream,
    steadfast_tokio::spawn
);
program!(
    over_madsim,
    madsim::net::TcpListener,
    madsim::net::TcpStream,
    madsim::task::spawn
);
program!(
    over_turmoil,
    turmoil::net::TcpListener,
    turmoil::net::TcpStream,
    tokio::spawn
);

fn address(node: u64) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, node as u8)), PORT)
}

/// Node 1 serves; each other node is a client. Trace, digest and checks are on.
fn run_ours(seed: u64, load: Load) -> u64 {
    let completed = Arc::new(AtomicU64::new(0));
    let counted = completed.clone();
    let scenario =
        ScenarioBuilder::new("streams", "clients send requests to a server over streams")
            .plan(move |plan| {
                plan.topology.nodes = 1 + load.clients as u32;
                plan.topology.delay_min = DELAY_MIN;
                plan.topology.delay_max = DELAY_MAX;
                plan.limits.safety = LIMIT;
            })
            .boot(move |node, _| {
                let counted = counted.clone();
                async move {
                    if node.runtime().node() == NodeId(1) {
                        node.start(ProcessSpec::new("server"), move |_| async move {
                            ours::serve(load).await.map_err(|error| error.to_string())
                        })?;
                    } else {
                        node.start(ProcessSpec::new("client"), move |_| async move {
                            let server = steadfast_sim::sockets::address(NodeId(1));
                            let responses =
                                ours::run_client(SocketAddr::new(server, PORT), load).await;
                            let responses = responses.map_err(|error| error.to_string())?;
                            counted.fetch_add(responses, Ordering::Relaxed);
                            Ok::<(), String>(())
                        })?;
                    }
                    Ok(())
                }
            })
            .drive(move |world| {
                let completed = completed.clone();
                async move {
                    while completed.load(Ordering::Relaxed) < load.clients * load.requests {
                        world.sleep(Duration::from_millis(10)).await;
                    }
                    Ok(())
                }
            })
            .drive_must_end(true)
            .ends_with_drive(true)
            .build();
    let run = run_plan(&*scenario, &scenario.plan(seed), Capture::Nothing);
    assert_eq!(run.report.outcome, Outcome::Passed, "{:?}", run.report);
    load.clients * load.requests
}

fn run_madsim(seed: u64, load: Load) -> u64 {
    let mut config = madsim::Config::default();
    config.net.send_latency = DELAY_MIN..DELAY_MAX;
    let runtime = madsim::runtime::Runtime::with_seed_and_config(seed, config);
    runtime.block_on(async move {
        let handle = madsim::runtime::Handle::current();
        let node = |number| handle.create_node().ip(address(number).ip()).build();
        let server = node(1);
        drop(server.spawn(over_madsim::serve(load)));
        // Let the server bind before the clients connect.
        madsim::time::sleep(Duration::from_millis(1)).await;
        let clients: Vec<_> = (0..load.clients)
            .map(|client| node(client + 2).spawn(over_madsim::run_client(address(1), load)))
            .collect();
        let mut completed = 0;
        for client in clients {
            let responses = client.await.expect("no client fails");
            completed += responses.expect("the server responds");
        }
        handle.kill(server.id());
        madsim::time::sleep(Duration::from_millis(1)).await;
        completed
    })
}

fn run_turmoil(seed: u64, load: Load) -> u64 {
    let mut simulation = turmoil::Builder::new()
        .rng_seed(seed)
        .simulation_duration(LIMIT)
        .min_message_latency(DELAY_MIN)
        .max_message_latency(DELAY_MAX)
        .build();
    simulation.host("server", move || async move {
        Ok(over_turmoil::serve(load).await?)
    });
    let completed = Arc::new(AtomicU64::new(0));
    for client in 0..load.clients {
        let completed = completed.clone();
        simulation.client(format!("client-{client}"), async move {
            let server = SocketAddr::new(turmoil::lookup("server"), PORT);
            let responses = over_turmoil::run_client(server, load).await?;
            completed.fetch_add(responses, Ordering::Relaxed);
            Ok(())
        });
    }
    simulation.run().expect("no client fails");
    completed.load(Ordering::Relaxed)
}

/// A simulator under test: its name, run function and seeds per measurement.
type Contender = (&'static str, fn(u64, Load) -> u64, u64);

const CONTENDERS: [Contender; 3] = [
    ("steadfast-tokio, digest and checks on", run_ours, 3),
    ("madsim 0.2.34, its own streams", run_madsim, 3),
    ("turmoil 0.7, tick of 1 ms", run_turmoil, 1),
];

/// Measures all contenders in turns, and prints a table for each load.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) fn compare(rounds: u64) {
    for load in LOADS {
        let mut rates = CONTENDERS.map(|_| Vec::new());
        for round in 0..rounds {
            for (contender, rates) in CONTENDERS.iter().zip(&mut rates) {
                rates.push(measure(contender, round, load));
            }
        }
        let spreads = rates.map(Spread::from_measurements);
        println!(
            "Streams, {}; a fresh thread per seed, {rounds} rounds; answers per second of \
             processor time",
            load.name
        );
        println!(
            "{:<40} {:>10} {:>10} {:>10} {:>9}",
            "", "min", "median", "max", "ours"
        );
        for ((name, ..), spread) in CONTENDERS.iter().zip(spreads) {
            println!(
                "{name:<40} {:>10.0} {:>10.0} {:>10.0} {:>7.2} x",
                spread.min,
                spread.median,
                spread.max,
                spreads[0].median / spread.median
            );
        }
    }
}

/// Returns responses per second of CPU time.
fn measure((name, run, seeds): &Contender, round: u64, load: Load) -> f64 {
    let first = round * seeds;
    let mut completed = 0;
    let time = cpu_time(|| {
        for seed in first..first + seeds {
            completed += on_thread(|| run(black_box(seed), load));
        }
    });
    assert_eq!(completed, load.clients * load.requests * seeds, "{name}");
    completed as f64 / time.as_secs_f64()
}
