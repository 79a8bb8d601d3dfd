//! SQLite, a C library with its own file handling and locks.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use rusqlite::Connection;
use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::Test;
use steadfast_sim::fault::{Episode, Fault, FaultKind, Swarm, Target};

use crate::linux::{Checked, MILLISECOND, SECOND, as_server, assert_fails, random_crash, seeds};

/// Inserts a row for each connection, and responds with the number of rows after the commit.
/// The arguments are pragmas.
fn server() -> Checked {
    let database = Connection::open("/data/shop.db")?;
    for pragma in std::env::args().skip(1) {
        database.execute_batch(&format!("PRAGMA {pragma}"))?;
    }
    database.execute_batch("CREATE TABLE IF NOT EXISTS orders (text)")?;
    let integrity: String = database.query_row("PRAGMA integrity_check", [], |row| row.get(0))?;
    assert_eq!(integrity, "ok");
    for stream in TcpListener::bind("0.0.0.0:7000")?.incoming() {
        database.execute("INSERT INTO orders VALUES (randomblob(3000))", [])?;
        let count: u32 = database.query_row("SELECT count(*) FROM orders", [], |row| row.get(0))?;
        drop(stream?.write_all(&count.to_be_bytes()));
    }
    Ok(())
}

fn client() -> Checked {
    let insert = || {
        let mut stream =
            TcpStream::connect_timeout(&([10, 0, 0, 1], 7000).into(), 20 * MILLISECOND)?;
        let mut count = [0; 4];
        stream.set_read_timeout(Some(20 * MILLISECOND))?;
        stream
            .read_exact(&mut count)
            .map(|()| u32::from_be_bytes(count))
    };
    let mut committed = 0;
    for count in std::iter::repeat_with(insert).flatten().take(25) {
        if count <= committed {
            let left = count - 1;
            return Err(format!("{committed} rows were committed, and {left} are left").into());
        }
        committed = count;
    }
    Ok(())
}

/// Returns a test with partitions, pauses and two crashes, which may hit any point of a
/// transaction. Half of the seeds tear writes.
fn crashing(pragmas: &[&str]) -> Test {
    let faults = |seed| {
        let crash = |from| random_crash(seed, from, 40_000, MILLISECOND);
        let torn = Episode::during(Fault::TornTail, Target::All, Duration::ZERO..SECOND);
        [crash(5_000), crash(50_000)]
            .into_iter()
            .chain((seed % 2 == 1).then_some(torn))
            .collect()
    };
    let window = 100 * MILLISECOND;
    let others = Swarm::of(&[FaultKind::Cut, FaultKind::Pause]).between(Duration::ZERO, window);
    as_server(Process::new(server).args(pragmas).directory("/data"))
        .seeds(seeds(6))
        .faults(faults)
        .swarm(others.lengths(MILLISECOND, window / 4))
        .process_client("client", Process::new(client))
}

#[test]
fn synced_commits_survive_crashes() {
    crashing(&["synchronous = EXTRA"]).run_programs();
}

#[test]
fn synced_commits_in_a_write_ahead_log_survive_crashes() {
    crashing(&["journal_mode = WAL", "synchronous = FULL"]).run_programs();
}

#[test]
fn commits_are_lost_without_syncing() {
    assert_fails(crashing(&["synchronous = OFF"]), &["rows were committed"]);
}
