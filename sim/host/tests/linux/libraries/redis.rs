//! The `redis` client and a small server of its protocol on the real tokio.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use redis::{AsyncCommands as _, Commands as _};
use steadfast_host::Process;
use steadfast_sim::check::linearizability::Kv;
use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::{Clients, Test, TestError};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::{ROUNDS, payload, repeat, under_faults};
use crate::linux::{Checked, MILLISECOND, SECOND, as_server, assert_fails, seeds};

type Values = Arc<Mutex<BTreeMap<String, String>>>;

/// Serves `GET` and `SET` from memory until `SIGINT`.
#[tokio::main]
pub(crate) async fn server() -> Checked {
    let listener = TcpListener::bind("0.0.0.0:6379").await?;
    let (values, mut connections) = (Values::default(), JoinSet::new());
    let mut interrupt = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let accepted = poll_fn(|task| {
            while let Poll::Ready(Some(ended)) = connections.poll_join_next(task) {
                println!("disconnected: {:?}", ended?);
            }
            match interrupt.as_mut().poll(task) {
                Poll::Ready(received) => Poll::Ready(received.map(|()| None)),
                Poll::Pending => listener.poll_accept(task).map_ok(Some),
            }
        });
        let Some((stream, _)) = accepted.await? else {
            return Ok(());
        };
        connections.spawn(serve(BufReader::new(stream), values.clone()));
    }
}

async fn serve(mut stream: BufReader<TcpStream>, values: Values) -> Checked {
    while !stream.fill_buf().await?.is_empty() {
        let mut words = Vec::new();
        for _ in 0..read_length(&mut stream, '*').await? {
            let mut word = vec![0; read_length(&mut stream, '$').await?];
            stream.read_exact(&mut word).await?;
            stream.read_exact(&mut [0; "\r\n".len()]).await?;
            words.push(String::from_utf8(word)?);
        }
        let response = match &words[..] {
            [name, key] if name == "GET" => match values.lock().await.get(key) {
                Some(value) => bulk_string(value),
                None => "$-1\r\n".to_owned(),
            },
            [name, key, value] if name == "SET" => {
                values.lock().await.insert(key.clone(), value.clone());
                "+OK\r\n".to_owned()
            }
            _ => "-ERR unknown command\r\n".to_owned(),
        };
        stream.write_all(response.as_bytes()).await?;
    }
    Ok(())
}

/// Reads the header of an array or a string.
async fn read_length(stream: &mut BufReader<TcpStream>, marker: char) -> Result<usize, TestError> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    let digits = line.strip_prefix(marker).ok_or("a header is missing")?;
    Ok(digits.trim_end().parse()?)
}

fn bulk_string(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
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
    let strings: String = words.iter().map(|word| bulk_string(word)).collect();
    let request = format!("*{}\r\n{strings}", words.len());
    stream.write_all(request.as_bytes()).await?;
    let mut lines = BufReader::new(stream).lines();
    let header = lines.next_line().await?;
    if let "+OK" | "$-1" = header.ok_or("the connection was closed")?.as_str() {
        return Ok(None);
    }
    let value = lines.next_line().await?;
    Ok(Some(value.ok_or("the value is missing")?))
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
    as_server(Process::new(server))
        .seeds(seeds(4))
        .host("bystander", std::future::pending::<()>)
        .swarm(Swarm::of(kinds))
        .clients(clients)
}

#[test]
fn history_is_linearizable_until_a_crash_loses_the_memory() {
    checked_history(&[FaultKind::Cut, FaultKind::Pause]).run_programs();
    assert_fails(checked_history(&[FaultKind::Crash]), &["lineariz"]);
}
