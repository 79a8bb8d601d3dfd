//! The report of a failure lists the tasks that are still waiting.

use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use steadfast_sim::{Test, TestError, this_test};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::hosts::{assert_contains, assert_omits, report};
use crate::ownership::SECOND;

pub(crate) fn one_seed() -> Test {
    let test = this_test().seeds(0..1).shrink(Duration::ZERO);
    test.no_faults()
}

pub(crate) async fn fail_later() -> Result<(), TestError> {
    sleep(10 * SECOND).await;
    Err("by design".into())
}

/// Spawns a task that sends two messages to a channel with room for one.
async fn overfill() {
    let (sender, _receiver) = mpsc::channel(1);
    tokio::spawn(async move { while sender.send(()).await.is_ok() {} });
    pending::<()>().await;
}

#[test]
fn failed_assertion_of_a_client_or_host_lists_a_blocked_sender() {
    let panic_later = async || assert!(fail_later().await.is_ok());
    let tests = [
        one_seed().client("client", fail_later),
        one_seed().client("client", panic_later),
        (one_seed().host("monitor", panic_later)).client("client", || sleep(20 * SECOND)),
    ];
    for test in tests {
        let report = report(test.host("app", overfill));
        assert_contains(&report, &["is still waiting for room in a channel"]);
        assert_omits(&report, &["differs from the run", "logs are omitted"]);
    }
}

#[test]
fn failed_assertion_lists_a_read_from_a_vanished_peer_beside_a_listener() {
    static IS_READING: AtomicBool = AtomicBool::new(false);
    let upstream = async || {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let _stream = listener.accept().await?;
        pending::<Result<(), TestError>>().await
    };
    let app = async || {
        sleep(SECOND / 10).await;
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let mut stream = TcpStream::connect("upstream:80").await?;
        IS_READING.store(true, Relaxed);
        tokio::select! {
            accepted = listener.accept() => drop(accepted),
            read = stream.read_u8() => drop(read),
        }
        IS_READING.store(false, Relaxed);
        Ok::<(), TestError>(())
    };
    // Only a power failure leaves the connection half-open. Any other crash ends the read.
    let client = async || {
        sleep(10 * SECOND).await;
        assert!(!IS_READING.load(Relaxed), "the adapter is stuck");
    };
    let test = one_seed().host("upstream", upstream).host("app", app);
    let test = test.client("client", client).seeds(0..32);
    let report = report(test.crash("upstream", SECOND..2 * SECOND));
    let wait = "app is still waiting for a vanished peer: data from upstream:80";
    assert_contains(&report, &["the adapter is stuck", wait]);
}

#[test]
fn hung_shutdown_names_the_awaited_task_and_its_wait() {
    let line = line!() + 3;
    let app = async || {
        let (_sender, mut events) = mpsc::channel::<()>(1);
        let renderer = tokio::spawn(async move { events.recv().await });
        tokio::signal::ctrl_c().await?;
        renderer.await?;
        Ok::<(), TestError>(())
    };
    let test = one_seed().host("app", app);
    let report = report(test.client("client", || sleep(SECOND)));
    let site = format!("waits.rs:{line}");
    let parts = [
        "not gracefully",
        "n1 is app",
        "app is still waiting for the task from",
        &format!("{site} is still waiting for a message on a channel"),
    ];
    assert_contains(&report, &parts);
    let main = report.lines().find(|line| line.contains("the task from"));
    // Without debug information, the `await` has only the name of its function.
    let places = [format!("{site} at "), format!("{site} in `")];
    assert!(
        places.iter().any(|place| main.unwrap().contains(place)),
        "{report}"
    );
    assert_omits(&report, &["differs from the run", "try_read_output"]);
}

#[test]
fn blocked_task_is_listed_before_many_idle_ones() {
    let mut test = one_seed();
    for name in ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"] {
        test = test.host(name, async || {
            tokio::spawn(sleep(3_600 * SECOND));
            tokio::spawn(sleep(3_600 * SECOND));
            tokio::spawn(sleep(3_600 * SECOND));
            sleep(3_600 * SECOND).await;
        });
    }
    let report = report(test.host("app", overfill).client("client", fail_later));
    assert_contains(&report, &["room in a channel"]);
    assert!(report.matches("for a timer").count() <= 3, "{report}");
    assert!(report.lines().count() <= 40, "{report}");
}
