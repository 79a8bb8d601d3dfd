//! The standard forms of HTTP clients and servers get a note, and do not fail.

use std::future::pending;
use std::io;
use std::pin::Pin;
use std::process::Command;
use std::task::{Context, Poll};

use steadfast_sim::Test;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::{Instrument as _, Span};

use crate::hosts::assert_contains;
use crate::ownership::{SECOND, assert_found, host, server};

/// A future that fails, as hyper's connection does after a reset.
struct Driver;

impl Future for Driver {
    type Output = io::Result<()>;

    fn poll(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<Self::Output> {
        Poll::Ready(Err(io::Error::other("reset")))
    }
}

/// Runs another test of this file, which must pass, and returns its output.
fn output_of(test: &str, configure: impl FnOnce(&mut Command) -> &mut Command) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([&format!("task_notes::{test}"), "--exact", "--nocapture"]);
    let output = configure(&mut command).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{text}");
    text
}

/// Set if the lock file lists this crate, and so [`Driver`], as a dependency.
const IS_DEPENDENCY: &str = "DRIVER_IS_DEPENDENCY";

#[test]
fn lost_error_fails_unless_its_future_belongs_to_a_dependency() {
    let bare = host(async || drop(tokio::spawn(Driver)));
    let wrapped = host(async || drop(tokio::spawn(Box::pin(Driver).instrument(Span::none()))));
    for test in [bare, wrapped] {
        if std::env::var_os(IS_DEPENDENCY).is_some() {
            test.run_programs();
        } else {
            assert_found(test, &["swallowed error", "reset"]);
        }
    }

    let own_block = host(async || {
        let work = timeout(SECOND, async { Driver.await.map_err(io::Error::other) });
        tokio::spawn(Box::pin(work).instrument(Span::none()));
    });
    let erased = host(async || {
        let work: Pin<Box<dyn Future<Output = _> + Send>> = Box::pin(Driver);
        tokio::spawn(work);
    });
    let of_tokio = host(async || drop(tokio::spawn(tokio::fs::read("missing"))));
    for test in [own_block, erased, of_tokio] {
        assert_found(test, &["swallowed error"]);
    }
}

#[test]
fn lost_error_of_a_dependency_gets_a_note() {
    let project = tempfile::tempdir().unwrap();
    let package = |name| format!("[[package]]\nname = \"{name}\"\nsource = \"registry+mock\"\n\n");
    let lock = ["integration", "steadfast-tokio", "tracing"].map(package);
    std::fs::write(project.path().join("Cargo.lock"), lock.concat()).unwrap();
    let text = output_of(
        "lost_error_fails_unless_its_future_belongs_to_a_dependency",
        |command| command.current_dir(&project).env(IS_DEPENDENCY, "1"),
    );
    assert_contains(&text, &["the future of a dependency", "reset"]);
}

/// Crashes the host `peer`. Half of all crashes are power failures, which close no connection.
fn with_crash(test: Test) -> Test {
    let test = test.seeds(0..10).duration(5 * SECOND);
    test.crash("peer", SECOND / 2..SECOND)
}

#[test]
fn tasks_of_an_accepted_connection_whose_peer_has_vanished_pass() {
    let serve = async |mut stream: TcpStream| {
        let (_open, closed) = oneshot::channel::<()>();
        tokio::spawn(async { drop(closed.await) });
        while stream.read_u8().await.is_ok() {}
    };
    let peer = async || {
        let _stream = TcpStream::connect("server:80").await;
        pending::<()>().await;
    };
    let test = with_crash(server(serve).host("peer", peer));
    test.run_programs();
}

#[test]
fn accepted_connection_whose_peer_has_vanished_gets_a_note() {
    let test = "tasks_of_an_accepted_connection_whose_peer_has_vanished_pass";
    let text = output_of(test, |command| command);
    assert_contains(&text, &["keepalive", "data from peer:"]);
}

async fn silent_peer() {
    let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
    let _silent = listener.accept().await;
    pending::<()>().await;
}

async fn subscribe() {
    sleep(SECOND / 4).await;
    if let Ok(mut stream) = TcpStream::connect("peer:80").await {
        while stream.read_u8().await.is_ok() {}
    }
}

async fn subscribe_until_shutdown() {
    tokio::select! { () = subscribe() => {}, _ = tokio::signal::ctrl_c() => {} }
}

#[test]
fn reader_of_an_opened_connection_whose_peer_has_vanished_is_an_orphan() {
    for subscriber in [
        host(async || drop(tokio::spawn(subscribe()))),
        host(subscribe),
        host(async || ()).host("subscriber", subscribe_until_shutdown),
    ] {
        let test = with_crash(subscriber.host("peer", silent_peer));
        let parts = ["orphan", "its peer has vanished", "data from peer:80"];
        assert_found(test, &parts);
    }
}

#[test]
fn main_function_that_reads_with_a_timeout_is_no_orphan() {
    let subscriber = host(|| timeout(SECOND * 600, subscribe()));
    with_crash(subscriber.host("peer", silent_peer)).run_programs();
}
