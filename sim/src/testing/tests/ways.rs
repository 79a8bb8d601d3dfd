//! Every way to run a test honours each option, or notes that it has no effect.

use std::future::pending;
use std::time::Duration;
use std::{process, thread};

use steadfast::Context;
use steadfast::actor::{Actor, ActorContext, ActorResult};

use super::{SECOND, Test, assert_contains, failure_if_any, output_of, test};
use crate::fault::{FaultKind, Swarm};
use crate::plan::Plan;
use crate::run::{TestError, World};
use crate::trace::StableTrace;
use crate::trace::render::Domain;

/// The seed on which [`body`] fails without a fault.
const BAD_SEED: u64 = 13;

/// Each returns its output as text.
const WAYS: [fn(Test) -> String; 5] = [
    |test| {
        test.run(body);
        String::new()
    },
    |test| test.snapshot().drive(body).render(),
    |test| test.trace(0, body),
    |test| format!("{} digests", test.digests(body).len()),
    |test| test.into_program_scenario().name().to_owned(),
];

#[derive(Clone, Copy, PartialEq)]
enum Expected {
    /// The output or the panic message contains this text.
    Shows(&'static str),
    Notes,
    /// The option is honoured, but does not change the result.
    Passes,
}

use Expected::{Notes, Passes, Shows};

type Row = (&'static str, fn(Test) -> Test, [Expected; WAYS.len()]);

const FAILS: Expected = Shows("the bad seed");
const DIVERGES: Expected = Shows("not deterministic");
const IS_KILLED: Expected = Shows("watchdog");
const IS_NOT_SHRUNK: Expected = Shows("not shrunk within 1ns");
const SWALLOWS: Expected = Shows("the request is invalid");

#[rustfmt::skip]
const OPTIONS: [Row; 9] = [
    ("replay", replay, [FAILS, FAILS, FAILS, Notes, Notes]),
    ("seeds", |test| test.seeds(12..15), [FAILS, FAILS, Notes, Shows("3 digests"), Notes]),
    ("jobs", |test| test.jobs(2), [Passes, Passes, Passes, Passes, Notes]),
    ("shrink", shrink, [IS_NOT_SHRUNK, IS_NOT_SHRUNK, IS_NOT_SHRUNK, Notes, Notes]),
    ("check_determinism", Test::check_determinism, [DIVERGES, DIVERGES, DIVERGES, DIVERGES, Notes]),
    ("watchdog", |test| test.watchdog(SECOND / 5), [IS_KILLED, IS_KILLED, IS_KILLED, Shows("has no digest"), Notes]),
    ("check_tasks", Test::check_tasks, [SWALLOWS, SWALLOWS, SWALLOWS, Passes, Passes]),
    ("shows", |test| test.shows([Domain::Task]), [Notes, Notes, Shows("task"), Notes, Notes]),
    ("stable", |test| test.stable(StableTrace::new()), [Notes, Notes, Shows("on node A"), Notes, Notes]),
];

async fn body(world: World) -> Result<(), TestError> {
    world.sleep(SECOND).await;
    if world.plan().seed == BAD_SEED || !world.plan().episodes.is_empty() {
        return Err("the bad seed".into());
    }
    Ok(())
}

struct Parser;

impl Actor for Parser {
    type Message = ();
    type Reply = Result<(), String>;

    async fn handle(&mut self, (): (), _: &mut ActorContext<Self>) -> ActorResult<Self::Reply> {
        Ok(Err("the request is invalid".to_owned()))
    }
}

/// A worker with the bug that `option` exists to find.
async fn job(context: Context, option: &str) -> ActorResult {
    context.register("jobs", "job").await?;
    match option {
        "check_determinism" => return Err(process::id().to_string().into()),
        "watchdog" => loop {
            thread::park();
        },
        "check_tasks" => context.system()?.spawn(|| Parser).await?.send(()).await?,
        _ => {}
    }
    pending().await
}

fn replay(test: Test) -> Test {
    let plan = Plan::new("replay", BAD_SEED, 1);
    test.replay(&serde_json::to_string(&plan).expect("a plan is serializable"))
}

fn shrink(test: Test) -> Test {
    let swarm = Swarm::of(&[FaultKind::Slow]).intensity(20.0).calm(0.0);
    test.swarm(swarm).shrink(Duration::from_nanos(1))
}

/// Runs the pairs that `is_selected` accepts, and checks their results.
fn run_pairs(is_selected: fn(Expected) -> bool) {
    for (option, set, row) in OPTIONS {
        for (index, (way, expected)) in WAYS.into_iter().zip(row).enumerate() {
            if !is_selected(expected) {
                continue;
            }
            let base = test(format!("{option}_{index}").leak())
                .nodes(1)
                .no_faults()
                .no_task_checks();
            let base = base.duration(2 * SECOND).system(move |system| {
                system
                    .names("jobs")
                    .worker("job", move |context| job(context, option))
            });
            let mut output = String::new();
            let failure = failure_if_any(|| output = way(set(base.seeds(0..1))));
            match expected {
                Shows(text) => assert_contains(&failure.unwrap_or(output), &[text]),
                Notes | Passes => assert_eq!(failure, None, "{option} in way {index}"),
            }
        }
    }
}

#[test]
fn refused_option_does_not_fail_the_test() {
    run_pairs(|expected| expected == Notes);
}

#[test]
fn each_way_honours_or_refuses_each_option() {
    run_pairs(|expected| expected != Notes);
    let notes = output_of("refused_option_does_not_fail_the_test");
    for (option, _, row) in OPTIONS {
        for index in (0..WAYS.len()).filter(|index| row[*index] == Notes) {
            assert_contains(&notes, &[&format!("{option}_{index} sets `.{option}(…)`")]);
        }
    }
}
