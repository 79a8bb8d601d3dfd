//! Unchanged `#[tokio::test]`s, with the attribute that `cargo steadfast` selects.

use std::future::pending;
use std::io;
use std::pin::Pin;
use std::process::Command;
use std::time::Duration;

use steadfast_sim::SimRuntime;
use tokio::__private::whole_project::sync::mpsc;
use tokio::__private::whole_project::test as tokio_test;
use tokio::__private::{TestOptions, run_test};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::yield_now;
use tokio::time::{Instant, advance, sleep, timeout};

use crate::hosts::{assert_contains, failure};

const MS: Duration = Duration::from_millis(1);

/// Records the order in which the body and three tasks get their turns.
async fn turns() -> String {
    let (sender, mut receiver) = mpsc::channel(16);
    let spawn = |name, yields| {
        let sender = sender.clone();
        tokio::spawn(async move {
            for _ in 0..yields {
                sender.try_send(name).unwrap();
                yield_now().await;
            }
        })
    };
    let tasks = [spawn('a', 3), spawn('b', 1), spawn('c', 2)];
    for _ in 0..2 {
        sender.try_send('M').unwrap();
        yield_now().await;
    }
    for task in tasks {
        task.await.unwrap();
    }
    std::iter::from_fn(|| receiver.try_recv().ok()).collect()
}

const TURNS: &str = "MabcMcaa";

#[real_tokio::test(crate = "real_tokio")]
async fn tokio_has_the_expected_order() {
    assert_eq!(turns().await, TURNS);
}

#[tokio_test]
async fn simulated_current_thread_has_the_order_of_tokio() {
    assert_eq!(turns().await, TURNS);
    let flavor = Handle::current().runtime_flavor();
    assert_eq!(flavor, RuntimeFlavor::CurrentThread);
}

#[tokio_test(flavor = "multi_thread", worker_threads = 2)]
async fn simulated_sockets_connect_through_the_loopback_interface() -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = ("localhost", listener.local_addr()?.port());
    let server = tokio::spawn(async move { listener.accept().await?.0.write_u8(7).await });
    assert_eq!(TcpStream::connect(address).await?.read_u8().await?, 7);
    server.await?
}

#[tokio_test(start_paused = true)]
async fn simulated_paused_clock_is_exact() {
    let start = Instant::now();
    sleep(Duration::from_secs(86_400)).await;
    let timer = tokio::spawn(sleep(5 * MS));
    yield_now().await;
    advance(4 * MS).await;
    assert!(!timer.is_finished());
    timer.await.unwrap();
    assert_eq!(start.elapsed(), Duration::from_secs(86_400) + 5 * MS);
}

#[tokio_test]
async fn simulated_send_timeout_uses_the_simulated_timer() {
    let (sender, receiver) = mpsc::channel(1);
    sender.send_timeout(1, 100 * MS).await.unwrap();
    let full = sender.send_timeout(2, 100 * MS).await;
    assert_eq!(full, Err(mpsc::error::SendTimeoutError::Timeout(2)));
    drop(receiver);
    let closed = sender.send_timeout(3, 100 * MS).await;
    assert_eq!(closed, Err(mpsc::error::SendTimeoutError::Closed(3)));
}

#[tokio_test]
#[should_panic(expected = "sold out")]
async fn simulated_expected_panic_passes() {
    panic!("tea is sold out");
}

#[tokio_test]
async fn simulated_panic_that_the_test_reads_passes() {
    let error = tokio::spawn(async { panic!("expected") })
        .await
        .unwrap_err();
    assert!(error.is_panic());
}

#[tokio_test(flavor = "multi_thread")]
async fn simulated_nothing_counts_after_the_body_has_returned() {
    let (_open, closed) = tokio::sync::oneshot::channel::<()>();
    tokio::spawn(closed);
    tokio::spawn(pending::<()>());
}

type Body = fn() -> Pin<Box<dyn Future<Output = ()>>>;

fn run(is_multi_thread: bool, body: Body) {
    let options = TestOptions {
        is_multi_thread,
        worker_threads: None,
        start_paused: false,
        expected_panic: None,
    };
    run_test(options, body, Ok);
}

#[test]
fn lost_error_fails() {
    let body: Body = || {
        Box::pin(async {
            tokio::spawn(async { io::Result::<()>::Err(io::Error::other("unsent")) });
            sleep(MS).await;
        })
    };
    let parts = ["swallowed error", "unsent", "[package.metadata.steadfast]"];
    assert_contains(&failure(|| run(false, body)), &parts);
}

#[test]
fn lost_panic_fails() {
    let body: Body = || {
        Box::pin(async {
            tokio::spawn(async { panic!("unnoticed") });
            sleep(MS).await;
        })
    };
    assert_contains(&failure(|| run(false, body)), &["unnoticed"]);
}

#[test]
fn body_that_also_fails_on_tokio_fails() {
    let body: Body = || Box::pin(async { assert_eq!(1 + 1, 3, "the sums differ") });
    let parts = ["the sums differ", "STEADFAST_SEED=0"];
    assert_contains(&failure(|| run(false, body)), &parts);
}

#[test]
fn stall_recommends_no_option_of_other_tests() {
    // Only the simulated body hangs, and only in some seeds.
    let body: Body = || {
        Box::pin(async {
            if turns().await.chars().nth(1) != Some('a') && SimRuntime::current().is_some() {
                pending::<()>().await;
            }
        })
    };
    let report = failure(|| run(true, body));
    assert_contains(&report, &["the workload did not finish"]);
    assert!(!report.contains(".duration("), "{report}");
}

#[test]
fn order_that_only_several_threads_allow_fails() {
    let body: Body = || Box::pin(async { assert_eq!(turns().await.chars().nth(1), Some('a')) });
    assert_contains(&failure(|| run(true, body)), &["STEADFAST_SEED="]);
}

#[test]
fn body_that_fails_only_on_tokio_fails() {
    let body: Body =
        || Box::pin(async { assert!(SimRuntime::current().is_some(), "{}", "too late") });
    assert_contains(&failure(|| run(false, body)), &["too late"]);
}

#[tokio_test]
async fn on_tokio_because_it_tolerates_a_refused_thread() {
    drop(std::thread::Builder::new().spawn(|| ()));
}

#[tokio_test]
async fn on_tokio_because_it_tolerates_a_missing_file() {
    drop(tokio::fs::read("Cargo.toml").await);
}

#[tokio_test]
async fn on_tokio_because_it_tolerates_a_missing_server() {
    // No server can have this port.
    drop(timeout(100 * MS, TcpStream::connect("127.0.0.1:0")).await);
}

#[tokio_test]
async fn on_tokio_because_it_passes_only_there() {
    assert!(SimRuntime::current().is_none());
}

/// A test that fails in the simulator can still pass on tokio, so only its record shows the difference.
#[test]
fn each_test_runs_where_its_name_says() {
    for (prefix, entry, count) in [("simulated_", "Simulated", 7), ("on_tokio_", "OnTokio", 4)] {
        let results = tempfile::NamedTempFile::new().unwrap();
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.arg(format!("existing::{prefix}"));
        command.env("STEADFAST_RESULTS", results.path());
        assert!(
            command
                .env("STEADFAST_SEED", "0..8")
                .output()
                .unwrap()
                .status
                .success()
        );
        let text = std::fs::read_to_string(&results).unwrap();
        assert_eq!(text.matches(entry).count(), count, "{text}");
    }
}
