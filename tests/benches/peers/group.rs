//! Simulation speed of a replicated store, by client request rate.
//!
//! Runs three nodes with network and disk faults, the standard and linearizability
//! checkers, and a digest of every trace record.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, NodeId};
use steadfast::store::{RaftOptions, RaftStore, Store};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::check::linearizability::{Linearizable, Register};
use steadfast_sim::check::standard;
use steadfast_sim::explain::explain;
use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::history::{HistoryRecorder, Value};
use steadfast_sim::trace::Capture;
use steadfast_sim::{Outcome, Scenario, ScenarioBuilder, Simulated as _, run_plan};

use crate::meter::{Spread, cpu_time, on_thread};

const NODES: u32 = 3;
const HISTORY: &str = "register";
const KEY: &str = "register";

/// Client request timeout.
const LIMIT: Duration = Duration::from_secs(1);

/// Issues sequential requests at the given rate and records them.
async fn client(context: Context, store: Store, operations: u32) {
    let runtime = context.simulator();
    let node = context.id().node;
    let recorder = HistoryRecorder::of_node(runtime, HISTORY);
    let mut rng = runtime.stream("client");
    let interval = Duration::from_secs(1) * NODES / operations;
    // Values are unique across nodes and across incarnations of this node.
    let mut value = u64::from(node.0) << 32 | rng.below(1 << 16) << 16;
    loop {
        runtime
            .sleep(interval / 2 + interval.mul_f64(rng.below(1_000) as f64 / 1_000.0))
            .await;
        let invoke =
            |op: &str, argument: Value| recorder.invoke(format!("{node}"), op, Some(KEY), argument);
        if rng.below(2) == 0 {
            value += 1;
            let call = invoke("write", value.into());
            match store.put(KEY, value.to_string()).await {
                Ok(_) => call.ok(()),
                Err(_) => call.unknown(),
            }
        } else {
            let call = invoke("read", Value::Null);
            match store.get(KEY).await {
                Ok(None) => call.ok(Value::Null),
                Ok(Some(entry)) => match entry.value.to_string().parse::<u64>() {
                    Ok(value) => call.ok(value),
                    Err(error) => panic!("only numbers are written: {error}"),
                },
                Err(_) => call.failed(),
            }
        }
    }
}

/// Returns a replicated store with a client on each node. Together they start `operations` per
/// simulated second, and half are writes. If `is_violated`, the history ends with a read of a value
/// that was never written.
fn group(operations: u32, is_violated: bool) -> Arc<dyn Scenario> {
    let faults = Swarm::of(FaultKind::MESSAGES).and(&[FaultKind::Crash, FaultKind::TornTail]);
    ScenarioBuilder::new("group", "a replicated register under faults")
        .plan(move |plan| {
            plan.topology.nodes = NODES;
            plan.episodes = faults.draw(plan.seed, &plan.topology);
        })
        .boot(move |node, _| async move {
            let options = RaftOptions::new((1..=NODES).map(NodeId));
            let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
            let store = raft.store().within(LIMIT);
            let client = move |context| client(context, store.clone(), operations);
            let spec = SupervisorSpec::new(Strategy::OneForOne).child(child);
            let spec = spec.child(ChildSpec::worker("client", client));
            Supervisor::start(&node, "top", spec).await?;
            Ok(())
        })
        .drive(|world| async move {
            world.sleep_until(world.plan().limits.safety).await;
            Ok(())
        })
        .settle(move |world| async move {
            world.sleep(Duration::from_millis(1)).await;
            if is_violated {
                let mut nodes = (1..=NODES).filter_map(|id| world.node(NodeId(id)));
                let node = nodes.next().ok_or("all nodes are down")?;
                HistoryRecorder::of_node(node.simulator(), HISTORY)
                    .invoke("last", "read", Some(KEY), Value::Null)
                    .ok(1_u64);
            }
            Ok(())
        })
        .checkers(|| {
            let mut checkers = standard();
            checkers.push(Box::new(Linearizable::new(HISTORY, Register)));
            checkers
        })
        .build()
}

/// Runs the benchmark and prints its results.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) fn measure(rounds: u64, seeds: u64) {
    println!(
        "\nA replicated store on three simulated nodes, under faults, with all checks and the \
         digest of the trace, {rounds} rounds of {seeds} seeds; simulated seconds per second of \
         processor time"
    );
    println!(
        "{:<34} {:>9} {:>6} {:>6} {:>6}",
        "", "messages", "min", "median", "max"
    );
    for operations in [5, 20, 50, 100] {
        let group = group(operations, false);
        let mut messages = 0.0;
        let rounds = (0..rounds).map(|round| {
            let mut simulated = 0.0;
            let mut sent = 0;
            let time = cpu_time(|| {
                for seed in round * seeds..(round + 1) * seeds {
                    let run = || run_plan(&*group, &group.plan(seed), Capture::Nothing).report;
                    let report = on_thread(run);
                    assert_eq!(report.outcome, Outcome::Passed, "seed {seed}: {report:?}");
                    simulated += report.simulated.as_secs_f64();
                    sent += report.messages;
                }
            });
            messages = sent as f64 / simulated;
            simulated / time.as_secs_f64()
        });
        let Spread { min, median, max } = Spread::from_measurements(rounds.collect());
        let load = format!("{operations} operations a second");
        println!("{load:<34} {messages:>9.0} {min:>6.0} {median:>6.0} {max:>6.0}");
    }
}

/// Prints the cost of a run that finds a violation, captures its trace and explains it.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
pub(crate) fn measure_explanation(seeds: u64) {
    let time = |seed, is_violated| {
        let group = group(100, is_violated);
        let run = move || {
            let capture = if is_violated {
                Capture::All
            } else {
                Capture::Nothing
            };
            let run = run_plan(&*group, &group.plan(seed), capture);
            assert_eq!(run.report.outcome != Outcome::Passed, is_violated);
            assert_eq!(
                explain(&run.trace, &run.report.outcome)
                    .lines(20)
                    .is_empty(),
                !is_violated
            );
        };
        cpu_time(|| on_thread(run))
    };
    let ratios = (0..seeds).map(|seed| time(seed, true).div_duration_f64(time(seed, false)));
    let Spread { min, median, max } = Spread::from_measurements(ratios.collect());
    println!(
        "{:<44} {min:>6.1} {median:>6.1} {max:>6.1}",
        "a violation explained, in passing runs"
    );
}
