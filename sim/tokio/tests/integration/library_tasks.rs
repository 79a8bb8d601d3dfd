//! Libraries that spawn tasks and create timers directly through tokio.
#![expect(
    clippy::disallowed_methods,
    reason = "the tests do what libraries do that know nothing of a simulator"
)]

use std::future::pending;
use std::panic::{catch_unwind, resume_unwind};
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use real_tokio as tokio;
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, TestError, this_test};
use steadfast_tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use steadfast_tokio::net::{TcpListener, TcpStream};
use steadfast_tokio::sync::Notify;
use steadfast_tokio::time::{Instant, sleep};

use crate::hosts::assert_fails;
use crate::ownership::{host, server};

const MILLISECOND: Duration = Duration::from_millis(1);

fn quick() -> Test {
    this_test().seeds(0..3).jobs(1)
}

#[test]
fn runtime_exists_before_the_first_poll_of_a_program() {
    let program = || tokio::time::sleep(MILLISECOND);
    quick()
        .host("host", program)
        .client("client", program)
        .run_programs();
}

#[test]
fn library_timers_use_simulated_time() {
    let client = || async {
        for length in [1, 30, 1500] {
            let start = Instant::now();
            let length = MILLISECOND * length;
            tokio::spawn(tokio::time::sleep(length)).await?;
            let late = start.elapsed().checked_sub(length);
            let late = late.ok_or("a timer was early")?;
            assert!(late <= MILLISECOND * 12, "{late:?}");
        }
        Ok::<_, TestError>(())
    };
    quick().client("client", client).run_programs();
}

#[test]
fn library_tasks_run_as_soon_as_they_are_woken() {
    let client = || async {
        let (sender, mut receiver) = tokio::sync::mpsc::channel::<Instant>(1);
        let receiving = tokio::spawn(async move {
            let mut longest = Duration::ZERO;
            while let Some(sent) = receiver.recv().await {
                longest = longest.max(sent.elapsed());
            }
            longest
        });
        for _ in 0..3 {
            sleep(MILLISECOND * 500).await;
            sender.send(Instant::now()).await?;
        }
        drop(sender);
        assert!(receiving.await? < MILLISECOND / 100);
        Ok::<_, TestError>(())
    };
    quick().client("client", client).run_programs();
}

#[test]
fn dormant_runtime_is_woken_by_a_timer_a_socket_and_another_node() {
    static NOTIFY: Notify = Notify::const_new();
    /// Makes a runtime dormant, and ends between two of its polls.
    const IDLE: Duration = Duration::from_millis(2_500);
    let server = || async {
        let listener = TcpListener::bind("0.0.0.0:1").await?;
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            stream.write_u8(1).await?;
            NOTIFY.notified().await;
            stream.write_u8(2).await?;
            pending::<Result<(), TestError>>().await
        })
        .await?
    };
    let client = || async {
        let start = Instant::now();
        sleep(IDLE).await;
        let mut stream = TcpStream::connect("server:1").await?;
        stream.read_u8().await?;
        sleep(IDLE).await;
        NOTIFY.notify_one();
        stream.read_u8().await?;
        sleep(IDLE).await;
        tokio::time::sleep(MILLISECOND * 300).await;
        let late = start.elapsed() - 3 * IDLE - MILLISECOND * 300;
        assert!(late < MILLISECOND * 100, "{late:?}");
        Ok::<_, TestError>(())
    };
    quick()
        .host("server", server)
        .client("client", client)
        .run_programs();
}

async fn fail() {
    sleep(MILLISECOND).await;
    panic!("a bad job");
}

#[test]
fn panic_is_not_lost_if_it_is_joined_or_caught() {
    host(|| tokio::spawn(fail())).run_programs();
    let catching = || async { drop(catch_unwind(|| panic!("a bad job"))) };
    host(move || async move { drop(tokio::spawn(catching())) }).run_programs();
}

#[test]
fn panic_of_a_detached_task_is_lost_even_if_it_wakes_another() {
    let program = async || {
        let (sender, receiver) = tokio::sync::oneshot::channel::<()>();
        tokio::spawn(async move {
            let _sender = sender;
            fail().await;
        });
        drop(tokio::join!(receiver, tokio::spawn(sleep(MILLISECOND))));
        pending::<()>().await;
    };
    assert_fails(host(program), &["a bad job", "allow_site"]);
    host(program).allow_site("library_tasks.rs").run_programs();
}

#[test]
fn panic_that_a_handler_catches_and_resumes_is_lost() {
    let test = server(async |stream| {
        tokio::spawn(async move {
            let _stream = stream;
            resume_unwind(catch_unwind::<_, ()>(|| panic!("a bad job")).unwrap_err());
        });
    });
    assert_fails(test, &["a bad job"]);
}

/// When a task of a library ran, in each incarnation. A run has a process of its own.
static BEATS: Mutex<Vec<Vec<Duration>>> = Mutex::new(Vec::new());

/// The beginning of the run.
static START: LazyLock<Instant> = LazyLock::new(Instant::now);

#[test]
fn library_tasks_stop_when_the_program_crashes() {
    let host = || async {
        LazyLock::force(&START);
        let incarnation = {
            let mut beats = BEATS.lock().unwrap();
            beats.push(Vec::new());
            beats.len() - 1
        };
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(MILLISECOND * 10).await;
                BEATS.lock().unwrap()[incarnation].push(START.elapsed());
            }
        });
        pending::<Result<(), TestError>>().await
    };
    let crash = MILLISECOND * 1000;
    let end = MILLISECOND * 1500;
    let fault = Fault::Crash { wipe_disk: false };
    quick()
        .host("host", host)
        .faults(move |_| vec![Episode::during(fault, Target::All, crash..end)])
        .run(move |world| async move {
            world.sleep(MILLISECOND * 3000).await;
            let beats = BEATS.lock().unwrap();
            assert!(beats[0].len() > 40 && beats[0].iter().all(|time| *time <= crash));
            assert!(beats[1].len() > 40 && beats[1].iter().all(|time| *time >= end));
            Ok(())
        });
}
