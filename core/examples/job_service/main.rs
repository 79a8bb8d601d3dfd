//! A three-node job service. An elected leader assigns jobs, each node runs its own jobs,
//! a lock serializes their writes to a shared file, and cluster actors count them.
//!
//! `core/examples/job_service/start.sh` starts all three nodes. If one is killed, its name
//! is unregistered, its leadership and actors pass to other nodes, and those keep running.
//!
//! The arguments are a configuration file and a node ID. The service logs to standard error. It has
//! no code for administration, which `steadfastctl` provides.

#![allow(clippy::print_stdout, reason = "examples print what happens")]

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use steadfast::coordination::Election;
use steadfast::store::{KeyRange, Operation, Read};
use steadfast::{Context, System, SystemConfig};
use tokio::fs::{self, OpenOptions};
use tokio::io::AsyncWriteExt as _;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

type Failure = Box<dyn Error + Send + Sync>;

/// The configuration file. Steadfast's settings are one section of it.
#[derive(Deserialize)]
struct Config {
    journal: PathBuf,
    /// Node N keeps its data in the subdirectory `N`, and serves `steadfastctl` at `N.sock`.
    data: PathBuf,
    /// The base port of the status pages. Node N listens on this port plus N.
    status_port: Option<u32>,
    node: SystemConfig,
}

const MINUTE: Duration = Duration::from_secs(60);

/// Counts the finished jobs of one worker.
#[derive(Default, Serialize, Deserialize)]
struct Tally(u64);

impl Actor for Tally {
    type Message = u64;
    type Reply = u64;

    async fn handle(&mut self, jobs: u64, _: &mut ActorContext<Self>) -> ActorResult<u64> {
        self.0 += jobs;
        Ok(self.0)
    }
}

impl ClusterActor for Tally {
    const NAME: &str = "tally";
}

/// Assigns jobs while this node is the leader.
async fn schedule(context: Context) -> Result<(), Failure> {
    let system = context.system()?;
    let session = system.session().await?;
    let node = system.config().id;
    let leadership = Election::new(&session, "scheduler")
        .campaign(node.to_string(), Duration::MAX)
        .await?;
    println!("{node} hands out the jobs");
    for number in 0.. {
        for worker in system.registry()?.names("workers")? {
            // The transaction is fenced: it fails once a later leader has a higher term.
            let job = Operation::put(
                format!("jobs/{worker}/{}-{number}", leadership.term().get()),
                "",
            );
            leadership.transact([job]).await?;
        }
        context.sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

/// Runs this node's jobs and records each in the journal.
async fn work(context: Context, journal: PathBuf) -> Result<(), Failure> {
    let system = context.system()?;
    let name = format!("worker-{}", system.config().id.0);
    context.register("workers", name.clone()).await?;

    let store = system.store()?;
    let jobs = KeyRange::prefix(format!("jobs/{name}/"));
    let mut changes = store.watch(jobs.clone()).await?;
    loop {
        for job in store.read(Read::new(jobs.clone())).await?.entries {
            let line = String::from_utf8_lossy(job.key.as_bytes()).into_owned();
            let guard = system.lock("journal", MINUTE).await?;
            append(&journal, &line).await?;
            guard.release().await?;
            store.delete(KeyRange::key(job.key)).await?;
            let total = system.actor::<Tally>(name.as_str())?.call(1).await?;
            println!("done: {line}, {total} in total");
        }
        changes.next().await?;
    }
}

async fn append(journal: &Path, line: &str) -> Result<(), std::io::Error> {
    let mut options = OpenOptions::new();
    let mut file = options.create(true).append(true).open(journal).await?;
    file.write_all(format!("{line}\n").as_bytes()).await?;
    file.flush().await
}

/// Initializes logging.
fn log() {
    let levels = Targets::new()
        .with_default(LevelFilter::WARN)
        .with_target("steadfast", LevelFilter::INFO);
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    tracing_subscriber::registry()
        .with(lines.with_filter(levels))
        .init();
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    log();
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [file, number] = arguments.as_slice() else {
        return Err("usage: job_service CONFIG NODE".into());
    };
    let Config {
        journal,
        data,
        status_port,
        node,
    } = toml::from_str(&fs::read_to_string(file).await?)?;
    let id: u32 = number.parse()?;
    let mut system = System::from_config(node)
        .id(id)
        .data(data.join(number))
        .control(data.join(format!("{number}.sock")));
    if let Some(port) = status_port {
        system = system.http((port + id).to_string());
    }
    system
        .actors::<Tally>()
        .worker("scheduler", schedule)
        .worker("worker", move |context| work(context, journal.clone()))
        .run()
        .await?;
    println!("node {number} stopped");
    Ok(())
}
