//! Incidents that no `tracing` subscriber takes are written to standard error.
//!
//! Each test starts this executable again, and reads the output of that process.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use steadfast::actor::ActorResult;
use steadfast::{Context, System, SystemBuilder};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

/// The variable that is set in the second process.
const IS_PROGRAM: &str = "STEADFAST_TEST_STANDARD_ERROR";
const ERROR: &str = "the export has failed\nERROR forged\u{1b}[2J";

/// Runs `program` in another process, and returns its standard error. Returns `None` in that process.
fn output_of(test: &str, stderr: Stdio, program: impl FnOnce()) -> Option<String> {
    if std::env::var_os(IS_PROGRAM).is_some() {
        program();
        return None;
    }
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", &format!("standard_error::{test}")])
        .env(IS_PROGRAM, "1")
        .stderr(stderr)
        .output()
        .unwrap();
    let verdict = String::from_utf8_lossy(&output.stdout);
    assert!(verdict.contains("ok. 1 passed"), "{verdict}");
    Some(String::from_utf8(output.stderr).unwrap())
}

fn with_failing_worker(builder: SystemBuilder) -> SystemBuilder {
    // Each process runs one system, whose worker fails once.
    static HAS_FAILED: AtomicBool = AtomicBool::new(false);
    builder.worker("export", async |_: Context| -> ActorResult {
        if HAS_FAILED.swap(true, Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        Err(ERROR.into())
    })
}

/// Runs a system until its worker has failed.
#[tokio::main(flavor = "current_thread")]
async fn run_system() {
    let builder = with_failing_worker(System::builder());
    let system = builder.start().await.unwrap();
    for _ in 0..1_000 {
        if !system.status().await.incidents.is_empty() {
            return system.stop().await.unwrap();
        }
        system.sleep(Duration::from_millis(10)).await;
    }
    panic!("the worker has not failed");
}

/// Runs that system under a subscriber that discards the events that `filter` selects.
fn run_with_subscriber(filter: &str) {
    tracing_subscriber::registry()
        .with(tracing_subscriber::fmt::layer().with_writer(std::io::sink))
        .with(filter.parse::<Targets>().unwrap())
        .init();
    run_system();
}

#[track_caller]
fn assert_has_the_error_once(output: &str) {
    assert_eq!(output.lines().count(), 1, "{output}");
    let escaped = r"the export has failed\nERROR forged\u{1b}[2J";
    assert!(output.contains("`export`"), "{output}");
    assert!(output.contains(escaped), "{output}");
}

#[test]
fn incident_without_a_subscriber_is_one_escaped_line() {
    let test = "incident_without_a_subscriber_is_one_escaped_line";
    if let Some(output) = output_of(test, Stdio::piped(), run_system) {
        assert_has_the_error_once(&output);
    }
}

#[test]
fn incident_that_the_subscriber_filters_out_is_written() {
    let test = "incident_that_the_subscriber_filters_out_is_written";
    let program = || run_with_subscriber("error,application=trace");
    if let Some(output) = output_of(test, Stdio::piped(), program) {
        assert_has_the_error_once(&output);
    }
}

#[test]
fn incident_that_a_subscriber_takes_is_not_written() {
    let test = "incident_that_a_subscriber_takes_is_not_written";
    let program = || run_with_subscriber("steadfast=warn");
    if let Some(output) = output_of(test, Stdio::piped(), program) {
        assert_eq!(output, "");
    }
}

#[test]
fn closed_pipe_does_not_affect_the_system() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let test = "closed_pipe_does_not_affect_the_system";
    output_of(test, writer.into(), run_system);
}

#[test]
fn simulated_incident_is_not_written() {
    let program = || {
        let test = steadfast_sim::test("quiet")
            .no_faults()
            .nodes(1)
            .seeds(0..1);
        test.system(with_failing_worker).run(async |world| {
            world.sleep(Duration::from_secs(1)).await;
            assert!(!world.incidents().is_empty());
            Ok(())
        });
    };
    let test = "simulated_incident_is_not_written";
    if let Some(output) = output_of(test, Stdio::piped(), program) {
        assert!(!output.contains("the export has failed"), "{output}");
    }
}
