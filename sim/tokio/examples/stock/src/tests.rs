//! Finds the two bugs, and runs the service with both fixed.

use std::panic::catch_unwind;
use std::time::Duration;

use axum::http::Request;
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::TokioIo;
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{NodeId, Test, TestError, test};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::api::{self, Fixes};
use crate::store;

/// Returns a test of the service on three machines. The store crashes, and its responses
/// are delayed.
fn service(name: &'static str, fixes: Fixes) -> Test {
    test(name)
        .duration(Duration::from_secs(15))
        .host("backup", || store::backup("0.0.0.0:7000"))
        .host("store", || store::primary("0.0.0.0:7000", "backup:7000"))
        .host("api", move || api::serve("0.0.0.0:80", "store:7000", fixes))
        .client("customer", order_teas)
        .faults(|seed| {
            let store = NodeId(2);
            let api = NodeId(3);
            let responses = Target::Link {
                from: store,
                to: api,
            };
            let crash = Fault::Crash { wipe_disk: false };
            let at = |seed: u64| Duration::from_millis(1000 + seed * 377 % 4000);
            vec![
                Episode::during(crash, Target::Node(store), at(seed)..at(seed) + PAUSE),
                Episode::during(Fault::Hold, responses, at(seed + 5)..at(seed + 5) + PAUSE),
            ]
        })
}

const PAUSE: Duration = Duration::from_millis(400);

/// Sends an HTTP request, as a browser would.
async fn http(method: &str, path: &str) -> Result<i64, TestError> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", "api");
    let request = request.body(Empty::<Bytes>::new())?;
    let response = timeout(Duration::from_secs(2), async {
        let stream = TokioIo::new(TcpStream::connect("api:80").await?);
        let (mut api, connection) = hyper::client::conn::http1::handshake(stream).await?;
        tokio::spawn(connection);
        let response = api.send_request(request).await?;
        let body = response.into_body().collect().await?.to_bytes();
        Ok::<_, TestError>(serde_json::from_slice(&body)?)
    });
    response.await?
}

/// Adds one of each tea under faults. Each must then be present exactly once, or at most
/// once if the request was not confirmed.
async fn order_teas() -> Result<(), TestError> {
    let mut orders = Vec::new();
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(6) {
        let tea = format!("/stock/tea-{}", orders.len());
        // A client reads an item before adding to it.
        drop(http("GET", &tea).await);
        let is_sure = http("POST", &format!("{tea}/1")).await.is_ok();
        orders.push((tea, is_sure));
        sleep(Duration::from_millis(50)).await;
    }
    sleep(Duration::from_secs(2)).await;
    for (tea, is_sure) in orders {
        let count = http("GET", &tea).await?;
        if count > 1 || (is_sure && count < 1) {
            return Err(format!("{tea} was added once, and its count is {count}").into());
        }
    }
    Ok(())
}

/// Runs the service with a bug until a seed fails, then reruns that seed.
fn assert_detected(name: &'static str, fixes: Fixes) {
    let found = |seeds| {
        let panic = catch_unwind(|| {
            let service = service(name, fixes).seeds(seeds);
            service.shrink(Duration::from_secs(2)).run_programs();
        });
        let text = panic.expect_err("a seed fails").downcast::<String>();
        *text.expect("the failure is a text")
    };
    let report = found(0..20);
    assert!(report.contains("was added once"), "{report}");
    let (_, capsule) = report
        .split_once("capsule: ")
        .expect("a file replays the run");
    let capsule = capsule.lines().next().expect("its path is on the line");
    let capsule = std::fs::read_to_string(capsule).expect("the file can be read");
    let replay = catch_unwind(|| {
        let service = service(name, fixes).seeds(0..1);
        service
            .shrink(Duration::ZERO)
            .replay(&capsule)
            .run_programs();
    });
    let again = replay.expect_err("it fails again").downcast::<String>();
    assert!(
        again
            .expect("the failure is a text")
            .contains("was added once")
    );
}

#[test]
fn duplicated_request_is_detected() {
    let fixes = Fixes {
        retries: false,
        cache: true,
    };
    assert_detected("duplicated_request", fixes);
}

#[test]
fn stale_cache_after_reconnect_is_detected() {
    let fixes = Fixes {
        retries: true,
        cache: false,
    };
    assert_detected("stale_cache", fixes);
}

#[test]
fn fixed_service_counts_correctly() {
    let fixes = Fixes {
        retries: true,
        cache: true,
    };
    let service = service("fixed_service", fixes);
    service.seeds(0..20).run_programs();
}
