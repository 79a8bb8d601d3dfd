//! The process that accepts control connections and enforces their limits.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::net::UnixStream;
use tokio::sync::Semaphore;

use super::connection::{Connection, disconnected};
use super::failure::{Failure, FailureKind};
use super::handler::Handler;
use super::protocol::{Change, Command, Response, encode};
use super::socket::Socket;
use crate::process::{Context, impl_into_exit_reason};
use crate::runtime::Clock as _;
use crate::status::Sources;
use crate::supervision::ChildSpec;
use crate::sync::first;
use crate::telemetry::system::control::{self as log, Caller};

/// The maximum number of connections. A further one is rejected.
pub(super) const CONNECTIONS_MAX: usize = 64;

/// The maximum number of watches. They never end, and must leave room for other requests.
pub(super) const WATCHES_MAX: usize = 32;

/// The maximum number of concurrent backups. Each holds a copy of the store.
const BACKUPS_MAX: usize = 2;

const START_TIMEOUT: Duration = Duration::from_secs(10);

/// The backoff after a failed accept.
const ACCEPT_BACKOFF: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {}", .path.display())]
struct ListenError {
    path: PathBuf,
    source: io::Error,
}

impl_into_exit_reason!(ListenError);

/// Returns the spec of the process that serves the socket at `path`.
pub(crate) fn child_spec(sources: Arc<Sources>, path: PathBuf) -> ChildSpec {
    let body = move |context| serve(context, sources.clone(), path.clone());
    // A system process, so that it responds while the application blocks its threads.
    ChildSpec::worker("control", body)
        .system(true)
        .acknowledged(START_TIMEOUT)
}

async fn serve(context: Context, sources: Arc<Sources>, path: PathBuf) -> Result<(), ListenError> {
    let socket = match Socket::bind(&path).await {
        Ok(socket) => socket,
        Err(source) => return Err(ListenError { path, source }),
    };
    let runtime = context.runtime();
    log::started(runtime, &path);
    context.ready();
    let server = Server {
        sources,
        owner: socket.owner,
        watches: Semaphore::new(WATCHES_MAX),
        backups: Semaphore::new(BACKUPS_MAX),
    };
    let mut connections = FuturesUnordered::new();
    loop {
        let serving = async {
            while connections.next().await.is_some() {}
            std::future::pending().await
        };
        let accepting = async {
            loop {
                match socket.listener.accept().await {
                    Ok((stream, _)) => return stream,
                    // For example, the file descriptors are exhausted.
                    Err(_) => runtime.sleep(ACCEPT_BACKOFF).await,
                }
            }
        };
        let stream = first(serving, accepting).await;
        if connections.len() < CONNECTIONS_MAX {
            let runtime = runtime.clone();
            connections.push(server.serve(Connection { stream, runtime }));
        } else {
            // The error affects only this client.
            drop(reject(stream));
        }
    }
}

/// Reports the connection limit without waiting. The buffer of a new socket has room for that.
fn reject(stream: UnixStream) -> io::Result<()> {
    let response = Response::Failed(at_limit(CONNECTIONS_MAX, "control connections"));
    stream.into_std()?.write_all(&encode(&response)?)
}

fn at_limit(limit: usize, what: &str) -> Failure {
    FailureKind::Unavailable.because(format!(
        "the node has reached its limit of {limit} {what}: try again later"
    ))
}

struct Server {
    sources: Arc<Sources>,
    owner: u32,
    watches: Semaphore,
    backups: Semaphore,
}

impl Server {
    async fn serve(&self, mut connection: Connection) {
        let response = Box::pin(self.respond(&mut connection)).await;
        let response = response.unwrap_or_else(Response::Failed);
        // A slow or disconnected client affects only itself.
        drop(connection.send(&response).await);
    }

    /// Serves a request, and returns its last response.
    async fn respond(&self, connection: &mut Connection) -> Result<Response, Failure> {
        let caller = self.authorize(connection)?;
        let request = connection.receive().await?;
        let handler = Handler::new(&self.sources, request.timeout, request.consistency);
        match request.command {
            Command::Status => Ok(handler.status().await),
            Command::Read {
                range,
                revision,
                limit,
            } => handler.read(range, revision, limit).await,
            Command::Watch { range, revision } => {
                let permit = self.watches.try_acquire();
                let _permit = permit.map_err(|_full| at_limit(WATCHES_MAX, "control watches"))?;
                handler.watch(range, revision, connection).await
            }
            Command::Queues(name) => handler.queues(name.as_ref()).await,
            Command::Children {
                child_type,
                node,
                text,
                limit,
            } => handler.children(child_type.as_ref(), node, &text, limit),
            Command::Child(child_type, name) => handler.child(&child_type, &name).await,
            Command::States(actor_type) => handler
                .states(actor_type, false)
                .await
                .map(Response::States),
            Command::Actors {
                actor_type,
                from,
                limit,
            } => handler.list_actors(&actor_type, &from, limit).await,
            Command::ActorState(actor_type, name) => handler.show_state(&actor_type, &name).await,
            Command::LateActors(limit) => handler.list_late_actors(limit).await,
            Command::Backend => Ok(Response::Backend(handler.registry()?.backend_kind().into())),
            Command::Backup => {
                let permit = self.backups.try_acquire();
                let _permit = permit.map_err(|_full| at_limit(BACKUPS_MAX, "backups"))?;
                self.logged(caller, "back up", handler.backup(connection))
                    .await
            }
            Command::Plan(change) => handler.plan(change).await,
            Command::Apply(change) => self.apply(&handler, caller, change, connection).await,
        }
    }

    async fn apply(
        &self,
        handler: &Handler<'_>,
        caller: Caller,
        change: Change,
        connection: &mut Connection,
    ) -> Result<Response, Failure> {
        // A node that was paused must not apply a change that its operator has long given up.
        if connection.is_closed() {
            return Err(disconnected());
        }
        self.logged(
            caller,
            &change.to_string(),
            handler.apply(change, connection),
        )
        .await
    }

    /// Logs an operation before it starts, and again with its result.
    async fn logged(
        &self,
        caller: Caller,
        operation: &str,
        work: impl Future<Output = Result<Response, Failure>>,
    ) -> Result<Response, Failure> {
        let runtime = self.sources.node.runtime();
        log::requested(runtime, caller, operation);
        let response = work.await;
        let result = match &response {
            Ok(Response::Done(outcome)) => Ok(outcome.message.as_str()),
            Ok(_) => Ok(""),
            Err(failure) => Err(failure.message.as_str()),
        };
        log::completed(runtime, caller, operation, result);
        response
    }

    /// Admits the socket's owner and root, even if the file's permissions were changed.
    fn authorize(&self, connection: &Connection) -> Result<Caller, Failure> {
        let credentials = connection.stream.peer_cred();
        let credentials = credentials.map_err(|error| FailureKind::Refused.of(&error))?;
        let caller = Caller {
            uid: credentials.uid(),
            pid: credentials.pid().map(i64::from),
        };
        if caller.uid != self.owner && caller.uid != 0 {
            log::denied(&connection.runtime, caller);
            return Err(FailureKind::Refused.because(format!(
                "only user {} and root may use this socket",
                self.owner
            )));
        }
        Ok(caller)
    }
}
