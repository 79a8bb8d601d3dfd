//! tokio-postgres over a supplied stream, against a server that supports one statement.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use steadfast_sim::TestError;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::NoTls;

use crate::{accept_loop, on_tokio_and_simulated};

/// The OID of the type `text`.
const TEXT: i32 = 25;

/// Adds one message: its kind, its length, its content.
fn put(responses: &mut BytesMut, kind: u8, content: &[u8]) {
    responses.put_u8(kind);
    responses.put_i32(content.len() as i32 + 4);
    responses.put_slice(content);
}

/// One column of type `text`.
fn columns() -> BytesMut {
    let mut row = BytesMut::new();
    row.put_i16(1);
    row.put_slice(b"upper\0");
    row.put_i32(0);
    row.put_i16(0);
    row.put_i32(TEXT);
    row.put_i16(-1);
    row.put_i32(-1);
    row.put_i16(0);
    row
}

/// The first parameter of a `Bind` message.
fn parameter(mut message: Bytes) -> Result<String, TestError> {
    for _portal_and_statement in 0..2 {
        let end = message.iter().position(|byte| *byte == 0);
        message.advance(end.ok_or("no end of a name")? + 1);
    }
    let formats = message.get_i16() as usize;
    message.advance(2 * formats + 2);
    let len = message.get_i32() as usize;
    Ok(String::from_utf8(message[..len].to_vec())?)
}

/// Serves `SELECT upper($1)`.
async fn session(mut stream: TcpStream) -> Result<(), TestError> {
    let len = stream.read_i32().await? as usize;
    stream.read_exact(&mut vec![0; len - 4]).await?;
    let mut responses = BytesMut::new();
    put(&mut responses, b'R', &0_i32.to_be_bytes());
    put(&mut responses, b'Z', b"I");
    stream.write_all_buf(&mut responses).await?;
    let mut text = String::new();
    loop {
        let kind = stream.read_u8().await?;
        let mut message = vec![0; stream.read_i32().await? as usize - 4];
        stream.read_exact(&mut message).await?;
        match kind {
            b'P' => put(&mut responses, b'1', b""),
            b'D' => {
                let mut types = BytesMut::new();
                types.put_i16(1);
                types.put_i32(TEXT);
                put(&mut responses, b't', &types);
                put(&mut responses, b'T', &columns());
            }
            b'B' => {
                text = parameter(message.into())?.to_uppercase();
                put(&mut responses, b'2', b"");
            }
            b'E' => {
                let mut row = BytesMut::new();
                row.put_i16(1);
                row.put_i32(text.len() as i32);
                row.put_slice(text.as_bytes());
                put(&mut responses, b'D', &row);
                put(&mut responses, b'C', b"SELECT 1\0");
            }
            b'C' => put(&mut responses, b'3', b""),
            b'S' => {
                put(&mut responses, b'Z', b"I");
                stream.write_all_buf(&mut responses).await?;
            }
            b'X' => return Ok(()),
            other => return Err(format!("message {:?}", char::from(other)).into()),
        }
    }
}

async fn call_server(address: String) -> Result<(), TestError> {
    let stream = TcpStream::connect(&address).await?;
    let mut settings = tokio_postgres::Config::new();
    settings.user("app");
    let (client, connection) = settings.connect_raw(stream, NoTls).await?;
    tokio::spawn(connection);
    let statement = client.prepare("SELECT upper($1)").await?;
    for word in ["one", "two"] {
        let row = client.query_one(&statement, &[&word]).await?;
        assert_eq!(row.get::<_, String>(0), word.to_uppercase());
    }
    Ok(())
}

#[test]
fn postgres_client_runs_queries() {
    let serve = |listener| accept_loop(listener, session);
    on_tokio_and_simulated("postgres_client_runs_queries", serve, call_server);
}
