//! The cost of a simulated minute in which an axum service is idle, with one open connection.
//!
//! A runtime without timers is dormant. The baseline is the same service with a library's pending
//! timer, for which the simulator must keep polling.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::print_stdout,
    reason = "a benchmark uses real time, and prints its results"
)]

use std::time::{Duration, Instant};

use axum::Router;
use futures_util::FutureExt as _;
use hyper::rt::Timer as _;
use hyper_util::rt::TokioTimer;
use steadfast::process::ProcessSpec;
use steadfast_sim::__private::isolation::{Ending, on_fresh_thread};
use steadfast_sim::trace::Capture;
use steadfast_sim::{Outcome, ScenarioBuilder, run_plan};
use tokio::net::{TcpListener, TcpStream};

const MINUTES: u32 = 60;
const LENGTH: Duration = Duration::from_mins(MINUTES as u64);

async fn serve(has_timer: bool) -> std::io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    let _client = TcpStream::connect("127.0.0.1:80").await?;
    let mut timer = TokioTimer::new().sleep(2 * LENGTH);
    if has_timer {
        // The first poll sets it.
        assert!(timer.as_mut().now_or_never().is_none());
    }
    axum::serve(listener, Router::new()).await
}

/// Returns the real time per simulated minute.
fn measure(has_timer: bool) -> Duration {
    let scenario = ScenarioBuilder::new("idle", "an axum service waits for a request")
        .plan(|plan| {
            plan.topology.nodes = 1;
            plan.limits.safety = LENGTH;
        })
        .boot(move |node, _| async move {
            node.start(ProcessSpec::new("server"), move |_| async move {
                serve(has_timer).await.map_err(|error| error.to_string())
            })?;
            Ok(())
        })
        .build();
    let start = Instant::now();
    let run = || {
        run_plan(&*scenario, &scenario.plan(0), Capture::Nothing)
            .report
            .outcome
    };
    let ending = on_fresh_thread(run);
    assert!(
        matches!(ending, Ok(Ending::Returned(Outcome::Passed))),
        "{ending:?}"
    );
    start.elapsed() / MINUTES
}

fn main() {
    // `cargo test --benches` only checks that it works.
    let is_thorough = std::env::args().any(|argument| argument == "--bench");
    let count = if is_thorough { 9 } else { 1 };
    let mut rounds = Vec::from_iter((0..count).map(|_| (measure(false), measure(true))));
    let ratio = |(dormant, polled): &(Duration, Duration)| polled.div_duration_f64(*dormant);
    rounds.sort_by(|one, other| ratio(one).total_cmp(&ratio(other)));
    let median = rounds[rounds.len() / 2];
    println!(
        "an idle simulated minute: {:.1?}, or {:.1?} with a pending timer ({:.0} times as long)",
        median.0,
        median.1,
        ratio(&median)
    );
}
