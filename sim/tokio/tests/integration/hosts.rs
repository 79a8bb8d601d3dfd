//! Plain programs as hosts and clients of a simulated test.

use std::future::pending;
use std::io;
use std::panic::{AssertUnwindSafe, UnwindSafe, catch_unwind};
use std::time::Duration;

use steadfast::runtime::Identity as _;
use steadfast::runtime::NodeId;
use steadfast_sim::fault::{Episode, Fault, FaultKind, Swarm, Target};
use steadfast_sim::{SimRuntime, Test, test};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
/// The start of a location in this file, as a report prints it.
const THIS_FILE: &str = "integration/hosts.rs:";
const SERVER: Target = Target::Node(NodeId(1));

fn quick(name: &'static str) -> Test {
    test(name)
        .no_faults()
        .seeds(0..3)
        .jobs(1)
        .shrink(Duration::ZERO)
        .duration(5 * SECOND)
}

/// Returns the failure message of a test.
pub(crate) fn failure(run: impl FnOnce() + UnwindSafe) -> String {
    let payload = catch_unwind(run).expect_err("the test fails");
    let text = payload.downcast_ref::<String>().expect("with a text");
    text.trim().to_owned()
}

/// Runs the programs of a test that must fail, and returns its report.
pub(crate) fn report(test: Test) -> String {
    failure(AssertUnwindSafe(|| test.run_programs()))
}

#[track_caller]
pub(crate) fn assert_fails(test: Test, parts: &[&str]) {
    assert_contains(&report(test), parts);
}

/// Asserts that `text` contains each of `parts`.
#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part}: {text}");
    }
}

/// Asserts that `text` contains none of `parts`.
#[track_caller]
pub(crate) fn assert_omits(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(!text.contains(part), "{part}: {text}");
    }
}

/// Returns the node of the calling program.
pub(crate) fn node() -> SimRuntime {
    SimRuntime::current().expect("this runs on a node")
}

fn crash(from: Duration, to: Duration) -> Vec<Episode> {
    let fault = Fault::Crash { wipe_disk: false };
    vec![Episode::during(fault, SERVER, from..to)]
}

#[test]
fn host_error_fails_a_test_without_faults() {
    let test = quick("broken").host("server", || async {
        Err::<(), _>(io::Error::other("no such port"))
    });
    let text = report(test);
    assert!(text.starts_with("broken seed 0: violated"), "{text}");
    assert_contains(&text, &["server on n1: no such port"]);
}

#[test]
fn host_that_is_allowed_to_fail_goes_down_and_its_error_is_traced() {
    quick("gives_up")
        .allow_failure("server")
        .host("server", || async {
            sleep(SECOND).await;
            Err::<(), _>("the disk is gone")
        })
        .run(|world| async move {
            world.sleep(SECOND / 2).await;
            assert!(world.is_up(NodeId(1)));
            world.sleep(SECOND).await;
            assert!(!world.is_up(NodeId(1)), "its program has ended");
            Ok(())
        });
    let log = quick("gives_up")
        .allow_failure("server")
        .host("server", || async { Err::<(), _>("the disk is gone") })
        .event_log(0);
    assert_contains(&log, &["server has ended with an error: the disk is gone"]);
}

/// A server that fails 100 ms after each start in `broken`.
async fn fails_in(broken: std::ops::Range<u32>) -> Result<(), &'static str> {
    sleep(SECOND / 10).await;
    if broken.contains(&node().incarnation().0) {
        return Err("the state file is damaged");
    }
    pending().await
}

#[test]
fn host_that_cannot_start_after_a_crash_fails_the_test_with_its_error() {
    // The client finishes after the restart, during the crash, or not in time.
    let cases = [
        (Some(SECOND), 4 * SECOND),
        (Some(SECOND), 3 * SECOND / 2),
        (None, 3 * SECOND),
        (Some(SECOND), 60 * SECOND),
    ];
    for (duration, client) in cases {
        // Some of these seeds leave the host outside the healed quorum.
        for seed in 0..4 {
            let mut episodes = crash(SECOND, 2 * SECOND);
            episodes[0].duration = duration;
            let test = quick("dead")
                .nodes(3)
                .seeds(seed..seed + 1)
                .faults(move |_| episodes.clone())
                .host("server", || fails_in(2..u32::MAX))
                .client("client", move || sleep(client));
            let expected = "server on n1 exited with an error and stayed down: the state file";
            assert_fails(test, &[expected]);
        }
    }
}

#[test]
fn failed_host_is_restarted_up_to_the_limit() {
    let restarted = |limit| {
        quick("restarted")
            .faults(|_| crash(SECOND, 2 * SECOND))
            .host("server", || fails_in(2..5))
            .client("client", || sleep(2 * SECOND))
            .restart_on_failure(limit, SECOND / 2)
    };
    restarted(3).run_programs();
    assert_fails(restarted(2), &["used up its restarts (2)"]);
}

async fn sevens() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        drop(listener.accept().await?.0.write_u8(7).await);
    }
}

async fn retries_until_served() {
    for _ in 0..10 {
        let request = || async { TcpStream::connect("server:80").await?.read_u8().await };
        while !matches!(timeout(SECOND, request()).await, Ok(Ok(7))) {
            sleep(SECOND / 10).await;
        }
        sleep(SECOND).await;
    }
}

#[test]
fn client_that_retries_outlasts_a_swarm_unless_a_fault_is_permanent() {
    let swarm = Swarm::of(FaultKind::MESSAGES).and(FaultKind::NODES);
    let under = |swarm| {
        quick("retries")
            .seeds(0..20)
            .duration(60 * SECOND)
            .swarm(swarm)
            .host("server", sevens)
            .client("client", retries_until_served)
    };
    under(swarm.clone()).run_programs();
    let permanent = under(swarm.unhealed(0.1));
    assert_fails(permanent, &["permanent faults outlast the workload"]);
}

#[test]
fn stall_names_each_waiting_program_and_what_it_waits_for() {
    let test = quick("stalls")
        .host("server", || async {
            let listener = TcpListener::bind("0.0.0.0:80").await?;
            let _silent = listener.accept().await?;
            listener.accept().await
        })
        .client("quick", || sleep(SECOND))
        .client("stuck", pending::<()>)
        .client("sleeper", || sleep(60 * SECOND))
        .client("reader", || async {
            TcpStream::connect("server:80").await?.read_u8().await
        });
    let text = report(test);
    let parts = [
        r#"client "stuck" is waiting for a channel, a lock, a signal or another task"#,
        r#"client "sleeper" is waiting for a timer due at +60.00"#,
        r#"client "reader" is waiting for data from server:80"#,
        r#"host "server" is waiting for a connection on port 80"#,
    ];
    assert_contains(&text, &parts);
    assert_omits(&text, &[r#""quick""#, "n2.1"]);
}

#[test]
fn blocked_worker_is_reported_with_its_location() {
    let client = || async {
        let (_sender, mut queue) = tokio::sync::mpsc::channel::<()>(1);
        tokio::task::spawn_blocking(move || queue.blocking_recv()).await
    };
    let test = quick("blocks").seeds(0..1).watchdog(SECOND / 2);
    let test = test.client("client", client);
    assert_fails(test, &["blocks the simulation's only thread", THIS_FILE]);
}

#[test]
fn test_ends_when_its_clients_finish() {
    quick("short")
        .duration(3_600 * SECOND)
        .host("server", pending::<()>)
        .client("one", || sleep(SECOND))
        .client("other", || sleep(2 * SECOND))
        .settle(|world| async move {
            assert_eq!(world.time().as_secs(), 2);
            Ok(())
        })
        .run_programs();
}

#[test]
fn client_error_fails_the_test() {
    let test = quick("asks").client("client", || async { Err::<(), _>("a wrong answer") });
    assert_fails(test, &["client: a wrong answer"]);
    let client = || async { assert_eq!(1, 2, "sums") };
    let test = quick("asks").client("client", client);
    assert_fails(test, &["panicked", THIS_FILE]);
}

#[test]
fn lost_panic_fails_the_test_with_its_location() {
    let program = || async {
        drop(tokio::spawn(async {
            sleep(SECOND).await;
            panic!("unobserved");
        }));
        pending::<()>().await;
    };
    let test = quick("lost").host("server", program);
    assert_fails(test, &["unobserved", THIS_FILE]);
    let ignores = quick("lost")
        .host("server", program)
        .allow_site("panic at hosts.rs");
    ignores.run_programs();
}

#[test]
fn allowed_panic_reaches_the_handle() {
    quick("heard")
        .allow_site("panic at hosts.rs")
        .host("server", || async {
            let task = tokio::spawn(async { panic!("somebody hears this") });
            sleep(SECOND).await;
            assert!(task.await.is_err_and(|error| error.is_panic()));
            pending::<()>().await;
        })
        .run_programs();
}

#[test]
fn host_receives_sigterm_at_the_end_of_a_run() {
    let test = quick("orderly").seeds(0..1).host("server", || async {
        signal(SignalKind::terminate())?.recv().await;
        // The program finishes its remaining work and then exits by itself.
        sleep(SECOND / 10).await;
        node().note("the last words");
        io::Result::Ok(())
    });
    let log = test.event_log(0);
    assert_contains(&log, &["the last words", "server has ended"]);
}

#[test]
fn host_that_ignores_the_shutdown_signal_fails_the_test() {
    let server = || async {
        tokio::signal::ctrl_c().await?;
        pending::<io::Result<()>>().await
    };
    let test = quick("stubborn").host("server", server);
    assert_fails(test, &["not gracefully"]);
}

#[test]
fn unsupported_runtime_calls_name_the_alternative() {
    quick("refuses")
        .allow_site("panic at hosts.rs")
        .client("client", || async {
            let error = tokio::runtime::Runtime::new().unwrap_err();
            assert_contains(&error.to_string(), &["call the async function"]);
            let handle = tokio::runtime::Handle::current();
            assert_eq!(handle.block_on(async { 1 }), 1);
            let blocked = tokio::spawn(async move { handle.block_on(sleep(SECOND)) }).await;
            let payload = blocked.unwrap_err().into_panic();
            let text = payload.downcast_ref::<&str>().unwrap();
            assert_contains(text, &["`.await` the future"]);
        })
        .run_programs();
}

#[test]
fn drifting_clock_agrees_with_its_timers() {
    quick("drifts")
        .faults(|seed| {
            let rate_ppm = if seed % 2 == 0 { 50_000 } else { -50_000 };
            let fault = Fault::ClockDrift { rate_ppm };
            vec![Episode::during(fault, SERVER, SECOND..4 * SECOND)]
        })
        .host("server", || async {
            for _ in 0..20 {
                let start = Instant::now();
                sleep(SECOND / 5).await;
                let slept = start.elapsed();
                assert!((200..=202).contains(&slept.as_millis()), "{slept:?}");
            }
            pending::<()>().await;
        })
        .run(|world| async move {
            world.sleep(4 * SECOND).await;
            Ok(())
        });
}
