//! Steadfast's etcd engine against three real etcd members, under crashes, partitions and pauses.
//!
//! Run it with `cargo test --workspace --test etcd_engine`.
//! `STEADFAST_ALL_SEEDS=100..200` selects other seeds.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::print_stderr,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "the programs under test are ordinary programs"
)]

use std::collections::BTreeMap;
use std::io::Write as _;
use std::time::{Duration, SystemTime};

use steadfast::__private::{few_or_all, seeds_or};
use steadfast::System;
use steadfast::coordination::{Mutex, SessionOptions};
use steadfast::runtime::NodeId;
use steadfast::store::{
    Compare, LeaseError, LeaseId, Operation, Store, TransactError, Transaction,
};
use steadfast_host::{Process, ProcessHosts as _, servers};
use steadfast_sim::check::linearizability::Kv;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::history::Value;
use steadfast_sim::trace::{Record, RunEvent, TraceEvent};
use steadfast_sim::{Clients, Key, NotDone, TestError, World};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

type Checked = Result<(), TestError>;

/// The hosts of `n1` to `n3`.
const MEMBERS: [&str; 3] = ["etcd1", "etcd2", "etcd3"];
/// The hosts of `n4` and `n5`.
const APPS: [&str; 2] = ["app1", "app2"];

const EXCEEDS_TTL: &str = "a lease exceeds its TTL";

const SECOND: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(100);
/// With the session's delay, this is just below a lease of three seconds.
const SESSION_TTL: Duration = Duration::from_millis(2_700);
const DURATION: Duration = Duration::from_secs(16);

/// Serves the store on port 7000, and contends for the lock. The arguments are the endpoints.
#[tokio::main]
async fn app() -> Checked {
    let system = System::builder()
        .cluster("app")
        .etcd(std::env::args().skip(1));
    let system = system.configure(|config| config.allow_unsafe_etcd_release = true);
    let system = system.start().await?;
    tokio::spawn(contend(system.clone()));
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(serve(system.store()?.within(2 * SECOND), stream));
    }
}

/// Serves one request. The response is `ok VALUE`, `failed REASON` or `unknown REASON`.
async fn serve(store: Store, stream: TcpStream) -> Checked {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    stream.read_line(&mut request).await?;
    let request = request.strip_suffix('\n').ok_or("incomplete request")?;
    let write = async |transaction| match store.transact(transaction).await {
        Ok(done) => format!("ok {}", done.succeeded),
        Err(TransactError::Unknown(error)) => format!("unknown {error}"),
        Err(error) => format!("failed {error}"),
    };
    let response = match request.split(' ').collect::<Vec<_>>()[..] {
        ["get", key] => match store.get(key).await {
            Ok(Some(entry)) => format!("ok {}", String::from_utf8_lossy(entry.value.as_ref())),
            Ok(None) => "ok ".to_owned(),
            Err(error) => format!("failed {error}"),
        },
        ["put", key, new] => write(Transaction::of([Operation::put(key, new)])).await,
        ["cas", key, old, new] => {
            let compare = match old {
                "" => Compare::missing(key),
                _ => Compare::value(key, old),
            };
            write(Transaction::when([compare]).then([Operation::put(key, new)])).await
        }
        _ => panic!("invalid request {request:?}"),
    };
    Ok(stream.write_all(format!("{response}\n").as_bytes()).await?)
}

async fn contend(system: System) {
    loop {
        if let Err(error) = hold_lock(&system).await {
            println!("lock error: {error}");
            sleep(POLL).await;
        }
    }
}

/// Acquires the lock, holds it, and prints `holds TOKEN FROM UNTIL` for the [`Holds`] checker.
///
/// Each time is read after the grant and before `is_held` confirms it, so the interval is one in
/// which the library has guaranteed the lock, wherever a pause or a crash interrupts this code.
async fn hold_lock(system: &System) -> Checked {
    let options = SessionOptions::ttl(SESSION_TTL);
    let session = system.coordinator()?.session(options).await?;
    tokio::spawn(watch_lease(session.store().clone(), session.id()));
    let guard = Mutex::new(&session, "lock").lock(DURATION).await?;
    let now = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos();
    let token = guard.token().0.0;
    let from = now();
    // Some holds outlast the lease, and so depend on its renewal.
    let is_long = Key::new(token, "hold").chance(0.3);
    for _ in 0..if is_long { 35 } else { 3 } {
        let until = now();
        if !guard.is_held() {
            return Err(format!("lost token {token}: {}", guard.lost().await).into());
        }
        println!("holds {token} {from} {until}");
        sleep(POLL).await;
    }
    guard.release().await?;
    // `recovers` waits for this write.
    let host = std::env::args().next().unwrap();
    system.store()?.put(host, token.to_string()).await?;
    Ok(())
}

/// Prints a line for the [`Holds`] checker if a lease reports more time than it was granted.
async fn watch_lease(store: Store, lease: LeaseId) {
    loop {
        sleep(SECOND).await;
        match store.lease(lease).await {
            Err(LeaseError::NotFound { .. }) => return,
            Ok(info) if info.remaining > info.ttl => println!("{EXCEEDS_TTL}: {info:?}"),
            Ok(_) | Err(_) => {}
        }
    }
}

/// Checks that each hold has its own fencing token, and ends before every hold with a higher one
/// starts. The hosts' wall clocks are equal, because the test has no clock faults.
#[derive(Default)]
struct Holds(BTreeMap<u64, (u64, u64)>);

impl Checker for Holds {
    fn name(&self) -> &'static str {
        "holds"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        let TraceEvent::Run(RunEvent::Note { text }) = &record.event else {
            return;
        };
        if text.contains(EXCEEDS_TTL) {
            findings.violated("lease_within_ttl", text.to_string());
        }
        let Some((_, numbers)) = text.split_once("] holds ") else {
            return;
        };
        let numbers: Vec<u64> = numbers.split(' ').flat_map(str::parse).collect();
        let [token, from, until] = numbers[..] else {
            return findings.violated("well_formed", format!("cannot parse {text:?}"));
        };
        let known = self.0.insert(token, (from, until));
        if known.is_some_and(|(start, _)| start != from) {
            findings.violated("unique_tokens", format!("token {token} was granted twice"));
        }
        for ((lower, (_, end)), (higher, (start, _))) in self.0.iter().zip(self.0.iter().skip(1)) {
            if end >= start {
                let overlap = Duration::from_nanos(end - start);
                let detail = format!("token {lower} is held {overlap:?} after token {higher} was");
                findings.violated("ordered_holds", detail);
            }
        }
    }
}

/// Sends a request to an app from the simulator's own process, and returns the response's value.
async fn request(app: &str, request: String) -> Result<Option<String>, TestError> {
    let stream = steadfast_tokio::net::TcpStream::connect((app, 7000)).await;
    let mut stream = BufReader::new(stream.map_err(|error| NotDone::new(error.to_string()))?);
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    let mut response = String::new();
    stream.read_line(&mut response).await?;
    let response = response.strip_suffix('\n').ok_or("incomplete response")?;
    match response.split_once(' ') {
        Some(("ok", "")) => Ok(None),
        Some(("ok", value)) => Ok(Some(value.to_owned())),
        Some(("failed", reason)) => Err(NotDone::new(reason).into()),
        _ => Err(response.into()),
    }
}

fn clients() -> Clients<&'static str> {
    Clients::new(Kv, |client| async move {
        Ok(APPS[usize::from(client.number()) % APPS.len()])
    })
    .operations(120)
    .timeout(3 * SECOND)
    .operation("get", |app, call| async move {
        request(&app, format!("get {}", call.key())).await
    })
    .operation("put", |app, call| async move {
        let put = format!("put {} {}", call.key(), call.text());
        request(&app, put).await.map(drop)
    })
    .operation("cas", |app, call| async move {
        let old = call.old().map(|old| old.to_string()).unwrap_or_default();
        let cas = format!("cas {} {old} {}", call.key(), call.number());
        let swapped = request(&app, cas).await?;
        Ok(Value::Bool(swapped.as_deref() == Some("true")))
    })
}

/// Waits until each app has released the lock and written to the store after the last fault.
async fn recovers(world: World) -> Checked {
    let released = async |app| loop {
        let response = world.within(3 * SECOND, request(app, format!("get {app}")));
        let response = response.await;
        world.sleep(POLL).await;
        if let Some(Ok(token)) = response {
            return token;
        }
    };
    let before = [released(APPS[0]).await, released(APPS[1]).await];
    for (app, before) in APPS.into_iter().zip(before) {
        while released(app).await == before {}
    }
    Ok(())
}

/// Returns four faults of up to four seconds, which may overlap and outlast a lease.
fn faults(seed: u64) -> Vec<Episode> {
    let episode = |index: u32| {
        let key = Key::new(seed, "fault").with(index.into());
        let node = |name, count| NodeId(1 + key.with_text(name).below(count) as u32);
        let any = node("any", 5);
        let member = node("member", 3);
        let cut = Fault::Cut { in_flight: true };
        let crash = Fault::Crash { wipe_disk: false };
        let peers = (1..=3).map(NodeId).filter(|peer| *peer != member).collect();
        let within_cluster = Target::Between {
            left: vec![member],
            right: peers,
        };
        let (fault, target) = match key.with_text("kind").below(8) {
            0 | 1 => (crash, Target::Node(any)),
            // A power failure of the whole etcd cluster.
            2 => (crash, within_cluster),
            3 | 4 => (cut, Target::Node(any)),
            // The apps still reach the member.
            5 => (cut, within_cluster),
            _ => (Fault::Pause, Target::Node(any)),
        };
        let start = SECOND.mul_f64(3.0 * (f64::from(index) + key.with_text("start").unit()));
        let length = SECOND.mul_f64(4.0 * key.with_text("length").unit().sqrt());
        Episode::during(fault, target, start..start + length)
    };
    let torn = Episode::during(Fault::TornTail, Target::All, Duration::ZERO..DURATION);
    (0..4).map(episode).chain([torn]).collect()
}

#[test]
fn store_is_linearizable_and_lock_is_exclusive_under_faults() {
    // With one CPU, the Go runtime makes fewer system calls.
    let member = servers::etcd_member(&MEMBERS).cpus(1);
    if !member.is_installed() {
        let remedy = "etcd is missing: install `etcd-server` with apt, or `etcd` from conda-forge";
        let is_required = std::env::var_os("STEADFAST_REQUIRE_PROGRAMS").is_some();
        assert!(!is_required, "{remedy}");
        // Output of `eprintln!` would be shown only for failed tests.
        let notice = format!("\nskipped: {remedy}\n");
        return std::io::stderr().write_all(notice.as_bytes()).unwrap();
    }
    let mut test = steadfast_sim::test("etcd_engine")
        .no_faults()
        .seeds(seeds_or(0..few_or_all(1, 2)))
        .shrink(Duration::ZERO);
    for name in MEMBERS {
        test = test.process_host(name, member.clone());
    }
    // The apps start on different members.
    let mut endpoints = MEMBERS.map(|name| format!("http://{name}:2379"));
    for name in APPS {
        test = test.process_host(name, Process::new(app).args(&endpoints));
        endpoints.rotate_left(1);
    }
    // An unoptimized seed takes much of the default limit on a busy machine.
    test.watchdog(300 * SECOND)
        // It would take minutes, and the leaks of etcd are not this test's subject.
        .no_census()
        .duration(DURATION)
        .faults(faults)
        .checker(Holds::default)
        .settle(recovers)
        .run_clients(clients());
}
