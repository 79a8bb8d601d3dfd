//! Unchanged `#[tokio::test]`s, with the attribute that `cargo steadfast` selects.

use std::future::pending;
use std::io;
use std::pin::Pin;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use steadfast_sim::SimRuntime;
use tokio::__private::whole_project::sync::mpsc;
use tokio::__private::whole_project::test as tokio_test;
use tokio::__private::{TestOptions, run_test};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Mutex;
use tokio::task::coop::has_budget_remaining;
use tokio::task::{JoinSet, yield_now};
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

#[tokio_test]
async fn simulated_server_refuses_connections_after_its_stop() -> io::Result<()> {
    // On tokio, no other test binds this address, and so none can get the port.
    let address = TcpListener::bind("127.0.0.83:0").await?.local_addr()?;
    let refusal = TcpStream::connect(address).await.unwrap_err();
    assert_eq!(refusal.kind(), io::ErrorKind::ConnectionRefused);
    Ok(())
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

/// Asserts that a test fails because of the panic of [`unnoticed`].
#[track_caller]
fn assert_loses_panic(body: Body) {
    assert_contains(&failure(|| run(false, body)), &["swallowed", "unnoticed"]);
}

async fn unnoticed() {
    yield_now().await;
    panic!("unnoticed");
}

#[test]
fn expected_error_excuses_no_panic() {
    assert_loses_panic(|| {
        Box::pin(async {
            let _server = tokio::spawn(unnoticed());
            sleep(MS).await;
            let request =
                tokio::spawn(async { io::Result::<()>::Err(io::Error::other("refused")) });
            request.await.unwrap().unwrap_err();
        })
    });
}

#[test]
fn panic_that_a_running_server_never_reads_fails() {
    assert_loses_panic(|| {
        Box::pin(async {
            tokio::spawn(async {
                let mut handlers = JoinSet::new();
                handlers.spawn(unnoticed());
                pending::<()>().await;
            });
            sleep(MS).await;
        })
    });
}

#[tokio_test]
async fn simulated_panic_that_a_running_server_reads_later_passes() {
    tokio::spawn(async {
        let handler = tokio::spawn(unnoticed());
        sleep(20 * MS).await;
        handler.await.unwrap_err();
    });
    sleep(MS).await;
}

#[tokio_test(flavor = "multi_thread")]
async fn simulated_supervisor_that_is_stopped_before_it_reads_a_panic_passes() {
    let (sender, receiver) = tokio::sync::oneshot::channel::<()>();
    let worker = async {
        let _sender = sender;
        unnoticed().await;
    };
    let supervisor = tokio::spawn(async { tokio::spawn(worker).await.unwrap_err() });
    receiver.await.unwrap_err();
    supervisor.abort();
}

#[test]
fn limit_after_the_body_hides_no_unread_panic() {
    assert_loses_panic(|| {
        Box::pin(async {
            tokio::spawn(async {
                let _handler = tokio::spawn(unnoticed());
                sleep(1_000 * MS).await;
                drop(tokio::fs::read("Cargo.toml").await);
            });
            sleep(MS).await;
        })
    });
}

#[test]
fn task_that_blocks_its_runtime_panics_as_on_tokio() {
    let nests: Body = || {
        Box::pin(async {
            tokio::spawn(async { Handle::current().block_on(async {}) });
            sleep(MS).await;
        })
    };
    assert_contains(&failure(|| run(false, nests)), &["within a runtime"]);
    let blocks: Body = || {
        Box::pin(async {
            tokio::spawn(async { tokio::task::block_in_place(|| ()) });
            sleep(MS).await;
        })
    };
    assert_contains(&failure(|| run(false, blocks)), &["multi-threaded runtime"]);
}

#[tokio_test]
async fn simulated_blocking_task_may_block() {
    let mut tasks = JoinSet::new();
    tasks
        .spawn_blocking(|| tokio::task::block_in_place(|| Handle::current().block_on(async { 7 })));
    assert_eq!(tasks.join_all().await, [7]);
}

#[test]
fn panic_before_a_limit_fails() {
    assert_loses_panic(|| {
        Box::pin(async {
            tokio::spawn(unnoticed());
            sleep(MS).await;
            drop(tokio::fs::read("Cargo.toml").await);
        })
    });
}

#[test]
fn panic_of_an_aborted_tasks_destructor_fails() {
    struct Mock;

    impl Drop for Mock {
        fn drop(&mut self) {
            panic!("an expectation is unmet");
        }
    }

    let body: Body = || {
        Box::pin(async {
            let task = tokio::spawn(async {
                let _mock = Mock;
                pending::<()>().await;
            });
            sleep(MS).await;
            task.abort();
            sleep(MS).await;
        })
    };
    assert_contains(
        &failure(|| run(false, body)),
        &["a destructor has panicked"],
    );
}

#[test]
fn limit_in_one_seed_hides_no_failure_in_another() {
    // Only the seeds with task switches reach the limit, and only the later ones with stalls fail.
    let body: Body = || {
        Box::pin(async {
            for _ in 0..30 {
                let task = tokio::spawn(async {
                    if !has_budget_remaining() {
                        drop(tokio::fs::read("Cargo.toml").await);
                    }
                });
                sleep(MS).await;
                assert!(task.is_finished(), "it has stalled");
            }
        })
    };
    let parts = ["it has stalled", "STEADFAST_SEED="];
    assert_contains(&failure(|| run(true, body)), &parts);
}

#[test]
fn client_that_connects_before_its_server_listens_fails() {
    const ADDRESS: &str = "127.0.0.84:7123";
    let body: Body = || {
        Box::pin(async {
            tokio::spawn(async {
                let _listener = TcpListener::bind(ADDRESS).await.unwrap();
                pending::<()>().await;
            });
            sleep(MS).await;
            TcpStream::connect(ADDRESS).await.unwrap();
        })
    };
    let parts = ["ConnectionRefused", "STEADFAST_SEED="];
    assert_contains(&failure(|| run(true, body)), &parts);
}

#[tokio_test]
async fn simulated_task_is_not_polled_after_the_body_has_returned() {
    let (_open, closed) = tokio::sync::oneshot::channel::<()>();
    tokio::spawn(async {
        closed.await.unwrap_err();
        std::process::exit(3)
    });
    sleep(MS).await;
}

#[tokio_test(flavor = "multi_thread", worker_threads = 1)]
async fn simulated_tasks_of_one_worker_do_not_interrupt_each_other() {
    let count = Arc::new(Mutex::new(0));
    let add = |count: Arc<Mutex<u32>>| async move {
        let before = *count.lock().await;
        *count.lock().await = before + 1;
    };
    for task in [(); 2].map(|()| tokio::spawn(add(count.clone()))) {
        task.await.unwrap();
    }
    assert_eq!(*count.lock().await, 2);
}

#[tokio_test]
async fn simulated_run_has_an_empty_temporary_directory() -> io::Result<()> {
    if SimRuntime::current().is_some() {
        std::fs::create_dir(std::env::temp_dir().join("steadfast-left-behind"))?;
    }
    Ok(())
}

#[tokio_test]
async fn on_tokio_because_it_writes_outside_the_temporary_directory() -> io::Result<()> {
    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/written-by-an-existing-test");
    std::fs::write(path, "text")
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

/// rstest runs a test that has a timeout like this.
#[test]
fn on_tokio_because_its_attribute_moves_it_to_another_thread() {
    let name = std::thread::current().name().unwrap().to_owned();
    let thread = std::thread::Builder::new().name(name);
    let test = thread.spawn(|| run(false, || Box::pin(sleep(MS))));
    test.unwrap().join().unwrap();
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
    for (prefix, entry, count) in [("simulated_", "Simulated", 14), ("on_tokio_", "OnTokio", 6)] {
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
