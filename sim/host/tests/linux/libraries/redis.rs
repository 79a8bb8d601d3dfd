//! The `redis` client and mini-redis.

use redis::{AsyncCommands as _, Commands as _};
use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::check::linearizability::Kv;
use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::{Clients, Test, TestError};
use steadfast_tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use super::{ROUNDS, payload, repeat, under_faults};
use crate::linux::{Checked, MILLISECOND, SECOND, assert_fails, seeds, test};

#[tokio::main]
async fn server() -> Checked {
    let listener = tokio::net::TcpListener::bind("0.0.0.0:6379").await?;
    mini_redis::server::run(listener, tokio::signal::ctrl_c()).await
}

#[test]
fn async_client_reads_its_writes() {
    #[tokio::main]
    async fn client() -> Checked {
        let client = redis::Client::open("redis://server")?;
        repeat(async |round| {
            let mut connection = client.get_multiplexed_async_connection().await?;
            let () = connection.set("key", payload(round)).await?;
            assert!(connection.get::<_, String>("key").await? == payload(round));
            Ok(())
        })
        .await
    }
    under_faults(Process::new(server), Process::new(client)).run_programs();
}

#[test]
fn blocking_client_reads_its_writes() {
    fn client() -> Checked {
        let client = redis::Client::open("redis://server")?;
        for round in 0..ROUNDS {
            let values = std::iter::repeat_with(|| {
                std::thread::sleep(100 * MILLISECOND);
                let mut connection = client.get_connection_with_timeout(SECOND)?;
                connection.set_read_timeout(Some(SECOND))?;
                let () = connection.set(format!("key {round}"), "value")?;
                connection.get::<_, String>(format!("key {round}"))
            });
            assert_eq!(values.flatten().next().as_deref(), Some("value"));
        }
        Ok(())
    }
    under_faults(Process::new(server), Process::new(client)).run_programs();
}

/// Sends a command from the simulator's own process, and returns the string in the response.
async fn command(words: &[&str]) -> Result<Option<String>, TestError> {
    let mut stream = steadfast_tokio::net::TcpStream::connect("server:6379").await?;
    let strings: String = words
        .iter()
        .map(|word| format!("${}\r\n{word}\r\n", word.len()))
        .collect();
    stream
        .write_all(format!("*{}\r\n{strings}", words.len()).as_bytes())
        .await?;
    let mut lines = BufReader::new(stream).lines();
    match lines
        .next_line()
        .await?
        .ok_or("the connection was closed")?
        .as_str()
    {
        "+OK" | "$-1" => Ok(None),
        _ => Ok(Some(
            lines.next_line().await?.ok_or("the value is missing")?,
        )),
    }
}

fn checked_history(kinds: &[FaultKind]) -> Test {
    let clients = Clients::new(Kv, |_| async { Ok(()) })
        .operations(40)
        .operation("get", |_, call| async move {
            command(&["GET", call.key()]).await
        })
        .operation("put", |_, call| async move {
            command(&["SET", call.key(), call.text()]).await.map(drop)
        });
    let test = test()
        .seeds(seeds(4))
        .process_host("server", Process::new(server));
    test.host("bystander", std::future::pending::<()>)
        .swarm(Swarm::of(kinds))
        .clients(clients)
}

#[test]
fn history_is_linearizable_until_a_crash_loses_the_memory() {
    checked_history(&[FaultKind::Cut, FaultKind::Pause]).run_programs();
    assert_fails(checked_history(&[FaultKind::Crash]), &["lineariz"]);
}
