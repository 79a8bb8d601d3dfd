//! The cost and the lateness of reminders on three nodes with default settings. Needs Linux.
//!
//! `reminders COUNT` gives one reminder to each of that many inactive actors. They then fire at 1,000
//! per second, and all three nodes get `SIGKILL` when 80 % were due. This process is a gateway, which
//! neither votes nor runs actors.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark uses real time and threads, and prints its results"
)]

#[expect(dead_code, reason = "this program has no loopback workload")]
mod report;

use std::fs;
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};
use steadfast::prelude::*;
use steadfast::store::{KeyRange, Read};
use steadfast::{StartMode, StoreSettings};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use report::Program;

const CALLERS: usize = 256;
const SECOND: Duration = Duration::from_secs(1);
const IDLE_TIME: Duration = Duration::from_secs(10);

/// The times at which its reminders have fired.
#[derive(Default, Serialize, Deserialize)]
struct Bell(Vec<SystemTime>);

#[derive(Serialize, Deserialize)]
enum Request {
    Set(SystemTime),
    Ring,
    Read,
}

impl Actor for Bell {
    type Message = Request;
    type Reply = Vec<SystemTime>;

    async fn handle(
        &mut self,
        request: Request,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<Self::Reply> {
        match request {
            Request::Set(at) => {
                context.remind("bell", at.duration_since(SystemTime::now())?, Request::Ring)?;
                context.stop();
            }
            Request::Ring => self.0.push(SystemTime::now()),
            Request::Read => context.stop(),
        }
        Ok(self.0.clone())
    }
}

impl ClusterActor for Bell {
    const NAME: &str = "bells";
}

fn builder(id: u32, ports: &str, data: &str) -> SystemBuilder {
    let mut config = SystemConfig::default();
    config.store = Some(StoreSettings::Raft {
        voters: [1, 2, 3].map(NodeId).into(),
        election: Duration::from_millis(200),
    });
    if id > 3 {
        config.start = StartMode::Join;
    }
    let peers = ports.split(',').map(|port| format!("127.0.0.1:{port}"));
    let builder = System::from_config(config).id(id).peers((1..).zip(peers));
    builder
        .without_tls()
        .messaging()
        .data(format!("{data}/{id}"))
}

/// Calls each actor, and returns the replies in the order of the keys.
async fn call_all(
    system: &System,
    count: usize,
    request: impl Fn(usize) -> Request + Copy + Send + 'static,
) -> Vec<Vec<SystemTime>> {
    let mut callers = JoinSet::new();
    for caller in 0..CALLERS {
        let system = system.clone();
        callers.spawn(async move {
            let mut replies = Vec::new();
            for key in (caller..count).step_by(CALLERS) {
                let bell = system.actor::<Bell>(key.to_string()).unwrap();
                replies.push((key, bell.call(request(key)).await.unwrap()));
            }
            replies
        });
    }
    let mut replies = callers.join_all().await.concat();
    replies.sort();
    replies.into_iter().map(|(_, reply)| reply).collect()
}

/// Returns the mean of a number in the nodes' files of this name under `/proc`.
fn mean(nodes: &[Program; 3], file: &str, number: impl Fn(&str) -> f64) -> f64 {
    let read = |node: &Program| fs::read_to_string(format!("/proc/{}/{file}", node.0.id()));
    nodes
        .iter()
        .map(|node| number(&read(node).unwrap()))
        .sum::<f64>()
        / 3.0
}

async fn print_idle_cost(nodes: &[Program; 3], pending: usize) {
    let field = |text: &str, index| {
        text.split_whitespace()
            .nth(index)
            .unwrap()
            .parse::<f64>()
            .unwrap()
    };
    // The user and system times, in hundredths of a second.
    let ticks = || mean(nodes, "stat", |stat| field(stat, 13) + field(stat, 14));
    sleep(SECOND * 3).await;
    let before = ticks();
    sleep(IDLE_TIME).await;
    println!(
        "{pending} pending: {:.1} % of a core and {:.0} MiB for each idle node",
        (ticks() - before) / IDLE_TIME.as_secs_f64(),
        mean(nodes, "status", |status| field(
            status.split_once("VmRSS:").unwrap().1,
            0
        )) / 1_024.0,
    );
}

async fn run(count: usize, data: &str) {
    let ports = report::free_ports::<4>()
        .map(|port| port.to_string())
        .join(",");
    let start_nodes = || ["1", "2", "3"].map(|id| Program::start(&["node", id, &ports, data]));
    let nodes = start_nodes();
    let system = builder(4, &ports, data).start().await.unwrap();
    print_idle_cost(&nodes, 0).await;

    let started = Instant::now();
    let tomorrow = SystemTime::now() + SECOND * 86_400;
    call_all(&system, count, move |_| Request::Set(tomorrow)).await;
    let setup = started.elapsed();
    print_idle_cost(&nodes, count).await;

    let first = SystemTime::now() + setup.mul_f64(1.25) + SECOND * 3;
    let due = move |key: usize| first + Duration::from_millis(key as u64);
    call_all(&system, count, move |key| Request::Set(due(key))).await;
    sleep(
        due(count * 8 / 10)
            .duration_since(SystemTime::now())
            .unwrap(),
    )
    .await;
    drop(nodes);
    let _nodes = start_nodes();
    let all_fired = async {
        let alarms = Read::new(KeyRange::prefix("steadfast-cluster/alarms/")).limit(1);
        while !system
            .store()
            .unwrap()
            .read(alarms.clone())
            .await
            .is_ok_and(|reading| reading.count == 0)
        {
            sleep(SECOND).await;
        }
    };
    timeout(SECOND * 600, all_fired).await.unwrap();

    // A reminder that fires only because its actor is read has been lost.
    let read_at = SystemTime::now();
    let fired = call_all(&system, count, |_| Request::Read).await;
    let wrong = fired
        .iter()
        .filter(|times| !matches!(times[..], [time] if time < read_at));
    assert_eq!(wrong.count(), 0, "reminders were lost or applied twice");
    let lateness = |key: usize| fired[key][0].duration_since(due(key)).unwrap();
    let mut steady = Vec::from_iter((0..count * 7 / 10).map(lateness));
    steady.sort();
    println!(
        "lateness of the first 70 %: p50 {:.2?}, p99 {:.2?}; after SIGKILL at most {:.1?}, and none lost",
        steady[steady.len() / 2],
        steady[steady.len() * 99 / 100],
        (0..count).map(lateness).max().unwrap(),
    );
}

fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let runtime = report::runtime();
    match &arguments[..] {
        [count] => {
            let data = tempfile::tempdir().unwrap();
            runtime.block_on(run(count.parse().unwrap(), data.path().to_str().unwrap()));
        }
        [_, id, ports, data] => runtime.block_on(async {
            let node = builder(id.parse().unwrap(), ports, data).actors::<Bell>();
            let _system = node.start().await.unwrap();
            report::parent_done().await;
        }),
        _ => println!("usage: reminders COUNT"),
    }
}
