//! Leaks and swallowed errors are found within processes, and beside them.

use std::future::pending;
use std::io;

use futures_util::future::select;
use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::Test;
use steadfast_tokio as tokio;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::{Checked, SECOND, assert_fails, test};

/// Returns a test whose client makes three requests to `app`.
fn with_client() -> Test {
    test().client("client", async || {
        for _ in 0..3 {
            sleep(SECOND).await;
            TcpStream::connect("app:80").await?.read_u8().await?;
        }
        io::Result::Ok(())
    })
}

async fn serve(handle: impl AsyncFn() -> Checked) -> Checked {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        handle().await?;
        stream.write_u8(1).await?;
    }
}

async fn refuse(is_logged: bool) -> io::Result<()> {
    if is_logged {
        eprintln!("the hook has refused");
    }
    // The last of these outlasts the client.
    sleep(SECOND / 2).await;
    eprintln!("warning: the cache is cold");
    Err(io::Error::other("refused"))
}

async fn subscribe() -> Checked {
    let client = redis::Client::open("redis://cache")?;
    client.get_multiplexed_async_connection().await?;
    pending().await
}

#[tokio::main]
async fn app() -> Checked {
    let mode = std::env::var("MODE")?;
    serve(async || {
        match &*mode {
            "task" => drop(tokio::spawn(subscribe())),
            "library" => drop(::tokio::spawn(pending::<()>())),
            // The line of one task must not account for the error of the other.
            "error" => drop([false, true].map(|is_logged| tokio::spawn(refuse(is_logged)))),
            "panic" => {
                // The hook of a process host would fail the run at once.
                std::panic::set_hook(Box::new(|_| ()));
                tokio::task::spawn_blocking(|| panic!("broken"));
            }
            "printed" => {
                tokio::spawn(async {}).await?;
                eprintln!("thread 'worker' panicked at a library");
                std::process::exit(0);
            }
            _ => {
                tokio::spawn(refuse(true));
                tokio::spawn(async { Err::<(), _>(io::Error::other("denied")) });
                sleep(SECOND / 100).await;
                std::thread::spawn(|| eprintln!("denied")).join().unwrap();
                tokio::spawn(sleep(7 * 86_400 * SECOND));
                let slow = tokio::spawn(sleep(9 * SECOND));
                timeout(SECOND, slow).await.unwrap_err();
                let (first, second) = (refuse(false), async {
                    refuse(false).await.or(refuse(false).await)
                });
                let (first, second) = (tokio::spawn(first), tokio::spawn(second));
                drop(select(second, first).await);
            }
        }
        Ok(())
    })
    .await
}

fn with_app(mode: &str) -> Test {
    with_client().process_host("app", Process::new(app).env("MODE", mode))
}

#[test]
fn tasks_of_a_node_are_counted_beside_a_process_host() {
    let leak = async || {
        tokio::spawn(pending::<()>());
        Ok(())
    };
    let test = with_client().host("app", move || serve(leak));
    let idle = Process::command("sleep").args(["infinity"]);
    let test = test.process_host("db", idle);
    assert_fails(test, &["census.rs:", "leak: 3, 6, 9"]);
}

#[test]
fn leaked_task_with_an_unchanged_library_is_named_by_its_spawn() {
    let cache = Process::new(super::libraries::redis::server);
    let test = with_app("task").process_host("cache", cache);
    assert_fails(test, &["census.rs:", "census::subscribe", "leak: 3, 6, 9"]);
}

#[test]
fn tasks_of_libraries_are_counted() {
    assert_fails(with_app("library"), &["library tasks of app leak: 3, 6, 9"]);
}

#[test]
fn lost_errors_and_panics_of_tasks_are_found() {
    let parts = ["3 tasks", "census::refuse", "on app: refused"];
    assert_fails(with_app("error"), &parts);
    assert_fails(with_app("panic"), &[") panicked", "on app: broken"]);
    let exiting = Process::new(app).env("MODE", "printed");
    let test = test().client("client", async || {
        sleep(SECOND).await;
        TcpStream::connect("app:80").await?;
        sleep(SECOND).await;
        io::Result::Ok(())
    });
    let test = test.process_host("app", exiting);
    assert_fails(test, &["panicked at a library"]);
}

#[test]
fn long_timers_and_errors_that_are_logged_or_joined_pass() {
    with_app("correct").run_programs();
}
