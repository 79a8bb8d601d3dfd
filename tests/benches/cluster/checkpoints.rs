//! Stored changes and reads per second of this build against the last release, in alternating rounds.
//!
//! Each build runs three nodes and a gateway. The gateway reads the numbers of a case and a build
//! from its standard input, and writes the calls per second of a round to its standard output.
//! `checkpoints.sh` also compiles this file against the release, without the method `handle_read`.
//! Use no other newer API here.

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

const ROUNDS: usize = 11;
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

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Changes the order, and gives it this number of lines.
    Change(usize),
    ChangeAndCheckpoint(usize),
    Read,
    /// Reads in the handler that could also change the order.
    ReadInHandle,
}

impl Order {
    fn change(&mut self, lines: usize, customer: &str) {
        let line = |number| Line {
            article: format!("A-{:05}", number * 7_919 % 100_000),
            quantity: number as u32 % 9,
            cents: number as u64 * 379,
        };
        self.lines.extend((self.lines.len()..lines).map(line));
        self.customer = customer.to_owned();
        self.changes += 1;
    }
}

impl Actor for Order {
    type Message = Request;
    /// The number of changes.
    type Reply = u64;

    fn handle_read(
        &self,
        request: Request,
        _: &mut ActorContext<Self>,
    ) -> steadfast::actor::ReadOutcome<Self> {
        if matches!(request, Request::Read) {
            return steadfast::actor::ReadOutcome::Reply(self.changes);
        }
        steadfast::actor::ReadOutcome::Pass(request)
    }

    async fn handle(
        &mut self,
        request: Request,
        context: &mut ActorContext<Self>,
    ) -> ActorResult<u64> {
        match request {
            Request::Change(lines) => self.change(lines, context.key()),
            Request::ChangeAndCheckpoint(lines) => {
                self.change(lines, context.key());
                context.checkpoint();
            }
            Request::Read | Request::ReadInHandle => {}
        }
        Ok(self.changes)
    }
}

impl ClusterActor for Order {
    const NAME: &str = "orders";
}

/// One row of the results.
struct Case {
    name: &'static str,
    callers: usize,
    actors: usize,
    lines: usize,
    /// The request to this build, and that to the baseline.
    requests: [Request; 2],
}

fn cases() -> Vec<Case> {
    let cases_with = |lines| {
        let case = |name, callers, actors, requests| Case {
            name,
            callers,
            actors,
            lines,
            requests,
        };
        let changes = [Request::Change(lines), Request::ChangeAndCheckpoint(lines)];
        [
            case("changes of 512 actors", 512, 512, changes),
            case("changes of one actor", 64, 1, changes),
            case("reads in `handle_read`", 64, 1, [Request::Read; 2]),
            case("reads in `handle`", 64, 1, [Request::ReadInHandle; 2]),
        ]
    };
    [0, 100].into_iter().flat_map(cases_with).collect()
}

/// Returns the calls per second of a build.
async fn round(system: &System, case: &Case, build: usize) -> f64 {
    let (lines, request) = (case.lines, case.requests[build]);
    let order = |caller: usize| {
        let key = format!("{lines}-{}", caller % case.actors);
        system.actor::<Order>(key).unwrap()
    };
    // The actor that is read needs its lines.
    order(0).call(Request::Change(lines)).await.unwrap();

    let start = Instant::now();
    let mut callers = JoinSet::new();
    for order in (0..case.callers).map(order) {
        callers.spawn(async move {
            let mut count = 0_u32;
            while start.elapsed() < ROUND {
                order.call(request).await.unwrap();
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
    let cases = cases();
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let (case, build) = line.split_once(' ').unwrap();
        let [case, build] = [case, build].map(|number| number.parse::<usize>().unwrap());
        println!("{}", runtime.block_on(round(&system, &cases[case], build)));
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
    let mut measure = |build: usize, case: usize| {
        let gateway = &mut gateways[build];
        writeln!(gateway.stdin.as_mut().unwrap(), "{case} {build}").unwrap();
        let mut output = BufReader::new(gateway.stdout.as_mut().unwrap()).lines();
        output.next().unwrap().unwrap().parse::<f64>().unwrap()
    };
    for (case, Case { name, lines, .. }) in cases().into_iter().enumerate() {
        let pair = |number: usize| {
            let mut rates = [0.0; 2];
            for build in [number % 2, 1 - number % 2] {
                rates[build] = measure(build, case);
            }
            rates
        };
        // The first pair activates the actors.
        let pairs = Vec::from_iter((0..=ROUNDS).map(pair)).split_off(1);
        let of = |figure: fn(&[f64; 2]) -> f64| median(pairs.iter().map(figure).collect());
        println!(
            "{name}, {lines} order lines: {:.0} calls/s, baseline {:.0}; median ratio of {ROUNDS} pairs {:.2}",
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
