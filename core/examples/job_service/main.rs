//! A three-node job service. An elected leader assigns jobs, each node runs its own jobs,
//! and a lock serializes their writes to a shared file.
//!
//! `core/examples/job_service/start.sh` starts all three nodes. If one is killed, its name
//! is unregistered, its leadership passes to another node, and the others keep running.
//!
//! | arguments | action |
//! |---|---|
//! | `CONFIG NODE` | starts the node and joins the cluster |
//! | `CONFIG NODE bootstrap` | bootstraps a cluster in this node's empty data directory |
//! | `CONFIG NODE restore BACKUP` | bootstraps a cluster from a backup |
//!
//! A running node accepts the commands `backup FILE` and `remove NODE` on standard input,
//! and logs to standard error.

#![allow(clippy::print_stdout, reason = "examples print what happens")]

use std::error::Error;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use steadfast::coordination::Election;
use steadfast::store::{KeyRange, Operation, Read};
use steadfast::{Context, System, SystemConfig, TlsFiles};
use tokio::sync::{Mutex, mpsc};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

type Failure = Box<dyn Error + Send + Sync>;

/// The configuration file. Steadfast's settings are one section of it.
#[derive(Deserialize)]
struct Config {
    journal: PathBuf,
    data: PathBuf,
    /// The directory to which `steadfast certificates` wrote the node certificates.
    certificates: Option<PathBuf>,
    /// The base port of the status pages. Node N listens on this port plus N.
    status_port: Option<u32>,
    node: SystemConfig,
}

const MINUTE: Duration = Duration::from_secs(60);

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
                format!("jobs/{worker}/{}-{number}", leadership.term().0.0),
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

    let (store, jobs) = (system.store()?, KeyRange::prefix(format!("jobs/{name}/")));
    let mut changes = store.watch(jobs.clone()).await?;
    loop {
        for job in store.read(Read::new(jobs.clone())).await?.entries {
            let line = String::from_utf8_lossy(job.key.as_bytes()).into_owned();
            let guard = system.lock("journal", MINUTE).await?;
            append(&journal, &line)?;
            guard.release().await?;
            store.delete(KeyRange::key(job.key)).await?;
            println!("done: {line}");
        }
        changes.next().await?;
    }
}

fn append(journal: &Path, line: &str) -> Result<(), std::io::Error> {
    let mut file = OpenOptions::new().create(true).append(true).open(journal)?;
    writeln!(file, "{line}")
}

/// Lines read from standard input.
type Lines = Arc<Mutex<mpsc::Receiver<String>>>;

#[expect(
    clippy::disallowed_methods,
    reason = "reading a terminal blocks a thread"
)]
fn read_terminal() -> Lines {
    let (sender, lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines().map_while(Result::ok) {
            if sender.blocking_send(line).is_err() {
                return;
            }
        }
    });
    Arc::new(Mutex::new(lines))
}

/// Executes operator commands.
async fn administer(context: Context, lines: Lines) -> Result<(), Failure> {
    let system = context.system()?;
    while let Some(line) = lines.lock().await.recv().await {
        let words: Vec<_> = line.split_whitespace().collect();
        let done = match words.as_slice() {
            ["backup", file] => system.backup(file).await,
            ["remove", node] => match node.parse() {
                Ok(node) => system.remove_node(node).await,
                Err(_) => continue,
            },
            _ => {
                println!("write `backup FILE` or `remove NODE`");
                continue;
            }
        };
        match done {
            Ok(()) => println!("{line}: done"),
            Err(error) => println!("{line}: {error:?}"),
        }
    }
    // Standard input is closed.
    std::future::pending().await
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
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    let [file, number, command @ ..] = arguments.as_slice() else {
        return Err("usage: job_service CONFIG NODE [bootstrap | restore BACKUP]".into());
    };
    let Config {
        journal,
        data,
        certificates,
        status_port,
        node,
    } = toml::from_str(&fs::read_to_string(file)?)?;
    let id: u32 = number.parse()?;
    let mut system = System::from_config(node).id(id).data(data.join(number));
    if let Some(directory) = certificates {
        let file = |name: &str| directory.join(name);
        let (certificate, key) = (format!("n{number}.pem"), format!("n{number}.key"));
        let files = TlsFiles::new(file("authority.pem"), file(&certificate), file(&key));
        system = system.tls(files);
    }
    if let Some(port) = status_port {
        system = system.http((port + id).to_string());
    }
    let bootstrapped = match command {
        [] => None,
        ["bootstrap"] => Some(system.clone().bootstrap().await?),
        ["restore", backup] => Some(system.clone().restore(backup).await?),
        _ => return Err(format!("unknown command: {}", command.join(" ")).into()),
    };
    if let Some(cluster) = bootstrapped {
        println!("node {number} bootstrapped cluster {cluster}");
        return Ok(());
    }
    let lines = read_terminal();
    system
        .worker("scheduler", schedule)
        .worker("worker", move |context| work(context, journal.clone()))
        .worker("operator", move |context| {
            administer(context, lines.clone())
        })
        .run()
        .await?;
    println!("node {number} stopped");
    Ok(())
}
