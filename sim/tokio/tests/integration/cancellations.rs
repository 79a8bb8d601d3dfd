//! The report of a failure shows the futures that a timeout or `select!` has stopped polling.

use std::pin::pin;

use steadfast_sim::TestError;
use tokio::__private::whole_project;
use tokio::__private::whole_project::sync::mpsc::Receiver;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{sleep, timeout};

use crate::hosts::{assert_contains, assert_omits, report};
use crate::ownership::SECOND;
use crate::waits::{fail_later, one_seed};

const DROPPED: &str = "drops a future that has read 3 bytes from client";
const UNPOLLED: &str = "stopped polling";

/// Returns the report of a server whose first request arrives in two parts, two seconds apart.
fn report_of_slow_request<F>(
    serve: impl Fn(TcpStream) -> F + Copy + Send + Sync + 'static,
) -> String
where
    F: Future<Output = Result<(), TestError>> + 'static,
{
    let server = move || async move {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        serve(listener.accept().await?.0).await
    };
    let client = async || {
        let mut stream = TcpStream::connect("server:80").await?;
        stream.write_all(&[1; 3]).await?;
        sleep(2 * SECOND).await;
        drop(stream.write_all(&[2; 13]).await);
        fail_later().await
    };
    report(one_seed().host("server", server).client("client", client))
}

#[test]
fn partial_read_that_a_timeout_drops_is_shown() {
    let line = line!() + 2;
    let report = report_of_slow_request(async |mut stream: TcpStream| {
        while timeout(SECOND, stream.read_u64()).await.is_err() {}
        Ok(())
    });
    let event = format!("timeout at {}:{line} {DROPPED}", file!());
    assert_contains(&report, &[&event]);
    assert_eq!(report.matches("drops a future").count(), 1, "{report}");
}

#[test]
fn partial_read_is_not_shown_if_it_is_resumed_or_its_stream_is_closed() {
    let resumed = report_of_slow_request(async |mut stream: TcpStream| {
        let mut read = pin!(stream.read_u64());
        while timeout(SECOND, &mut read).await.is_err() {}
        Ok(())
    });
    let closed = report_of_slow_request(async |mut stream: TcpStream| {
        timeout(SECOND, stream.read_u64()).await.unwrap_err();
        Ok(())
    });
    for report in [resumed, closed] {
        assert_omits(&report, &["drops a future", "differs from the run"]);
    }
}

/// Returns the report of a program that has two messages to forward, each of which takes two seconds.
fn report_of_forwarding<F>(
    forward: impl Fn(Receiver<u8>) -> F + Copy + Send + Sync + 'static,
) -> String
where
    F: Future<Output = ()> + 'static,
{
    let app = move || async move {
        let (sender, receiver) = whole_project::sync::mpsc::channel(2);
        sender.try_send(1).unwrap();
        sender.try_send(2).unwrap();
        forward(receiver).await;
    };
    report(one_seed().host("app", app).client("client", fail_later))
}

async fn forward_one(receiver: &mut Receiver<u8>) {
    receiver.recv().await;
    sleep(2 * SECOND).await;
}

#[test]
fn message_that_select_drops_is_shown() {
    let line = line!() + 3;
    let report = report_of_forwarding(async |mut receiver: Receiver<u8>| {
        loop {
            tokio::select! {
                () = forward_one(&mut receiver) => {}
                () = sleep(SECOND) => {}
            }
        }
    });
    let event = "has dropped a future that had received 1 message from a channel";
    assert_contains(
        &report,
        &[&format!("`select!` at {}:{line} {event}", file!())],
    );
}

#[test]
fn message_is_not_shown_if_its_future_completes_or_its_channel_is_given_up() {
    let resumed = report_of_forwarding(async |mut receiver: Receiver<u8>| {
        loop {
            let mut forwarding = pin!(forward_one(&mut receiver));
            while timeout(SECOND, &mut forwarding).await.is_err() {}
        }
    });
    let safe = report_of_forwarding(async |mut receiver: Receiver<u8>| {
        loop {
            drop(timeout(SECOND, receiver.recv()).await);
        }
    });
    let given_up = report_of_forwarding(async |mut receiver: Receiver<u8>| {
        timeout(SECOND, forward_one(&mut receiver))
            .await
            .unwrap_err();
    });
    for report in [resumed, safe, given_up] {
        assert_omits(&report, &["dropped a future", "differs from the run"]);
    }
}

/// Returns the report of a program whose mutex another task holds for `held` seconds.
fn report_of_contention<F>(
    held: u32,
    contend: impl Fn(&'static Mutex<()>) -> F + Copy + Send + Sync + 'static,
) -> String
where
    F: Future<Output = ()> + 'static,
{
    let app = move || async move {
        let mutex: &Mutex<()> = Box::leak(Box::default());
        let guard = mutex.lock().await;
        tokio::spawn(async move {
            sleep(held * SECOND).await;
            drop(guard);
        });
        contend(mutex).await;
    };
    report(one_seed().host("app", app).client("client", fail_later))
}

#[test]
fn queued_future_that_is_no_longer_polled_is_shown() {
    let contend = async |mutex: &'static Mutex<()>| {
        let mut first = pin!(mutex.lock());
        timeout(SECOND, &mut first).await.unwrap_err();
        drop(mutex.lock().await);
    };
    for (held, state) in [(2, "was granted a lock"), (60, "is queued for a lock")] {
        let report = report_of_contention(held, contend);
        assert_contains(&report, &[UNPOLLED, state]);
        assert_omits(&report, &["differs from the run"]);
    }
}

#[test]
fn queued_future_is_not_shown_if_it_is_polled_again_or_dropped() {
    for held in [2, 60] {
        let polled = report_of_contention(held, async |mutex: &'static Mutex<()>| {
            let mut first = pin!(mutex.lock());
            timeout(SECOND, &mut first).await.unwrap_err();
            let _guard = first.await;
            drop(mutex.lock().await);
        });
        let dropped = report_of_contention(held, async |mutex: &'static Mutex<()>| {
            let mut first = Box::pin(mutex.lock());
            timeout(SECOND, &mut first).await.unwrap_err();
            drop(first);
            let _guard = mutex.lock().await;
            drop(mutex.lock().await);
        });
        for report in [polled, dropped] {
            assert_contains(&report, &["is still waiting for a lock"]);
            assert_omits(&report, &[UNPOLLED]);
        }
    }
}

#[test]
fn partial_read_that_select_drops_is_shown() {
    let line = line!() + 3;
    let report = report_of_slow_request(async |mut stream: TcpStream| {
        loop {
            tokio::select! {
                request = stream.read_u64() => return Ok(request.map(drop)?),
                () = sleep(SECOND) => {}
            }
        }
    });
    let event = format!("`select!` at {}:{line} {DROPPED}", file!());
    assert_contains(&report, &[&event]);
}

#[test]
fn send_that_select_leaves_in_the_queue_of_a_channel_is_shown() {
    let app = async || {
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            sleep(2 * SECOND).await;
            while receiver.recv().await.is_some() {}
        });
        sender.send(0).await?;
        let mut first = pin!(sender.send(1));
        tokio::select! {
            sent = &mut first => sent?,
            () = sleep(SECOND) => {}
        }
        sender.send(2).await
    };
    let report = report(one_seed().host("app", app).client("client", fail_later));
    let event = "app has a future that was granted room in a channel after `select!` at";
    assert_contains(&report, &[event]);
}

#[test]
fn partial_read_that_is_dropped_after_its_select_is_shown() {
    let report = report_of_slow_request(async |mut stream: TcpStream| {
        loop {
            let mut read = pin!(stream.read_u64());
            tokio::select! {
                request = &mut read => return Ok(request.map(drop)?),
                () = sleep(SECOND) => {}
            }
        }
    });
    assert_contains(&report, &["the code after `select!` at", DROPPED]);
}
