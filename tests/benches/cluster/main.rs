//! Benchmarks of messaging and the cluster supervisor between operating-system processes.
//! `run.sh` runs all of them.
//!
//! | arguments | measures |
//! |---|---|
//! | `loopback` | one-way throughput and call latency between two nodes |
//! | `local` | sends within one node, through each kind of address |
//! | `children COUNT` | a rolling restart and a `SIGKILL` of three nodes with children |
//! | `actors COUNT` | memory, latency, checkpoints, a rolling restart and a join, with actors |
//! | `actor-rates COUNT` | of that, only the actors created and moved per second |
//! | `checkpoints BASELINE` | stored changes and reads per second, against another build of this program |
//! | `overload` | the replies of an actor at 1, 3 and 10 times its capacity |
//! | `flood SECONDS` | memory and elections while a receiver does not read its mailbox |

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark uses real time and threads, and prints its results"
)]

mod actors;
mod checkpoints;
mod children;
mod overload;
mod report;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use steadfast::cluster::{ChildType, Message};
use steadfast::process::{FullPolicy, Reply};
use steadfast::runtime::NodeId;
use steadfast::{
    Context, StartMode, StoreSettings, System, SystemBuilder, SystemConfig, SystemError,
};

use report::Program;

const LIMIT: Duration = Duration::from_secs(60);

#[derive(Serialize, Deserialize)]
enum Request {
    Add(u64),
    Get(Reply<u64>),
    Padding(String),
}

impl Message for Request {
    const NAME: &str = "request";
}

async fn counter(context: Context) -> Result<(), SystemError> {
    let (address, mut mailbox) = context.mailbox(4_096, FullPolicy::Wait);
    let name = format!("counter-{}", context.id().node.0);
    context.serve("names", name, &address).await?;
    let mut count = 0;
    while let Some(request) = mailbox.receive().await {
        match request {
            Request::Add(_) => count += 1,
            Request::Get(reply) => reply.answer(count),
            Request::Padding(_) => {}
        }
    }
    Ok(())
}

/// Serves a mailbox that it never reads.
async fn stopped(context: Context) -> Result<(), SystemError> {
    let (address, _mailbox) = context.mailbox::<Request>(64, FullPolicy::Wait);
    let name = format!("stopped-{}", context.id().node.0);
    context.serve("names", name, &address).await?;
    std::future::pending().await
}

/// The ports of a cluster, and its data directory if it has a store.
struct Nodes {
    ports: String,
    data: Option<PathBuf>,
}

impl Nodes {
    fn new<const N: usize>(data: Option<&Path>) -> Self {
        let ports = report::free_ports::<N>().map(|port| port.to_string());
        Self {
            ports: ports.join(","),
            data: data.map(Path::to_owned),
        }
    }

    fn builder(&self, id: u32) -> SystemBuilder {
        let peers = self
            .ports
            .split(',')
            .map(|port| format!("127.0.0.1:{port}"));
        let mut config = SystemConfig::default();
        config.store = self.data.is_some().then(|| StoreSettings::Raft {
            voters: [1, 2, 3].map(NodeId).into(),
            election: Duration::from_millis(200),
        });
        if id > 3 {
            config.start = StartMode::Join;
        }
        let builder = System::from_config(config).id(id).peers((1..).zip(peers));
        let builder = builder.without_tls().messaging();
        let builder = builder.names("names").replicated_names();
        match &self.data {
            Some(data) => builder.data(data.join(id.to_string())),
            None => builder,
        }
    }

    /// Starts a node in another process.
    fn spawn(&self, id: u32) -> Program {
        let data = self
            .data
            .as_deref()
            .map_or("", |path| path.to_str().unwrap());
        Program::start(&["node", &id.to_string(), &self.ports, data])
    }
}

async fn node(id: u32, nodes: Nodes) {
    let mut builder = nodes.builder(id);
    if let Some(data) = nodes.data {
        let log = children::Log::open(&data);
        let body = move |context, child| children::child(context, child, log.clone());
        builder = builder.child_type(ChildType::new(children::TYPE, body));
        builder = builder.actors::<actors::Account>();
        builder = builder.actors::<checkpoints::Order>();
        builder = builder.actors::<overload::Worker>();
    }
    let builder = builder
        .worker("counter", counter)
        .worker("stopped", stopped);
    let system = builder.start().await.unwrap();
    report::parent_done().await;
    assert!(
        system.stop().await.is_ok(),
        "node {id} did not stop in time"
    );
}

async fn loopback() {
    let nodes = Nodes::new::<2>(None);
    let _server = nodes.spawn(2);
    let system = nodes.builder(1).start().await.unwrap();
    let counter = system.cluster().unwrap().address("names", "counter-2");
    let cast = async |number| counter.cast(LIMIT, Request::Add(number)).await.unwrap();
    let call = async || counter.call(LIMIT, Request::Get).await.unwrap();
    report::measure("steadfast", cast, call).await;
}

async fn local() {
    let builder = System::builder().names("names").messaging();
    let system = builder.worker("counter", counter).start().await.unwrap();
    let named = system.cluster().unwrap().address("names", "counter-1");
    let call = async || named.call(LIMIT, Request::Get).await.unwrap();
    call().await;
    let via = system.registry().unwrap().via("names", "counter-1");
    let address = via.resolve().unwrap();
    let cast = async |number| address.send(Request::Add(number)).await.unwrap();
    report::measure("local Address", cast, &call).await;
    let cast = async |number| via.send_within(LIMIT, Request::Add(number)).await.unwrap();
    report::measure("local Via", cast, &call).await;
    let cast = async |number| named.cast(LIMIT, Request::Add(number)).await.unwrap();
    report::measure("local ClusterAddress", cast, &call).await;
}

/// Returns the resident memory of a process. Needs Linux.
fn resident(process: u32) -> String {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.unwrap().trim().to_owned()
}

/// Returns the CPU time of a process. Needs Linux, which reports it in units of 10 ms.
fn cpu_time(process: u32) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let fields = stat.rsplit_once(") ").unwrap().1.split(' ');
    let ticks = fields
        .skip(11)
        .take(2)
        .map(|field| field.parse::<u64>().unwrap());
    Duration::from_millis(ticks.sum::<u64>() * 10)
}

async fn flood(data: &Path, length: Duration) {
    let nodes = Nodes::new::<3>(Some(data));
    let [receiver, _third] = [2, 3].map(|id| nodes.spawn(id));
    let system = nodes.builder(1).start().await.unwrap();
    let cluster = system.cluster().unwrap();
    let [stopped, counter] = ["stopped-2", "counter-2"].map(|name| cluster.address("names", name));
    counter.call(LIMIT, Request::Get).await.unwrap();
    let term = async || system.status().await.store.unwrap().term;
    let first_term = term().await;
    let mut queued = 0;
    let mut rejected = 0;
    for _ in 0..4 {
        let start = Instant::now();
        let mut slowest = Duration::ZERO;
        while start.elapsed() < length / 4 {
            for _ in 0..1_000 {
                let message = Request::Padding(" ".repeat(1_000));
                match stopped.cast(Duration::ZERO, message).await {
                    Ok(()) => queued += 1,
                    Err(_) => rejected += 1,
                }
                // This keeps the link full as well.
                let message = Request::Padding(" ".repeat(1_000));
                counter.cast(LIMIT, message).await.unwrap();
            }
            let called = Instant::now();
            counter.call(LIMIT, Request::Get).await.unwrap();
            slowest = slowest.max(called.elapsed());
        }
        println!(
            "flood: {queued} queued, {rejected} refused; sender {}, receiver {}; {} elections; \
             slowest call to a neighbour {slowest:.0?}",
            resident(std::process::id()),
            resident(receiver.0.id()),
            term().await - first_term,
        );
    }
}

fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    let data = || tempfile::tempdir().unwrap();
    let runtime = report::runtime();
    match arguments[..] {
        ["loopback"] => runtime.block_on(report::in_task(loopback())),
        ["local"] => runtime.block_on(local()),
        ["children", count] => {
            runtime.block_on(children::run(data().path(), count.parse().unwrap()));
        }
        ["actors", count] => runtime.block_on(actors::run(data().path(), count.parse().unwrap())),
        ["actor-rates", count] => {
            runtime.block_on(actors::run_rates(data().path(), count.parse().unwrap()));
        }
        ["checkpoints", baseline] => checkpoints::compare(Path::new(baseline)),
        ["checkpoint-rounds"] => checkpoints::serve_rounds(&runtime, data().path()),
        ["overload"] => runtime.block_on(overload::run(data().path())),
        ["flood", seconds] => {
            let length = Duration::from_secs(seconds.parse().unwrap());
            runtime.block_on(flood(data().path(), length));
        }
        ["node", id, ports, data] => {
            let nodes = Nodes {
                ports: ports.to_owned(),
                data: (!data.is_empty()).then(|| data.into()),
            };
            runtime.block_on(node(id.parse().unwrap(), nodes));
        }
        _ => println!(
            "usage: cluster loopback | local | children COUNT | actors COUNT | actor-rates COUNT | \
             checkpoints BASELINE | overload | flood SECONDS"
        ),
    }
}
