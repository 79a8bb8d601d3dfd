//! The read-only HTTP status server, which runs as a process of its node.

mod access;
#[cfg(test)]
mod browser_tests;
mod exposition;
mod respond;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};

pub(crate) use self::access::Token;
use self::respond::Responder;
use super::sources::Sources;
use crate::label::Label;
use crate::process::{Context, impl_into_exit_reason};
use crate::runtime::{AnyRuntime, BoxFuture, Clock as _, timeout};
use crate::supervision::ChildSpec;
use crate::telemetry;

/// Maximum number of concurrent connections. A further connection evicts the oldest.
const CONNECTIONS_MAX: usize = 64;

/// Timeout for a connection, which serves a single request.
const CONNECTION_LIMIT: Duration = Duration::from_secs(10);

/// Maximum size of a request head, in bytes.
const HEAD_LEN_MAX: usize = 16 * 1024;

/// Startup timeout. At most, startup performs one DNS lookup.
const START_LIMIT: Duration = Duration::from_secs(10);

/// Backoff after a failed accept.
const ACCEPT_BACKOFF: Duration = Duration::from_secs(1);

/// The server could not bind its address. Retryable once the address is free.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address} for HTTP")]
struct HttpError {
    address: Label,
    source: io::Error,
}

impl_into_exit_reason!(HttpError);

/// The server's bound address, once known. A restarted server binds the same address.
#[derive(Clone, Default)]
pub(crate) struct HttpAddress(Arc<OnceLock<SocketAddr>>);

impl HttpAddress {
    pub(crate) fn get(&self) -> Option<SocketAddr> {
        self.0.get().copied()
    }
}

/// Returns the server's child spec. `address` is `host:port`, or a port on the loopback
/// interface.
pub(crate) fn child_spec(
    sources: Arc<Sources>,
    address: Label,
    token: Option<Token>,
) -> (ChildSpec, HttpAddress) {
    let bound = HttpAddress::default();
    let known = bound.clone();
    sources.node.reporter().count_events();
    let body = move |context: Context| {
        let sources = sources.clone();
        let address = address.clone();
        let bound = bound.clone();
        serve(context, sources, address, token.clone(), bound)
    };
    // A system process, so that busy application threads do not delay it.
    let spec = ChildSpec::worker("http", body)
        .system(true)
        .acknowledged(START_LIMIT);
    (spec, known)
}

async fn serve(
    context: Context,
    sources: Arc<Sources>,
    address: Label,
    token: Option<Token>,
    bound: HttpAddress,
) -> Result<(), HttpError> {
    let listener = listen(&address, &bound).await;
    let local = listener.and_then(|listener| Ok((listener.local_addr()?, listener)));
    let (local, listener) = local.map_err(|source| HttpError { address, source })?;
    if bound.0.set(local).is_ok() {
        telemetry::system::http_started(context.runtime(), local);
    }
    context.ready();
    let runtime = context.runtime().clone();
    let responder = Arc::new(Responder::new(sources, local, token));
    // Oldest first. `FuturesUnordered` could not drop the oldest connection for a new one.
    let mut connections: Vec<BoxFuture<'static, ()>> = Vec::new();
    std::future::poll_fn(|task| {
        connections.retain_mut(|connection| connection.as_mut().poll(task).is_pending());
        while let Poll::Ready(accepted) = listener.poll_accept(task) {
            let is_accepted = accepted.is_ok();
            let mut connection = match accepted {
                Ok((stream, client)) => {
                    serve_connection(stream, client.ip(), runtime.clone(), responder.clone())
                }
                // For example, the file descriptors are exhausted.
                Err(_) => Box::pin(runtime.sleep(ACCEPT_BACKOFF)),
            };
            if connection.as_mut().poll(task).is_pending() {
                if connections.len() == CONNECTIONS_MAX {
                    drop(connections.remove(0));
                }
                connections.push(connection);
            }
            if !is_accepted {
                break;
            }
        }
        Poll::Pending
    })
    .await
}

async fn listen(address: &str, bound: &HttpAddress) -> io::Result<TcpListener> {
    if let Some(before) = bound.get() {
        return TcpListener::bind(before).await;
    }
    match address.parse() {
        Ok(port) => TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await,
        Err(_) => TcpListener::bind(address).await,
    }
}

/// Serves the request of one connection.
fn serve_connection(
    stream: TcpStream,
    client: IpAddr,
    runtime: AnyRuntime,
    responder: Arc<Responder>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let service = service_fn(|request| {
            let responder = responder.clone();
            async move { Ok::<_, Infallible>(responder.respond(client, &request).await) }
        });
        let mut http = http1::Builder::new();
        http.keep_alive(false).max_buf_size(HEAD_LEN_MAX);
        // Clients such as `nc` shut down their sending side after the request.
        http.half_close(true);
        let served = http.serve_connection(TokioIo::new(stream), service);
        // Ignore errors: a disconnected, slow or non-HTTP client affects only itself.
        drop(timeout(&runtime, CONNECTION_LIMIT, served).await);
    })
}
