//! Checkpointing actors on three nodes with default settings, through a rolling restart and a
//! join. This process is a gateway, which neither votes nor runs actors.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use steadfast::System;
use steadfast::actor::{Actor, ActorContext, ActorRef, ActorResult, ClusterActor};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::children::{await_node, placement, restart_all};
use super::report::Program;
use super::{Nodes, cpu_time, resident};

const CALLERS: usize = 512;
/// The number of sequential calls for a latency.
const SAMPLES: usize = 500;
const THROUGHPUT_TIME: Duration = Duration::from_secs(10);
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Account(u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Operation {
    Read,
    Add,
    AddAndCheckpoint,
}

impl Actor for Account {
    type Message = Operation;
    type Reply = u64;

    async fn handle(
        &mut self,
        operation: Operation,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<u64> {
        self.0 += u64::from(operation != Operation::Read);
        if operation == Operation::AddAndCheckpoint {
            context.checkpoint();
        }
        Ok(self.0)
    }
}

impl ClusterActor for Account {
    const NAME: &str = "accounts";
}

#[derive(Debug, Default)]
struct Calls {
    total: u64,
    failed: u64,
    /// Replies that lack an acknowledged change.
    lost_state: u64,
    longest: Duration,
    first_error: Option<String>,
}

impl Calls {
    fn merge(self, other: Self) -> Self {
        Self {
            total: self.total + other.total,
            failed: self.failed + other.failed,
            lost_state: self.lost_state + other.lost_state,
            longest: self.longest.max(other.longest),
            first_error: self.first_error.or(other.first_error),
        }
    }
}

/// The calls that each actor of a range receives.
#[derive(Clone)]
enum Load {
    Once(Operation),
    OnceThenStop(Operation),
    /// Calls the actors in turn until the flag is set. The callers share out the operations.
    Until(Arc<AtomicBool>, &'static [Operation]),
}

#[derive(Clone)]
struct Gateway {
    system: System,
    /// The last acknowledged balance of each actor.
    balances: Arc<[AtomicU64]>,
}

impl Gateway {
    fn account(&self, key: usize) -> ActorRef<Account> {
        self.system.actor(key.to_string()).unwrap()
    }

    async fn call(&self, key: usize, operation: Operation, calls: &mut Calls) -> Duration {
        let start = Instant::now();
        match self.account(key).call(operation).await {
            Ok(balance) => {
                let before = self.balances[key].swap(balance, Ordering::Relaxed);
                let expected = before + u64::from(operation != Operation::Read);
                calls.lost_state += u64::from(balance < expected);
            }
            Err(error) => {
                calls.failed += 1;
                calls.first_error.get_or_insert(error.to_string());
            }
        }
        let took = start.elapsed();
        calls.total += 1;
        calls.longest = calls.longest.max(took);
        took
    }

    async fn run_caller(self, caller: usize, keys: Range<usize>, load: Load) -> Calls {
        let mut calls = Calls::default();
        let keys = keys.skip(caller).step_by(CALLERS);
        match &load {
            Load::Once(operation) | Load::OnceThenStop(operation) => {
                for key in keys {
                    self.call(key, *operation, &mut calls).await;
                    if matches!(load, Load::OnceThenStop(_)) {
                        calls.failed += u64::from(self.account(key).stop().await.is_err());
                    }
                }
            }
            Load::Until(is_done, operations) => {
                let operation = operations[caller % operations.len()];
                let is_running = |_: &usize| !is_done.load(Ordering::Relaxed);
                for key in keys.cycle().take_while(is_running) {
                    self.call(key, operation, &mut calls).await;
                }
            }
        }
        calls
    }

    /// Applies a load with concurrent callers, at least until `meanwhile` has completed.
    async fn apply(&self, name: &str, keys: Range<usize>, load: Load, meanwhile: impl Future) {
        let start = Instant::now();
        let mut callers = JoinSet::new();
        for caller in 0..CALLERS {
            callers.spawn(self.clone().run_caller(caller, keys.clone(), load.clone()));
        }
        meanwhile.await;
        if let Load::Until(is_done, _) = &load {
            is_done.store(true, Ordering::Relaxed);
        }
        let calls = callers.join_all().await.into_iter();
        let calls = calls.fold(Calls::default(), Calls::merge);
        let took = start.elapsed();
        let rate = calls.total as f64 / took.as_secs_f64();
        println!("{name}: {took:.1?}, {rate:.0} calls/s, {calls:.1?}");
    }

    async fn print_latency(self, name: &str, keys: Range<usize>, operation: Operation) {
        let mut calls = Calls::default();
        let mut latencies = Vec::new();
        for key in keys.take(SAMPLES) {
            latencies.push(self.call(key, operation, &mut calls).await);
        }
        latencies.sort();
        let [median, p99] = [50, 99].map(|rank| latencies[latencies.len() * rank / 100]);
        println!("{name}: p50 {median:.2?}, p99 {p99:.2?}, {calls:.1?}");
    }

    async fn print_nodes(&self, programs: &[Program]) {
        let memory = programs.iter().map(|program| resident(program.0.id()));
        let load = std::fs::read_to_string("/proc/loadavg").unwrap();
        println!(
            "  active {:?}; resident {}, gateway {}; Raft term {}; load average {}",
            placement(self.system.cluster().unwrap()),
            Vec::from_iter(memory).join(", "),
            resident(std::process::id()),
            self.system.status().await.store.unwrap().term,
            load.split(' ').next().unwrap(),
        );
    }

    /// Starts three nodes and a gateway for `count` actors.
    async fn start(nodes: &Nodes, count: usize) -> (Self, Vec<Program>) {
        let programs = Vec::from([1, 2, 3].map(|id| nodes.spawn(id)));
        let system = nodes.builder(4).start().await.unwrap();
        for id in 1..=3 {
            await_node(system.cluster().unwrap(), id).await;
        }
        let balances = (0..count).map(|_| AtomicU64::new(0)).collect();
        (Self { system, balances }, programs)
    }

    /// Creates and passivates all actors, a tenth at a time, and activates the first tenth again.
    /// Returns the number of active actors.
    async fn populate(&self, programs: &[Program]) -> usize {
        let count = self.balances.len();
        let tenth = count.div_ceil(10);
        let cluster = self.system.cluster().unwrap();
        let used = || {
            let nodes = programs.iter().map(|program| cpu_time(program.0.id()));
            nodes.sum::<Duration>() + cpu_time(std::process::id())
        };
        let mut rates = Vec::new();
        for first in (0..count).step_by(tenth) {
            let keys = first..count.min(first + tenth);
            let len = keys.len() as f64;
            let (start, before) = (Instant::now(), used());
            let load = Load::OnceThenStop(Operation::AddAndCheckpoint);
            self.apply("create and stop", keys, load, async {}).await;
            let stopped = Instant::now();
            while let Some(actor) = cluster.children().first() {
                assert!(stopped.elapsed() < MINUTE, "{actor:?} was not passivated");
                sleep(Duration::from_millis(10)).await;
            }
            let rate = len / start.elapsed().as_secs_f64();
            let cpu = used().saturating_sub(before).div_f64(len);
            rates.push(format!("{rate:.0} ({:.0})", cpu.as_secs_f64() * 1e6));
        }
        let rates = rates.join(", ");
        println!("created and passivated per second (CPU µs each), by tenth: {rates}");
        let load = Load::Once(Operation::Read);
        self.apply("read a tenth", 0..tenth, load, async {}).await;
        self.print_nodes(programs).await;
        tenth
    }

    async fn restart_under_load(&self, nodes: &Nodes, active: usize, programs: &mut [Program]) {
        // An orderly stop must also keep the changes that have no checkpoint.
        let operations = &[Operation::Add, Operation::AddAndCheckpoint];
        let load = Load::Until(Arc::default(), operations);
        let restart = restart_all(nodes, self.system.cluster().unwrap(), programs);
        self.apply("rolling restart", 0..active, load, restart)
            .await;
        self.print_nodes(programs).await;
    }
}

/// Measures only the rates of creating and of moving actors.
pub(crate) async fn run_rates(data: &Path, count: usize) {
    let nodes = Nodes::new::<4>(Some(data));
    let (gateway, mut programs) = Gateway::start(&nodes, count).await;
    let active = gateway.populate(&programs).await;
    gateway
        .restart_under_load(&nodes, active, &mut programs)
        .await;
    let load = Load::Once(Operation::Read);
    gateway.apply("read back", 0..active, load, async {}).await;
}

pub(crate) async fn run(data: &Path, count: usize) {
    let nodes = Nodes::new::<5>(Some(data));
    let (gateway, mut programs) = Gateway::start(&nodes, count).await;
    let active = gateway.populate(&programs).await;

    for (name, keys, operation) in [
        ("cold call", active..count, Operation::Read),
        ("warm call", 0..active, Operation::Read),
        ("checkpointed call", 0..active, Operation::AddAndCheckpoint),
    ] {
        super::report::in_task(gateway.clone().print_latency(name, keys, operation)).await;
    }
    let load = Load::Until(Arc::default(), &[Operation::AddAndCheckpoint]);
    let wait = sleep(THROUGHPUT_TIME);
    gateway.apply("checkpoints", 0..active, load, wait).await;
    gateway.print_nodes(&programs).await;
    gateway
        .restart_under_load(&nodes, active, &mut programs)
        .await;

    // One read a minute keeps the actors active, and checks their states.
    let load = Load::Once(Operation::Read);
    let name = "minute after the restart";
    let wait = sleep(MINUTE);
    gateway.apply(name, 0..active, load.clone(), wait).await;
    gateway.print_nodes(&programs).await;
    programs.push(nodes.spawn(5));
    let name = "minute after a join";
    gateway.apply(name, 0..active, load, sleep(MINUTE)).await;
    gateway.print_nodes(&programs).await;
}
