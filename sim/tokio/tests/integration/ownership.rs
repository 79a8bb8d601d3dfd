//! Orphaned tasks and swallowed errors are found, and intended background tasks are not.

use std::future::pending;
use std::io;
use std::process::Command;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use steadfast_sim::{Test, this_test};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, JoinSet, LocalSet};
use tokio::time::{sleep, timeout};

use crate::hosts::{assert_contains, report};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// Returns a test whose host runs `main` and then stays up, holding its result.
pub(crate) fn host<F: Future + 'static>(
    main: impl Fn() -> F + Send + Sync + Copy + 'static,
) -> Test {
    let test = this_test()
        .no_faults()
        .seeds(0..2)
        .jobs(1)
        .shrink(Duration::ZERO);
    test.host("server", move || async move {
        let _kept = main().await;
        pending::<()>().await;
    })
}

/// Returns a test whose host spawns `handle` for each connection.
pub(crate) fn server_only<F: Future<Output: Send> + Send + 'static>(
    handle: impl Fn(TcpStream) -> F + Send + Sync + Copy + 'static,
) -> Test {
    let serve = move || async move {
        let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(handle(stream));
        }
    };
    host(serve)
}

/// Returns a test in which a client opens and closes two connections to `handle`.
pub(crate) fn server<F: Future<Output: Send> + Send + 'static>(
    handle: impl Fn(TcpStream) -> F + Send + Sync + Copy + 'static,
) -> Test {
    server_only(handle).client("client", || async {
        for _ in 0..2 {
            let mut stream = TcpStream::connect("server:80").await?;
            stream.write_u8(1).await?;
            sleep(SECOND).await;
        }
        io::Result::Ok(())
    })
}

#[track_caller]
pub(crate) fn assert_found(test: Test, parts: &[&str]) {
    let report = report(test);
    // Where a line wraps depends on the length of the test's name.
    assert_contains(&report.replace("\n    ", " "), parts);
}

async fn refuse() -> io::Result<()> {
    sleep(SECOND).await;
    Err(io::Error::other("refused"))
}

async fn refuse_and_log() -> io::Result<()> {
    refuse().await.inspect_err(|error| tracing::warn!(?error))
}

pub(crate) async fn tick() {
    loop {
        sleep(SECOND).await;
    }
}

#[test]
fn unread_error_is_found_however_its_handle_ends() {
    let detached = host(async || drop(tokio::spawn(refuse())));
    let parts = [
        "1 task spawned at",
        "ownership.rs:",
        "ownership::refuse",
        "on server: refused",
    ];
    assert_found(detached, &parts);

    let timed_out = host(async || timeout(SECOND / 2, tokio::spawn(refuse())).await);
    assert_found(timed_out, &["its owner had stopped waiting"]);

    let left_in_set = host(async || JoinSet::from_iter([refuse(), refuse()]));
    let parts = ["2 tasks spawned at sim/tokio/tests", "never joined"];
    assert_found(left_in_set, &parts);

    let joined_once = host(async || {
        let mut set = JoinSet::from_iter([refuse()]);
        set.spawn(async { Ok(()) });
        set.join_next().await;
        set
    });
    assert_found(joined_once, &["never joined"]);

    let joined_at_start = host(async || {
        let mut set = JoinSet::from_iter([async { Ok(()) }]);
        set.join_next().await;
        for _ in 0..3 {
            set.spawn(refuse());
        }
        set
    });
    assert_found(joined_at_start, &["3 tasks", "never joined"]);

    let only_polled = host(async || {
        let task = tokio::spawn(refuse());
        while !task.is_finished() {
            sleep(SECOND / 4).await;
        }
        Some(task)
    });
    assert_found(only_polled, &["never joined"]);

    let within_timeout = host(async || drop(tokio::spawn(timeout(2 * SECOND, refuse()))));
    assert_found(within_timeout, &["on server: refused"]);
    let within_option = host(async || drop(tokio::spawn(async { Some(refuse().await) })));
    assert_found(within_option, &["on server: refused"]);
    let other_type = host(async || drop(tokio::spawn(async { Some("x".parse::<u8>()) })));
    let described = other_type.describe_errors::<u8, std::num::ParseIntError>();
    assert_found(described, &["on server: invalid digit"]);

    let shut_down = host(async || {
        let mut set = JoinSet::from_iter([refuse()]);
        sleep(2 * SECOND).await;
        set.shutdown().await;
    });
    assert_found(shut_down, &["swallowed error"]);

    let panicked = host(async || {
        let mut set = JoinSet::<()>::from_iter([async { panic!("broken") }]);
        sleep(SECOND).await;
        set.shutdown().await;
    });
    assert_found(panicked, &["panicked", "broken", "on server"]);

    let local = host(async || {
        let set = LocalSet::new();
        set.spawn_local(refuse());
        set.await;
    });
    assert_found(local, &["swallowed error"]);
}

#[test]
fn error_that_is_read_late_or_after_another_is_not_reported() {
    let at_shutdown = async || {
        let task = tokio::spawn(refuse());
        tokio::signal::ctrl_c().await.unwrap();
        task.await.unwrap().unwrap_err();
    };
    let first_of_two = async || {
        let mut set = JoinSet::from_iter([refuse(), refuse()]);
        sleep(2 * SECOND).await;
        set.join_next().await
    };
    let two_at_a_time = async || {
        let mut set = JoinSet::new();
        for _ in 0..5 {
            if set.len() == 2 {
                set.join_next().await;
            }
            set.spawn(refuse());
        }
        tokio::signal::ctrl_c().await.unwrap();
    };
    host(first_of_two)
        .host("pool", two_at_a_time)
        .host("other", at_shutdown)
        .run_programs();
}

/// Fails one second after [`refuse`].
async fn follow() -> io::Result<()> {
    sleep(2 * SECOND).await;
    Err(io::Error::other("its peer has gone"))
}

#[test]
fn errors_of_tasks_that_were_awaited_with_a_failed_one_are_not_reported() {
    let dropped_at_once = async || {
        let flatten = async |task: JoinHandle<io::Result<()>>| task.await?;
        let tasks = [
            tokio::spawn(follow()),
            tokio::spawn(refuse()),
            tokio::spawn(follow()),
        ];
        let [first, second, third] = tasks.map(flatten);
        tokio::try_join!(first, second, third).unwrap_err();
    };
    let dropped_later = async || {
        let mut first = tokio::spawn(refuse());
        sleep(SECOND / 10).await;
        let mut second = tokio::spawn(follow());
        tokio::select! { biased; _ = &mut first => {}, _ = &mut second => {} }
        sleep(3 * SECOND).await;
    };
    let in_set = async || {
        let mut set = JoinSet::from_iter([follow(), follow()]);
        set.spawn(refuse());
        set.join_next().await;
        sleep(3 * SECOND).await;
    };
    let spawned_within = async || {
        let slow = async { tokio::spawn(follow()).await? };
        tokio::try_join!(biased; async { tokio::spawn(refuse()).await? }, slow).unwrap_err();
        sleep(3 * SECOND).await;
    };
    let test = host(dropped_at_once).host("later", dropped_later);
    let test = test.host("within", spawned_within);
    test.host("set", in_set).run_programs();
}

#[test]
fn independent_error_beside_one_that_is_read_is_swallowed() {
    let awaited_earlier = host(async || {
        let (failing, mut other) = (tokio::spawn(refuse()), tokio::spawn(follow()));
        timeout(SECOND / 2, &mut other).await.unwrap_err();
        failing.await
    });
    let awaited_again = host(async || {
        let mut other = tokio::spawn(follow());
        tokio::select! { _ = tokio::spawn(refuse()) => {}, _ = &mut other => {} }
        timeout(SECOND / 2, other).await
    });
    let after_a_success = host(async || {
        tokio::select! { _ = tokio::spawn(sleep(SECOND)) => {}, _ = tokio::spawn(follow()) => {} }
    });
    let in_another_set = host(async || {
        let _other = JoinSet::from_iter([follow(), follow()]);
        JoinSet::from_iter([refuse(), refuse()]).join_next().await;
        sleep(3 * SECOND).await;
    });
    let lost_to_a_timer = host(async || {
        let mut other = tokio::spawn(follow());
        tokio::select! { biased; _ = &mut other => {}, () = sleep(SECOND / 2) => {} }
        tokio::spawn(refuse()).await
    });
    let set_joined_again = host(async || {
        let mut set = JoinSet::from_iter([follow()]);
        set.spawn(refuse());
        set.spawn(async {
            sleep(SECOND * 3 / 2).await;
            Ok(())
        });
        drop([set.join_next().await, set.join_next().await]);
        sleep(3 * SECOND).await;
    });
    let set_awaited_in_vain = host(async || {
        let mut set = JoinSet::from_iter([follow()]);
        set.spawn(refuse());
        set.join_next().await;
        timeout(SECOND / 2, set.join_next()).await.unwrap_err();
        sleep(3 * SECOND).await;
    });
    // A `FuturesUnordered` polls only the new handle.
    let failed_task_replaced = host(async || {
        let spawn = |is_slow| {
            tokio::spawn(async move {
                if is_slow {
                    follow().await
                } else {
                    refuse().await
                }
            })
        };
        let mut other = spawn(true);
        tokio::select! { biased; _ = &mut other => {}, _ = spawn(false) => {} }
        spawn(false).await.unwrap().unwrap_err();
        sleep(3 * SECOND).await;
    });
    for test in [
        set_awaited_in_vain,
        failed_task_replaced,
        lost_to_a_timer,
        set_joined_again,
        awaited_earlier,
        awaited_again,
        after_a_success,
        in_another_set,
    ] {
        assert_found(test, &["swallowed error", "on server: its peer has gone"]);
    }
}

#[test]
fn error_that_its_task_has_logged_is_not_swallowed() {
    let test = host(async || drop(tokio::spawn(refuse_and_log())));
    test.run_programs();
}

#[test]
fn error_that_main_returns_after_the_signal_is_swallowed_if_it_occurred_before() {
    let late = async || {
        let task = tokio::spawn(refuse());
        tokio::signal::ctrl_c().await?;
        task.await?
    };
    let test = || host(pending::<()>).host("app", late);
    assert_found(test(), &["ownership::refuse", "`main` returned: refused"]);
    test().allow_failure("app").run_programs();
}

#[test]
fn message_of_a_custom_error_is_shown_if_its_type_is_named() {
    let test = || host(async || drop(tokio::spawn(async { "x".parse::<u8>() })));
    assert_found(test(), &["Result<u8, ParseIntError>", ".describe_errors"]);
    let test = test().describe_errors::<u8, std::num::ParseIntError>();
    assert_found(test, &["invalid digit"]);
}

#[test]
fn abandoned_task_is_an_orphan_unless_it_finishes() {
    let stuck = host(async || {
        let (sender, receiver) = oneshot::channel::<()>();
        timeout(SECOND, tokio::spawn(receiver)).await.unwrap_err();
        sender
    });
    let parts = ["orphan: 1 task", "without aborting it", "a oneshot channel"];
    assert_found(stuck, &parts);

    let with_signal = host(async || {
        let mut senders = Vec::new();
        for _ in 0..2 {
            let (sender, receiver) = oneshot::channel::<()>();
            let request = tokio::spawn(async {
                tokio::select! {
                    _ = receiver => {}
                    _ = tokio::signal::ctrl_c() => {}
                }
            });
            timeout(SECOND, request).await.unwrap_err();
            senders.push(sender);
        }
        senders
    });
    assert_found(with_signal, &["orphan: 2 tasks"]);

    let slow = host(async || timeout(SECOND, tokio::spawn(sleep(150 * SECOND))).await);
    slow.run_programs();

    let write = || timeout(600 * SECOND, pending::<()>());
    let shielded =
        host(move || timeout(SECOND, tokio::spawn(async move { write().await.is_ok() })));
    shielded.run_programs();
}

#[test]
fn subscription_that_a_request_starts_is_an_orphan_unless_the_server_owns_it() {
    static HANDLE: OnceLock<JoinHandle<io::Result<u8>>> = OnceLock::new();
    static IS_FIRST: AtomicBool = AtomicBool::new(true);
    let test = |is_owned| {
        let subscribe = async || {
            let mut feed = TcpStream::connect("feed:80").await?;
            feed.write_u8(1).await?;
            feed.read_u8().await
        };
        let test = server(move |mut stream| async move {
            stream.read_u8().await.unwrap();
            if IS_FIRST.swap(false, Ordering::Relaxed) {
                let handle = tokio::spawn(subscribe());
                if is_owned {
                    HANDLE.set(handle).unwrap();
                }
            }
        });
        test.host("feed", async || {
            let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
            let _silent = listener.accept().await;
            pending::<()>().await;
        })
    };
    assert_found(test(false), &["orphan: 1 task", "the connection for which"]);
    test(true).run_programs();
}

#[test]
fn poller_of_an_operation_that_timed_out_is_an_orphan() {
    let test = host(async || {
        for is_lost in [false, true] {
            let (sender, receiver) = oneshot::channel();
            tokio::spawn(async move {
                if is_lost {
                    tick().await;
                }
                sender.send(()).unwrap();
            });
            assert_eq!(timeout(SECOND, receiver).await.is_err(), is_lost);
        }
    });
    assert_found(test, &["orphan: 1 task", "has timed out"]);
}

#[test]
fn service_that_is_detached_after_a_check_of_its_start_is_not_an_orphan() {
    let gossip = async || {
        let socket = UdpSocket::bind("0.0.0.0:0").await.unwrap();
        while socket.send_to(b"alive", "server:9").await.is_ok() {
            sleep(SECOND).await;
        }
    };
    let test = host(move || timeout(SECOND, tokio::spawn(gossip())));
    test.run_programs();
}

#[test]
fn helper_that_outlives_its_connection_or_spawner_is_an_orphan() {
    static IS_FIRST: AtomicBool = AtomicBool::new(true);
    let of_connection = server(async |mut stream| {
        stream.read_u8().await.unwrap();
        if IS_FIRST.swap(false, Ordering::Relaxed) {
            tick().await;
        }
    });
    let parts = ["orphan: 1 task", "the connection for which"];
    assert_found(of_connection, &parts);

    let of_session = host(async || {
        let session = tokio::spawn(async {
            tokio::spawn(tick());
            refuse().await
        });
        session.await
    });
    let parts = ["orphan: 1 task", "the task that spawned it has failed"];
    assert_found(of_session, &parts);
}

#[test]
fn tickers_idle_workers_and_long_timeouts_are_not_orphans() {
    let test = server(async |stream| {
        // A run has a process of its own.
        static WORKER: OnceLock<mpsc::Sender<TcpStream>> = OnceLock::new();
        let sender = WORKER.get_or_init(|| {
            let (sender, mut jobs) = mpsc::channel::<TcpStream>(1);
            tokio::spawn(async move {
                while let Some(mut stream) = jobs.recv().await {
                    stream.read_u8().await.unwrap();
                }
            });
            sender
        });
        sender.send(stream).await.unwrap();
    });
    let background = async || {
        let start = tokio::spawn(async { drop([tokio::spawn(tick()), tokio::spawn(tick())]) });
        start.await.unwrap();
        pending::<()>().await;
    };
    test.host("other", background).run_programs();

    let with_timeout = server(async |mut stream| {
        stream.read_u8().await.unwrap();
        sleep(3_600 * SECOND).await;
    });
    with_timeout.run_programs();
}

#[test]
fn each_site_needs_its_own_exemption() {
    let test = || {
        server(async |_stream| {
            tokio::spawn(tick());
            tokio::spawn(refuse());
            tokio::spawn(refuse_and_log());
        })
    };
    assert_found(test().allow_site("tick"), &["swallowed error"]);
    assert_found(test().allow_site("refuse"), &["leak: 2, 4, 6"]);
    test()
        .allow_site("tick")
        .allow_site("refuse")
        .run_programs();
}

/// Runs another test, which must pass, and returns its summary.
pub(crate) fn summary_of(test: &str) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.args([test, "--nocapture"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}
