//! Accepts simulated connections for tonic servers.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use ::tonic::codegen::tokio_stream::Stream;
use ::tonic::transport::server::{Connected, TcpConnectInfo};

use crate::net::{TcpListener, TcpStream};

/// A stream of incoming connections; see [`tonic::transport::server::TcpIncoming`].
#[derive(Debug)]
pub struct TcpIncoming {
    listener: TcpListener,
    nodelay: Option<bool>,
}

impl TcpIncoming {
    /// Sets the `TCP_NODELAY` option of accepted connections.
    #[must_use]
    pub fn with_nodelay(self, nodelay: Option<bool>) -> Self {
        Self { nodelay, ..self }
    }

    /// Returns the local address of the listener.
    ///
    /// # Errors
    ///
    /// See [`TcpListener::local_addr`].
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

impl From<TcpListener> for TcpIncoming {
    fn from(listener: TcpListener) -> Self {
        Self {
            listener,
            nodelay: None,
        }
    }
}

impl Stream for TcpIncoming {
    type Item = io::Result<TcpStream>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let nodelay = self.nodelay;
        self.listener.poll_accept(context).map(|accepted| {
            Some(accepted.and_then(|(stream, _)| {
                nodelay.map_or(Ok(()), |nodelay| stream.set_nodelay(nodelay))?;
                Ok(stream)
            }))
        })
    }
}

impl Connected for TcpStream {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        TcpConnectInfo {
            local_addr: self.local_addr().ok(),
            remote_addr: self.peer_addr().ok(),
        }
    }
}
