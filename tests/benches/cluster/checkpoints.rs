//! Checkpoints per second of this build against another, in alternating rounds.
//!
//! Each build runs three nodes and a gateway. The gateway reads the size of a state from its
//! standard input, and writes the number of checkpoints in a round to its standard output.
//! `checkpoints.sh` also compiles this directory against the baseline, so use no newer API here.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use steadfast::System;
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use tokio::task::JoinSet;

use super::Nodes;
use super::children::await_node;

const CALLERS: usize = 512;
const ROUNDS: usize = 21;
const ROUND: Duration = Duration::from_secs(1);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Order {
    customer: String,
    changes: u64,
    is_paid: bool,
    lines: Vec<Line>,
}

#[derive(Serialize, Deserialize)]
struct Line {
    article: String,
    quantity: u32,
    cents: u64,
}

impl Actor for Order {
    /// The number of lines.
    type Message = usize;
    type Reply = ();

    async fn handle(&mut self, lines: usize, context: &mut ActorContext<Self>) -> ActorResult {
        let line = |number| Line {
            article: format!("A-{:05}", number * 7_919 % 100_000),
            quantity: number as u32 % 9,
            cents: number as u64 * 379,
        };
        self.lines.extend((self.lines.len()..lines).map(line));
        self.customer = context.key().to_string();
        self.changes += 1;
        context.checkpoint();
        Ok(())
    }
}

impl ClusterActor for Order {
    const NAME: &str = "orders";
}

/// Returns the checkpoints per second of callers that have one actor each.
async fn round(system: &System, lines: usize) -> f64 {
    let start = Instant::now();
    let mut callers = JoinSet::new();
    for caller in 0..CALLERS {
        let order = system.actor::<Order>(format!("{lines}-{caller}")).unwrap();
        callers.spawn(async move {
            let mut count = 0_u32;
            while start.elapsed() < ROUND {
                order.call(lines).await.unwrap();
                count += 1;
            }
            count
        });
    }
    let count: u32 = callers.join_all().await.into_iter().sum();
    f64::from(count) / start.elapsed().as_secs_f64()
}

pub(crate) fn serve_rounds(runtime: &tokio::runtime::Runtime, data: &Path) {
    let nodes = Nodes::new::<4>(Some(data));
    let _programs = [1, 2, 3].map(|id| nodes.spawn(id));
    let system = runtime.block_on(nodes.builder(4).start()).unwrap();
    for id in 1..=3 {
        runtime.block_on(await_node(system.cluster().unwrap(), id));
    }
    for lines in std::io::stdin().lines() {
        let lines = lines.unwrap().parse().unwrap();
        println!("{}", runtime.block_on(round(&system, lines)));
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

pub(crate) fn compare(baseline: &Path) {
    let mut gateways = [&std::env::current_exe().unwrap(), baseline].map(|program| {
        let mut command = Command::new(program);
        command.arg("checkpoint-rounds");
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.spawn().unwrap()
    });
    let mut measure = |build: usize, lines: usize| {
        let gateway = &mut gateways[build];
        writeln!(gateway.stdin.as_mut().unwrap(), "{lines}").unwrap();
        let mut output = BufReader::new(gateway.stdout.as_mut().unwrap()).lines();
        output.next().unwrap().unwrap().parse::<f64>().unwrap()
    };
    for lines in [0, 10, 100] {
        let pair = |number: usize| {
            let mut rates = [0.0; 2];
            for build in [number % 2, 1 - number % 2] {
                rates[build] = measure(build, lines);
            }
            rates
        };
        // The first pair activates the actors.
        let pairs = Vec::from_iter((0..=ROUNDS).map(pair)).split_off(1);
        let of = |figure: fn(&[f64; 2]) -> f64| median(pairs.iter().map(figure).collect());
        println!(
            "{lines} order lines: {:.0} checkpoints/s, baseline {:.0}; median ratio of {ROUNDS} pairs {:.2}",
            of(|rates| rates[0]),
            of(|rates| rates[1]),
            of(|rates| rates[0] / rates[1]),
        );
    }
    for mut gateway in gateways {
        // This closes its standard input, upon which it stops its nodes.
        assert!(gateway.wait().unwrap().success());
    }
}
