//! Connections that carry newline-delimited JSON.

use std::io;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufStream};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Timeout for connecting and for receiving a response.
pub const TIMEOUT: Duration = Duration::from_millis(300);

pub struct Connection(BufStream<TcpStream>);

impl Connection {
    pub fn new(stream: TcpStream) -> Self {
        Self(BufStream::new(stream))
    }

    pub async fn open(address: &str) -> io::Result<Self> {
        let stream = timeout(TIMEOUT, TcpStream::connect(address)).await??;
        Ok(Self::new(stream))
    }

    pub async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        self.0.write_all(&line).await?;
        self.0.flush().await
    }

    pub async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        Ok(serde_json::from_str(&line)?)
    }

    pub async fn request<T: DeserializeOwned>(
        &mut self,
        request: &impl Serialize,
    ) -> io::Result<T> {
        let response = timeout(TIMEOUT, async {
            self.send(request).await?;
            self.receive().await
        });
        response.await?
    }
}
