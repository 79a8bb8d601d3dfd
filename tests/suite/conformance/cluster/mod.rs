//! Messages, monitors, tasks and children on simulated nodes. The scenarios
//! `remote_messaging` and `cluster_supervisor` cover random faults.

mod children;
mod messaging;
mod waits;

use std::future::pending;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::SystemBuilder;
use steadfast::cluster::{Cluster, Message, Rejection, RemoteError};
use steadfast::process::{ExitReason, Reply};
use steadfast::runtime::NodeId;
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{Test, TestError, World, test};
use steadfast_tests::seeds;

use super::cluster_moves::CUT;
use super::harness::SECOND;

const LIMIT: Duration = Duration::from_secs(5);
/// A timeout for calls that wait for a fault to be detected.
const LONG_TIMEOUT: Duration = Duration::from_secs(10);
/// The start of the partition or the disk stall, in tests that have one.
const FAULT_START: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
enum Request {
    Add(String),
    Count(Reply<usize>),
    /// Replies with a text of this length.
    Text(usize, Reply<String>),
    Ignore(Reply<()>),
    Hang,
    Fail,
}

impl Message for Request {
    const NAME: &str = "request";
}

async fn handle(request: Request, count: &mut usize) -> Result<(), ExitReason> {
    match request {
        Request::Add(_) => *count += 1,
        Request::Count(reply) => reply.answer(*count),
        Request::Text(len, reply) => reply.answer(" ".repeat(len)),
        Request::Ignore(reply) => drop(reply),
        Request::Hang => pending().await,
        Request::Fail => return Err("requested failure".into()),
    }
    Ok(())
}

fn three_nodes(name: &'static str, system: fn(SystemBuilder) -> SystemBuilder) -> Test {
    let test = test(name).no_faults().nodes(3).seeds(seeds(0..3));
    test.duration(SECOND * 60).system(system)
}

fn isolate_third(_seed: u64) -> Vec<Episode> {
    let time = FAULT_START..FAULT_START + SECOND * 20;
    vec![Episode::during(CUT, Target::Node(NodeId(3)), time)]
}

/// Returns the first node's handle, once all nodes have found each other.
async fn connected_cluster(world: &World) -> Result<Cluster, TestError> {
    world.sleep(SECOND * 3).await;
    Ok(world.system(NodeId(1)).await.cluster()?.clone())
}

fn rejection<T: std::fmt::Debug>(result: Result<T, RemoteError>) -> Rejection {
    let Err(RemoteError::NotDelivered(cause)) = result else {
        panic!("not a rejection: {result:?}");
    };
    cause
}

fn increment() -> Request {
    increment_with_padding(0)
}

/// Returns a request that adds one to the count, and carries `len` unused bytes.
fn increment_with_padding(len: usize) -> Request {
    Request::Add(" ".repeat(len))
}
