//! A site whose number of live tasks keeps growing is found, and a bounded one is not.

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};

use steadfast_sim::{BoxFuture, Test};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, broadcast, mpsc};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::hosts::{assert_contains, failure, report};
use crate::ownership::{SECOND, assert_found, host, server, server_only, tick};

/// Sends each key on a connection of its own, one second apart.
async fn send_keys(keys: impl IntoIterator<Item = u8>) -> io::Result<()> {
    for key in keys {
        sleep(SECOND).await;
        TcpStream::connect("server:80").await?.write_u8(key).await?;
    }
    Ok(())
}

/// Returns a test whose server has one detached worker for each key that it has received.
fn workers() -> Test {
    host(async || -> io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let mut workers = BTreeMap::new();
        loop {
            let key = listener.accept().await?.0.read_u8().await?;
            let worker = workers.entry(key).or_insert_with(|| {
                let (sender, mut jobs) = mpsc::channel(1);
                tokio::spawn(async move { while jobs.recv().await.is_some() {} });
                sender
            });
            worker.send(()).await.map_err(io::Error::other)?;
        }
    })
}

/// Calls `step` five times, one second apart.
async fn five_rounds<T>(step: impl Fn() -> T) -> Vec<T> {
    let mut results = Vec::new();
    for _ in 0..5 {
        results.push(step());
        sleep(SECOND).await;
    }
    results
}

#[test]
fn idle_task_for_each_request_leaks() {
    let test = server(async |stream| {
        let (sender, mut jobs) = mpsc::channel::<()>(1);
        tokio::spawn(async move {
            let _held = (stream, sender);
            jobs.recv().await
        });
    });
    let parts = [
        "leaks.rs:",
        "leak: 2, 4, 6, 8, 10, …, ",
        "after each run of",
        "still wait for a message on a channel",
        "of their connections",
    ];
    assert_found(test, &parts);
}

#[test]
fn leak_fails_a_trace_that_checks_its_tasks() {
    let test = server(async |_| drop(tokio::spawn(pending::<()>())));
    let report = failure(AssertUnwindSafe(|| drop(test.seeds(0..1).event_log(0))));
    assert_contains(&report, &["leak: 2, 4"]);
}

#[test]
fn rounds_of_a_program_leak_unless_it_keeps_the_handles() {
    let detached = host(|| five_rounds(|| drop(tokio::spawn(tick()))));
    assert_found(detached, &["5 tasks", "1, 2, 3, 4, 5 after each round"]);

    let in_client = host(pending::<()>).client("client", async || {
        for _ in 0..5 {
            tokio::spawn(pending::<()>());
            tokio::task::yield_now().await;
        }
    });
    assert_found(in_client, &["5 tasks", "on client:"]);

    let held = host(|| five_rounds(|| tokio::spawn(tick())));
    held.run_programs();
}

#[test]
fn growth_over_time_leaks_unless_the_tasks_end() {
    let every_minute = async |lifetime| {
        let mut handles = Vec::new();
        for _ in 0..u32::MAX {
            sleep(60 * SECOND).await;
            handles.push(tokio::spawn(sleep(lifetime)));
        }
    };
    let endless = host(move || every_minute(SECOND * u32::MAX));
    assert_found(endless, &["at intervals of"]);
    let test = host(move || every_minute(3_600 * SECOND));
    test.run_programs();
}

#[test]
fn one_worker_for_each_key_is_bounded() {
    let fixed = workers().client("client", || send_keys(0..5));
    fixed.run_programs();

    // A run has a process of its own.
    static REQUESTS: AtomicU32 = AtomicU32::new(0);
    let next_key = |_| (REQUESTS.fetch_add(1, Ordering::Relaxed) % 60) as u8;
    let slowly_filled = workers().client("client", move || send_keys((0..5).map(next_key)));
    slowly_filled.run_programs();

    let from_a_host = workers().host("peer", async || {
        send_keys((0..4).chain(0..4)).await?;
        pending::<io::Result<()>>().await
    });
    from_a_host.run_programs();
}

#[test]
fn tasks_that_start_one_by_one_are_bounded_if_later_work_reaches_them() {
    let pool = host(async || -> io::Result<()> {
        let (jobs, _) = broadcast::channel(1);
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let sender = jobs.clone();
        let start_worker = move || {
            let mut jobs = jobs.subscribe();
            tokio::spawn(async move { while jobs.recv().await.is_ok() {} });
        };
        tokio::spawn(five_rounds(start_worker));
        while listener.accept().await.is_ok() && sender.send(()).is_ok() {}
        Ok(())
    });
    let pool = pool.client("client", || send_keys(0..5));
    pool.run_programs();

    let feed = server(async |mut stream| {
        while stream.write_u8(1).await.is_ok() {
            sleep(SECOND).await;
        }
    });
    async fn subscribe() -> io::Result<()> {
        let mut stream = TcpStream::connect("server:80").await?;
        while stream.read_u8().await.is_ok() {}
        Ok(())
    }
    let subscribers = async || drop(five_rounds(|| drop(tokio::spawn(subscribe()))).await);
    let test = feed.client("subscribers", subscribers);
    test.run_programs();
}

#[test]
fn replies_to_their_own_health_checks_do_not_make_tasks_used() {
    let echo = server(async |mut stream| {
        let reply = [1; 64];
        while stream.read_u8().await.is_ok() && stream.write_all(&reply).await.is_ok() {}
    });
    async fn check() -> io::Result<()> {
        let mut stream = TcpStream::connect("server:80").await?;
        loop {
            stream.write_u8(1).await?;
            stream.read_exact(&mut [0; 64]).await?;
            sleep(3_600 * SECOND).await;
        }
    }
    let pools = async || {
        five_rounds(|| drop(tokio::spawn(check()))).await;
        pending::<()>().await;
    };
    assert_found(echo.host("app", pools), &["5 tasks", "on app:"]);
}

#[test]
fn backlog_that_keeps_growing_leaks() {
    let test = host(async || {
        let lock = Arc::new(Mutex::new(()));
        for _ in 0..u32::MAX {
            let lock = lock.clone().lock_owned();
            tokio::spawn(async move {
                let _guard = lock.await;
                sleep(90 * SECOND).await;
            });
            sleep(60 * SECOND).await;
        }
    });
    assert_found(test, &["at intervals of", "a lock or a permit"]);
}

#[test]
fn long_jobs_and_background_tasks_of_clients_are_bounded() {
    async fn job() {
        for _ in 0..60 {
            sleep(60 * SECOND).await;
        }
    }
    let test = server(async |_stream| drop(tokio::spawn(job())));
    let test = test.client("other", async || drop(tokio::spawn(tick())));
    test.run_programs();
}

#[test]
fn leak_is_reported_instead_of_the_orphan_that_a_fault_leaves() {
    let forward = async |_stream| {
        if let Ok(mut upstream) = TcpStream::connect("upstream:80").await {
            tokio::spawn(async move { drop(upstream.read_u8().await) });
        }
    };
    let upstream = async || -> io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let mut streams = Vec::new();
        loop {
            streams.push(listener.accept().await?);
        }
    };
    let test = server(forward).seeds(0..10).host("upstream", upstream);
    let test = test.crash("upstream", SECOND / 2..SECOND * 3 / 4);
    let report = report(test);
    assert_contains(&report, &["leak: 2, 4"]);
    assert!(!report.contains("keepalive"), "{report}");
}

#[test]
fn task_for_each_lost_connection_leaks() {
    let reconnect = async || {
        loop {
            if let Ok(mut stream) = TcpStream::connect("server:80").await {
                tokio::spawn(async {
                    loop {
                        sleep(600 * SECOND).await;
                    }
                });
                while stream.write_u8(1).await.is_ok() {
                    sleep(SECOND / 10).await;
                }
            }
            sleep(SECOND / 10).await;
        }
    };
    let test = host(async || -> io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        let _streams = [listener.accept().await?, listener.accept().await?];
        pending().await
    });
    let crash = |test: Test, at| test.crash("server", at * SECOND..at * SECOND + SECOND / 2);
    let test = [1, 4, 7].into_iter().fold(test, crash);
    let test = test.host("app", move || async move {
        let () = reconnect().await;
    });
    let parts = ["on app:", "the faults of this seed", "limit of events"];
    assert_found(test, &parts);
}

#[test]
fn repetition_of_a_body_starts_at_time_zero() {
    let test = server_only(async |_stream| drop(tokio::spawn(pending::<()>())));
    let report = failure(AssertUnwindSafe(|| {
        test.run(async |world| {
            assert!(world.plan().operations.is_empty());
            while world.time() < SECOND / 2 {
                TcpStream::connect("server:80").await?;
                world.sleep(SECOND).await;
            }
            Ok(())
        });
    }));
    assert_contains(&report, &["leak: 1, 2, 3"]);
}

#[test]
fn connections_of_a_client_end_with_its_repetition() {
    let test = server_only(async |mut stream| drop(stream.read_u8().await));
    let test = test.client("client", async || {
        // No task holds the connection, as if it were in a static pool.
        std::mem::forget(TcpStream::connect("server:80").await?);
        io::Result::Ok(())
    });
    test.run_programs();
}

/// Returns a client that sends `keys` if it runs for the first time. Otherwise it sends `again`, and
/// fails.
fn unrepeatable(keys: u8, again: u8) -> impl Fn() -> BoxFuture<'static, io::Result<()>> {
    static RUNS: AtomicU32 = AtomicU32::new(0);
    move || {
        Box::pin(async move {
            if RUNS.fetch_add(1, Ordering::Relaxed) == 0 {
                return send_keys(0..keys).await;
            }
            send_keys(0..again).await?;
            Err(io::Error::other("it exists already"))
        })
    }
}

#[test]
fn tasks_that_only_failed_repetitions_leave_are_no_leak() {
    let test = server_only(async |_stream| drop(tokio::spawn(pending::<()>())));
    let test = test.client("client", unrepeatable(0, 1));
    test.run_programs();
}

#[test]
fn growth_that_cannot_be_repeated_is_inconclusive() {
    // Only the first five requests start a worker, and the repetition fails after one more.
    let test = server_only(async |mut stream| {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        if stream.read_u8().await.is_ok() && NEXT.fetch_add(1, Ordering::Relaxed) < 5 {
            let (sender, mut jobs) = mpsc::channel::<()>(1);
            tokio::spawn(async move { (jobs.recv().await, sender) });
        }
    });
    let test = test.client("client", unrepeatable(5, 1));
    let parts = [
        "inconclusive",
        "its count was 1, 2, 3, 4, 5",
        "it exists already",
    ];
    assert_found(test, &parts);
}

#[test]
fn test_reads_the_census() {
    let test = host(async || [tokio::spawn(tick()), tokio::spawn(tick())]);
    test.run(|world| async move {
        world.sleep(SECOND).await;
        let census = world.census();
        let expected = "server: 2 × integration::ownership::tick\n";
        assert_eq!(census.to_string(), expected);
        assert_eq!(census.on("server").count("tick"), 2);
        assert_eq!(census.count("other"), 0);
        assert_eq!(census.on("clients").total(), 0);
        Ok(())
    });
}

#[test]
fn set_that_is_never_joined_leaks_its_results() {
    static SET: LazyLock<Mutex<JoinSet<()>>> = LazyLock::new(Mutex::default);
    let test = server(async |_stream| drop(SET.lock().await.spawn(async {})));
    assert_found(test, &["the results of", "leak: 2, 4, 6", "`JoinSet`"]);
}

#[test]
fn task_of_each_evicted_member_of_a_pool_leaks() {
    let test = |aborts| {
        let pool = host(move || async move {
            let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
            while listener.accept().await.is_ok() {
                let member = tokio::spawn(pending::<()>());
                while timeout(60 * SECOND, listener.accept()).await.is_ok() {}
                if aborts {
                    member.abort();
                }
            }
        });
        pool.client("client", || send_keys(0..2))
    };
    assert_found(test(false), &["leak: 1, 2, 3", "after each pause"]);
    test(true).run_programs();
}

/// Returns a test whose server spawns two tasks for each request, at one site. Those whose numbers
/// are selected never end, and the others end after `lifetime`.
fn shared_site(lifetime: u32, is_permanent: fn(u32) -> bool) -> Test {
    let test = host(move || async move {
        let listener = TcpListener::bind("0.0.0.0:80").await.unwrap();
        let mut handles = Vec::new();
        while listener.accept().await.is_ok() {
            for _ in 0..2 {
                let is_permanent = is_permanent(handles.len() as u32);
                handles.push(tokio::spawn(async move {
                    sleep(lifetime * SECOND).await;
                    if is_permanent {
                        pending::<()>().await;
                    }
                }));
            }
        }
    });
    test.seeds(0..1).client("client", || send_keys(0..2))
}

#[test]
fn pool_beside_tasks_that_end_is_bounded() {
    let fills_slowly = |task| task < 100 && task % 5 == 0;
    for pool in [|task| task < 10, fills_slowly] {
        shared_site(3_600, pool).run_programs();
    }
}

#[test]
fn parked_tasks_of_requests_are_found_unless_they_are_bounded_and_hold_no_connection() {
    static REQUESTS: AtomicU32 = AtomicU32::new(0);
    let test = |reserve: u32, holds_stream: bool| {
        server(move |stream| async move {
            let is_reserve = REQUESTS.fetch_add(1, Ordering::Relaxed) < reserve;
            let stream = holds_stream.then_some(stream);
            tokio::spawn(async move {
                let _held = stream;
                if is_reserve {
                    pending::<()>().await;
                }
            });
        })
    };
    test(8, false).run_programs();
    assert_found(test(1, true), &["orphan: 1 task"]);
    assert_found(test(u32::MAX, false), &["leak: 2, 4"]);
    let forgets_one = server(async |_stream| {
        let helper = tokio::spawn(pending::<()>());
        if REQUESTS.fetch_add(1, Ordering::Relaxed) > 0 {
            helper.abort();
        }
    });
    assert_found(forgets_one, &["orphan: 1 task"]);
}

#[test]
fn leak_beside_a_pool_and_tasks_that_end_is_found() {
    for lifetime in [100, 3_600] {
        let test = shared_site(lifetime, |task| task < 10 || task % 8 == 0);
        assert_found(test, &["leak: 4, 8, 10, 10, 11, ", "after each run of"]);
    }
}

#[test]
fn leaked_subscribers_of_a_broadcast_do_not_prolong_the_census() {
    static UPDATES: LazyLock<broadcast::Sender<()>> = LazyLock::new(|| broadcast::Sender::new(1));
    async fn publisher() {
        loop {
            // It fails while there is no subscriber.
            _ = UPDATES.send(());
            sleep(SECOND / 2).await;
        }
    }
    let test = server(async |_| {
        let mut subscription = UPDATES.subscribe();
        while subscription.recv().await.is_ok() {}
    });
    let test = test.host("publisher", publisher).watchdog(SECOND * 10);
    assert_found(test, &["leak"]);
}
