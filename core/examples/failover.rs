//! Six counters on three nodes, each node an operating-system process. The first node kills
//! the busiest other one, and its counters restart on the remaining two.
//!
//! `cargo run -p steadfast --features raft --example failover`

#![allow(clippy::print_stdout, reason = "examples print what happens")]

use std::error::Error;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::cluster::{Child, ChildType, Cluster, Message};
use steadfast::process::Reply;
use steadfast::runtime::NodeId;
use steadfast::{Context, SecretSource, System, SystemConfig, SystemError};

type Failure = Box<dyn Error + Send + Sync>;

const NAMES: [&str; 6] = ["ant", "bee", "cat", "dog", "eel", "fox"];
const LIMIT: Duration = Duration::from_secs(30);

/// Increments a counter, which replies with its node and its count.
#[derive(Serialize, Deserialize)]
struct Increment(Reply<(NodeId, u64)>);

impl Message for Increment {
    const NAME: &str = "increment";
}

async fn counter(context: Context, mut child: Child<Increment, u64>) -> Result<u64, Failure> {
    while let Some(Increment(reply)) = child.mailbox.receive().await {
        child.state += 1;
        reply.answer((context.id().node, child.state));
    }
    Ok(child.state)
}

/// Starts a node. `peers` contains three addresses, separated by commas.
async fn start(id: u32, peers: &str, data: &Path) -> Result<System, SystemError> {
    let mut config = SystemConfig::default();
    // A killed node's children restart after this time.
    config.session_ttl = Duration::from_secs(2);
    config.stop_limit = Duration::from_secs(2);
    System::from_config(config)
        .id(id)
        .peers((1..).zip(peers.split(',')))
        .secret(SecretSource::file(data.join("secret")))
        .data(data.join(id.to_string()))
        .child_type(ChildType::new("counters", counter))
        .start()
        .await
}

/// Calls each counter, prints the replies, and returns the counters' nodes.
async fn increment_all(cluster: &Cluster) -> Vec<NodeId> {
    let mut nodes = Vec::new();
    for name in NAMES {
        let address = cluster.address("counters", name);
        match address.call(LIMIT, Increment).await {
            Ok((node, count)) => {
                print!("{name} = {count} on {node}   ");
                nodes.push(node);
            }
            Err(error) => print!("{name}: {error}   "),
        }
    }
    println!();
    nodes
}

async fn demonstrate() -> Result<(), Failure> {
    let data = tempfile::tempdir()?;
    // A real cluster takes its secret from `steadfastctl secret`.
    let mut secret = [0_u8; 32];
    getrandom::fill(&mut secret)?;
    let secret = secret.map(|byte| format!("{byte:02x}")).concat();
    std::fs::write(data.path().join("secret"), secret)?;
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0"));
    let addresses = listeners.map(|listener| Ok(listener?.local_addr()?.to_string()));
    let peers = addresses
        .into_iter()
        .collect::<Result<Vec<_>, Failure>>()?
        .join(",");
    let mut others = Vec::new();
    for id in [2, 3] {
        let mut command = Command::new(std::env::current_exe()?);
        command.args([&id.to_string(), &peers]).arg(data.path());
        others.push((NodeId(id), command.stdin(Stdio::piped()).spawn()?));
    }
    let system = start(1, &peers, data.path()).await?;
    // Children are placed on the nodes that are up at the time.
    system.sleep(Duration::from_secs(1)).await;
    let cluster = system.cluster()?;
    for name in NAMES {
        cluster.start_child("counters", name, LIMIT, 0_u64).await?;
    }
    increment_all(cluster).await;
    let nodes = increment_all(cluster).await;
    others.sort_by_key(|(id, _)| nodes.iter().filter(|node| *node == id).count());
    let (victim, process) = &mut others[1];
    println!("killing {victim}; its counters restart from their stored state");
    process.kill()?;
    process.wait()?;
    // A call that was already in flight fails with an unknown outcome.
    while increment_all(cluster).await.len() < NAMES.len() {}
    println!("all counters run on the remaining nodes");
    system.stop().await?;
    let (_, survivor) = &mut others[0];
    survivor.wait()?;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [id, peers, data] = &arguments[..] else {
        return demonstrate().await;
    };
    let _system = start(id.parse()?, peers, data.as_ref()).await?;
    // The first node closes this node's standard input when it is done.
    std::io::stdin().read_line(&mut String::new())?;
    Ok(())
}
