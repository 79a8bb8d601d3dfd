//! A minimal etcd client: unary gRPC over HTTP/2 and a subset of protobuf encoding.

use bytes::Bytes;
use h2::client::SendRequest;
use http::Request;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::{IpAddr, ServerName};

use crate::Result;

/// One connection. Clones share it.
#[derive(Clone)]
pub(crate) struct Channel {
    send: SendRequest<Bytes>,
    address: String,
}

impl Channel {
    /// Connects; the connection is served by a task of `tasks`.
    pub(crate) async fn connect(
        address: &str,
        tls: &TlsConnector,
        tasks: &mut JoinSet<()>,
    ) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let host = ServerName::IpAddress(IpAddr::from(std::net::Ipv4Addr::LOCALHOST));
        let stream = tls.connect(host, stream).await?;
        let (send, connection) = h2::client::handshake(stream).await?;
        tasks.spawn(async move {
            // Connection errors are reported to the callers of requests.
            drop(connection.await);
        });
        Ok(Self {
            send,
            address: address.to_owned(),
        })
    }

    /// Calls a method and returns the response message.
    pub(crate) async fn call(&self, method: &str, message: &[u8]) -> Result<Vec<u8>> {
        let mut send = self.send.clone().ready().await?;
        let request = Request::post(format!("https://{}{method}", self.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        let (response, mut body) = send.send_request(request, false)?;
        let mut frame = vec![0];
        frame.extend((message.len() as u32).to_be_bytes());
        frame.extend(message);
        body.send_data(frame.into(), true)?;
        let response = response.await?;
        let (head, mut body) = response.into_parts();
        let mut response = Vec::new();
        while let Some(part) = body.data().await {
            let part = part?;
            body.flow_control().release_capacity(part.len())?;
            response.extend(part);
        }
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        let status = trailers.get("grpc-status").map(http::HeaderValue::as_bytes);
        if status != Some(b"0") {
            return Err(format!("{method}: {:?}", trailers.get("grpc-message")).into());
        }
        Ok(response.split_off(response.len().min(5)))
    }
}

/// Encodes a put request.
pub(crate) fn put(key: &[u8], value: &[u8]) -> Vec<u8> {
    [bytes(1, key), bytes(2, value)].concat()
}

/// Encodes a length-delimited field.
pub(crate) fn bytes(field: u8, content: &[u8]) -> Vec<u8> {
    let mut message = Vec::with_capacity(content.len() + 3);
    message.push(field << 3 | 2);
    varint(&mut message, content.len());
    message.extend(content);
    message
}

/// Encodes a varint field.
pub(crate) fn number(field: u8, value: u64) -> Vec<u8> {
    let mut message = vec![field << 3];
    varint(&mut message, value as usize);
    message
}

fn varint(message: &mut Vec<u8>, mut value: usize) {
    while value >= 0x80 {
        message.push(value as u8 | 0x80);
        value >>= 7;
    }
    message.push(value as u8);
}

fn read_varint(message: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = message.split_first()?;
        *message = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

/// The value of a protobuf field.
pub(crate) enum Content<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Finds a field of a message that has numbers and bytes only.
pub(crate) fn field(mut message: &[u8], number: u64) -> Option<Content<'_>> {
    loop {
        let tag = read_varint(&mut message)?;
        let value = read_varint(&mut message)?;
        let content = match tag & 7 {
            0 => Content::Number(value),
            2 => {
                let (bytes, rest) = message.split_at_checked(usize::try_from(value).ok()?)?;
                message = rest;
                Content::Bytes(bytes)
            }
            _ => return None,
        };
        if tag >> 3 == number {
            return Some(content);
        }
    }
}
