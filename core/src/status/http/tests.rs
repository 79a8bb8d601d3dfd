//! Tests of the server as used by browsers, probes and Prometheus.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use super::CONNECTIONS_MAX;
use super::browser_tests::{dom, run};
use super::exposition::{self, Format};
use crate::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use crate::process::{Context, ProcessSpec};
use crate::status::Status;
use crate::system::{System, SystemError};
use crate::testing::assert_contains;

const LIMIT: Duration = Duration::from_secs(20);

/// Sends a request as a simple client does. Blocks this thread; the server runs on another.
fn send_request(address: SocketAddr, request: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(LIMIT)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn get(address: SocketAddr, path: &str) -> (String, String) {
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n");
    let response = send_request(address, &request);
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.to_owned(), body.to_owned())
}

#[track_caller]
fn assert_has_line(text: &str, expected: &str) {
    let has_line = text.lines().any(|line| line == expected);
    assert!(has_line, "{expected}: {text}");
}

const SHOP: &str = "<img src=x onerror=document.title='owned'>";

async fn shop(context: Context) -> Result<(), SystemError> {
    context.register("shops", SHOP).await?;
    std::future::pending().await
}

async fn start() -> (System, SocketAddr) {
    let builder = System::builder().names("shops").store().http("0");
    let system = builder.worker("shop", shop).start().await.unwrap();
    let names = system.registry().unwrap();
    names.await_registered("shops", SHOP, LIMIT).await.unwrap();
    let address = system.http_address().unwrap();
    assert!(address.ip().is_loopback());
    (system, address)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_path_is_served_until_the_node_stops() {
    let (system, address) = start().await;
    for (path, expected) in [("/ready", "ready\n"), ("/alive", "alive\n")] {
        let (head, body) = get(address, path);
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        assert_eq!(body, expected);
    }
    let status: Status = serde_json::from_str(&get(address, "/status").1).unwrap();
    assert_eq!(status.names[0].names[0].name, SHOP);
    let (head, metrics) = get(address, "/metrics");
    assert!(head.contains(Format::Prometheus.content_type()), "{head}");
    assert_has_line(&metrics, "steadfast_ready 1.0");
    assert_has_line(&metrics, "steadfast_names{scope=\"shops\"} 1.0");
    assert_has_line(&metrics, "# TYPE steadfast_node_info gauge");
    let accept = "Accept: application/openmetrics-text;version=1.0.0,text/plain;q=0.5";
    let request = format!("GET /metrics HTTP/1.1\r\n{accept}\r\n\r\n");
    let response = send_request(address, &request);
    assert_contains(&response, Format::OpenMetrics.content_type());
    assert!(response.ends_with("# EOF\n"), "{response}");
    assert!(get(address, "/nothing").0.starts_with("HTTP/1.1 404"));
    system.stop().await.unwrap();
    assert!(TcpStream::connect(address).is_err());
}

/// An actor that fails if its message is `false`, and otherwise stores its state.
#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Cart;

impl Actor for Cart {
    type Message = bool;
    type Reply = ();

    async fn handle(&mut self, succeeds: bool, context: &mut ActorContext<Self>) -> ActorResult {
        context.checkpoint();
        succeeds.then_some(()).ok_or("the cart has failed".into())
    }
}

impl ClusterActor for Cart {
    const NAME: &str = "ca\"rt";
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_the_calls_and_writes_of_actors_by_type() {
    let system = System::builder().actors::<Cart>().http("0");
    let system = system.start().await.unwrap();
    let cart = system.actor::<Cart>("alice").unwrap();
    for succeeds in [true, true, false] {
        assert_eq!(cart.call(succeeds).await.is_ok(), succeeds);
    }
    let (_, metrics) = get(system.http_address().unwrap(), "/metrics");
    for line in [
        r#"steadfast_actor_calls_total{type="ca\"rt",outcome="ok"} 2"#,
        r#"steadfast_actor_calls_total{type="ca\"rt",outcome="failed"} 1"#,
        r#"steadfast_actor_call_seconds_count{type="ca\"rt"} 2"#,
        r#"steadfast_actor_checkpoint_seconds_count{type="ca\"rt"} 1"#,
        r#"steadfast_actor_state_bytes_count{type="ca\"rt"} 1"#,
    ] {
        assert!(metrics.contains(line), "{line}: {metrics}");
    }
    assert!(!metrics.contains("alice"), "{metrics}");
    system.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_host_wrong_method_and_oversized_request_are_rejected() {
    let (system, address) = start().await;
    let code = |request: &str| {
        let response = send_request(address, request);
        response.split(' ').nth(1).map(str::to_owned)
    };
    let with_host = |host: &str| code(&format!("GET /status HTTP/1.1\r\nHost: {host}\r\n\r\n"));
    for own in [
        "localhost",
        "LOCALHOST:80",
        "127.0.0.1:1",
        "[::1]:80",
        "n1.localhost",
    ] {
        assert_eq!(with_host(own).as_deref(), Some("200"), "{own}");
    }
    for foreign in [
        "example.org",
        "127.0.0.1.example.org",
        "localhost.example.org:80",
        "10.0.0.1",
    ] {
        assert_eq!(with_host(foreign).as_deref(), Some("421"), "{foreign}");
    }
    let post = "POST /status HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n";
    assert_eq!(code(post).as_deref(), Some("405"));
    let path = "a".repeat(1 << 17);
    let long = format!("GET /{path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    let mut stream = TcpStream::connect(address).unwrap();
    // The server may reject the request before it is fully sent.
    drop(stream.write_all(long.as_bytes()));
    let mut response = String::new();
    drop(stream.read_to_string(&mut response));
    assert!(!response.starts_with("HTTP/1.1 2"), "{response}");
    system.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn half_closed_requests_get_a_response() {
    let (system, address) = start().await;
    for path in ["/ready", "/alive", "/metrics", "/status"].repeat(4) {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        let request = format!("GET {path} HTTP/1.0\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.0 200"), "{path}: {response}");
    }
    system.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_do_not_block_other_clients() {
    let (system, address) = start().await;
    let connect = |_| TcpStream::connect(address).unwrap();
    let silent: Vec<_> = (0..2 * CONNECTIONS_MAX).map(connect).collect();
    assert_eq!(get(address, "/ready").1, "ready\n");
    drop(silent);
    system.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn node_is_alive_while_a_worker_blocks_its_thread() {
    let system = System::builder().http("0").start().await.unwrap();
    let address = system.http_address().unwrap();
    let (begun, begin) = sync_channel(1);
    let (end, ended) = sync_channel::<()>(1);
    let block = |_context| async move {
        begun.send(()).unwrap();
        assert!(ended.recv().is_err());
    };
    let blocked = system.node().start(ProcessSpec::new("blocks"), block);
    blocked.unwrap();
    begin.recv_timeout(LIMIT).unwrap();
    let (head, body) = get(address, "/alive");
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
    assert!(body.starts_with("alive\n"), "{body}");
    assert_contains(body, "busy");
    drop(end);
    system.stop().await.unwrap();
}

#[tokio::test]
async fn start_fails_if_the_address_is_in_use() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let started = System::builder().http(address.clone()).start().await;
    let error = format!("{:?}", started.unwrap_err());
    assert_contains(&error, &format!("cannot listen on {address} for HTTP"));
}

/// Returns a status with every field populated.
fn full() -> Status {
    serde_json::from_str(include_str!("full.json")).unwrap()
}

#[test]
fn documented_metrics_match_the_exported_ones() {
    let package = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    // The published package does not contain the manual.
    if package.join("Cargo.toml.orig").exists() {
        return;
    }
    let metrics = crate::telemetry::Metrics::new();
    metrics.actors.of("carts");
    let text = exposition::write(&full(), Some(&metrics), Format::Prometheus).unwrap();
    let names = text.lines().filter_map(|line| {
        let (name, _) = line.strip_prefix("# TYPE ")?.split_once(' ')?;
        Some(name.to_owned())
    });
    let names: BTreeSet<String> = names.collect();
    let docs = std::fs::read_to_string(package.join("../docs/metrics.md")).unwrap();
    let rows = docs.lines();
    let documented = rows.filter_map(|line| line.strip_prefix("| `steadfast_"));
    let documented = documented.filter_map(|line| line.split(['`', '{']).next());
    let documented = documented.map(|name| format!("steadfast_{name}")).collect();
    assert_eq!(names, documented);
}

/// Skipped with a notice if `promtool` is not on the path, unless `STEADFAST_REQUIRE_PROMTOOL` is
/// set.
#[test]
fn promtool_accepts_the_metrics() {
    let metrics = crate::telemetry::Metrics::new();
    let text = exposition::write(&full(), Some(&metrics), Format::Prometheus).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let mut promtool = std::process::Command::new("promtool");
    promtool.args(["check", "metrics"]);
    match promtool.stdin(file.reopen().unwrap()).output() {
        Ok(output) => assert!(output.status.success(), "{output:?}"),
        Err(error) => {
            let notice = format!(
                "\nskipped: cannot run promtool ({error}); install it with `sudo apt-get install \
                 prometheus`\n"
            );
            let required = std::env::var_os("STEADFAST_REQUIRE_PROMTOOL").is_some();
            assert!(!required, "{notice}");
            // Output of `eprintln!` would be shown only for failed tests.
            std::io::stderr().write_all(notice.as_bytes()).unwrap();
        }
    }
}

#[test]
fn metrics_have_the_expiry_and_the_failed_reload_of_the_certificate() {
    let text = exposition::write(&full(), None, Format::Prometheus).unwrap();
    let expiry = "steadfast_certificate_expiry_timestamp_seconds 4102444800.0";
    assert_has_line(&text, expiry);
    assert_has_line(&text, "steadfast_certificate_reload_failed 1.0");
}

#[test]
fn label_values_are_escaped() {
    let mut status = full();
    status.names[0].scope = "a\"} 7\n\\".into();
    let text = exposition::write(&status, None, Format::Prometheus).unwrap();
    let expected = r#"steadfast_names{scope="a\"} 7\n\\"} 3.0"#;
    assert_has_line(&text, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn page_shows_the_node_and_escapes_names() {
    let (system, address) = start().await;
    let Some(page) = dom(&format!("http://{address}/")) else {
        return;
    };
    assert_contains(&page, "<h1 id=\"name\">n1 of steadfast</h1>");
    assert!(page.contains("&lt;img src=x onerror="), "{page}");
    assert!(!page.contains("<img"), "{page}");
    assert!(page.contains(">Ready</span>"), "{page}");
    system.stop().await.unwrap();
}

#[test]
fn page_filters_by_keyboard_and_reports_an_unresponsive_node() {
    let script = r#"
        const text = id => document.getElementById(id).innerText;
        const until = async condition => { while (!condition()) await new Promise(done => setTimeout(done, 50)); };
        await until(() => text('locks').includes('archive'));
        const before = text('locks'), details = text('details');
        document.dispatchEvent(new KeyboardEvent('keydown', { key: '/' }));
        const filter = document.activeElement;
        filter.value = 'journal';
        filter.dispatchEvent(new Event('input'));
        const filtered = text('locks');
        filter.dispatchEvent(new KeyboardEvent('keydown', { key: 'Escape', bubbles: true }));
        const after = text('locks');
        responds = false;
        await until(() => !document.getElementById('silent').hidden);
        const silent = [text('silent'), text('ready')];
        responds = true;
        await until(() => document.getElementById('silent').hidden);
        result = { details, before, filtered, after, silent, narrow: document.documentElement.scrollWidth <= innerWidth };
    "#;
    let mut status = full();
    status.store.as_mut().unwrap().problem = Some("repairing <b>files".into());
    let Some(observed) = run(&status, script) else {
        return;
    };
    let of_store = ["repairing <b>files", "46 MiB of 1 GiB", "cannot survive"];
    let of_certificate = ["expires in", "n1.pem: the file is truncated"];
    for text in of_store.iter().chain(&of_certificate) {
        assert_contains(&observed.details, text);
    }
    assert!(observed.before.contains("archive") && observed.before.contains("journal"));
    assert!(!observed.filtered.contains("archive") && observed.filtered.contains("journal"));
    assert_eq!(observed.before, observed.after);
    assert_contains(&observed.silent[0], "n1 is not responding.");
    assert_eq!(observed.silent[1], "Not responding");
    assert!(observed.narrow);
}
