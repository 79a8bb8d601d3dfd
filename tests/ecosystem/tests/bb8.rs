//! A bb8 pool of TCP connections, shared by more tasks than it has connections.
#![cfg(steadfast)]

mod common;
mod echo_server;
mod writes;

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Sends `number`, and returns the response. A cancelled call leaves the connection empty.
async fn echo(connection: &mut Option<TcpStream>, number: i64) -> io::Result<i64> {
    let mut stream = connection.take().unwrap();
    stream.write_i64(number).await?;
    let response = stream.read_i64().await?;
    *connection = Some(stream);
    Ok(response)
}

struct Manager;

impl bb8::ManageConnection for Manager {
    type Connection = Option<TcpStream>;
    type Error = io::Error;

    async fn connect(&self) -> io::Result<Self::Connection> {
        // Works around a bug: `connection_timeout` does not end a `connect` that hangs.
        let stream = timeout(Duration::from_secs(1), TcpStream::connect("server:7000"));
        stream.await?.map(Some)
    }

    async fn is_valid(&self, connection: &mut Self::Connection) -> io::Result<()> {
        echo(connection, 0).await.map(drop)
    }

    fn has_broken(&self, connection: &mut Self::Connection) -> bool {
        connection.is_none()
    }
}

async fn client() {
    let pool = bb8::Pool::builder().max_size(2).build_unchecked(Manager);
    let request = async |number| anyhow::Ok(echo(&mut *pool.get().await?, number).await?);
    futures::future::join_all([(); 3].map(|()| writes::check(request))).await;
    assert!(pool.state().connections <= 2);
}

#[test]
fn pool_replaces_broken_connections() {
    common::test(20)
        .host("server", echo_server::run)
        .client("client", client)
        .run_programs();
}
