//! Reports, logs and snapshots show the programs' own events.

use std::hint::black_box;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use std::{io, thread};

use steadfast_sim::fault::Fault;
use steadfast_sim::trace::StableTrace;
use steadfast_sim::{Test, TestError, assert_trace_snapshot, this_test};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::{sleep, timeout};
use tracing::{Instrument as _, debug, info, info_span, warn};

use crate::hosts::{assert_contains, assert_fails, assert_omits, failure, report};
use crate::ownership::SECOND;

async fn shop() -> io::Result<()> {
    // A subscriber of the program must not hide its events.
    let _guard = tracing::subscriber::set_default(tracing::subscriber::NoSubscriber::new());
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    let (mut stream, _) = listener.accept().await?;
    let serve = async {
        while let Ok(order) = stream.read_u8().await {
            info!(target: "shop::orders", order, "charged");
            debug!(target: "shopping", "unrelated");
        }
    };
    serve.instrument(info_span!("session", user = "ada")).await;
    Ok(())
}

fn quick() -> Test {
    this_test().no_faults().seeds(0..1).shrink(Duration::ZERO)
}

/// Returns the path in the line of a report that has this label.
fn path<'a>(report: &'a str, label: &str) -> &'a Path {
    let prefix = format!("  {label}: ");
    let path = report.lines().find_map(|line| line.strip_prefix(&prefix));
    Path::new(path.unwrap())
}

fn log(report: &str, name: &str) -> String {
    std::fs::read_to_string(path(report, "logs").join(name)).unwrap()
}

#[test]
fn report_trace_and_page_name_the_kind_of_crash() {
    let kinds = [
        (true, "incarnation 1, power failure: peers get no reset"),
        (false, "incarnation 1, connections closed"),
    ];
    for (fails_on_timeout, expected) in kinds {
        let server = || async {
            let listener = TcpListener::bind("0.0.0.0:80").await?;
            let _stream = listener.accept().await?;
            std::future::pending::<Result<(), TestError>>().await
        };
        let client = move || async move {
            sleep(SECOND / 10).await;
            let mut stream = TcpStream::connect("server:80").await?;
            let has_timed_out = timeout(5 * SECOND, stream.read_u8()).await.is_err();
            assert_ne!(has_timed_out, fails_on_timeout);
            Ok::<(), TestError>(())
        };
        let test = quick().host("server", server).client("client", client);
        let report = report(test.seeds(0..32).crash("server", SECOND..2 * SECOND));
        assert_contains(&report, &[expected]);
        let trace = std::fs::read_to_string(path(&report, "full trace")).unwrap();
        assert_contains(&trace, &[expected]);
        let page = std::fs::read_to_string(path(&report, "HTML page")).unwrap();
        let on_lane = expected.replace("incarnation 1", "crashed");
        assert!(page.contains(&on_lane), "{report}");
    }
}

#[test]
fn report_leads_with_the_error_and_selects_events_by_their_type() {
    let test = quick().host("shop", shop).client("buyer", async || {
        warn!("an early\nwarning");
        let mut stream = TcpStream::connect("shop:80").await?;
        stream.write_all(&[7; 5_000]).await?;
        timeout(SECOND, stream.read_u8()).await.unwrap_err();
        Err::<(), TestError>("lost: [1, 2, 80]".into())
    });
    let report = report(test.pause("shop", SECOND / 1_000..SECOND / 2));

    assert_eq!(report.lines().nth(1), Some("  buyer: lost: [1, 2, 80]"));
    let parts = [
        "buyer WARN an early\\nwarning",
        "shop node paused",
        "shop INFO charged order=7, in session{user=\"ada\"}",
        "elapsed while waiting for data from shop:80",
        "plan: host shop (n1), client buyer",
        "0 pause on shop",
    ];
    assert_contains(&report, &parts);
    assert_omits(&report, &["tokio task", "workload", "stored key"]);
    let log = log(&report, "shop.log");
    assert_eq!(log.matches("INFO shop::orders: charged").count(), 5_000);
}

#[test]
fn entered_span_of_a_client_appears_only_in_its_own_log() {
    let reader = async || {
        let _span = info_span!("reading").entered();
        sleep(2 * SECOND).await;
        info!("read");
        Err::<(), TestError>("by design".into())
    };
    let report = report(quick().client("reader", reader).client("writer", async || {
        sleep(SECOND).await;
        info!("written");
    }));
    assert!(log(&report, "reader.log").contains("reading"), "{report}");
    let written = log(&report, "writer.log");
    assert_contains(&written, &["written"]);
    assert_omits(&written, &["reading"]);
}

#[test]
fn run_that_aborts_keeps_its_logs() {
    let report = report(quick().client("buyer", async || -> () {
        warn!("last words");
        std::process::abort()
    }));
    assert_contains(&report, &["buyer WARN last words"]);
    assert!(log(&report, "buyer.log").contains("last words"));
}

#[test]
fn log_whose_argument_hides_the_failure_is_omitted() {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    let report = report(quick().client("buyer", async || {
        debug!(calls = CALLS.fetch_add(1, Relaxed));
        warn!("harmless");
        assert_eq!(CALLS.load(Relaxed), 1);
    }));
    assert_contains(&report, &["WARN harmless", "debug logs are omitted"]);
}

#[test]
fn subscriber_of_the_test_receives_the_events() {
    static LINES: AtomicUsize = AtomicUsize::new(0);
    let subscriber = tracing_subscriber::fmt().with_writer(|| {
        LINES.fetch_add(1, Relaxed);
        io::sink()
    });
    let _guard = tracing::subscriber::set_default(subscriber.finish());
    let test = quick().seeds(0..2).jobs(2).client("buyer", async || {
        let before = LINES.load(Relaxed);
        info!("counted");
        assert_eq!(LINES.load(Relaxed), before + 1);
    });
    test.run_programs();
}

#[test]
fn stalled_run_names_the_primitive_that_each_task_waits_for() {
    let report = report(quick().client("buyer", async || {
        let lock = tokio::sync::Mutex::new(());
        let _held = lock.lock().await;
        drop(lock.lock().await);
    }));
    assert_contains(&report, &["buyer is still waiting for a lock or a permit"]);
}

#[test]
fn stalled_run_lists_each_distinct_wait_of_a_site_once() {
    let report = report(quick().client("buyer", async || {
        let permits = std::sync::Arc::new(tokio::sync::Semaphore::new(4));
        let mut tasks = tokio::task::JoinSet::new();
        for _ in 0..10 {
            let permits = permits.clone();
            tasks.spawn(async move {
                let _first = permits.acquire().await;
                sleep(SECOND).await;
                drop(permits.acquire().await);
            });
        }
        tasks.join_all().await;
    }));
    assert_contains(&report, &["10 × buyer task from"]);

    let trace = std::fs::read_to_string(path(&report, "full trace")).unwrap();
    // Without debug information, the two waits look alike.
    let are_distinct = trace.contains("(one of 4)") && trace.contains("(one of 6)");
    assert!(are_distinct || trace.contains("(one of 10)"), "{trace}");
}

#[test]
fn snapshot_selects_logs_by_target() {
    let test = |target| {
        let buy = async || {
            let connecting = TcpStream::connect("shop:80");
            connecting.await?.write_all(&[1, 2]).await?;
            sleep(SECOND).await;
            io::Result::Ok(())
        };
        quick()
            .host("shop", shop)
            .client("buyer", buy)
            .stable(StableTrace::new().logs(target))
    };
    assert_trace_snapshot!(test("shop"), seed = 1, @r#"
    logs
      on shop
        INFO charged order=1, in session{user="ada"}
        INFO charged order=2, in session{user="ada"}
    "#);
    let error = failure(|| drop(test("shop::order").event_log(1)));
    assert_contains(&error, &["no event has the target"]);
}

#[test]
fn report_shows_a_datagram_and_unsynced_data_that_has_survived() {
    let server = || async {
        let stored = tokio::fs::read("/state").await.unwrap_or_default();
        assert_ne!(stored, b"x");
        let socket = UdpSocket::bind("0.0.0.0:80").await?;
        socket.send_to(b"ping", "server:80").await?;
        socket.recv_from(&mut [0; 4]).await?;
        tokio::fs::write("/state", "x").await?;
        std::future::pending::<Result<(), TestError>>().await
    };
    let test = quick().seeds(0..100).host("server", server);
    let test = test.inject(Fault::TornTail, "server", Duration::ZERO..3 * SECOND);
    let parts = [
        "receives a datagram",
        "kept the unsynced changes of /state",
        "2 planned, 2 effective",
    ];
    assert_fails(test.crash("server", SECOND..2 * SECOND), &parts);
}

/// Asserts that the report about a workload that calls `program` has its line and `cause`.
fn assert_located(line: u32, cause: &str, program: fn() -> io::Result<()>) {
    let test = quick().watchdog(2 * SECOND);
    let report = failure(AssertUnwindSafe(|| {
        test.run(move |_world| async move {
            // The warning about this call must not replace the line of a later one.
            drop(thread::Builder::new().spawn(|| ()));
            Ok(program()?)
        });
    }));
    assert_contains(&report, &[&format!("{}:{line}", file!()), cause]);
}

#[test]
#[cfg(target_os = "linux")]
fn run_that_is_stuck_reports_the_line_of_the_program() {
    assert_located(line!() + 1, "runs without yielding", || {
        while std::time::UNIX_EPOCH.elapsed().is_ok() {}
        Ok(())
    });
    // This loop mostly holds the allocator's lock.
    assert_located(line!() + 1, "runs without yielding", || {
        while black_box(Vec::<u8>::with_capacity(50_000)).is_empty() {}
        Ok(())
    });
    assert_located(line!() + 1, "blocks the simulation's only thread", || {
        std::sync::Barrier::new(2).wait();
        Ok(())
    });
}

#[test]
#[cfg(target_os = "linux")]
#[expect(clippy::disallowed_methods, reason = "the programs exceed the limits")]
fn failure_on_a_limit_reports_the_line_of_the_program_and_the_remedy() {
    assert_located(line!() + 1, "panicked\n  the code spawns a thread", || {
        thread::scope(|scope| drop(scope.spawn(|| ())));
        Ok(())
    });
    assert_located(line!() + 1, "use a task instead", || {
        thread::Builder::new().spawn(|| ()).map(drop)
    });
    assert_located(line!() + 1, "an unsupported call failed at", || {
        tokio::process::Command::new("true").spawn().map(drop)
    });
    assert_located(line!() + 1, "`cargo steadfast test`", || {
        drop([SECOND].map(real_tokio::time::sleep));
        Ok(())
    });
    assert_located(line!() + 3, "a socket of the real tokio", || {
        let runtime = real_tokio::runtime::Builder::new_current_thread().build()?;
        let _entered = runtime.enter();
        real_tokio::net::UnixStream::pair().map(drop)
    });
}
