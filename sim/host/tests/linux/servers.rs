//! Installed servers under crashes with torn writes.

use std::thread::sleep;
use std::time::Duration;

use redis::Commands as _;
use steadfast::__private::few_or_all;
use steadfast_host::{Process, ProcessHosts as _, servers};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, TestError};

use super::{
    Checked, MILLISECOND, SECOND, assert_fails, deterministic, is_missing, random_crash, seeds,
    test,
};

/// The number of keys that a client writes, one after another.
const KEYS: u32 = 60;

/// A seed that leaves zeros in the append-only file of Redis 7.0.
const ZEROS: u64 = 75;

const LOST: &str = "acknowledged writes were lost";

type Response<T> = Result<T, TestError>;

fn retry<T>(mut request: impl FnMut() -> Response<T>) -> T {
    loop {
        sleep(50 * MILLISECOND);
        match request() {
            Ok(response) => return response,
            Err(error) => println!("{error}"),
        }
    }
}

/// Writes every key until the server acknowledges it, and then has the server count the keys.
fn check_writes(
    mut write: impl FnMut(u32) -> Checked,
    count: impl FnMut() -> Response<u32>,
) -> Checked {
    for key in 0..KEYS {
        retry(|| write(key));
    }
    match KEYS - retry(count) {
        0 => Ok(()),
        lost => Err(format!("{lost} {LOST}").into()),
    }
}

/// Returns a test with two crashes that tear writes. The first may interrupt the server's start.
fn crashing(server: Process, client: fn() -> Checked) -> Option<Test> {
    let faults = |seed| {
        let crash = |from| random_crash(seed, from, 1_500_000, 10 * MILLISECOND);
        let torn = Episode::during(Fault::TornTail, Target::All, Duration::ZERO..10 * SECOND);
        vec![torn, crash(0), crash(1_600_000)]
    };
    (!is_missing(&server, "install the server")).then(|| {
        test()
            .seeds(seeds(few_or_all(1, 2)))
            .duration(120 * SECOND)
            .faults(faults)
            .process_host("server", server)
            .process_client("client", Process::new(client))
    })
}

fn redis_client() -> Checked {
    let connect = || -> Response<_> {
        let connection =
            redis::Client::open("redis://server")?.get_connection_with_timeout(SECOND)?;
        connection.set_read_timeout(Some(SECOND))?;
        Ok(connection)
    };
    let write = |key| {
        let mut connection = connect()?;
        // These fork the server. Each fails while another is in progress.
        if let Some(command) = ["BGREWRITEAOF", "BGSAVE"].get(key as usize % 20) {
            drop(redis::cmd(command).exec(&mut connection));
        }
        Ok(connection.set(key, "value".repeat(1_000))?)
    };
    check_writes(write, || Ok(redis::cmd("DBSIZE").query(&mut connect()?)?))
}

fn postgres_client() -> Checked {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let connected = std::cell::Cell::new(None);
    let query = async |sql: &str| -> Response<u32> {
        let client = match connected.take() {
            Some(client) => client,
            None => {
                let stream = tokio::net::TcpStream::connect("server:5432").await?;
                let config: tokio_postgres::Config = "user=postgres".parse()?;
                let (client, connection) =
                    config.connect_raw(stream, tokio_postgres::NoTls).await?;
                tokio::spawn(connection);
                let create = "CREATE TABLE IF NOT EXISTS keys (key int PRIMARY KEY)";
                client.batch_execute(create).await?;
                client
            }
        };
        let rows = client.execute(sql, &[]).await?;
        connected.set(Some(client));
        Ok(rows as u32)
    };
    let query =
        |sql: &str| runtime.block_on(async { tokio::time::timeout(SECOND, query(sql)).await? });
    let insert = |key| format!("INSERT INTO keys VALUES ({key}) ON CONFLICT DO NOTHING");
    let write = |key| query(&insert(key)).map(drop);
    check_writes(write, || query("SELECT FROM keys"))
}

fn etcd_client() -> Checked {
    let client = reqwest::blocking::Client::builder()
        .timeout(SECOND)
        .build()?;
    let post = |path: &str, body: String| -> Response<String> {
        let request = client.post(format!("http://server:2379/v3/kv/{path}"));
        Ok(request.body(body).send()?.error_for_status()?.text()?)
    };
    // Four digits are valid base64.
    let write = |key| post("put", format!(r#"{{"key":"{key:04}"}}"#)).map(drop);
    let all = r#"{"key":"AA==","range_end":"AA=="}"#;
    check_writes(write, || {
        Ok(post("range", all.to_owned())?.matches("\"key\"").count() as u32)
    })
}

#[test]
fn redis_is_deterministic_and_keeps_acknowledged_writes() {
    // On a fast disk, hardly any crash falls between a write and its sync.
    let slow_disk = Fault::DiskThroughput {
        bytes_per_second: 100_000,
    };
    if let Some(test) = crashing(servers::redis(), redis_client) {
        deterministic(test)
            .inject(slow_disk, "server", Duration::ZERO..4 * SECOND)
            .run_programs();
    }
}

#[test]
fn redis_starts_after_a_torn_write_has_left_zeros() {
    if let Some(test) = crashing(servers::redis(), redis_client) {
        test.seeds(ZEROS..ZEROS + 1).run_programs();
    }
}

#[test]
fn redis_loses_writes_if_it_syncs_every_second() {
    let server = servers::redis().args(["--appendfsync", "everysec"]);
    if let Some(test) = crashing(server, redis_client) {
        assert_fails(test.seeds(0..20), &[LOST]);
    }
}

#[test]
fn postgres_is_deterministic_and_keeps_acknowledged_writes() {
    if let Some(test) = crashing(servers::postgres(), postgres_client) {
        deterministic(test).run_programs();
    }
}

#[test]
fn postgres_loses_writes_without_synchronous_commit() {
    let server = servers::postgres().args(["-c", "synchronous_commit=off"]);
    if let Some(test) = crashing(server, postgres_client) {
        let expected = [LOST, "disk sync \"/data/pg_wal/", "before the crash"];
        assert_fails(test.seeds(0..20), &expected);
    }
}

#[test]
fn etcd_is_deterministic_and_keeps_acknowledged_writes() {
    if let Some(test) = crashing(servers::etcd(), etcd_client) {
        deterministic(test).run_programs();
    }
}
