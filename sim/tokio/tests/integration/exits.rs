//! The errors and panics of a program that exits.

use std::future::pending;
use std::io;
use std::time::Duration;

use steadfast_sim::{Test, this_test};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::ctrl_c;
use tokio::time::sleep;

use crate::hosts::{assert_contains, assert_fails};
use crate::ownership::{SECOND, summary_of};

fn test() -> Test {
    let test = this_test().no_faults().seeds(0..2);
    test.jobs(1).shrink(Duration::ZERO)
}

/// A buffer that must be flushed before it is dropped.
struct Unflushed;

impl Drop for Unflushed {
    fn drop(&mut self) {
        panic!("dropped without a flush");
    }
}

fn spawn_writer() {
    tokio::spawn(async {
        let _buffer = Unflushed;
        pending::<()>().await;
    });
}

#[test]
fn panic_of_a_destructor_fails_if_the_program_exits() {
    let server = async || {
        spawn_writer();
        ctrl_c().await
    };
    assert_fails(test().host("server", server), &["dropped without a flush"]);
}

#[test]
fn destructors_of_a_program_that_is_killed_do_not_count() {
    let server = async || {
        spawn_writer();
        pending::<()>().await;
    };
    let test = test().host("server", server);
    test.crash("server", SECOND..SECOND * 2).run_programs();
}

#[test]
fn error_of_a_graceful_shutdown_fails() {
    let server = async || {
        ctrl_c().await?;
        tokio::fs::write("missing/checkpoint", "7").await
    };
    let parts = ["`server` returned an error after the final signal"];
    assert_fails(test().host("server", server), &parts);
    let allowing = test().host("server", server).allow_site("server");
    allowing.run_programs();
}

#[test]
fn error_that_the_shutdown_of_a_peer_causes_passes() {
    let database = async || {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let _connection = listener.accept().await?;
        ctrl_c().await
    };
    let server = async || {
        sleep(SECOND).await;
        let mut connection = TcpStream::connect("database:80").await?;
        ctrl_c().await?;
        connection.read_u8().await?;
        io::Result::Ok(())
    };
    let test = test().host("database", database).host("server", server);
    test.run_programs();
}

#[test]
fn error_that_the_shutdown_of_a_peer_causes_gets_a_note() {
    let text = summary_of("error_that_the_shutdown_of_a_peer_causes_passes");
    assert_contains(&text, &["`server` returned an error after"]);
}
