//! Children on three nodes, through a rolling restart and a `SIGKILL`. This process is a
//! fourth node, which neither votes nor runs children.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use steadfast::cluster::{Child, ChildLocation, Cluster};
use steadfast::runtime::NodeId;
use steadfast::{Context, SystemError};
use tokio::task::JoinSet;

use super::report::Program;
use super::{LIMIT, Nodes, Request};

pub(crate) const TYPE: &str = "counters";
const CALLERS: usize = 32;

/// A file to which all nodes append the starts and ends of instances.
#[derive(Clone)]
pub(crate) struct Log(Arc<File>);

impl Log {
    pub(crate) fn open(data: &Path) -> Self {
        let mut options = OpenOptions::new();
        let file = options.create(true).append(true).open(data.join("log"));
        Self(Arc::new(file.unwrap()))
    }

    fn write(&self, event: &str, node: NodeId, name: &str) {
        let line = format!("{event} {} {name}\n", node.0);
        (&*self.0).write_all(line.as_bytes()).unwrap();
    }
}

/// Logs the end of an instance, however it ends.
struct LogExit {
    log: Log,
    node: NodeId,
    name: String,
}

impl Drop for LogExit {
    fn drop(&mut self) {
        self.log.write("end", self.node, &self.name);
    }
}

pub(crate) async fn child(
    context: Context,
    mut child: Child<Request, u64>,
    log: Log,
) -> Result<u64, SystemError> {
    log.write("start", context.id().node, &child.name);
    let _guard = LogExit {
        log,
        node: context.id().node,
        name: child.name.to_string(),
    };
    while let Some(request) = child.mailbox.receive().await {
        if let Request::Get(reply) = request {
            child.state += 1;
            reply.answer(child.state);
        }
    }
    Ok(child.state)
}

/// Returns the number of running children, and the number of starts that overlapped with
/// another instance.
fn audit(data: &Path) -> (usize, usize) {
    let log = std::fs::read_to_string(data.join("log")).unwrap();
    let mut running = BTreeMap::new();
    let mut duplicates = 0;
    for line in log.lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["start", node, name] => {
                duplicates += usize::from(running.insert(name, node).is_some());
            }
            ["end", _, name] => drop(running.remove(name)),
            ["killed", node, _] => running.retain(|_, host| *host != node),
            _ => panic!("invalid line: {line}"),
        }
    }
    (running.len(), duplicates)
}

#[derive(Debug, Default)]
struct Calls {
    total: u64,
    failed: u64,
    /// Replies that show that a child lost its state.
    reset: u64,
    longest: Duration,
}

/// Calls all children in turn until `is_done` is set, and at least once.
async fn call_all(cluster: Cluster, count: usize, is_done: Arc<AtomicBool>) -> Calls {
    let mut callers = JoinSet::new();
    for caller in 0..CALLERS {
        let cluster = cluster.clone();
        let is_done = is_done.clone();
        callers.spawn(async move {
            let mut calls = Calls::default();
            let mut last = BTreeMap::new();
            let names = || (caller..count).step_by(CALLERS);
            let more = names()
                .cycle()
                .take_while(|_| !is_done.load(Ordering::Relaxed));
            for name in names().chain(more) {
                let child = cluster.address(TYPE, name.to_string());
                let start = Instant::now();
                match child.call(LIMIT, Request::Get).await {
                    Ok(state) => calls.reset += u64::from(last.insert(name, state) >= Some(state)),
                    Err(_) => calls.failed += 1,
                }
                calls.total += 1;
                calls.longest = calls.longest.max(start.elapsed());
            }
            calls
        });
    }
    let all = callers.join_all().await.into_iter();
    all.fold(Calls::default(), |sum, calls| Calls {
        total: sum.total + calls.total,
        failed: sum.failed + calls.failed,
        reset: sum.reset + calls.reset,
        longest: sum.longest.max(calls.longest),
    })
}

pub(crate) fn placement(cluster: &Cluster) -> BTreeMap<NodeId, usize> {
    let mut counts = BTreeMap::new();
    for child in cluster.children() {
        if let ChildLocation::Node(node) = child.location {
            *counts.entry(node).or_default() += 1;
        }
    }
    counts
}

/// Waits until a node's application runs, and its host has had time to join.
pub(crate) async fn await_node(cluster: &Cluster, id: u32) {
    let counter = cluster.address("names", format!("counter-{id}"));
    while counter.call(LIMIT, Request::Get).await.is_err() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
}

/// Stops each node gracefully and starts it again, one after the other.
pub(crate) async fn restart_all(nodes: &Nodes, cluster: &Cluster, programs: &mut [Program]) {
    let mut moved = 0;
    let mut stopping = Duration::ZERO;
    for (id, program) in (1..).zip(programs) {
        let count = placement(cluster).remove(&NodeId(id)).unwrap_or(0);
        let start = Instant::now();
        drop(program.0.stdin.take());
        while program.0.try_wait().unwrap().is_none() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let stopped = start.elapsed();
        *program = nodes.spawn(id);
        await_node(cluster, id).await;
        let started = start.elapsed() - stopped;
        println!("  node {id} with {count} stopped in {stopped:.1?} and started in {started:.1?}");
        moved += count;
        stopping += stopped;
    }
    let rate = moved as f64 / stopping.as_secs_f64();
    println!("moved per second of a stop: {rate:.0}");
}

async fn start_all(cluster: &Cluster, count: usize) {
    let mut starters = JoinSet::new();
    for first in 0..256 {
        let cluster = cluster.clone();
        starters.spawn(async move {
            for name in (first..count).step_by(256) {
                let started = cluster.start_child(TYPE, name.to_string(), LIMIT, 0_u64);
                started.await.unwrap();
            }
        });
    }
    starters.join_all().await;
}

pub(crate) async fn run(data: &Path, count: usize) {
    let nodes = Nodes::new::<4>(Some(data));
    let mut programs = [1, 2, 3].map(|id| nodes.spawn(id));
    let system = nodes.builder(4).start().await.unwrap();
    let cluster = system.cluster().unwrap();
    for id in 1..=3 {
        await_node(cluster, id).await;
    }
    let start = Instant::now();
    let once = || Arc::new(AtomicBool::new(true));
    start_all(cluster, count).await;
    call_all(cluster.clone(), count, once()).await;
    let took = start.elapsed();
    println!(
        "started {count} children in {took:.2?}: {:?}",
        placement(cluster)
    );

    let is_done = Arc::new(AtomicBool::new(false));
    let calls = tokio::spawn(call_all(cluster.clone(), count, is_done.clone()));
    restart_all(&nodes, cluster, &mut programs).await;
    is_done.store(true, Ordering::Relaxed);
    println!("rolling restart: {:?}", calls.await.unwrap());

    let busiest = placement(cluster)
        .into_iter()
        .max_by_key(|(_, count)| *count);
    let (victim, lost) = busiest.unwrap();
    let Program(program) = &mut programs[victim.0 as usize - 1];
    program.kill().unwrap();
    let start = Instant::now();
    program.wait().unwrap();
    Log::open(data).write("killed", victim, "-");
    let calls = call_all(cluster.clone(), count, once()).await;
    println!(
        "SIGKILL of {victim} with {lost} children: recovered in {:.2?} with a session TTL of \
         {:?}; {} calls in flight failed",
        start.elapsed(),
        system.config().session_ttl,
        calls.failed,
    );
    let (running, duplicates) = audit(data);
    println!("{running} of {count} children run; {duplicates} duplicate instances");
    assert_eq!((running, duplicates), (count, 0));
}
