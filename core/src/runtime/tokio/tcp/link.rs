//! The running TCP network of one node.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::runtime::Handle;

use super::connections::Connections;
use super::dialer::Dialer;
use super::fallback::Fallback;
use super::identity::NodeIdentity;
use super::limits::Limits;
use super::listener::{Listener, accept};
use super::network::{Security, TcpNetwork};
use super::outbox::{Enqueue, Outbox};
use super::peers::Peers;
use super::rejection::RejectionLog;
use super::tls::Tls;
use crate::label::Label;
use crate::runtime::tokio::clock::TokioClock;
use crate::runtime::tokio::log;
use crate::runtime::tokio::ports::Ports;
use crate::runtime::{
    Clock, Incarnation, Message, NodeId, Port, SendError, TaskHandle, supervised_task,
};
use crate::sync::Mutex;
use crate::types::Severity;

const UNPROTECTED: &str = "TLS is optional, so this node accepts unauthenticated connections: \
    require TLS as soon as all nodes have it";
const UNUSABLE: &str = "cannot reload the certificates: the current ones stay in use";

/// The default cluster name.
#[cfg(feature = "tls")]
const CLUSTER: &str = "steadfast";

/// An error starting the network.
pub(in crate::runtime::tokio) enum LinkError {
    /// An I/O error.
    Io(io::Error),
    /// Neither TLS nor its absence was chosen.
    NoCredentials,
    /// A certificate or key file, or without a file the cluster secret, cannot be used.
    #[cfg_attr(
        not(feature = "tls"),
        expect(dead_code, reason = "only TLS has credentials")
    )]
    Credentials {
        file: Option<PathBuf>,
        problem: String,
    },
}

/// The state of a node's certificate. Times are since the Unix epoch.
pub(crate) struct CertificateState {
    /// The time from which a renewal is overdue.
    pub(crate) renew_at: Duration,
    pub(crate) expires_at: Duration,
    pub(crate) reload_error: Option<String>,
}

/// The error of the latest reload of the certificate files.
type ReloadError = Arc<Mutex<Option<String>>>;

/// The running TCP network of one node. Owns all its tasks, so that none outlives it.
pub(in crate::runtime::tokio) struct TcpLink {
    own: Arc<NodeIdentity>,
    ports: Arc<Ports>,
    clock: TokioClock,
    handle: Handle,
    peers: Peers,
    tls: Option<Arc<Tls>>,
    reload_error: ReloadError,
    fallback: Arc<Fallback>,
    /// One task for each peer that has been sent a message.
    dialers: Mutex<Vec<TaskHandle>>,
    /// The accept task and the certificate reload task.
    tasks: Mutex<Vec<TaskHandle>>,
    connections: Connections,
}

impl TcpLink {
    /// Starts the network. `run` is a random id unique to this start.
    pub(in crate::runtime::tokio) fn start(
        network: TcpNetwork,
        (incarnation, run): (Incarnation, u64),
        ports: Arc<Ports>,
        clock: TokioClock,
        handle: Handle,
    ) -> Result<Self, LinkError> {
        let node = ports.node();
        let cluster = network.cluster;
        let tls = load_tls(network.security, node, cluster.as_ref())?.map(Arc::new);
        let fallback = Arc::new(Fallback::new(node, clock.clone()));
        if tls.as_ref().is_some_and(|tls| tls.is_optional()) {
            fallback.warn(UNPROTECTED);
            log!(warn "link.unprotected" "{UNPROTECTED}");
        }
        let own = Arc::new(NodeIdentity {
            node,
            incarnation,
            run,
            cluster,
            address: network.advertised,
            silence_limit: network.silence_limit,
        });
        // Move the socket off the shared executor on which it was created.
        let socket = {
            let _entered = handle.enter();
            let socket = network.listener.into_std();
            socket.and_then(TcpListener::from_std)
        };
        let link = Self {
            peers: Peers::new(node, network.peers),
            own,
            ports,
            clock,
            handle,
            tls,
            reload_error: ReloadError::default(),
            fallback,
            dialers: Mutex::default(),
            tasks: Mutex::default(),
            connections: Connections::new(network.limits),
        };
        link.listen(socket.map_err(LinkError::Io)?, network.limits);
        Ok(link)
    }

    fn listen(&self, socket: TcpListener, limits: Limits) {
        let listener = Arc::new(Listener {
            own: self.own.clone(),
            peers: self.peers.clone(),
            ports: self.ports.clone(),
            clock: self.clock.clone(),
            tls: self.tls.clone(),
            rejections: RejectionLog::default(),
            fallback: self.fallback.clone(),
            limits,
        });
        let accepting = accept(
            socket,
            listener,
            self.connections.clone(),
            self.handle.clone(),
        );
        let mut tasks = self.tasks.lock();
        tasks.push(spawn(&self.handle, accepting));
        if let Some(tls) = &self.tls {
            let peers = self.peers.clone();
            let clock = self.clock.clone();
            let error = self.reload_error.clone();
            let reloading = reload(
                tls.clone(),
                limits.reload_interval,
                error,
                self.fallback.clone(),
                peers,
                clock,
                self.handle.clone(),
            );
            tasks.push(spawn(&self.handle, reloading));
        }
    }

    /// Returns the peer address table.
    pub(in crate::runtime::tokio) const fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Returns the state of this node's certificate, if it uses TLS.
    pub(in crate::runtime::tokio) fn certificate(&self) -> Option<CertificateState> {
        let (renew_at, expires_at) = self.tls.as_ref()?.expiry();
        Some(CertificateState {
            renew_at,
            expires_at,
            reload_error: self.reload_error.lock().clone(),
        })
    }

    pub(in crate::runtime::tokio) fn send(
        &self,
        to: NodeId,
        port: Port,
        payload: Vec<u8>,
    ) -> Result<(), SendError> {
        let node = self.ports.node();
        if to == node {
            let from = node;
            self.ports.deliver(port, Message { from, payload });
            return Ok(());
        }
        let Some(outbox) = self.peers.outbox(to) else {
            return Err(SendError::Unreachable { peer: to });
        };
        if !outbox.has_dialer() {
            self.dial(to, &outbox)?;
        }
        match outbox.enqueue(self.clock.now(), port, payload) {
            Enqueue::Queued => Ok(()),
            Enqueue::Full => Err(SendError::QueueFull { peer: to }),
            Enqueue::Unreachable => Err(SendError::Unreachable { peer: to }),
        }
    }

    /// Aborts all tasks and waits for them to finish. The ports must already be closed.
    pub(in crate::runtime::tokio) async fn close(&self) {
        let tasks = std::mem::take(&mut *self.tasks.lock());
        // Stop the accept task first, so that no connection is added afterwards.
        abort_all(tasks).await;
        abort_all(self.connections.take()).await;
        let dialers = std::mem::take(&mut *self.dialers.lock());
        abort_all(dialers).await;
    }

    /// Spawns the dialer for a peer, on the first message to it.
    fn dial(&self, peer: NodeId, outbox: &Arc<Outbox>) -> Result<(), SendError> {
        let mut dialers = self.dialers.lock();
        // Check under the lock, which `close` acquires later to take the dialers.
        if self.ports.is_closed() {
            let node = self.ports.node();
            return Err(SendError::Closed { node });
        }
        if outbox.has_dialer() {
            return Ok(());
        }
        outbox.set_has_dialer();
        let dialer = Dialer {
            peer,
            own: self.own.clone(),
            peers: self.peers.clone(),
            outbox: outbox.clone(),
            ports: self.ports.clone(),
            clock: self.clock.clone(),
            tls: self.tls.clone(),
            problem: Mutex::default(),
            fallback: self.fallback.clone(),
        };
        // Remove the finished dialers of removed peers.
        dialers.retain(|dialer| dialer.end().is_none());
        dialers.push(spawn(&self.handle, dialer.run()));
        Ok(())
    }
}

/// Loads the node's certificates. Returns `None` if TLS is disabled.
#[cfg_attr(
    not(feature = "tls"),
    expect(
        unused_variables,
        clippy::needless_pass_by_value,
        reason = "only TLS has credentials"
    )
)]
fn load_tls(
    security: Security,
    node: NodeId,
    cluster: Option<&Label>,
) -> Result<Option<Tls>, LinkError> {
    match security {
        Security::Unset => Err(LinkError::NoCredentials),
        Security::Off => Ok(None),
        #[cfg(feature = "tls")]
        Security::Tls(files) => {
            let cluster = cluster.cloned().unwrap_or_else(|| Label::from(CLUSTER));
            Ok(Some(Tls::load(files, node, cluster)?))
        }
        #[cfg(feature = "tls")]
        Security::Secret { read, optional } => Ok(Some(Tls::derive(read, optional, node)?)),
    }
}

#[cfg(feature = "tls")]
impl From<super::tls::CredentialsError> for LinkError {
    fn from(error: super::tls::CredentialsError) -> Self {
        Self::Credentials {
            file: error.file,
            problem: error.problem,
        }
    }
}

/// Periodically reloads the certificates, and re-establishes all connections if they
/// changed. Warns before the current certificate expires.
async fn reload(
    tls: Arc<Tls>,
    interval: Duration,
    last_error: ReloadError,
    fallback: Arc<Fallback>,
    peers: Peers,
    clock: TokioClock,
    handle: Handle,
) {
    loop {
        tls.warn_of_expiry();
        clock.sleep(interval).await;
        let reloading = tls.clone();
        // File I/O can block.
        let problem = match handle.spawn_blocking(move || reloading.reload()).await {
            Ok(Ok(true)) => {
                log!(info "link.certificates" "new certificates are in use");
                peers.renew();
                None
            }
            Ok(Ok(false)) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(error) => Some(error.to_string()),
        };
        let logged = std::mem::replace(&mut *last_error.lock(), problem.clone());
        if problem != logged
            && let Some(reason) = &problem
        {
            fallback.print(Severity::Error, &format!("{UNUSABLE}: {reason}"));
            log!(error "link.certificates_unusable" %reason, "{UNUSABLE}");
        }
    }
}

fn spawn(handle: &Handle, task: impl Future<Output = ()> + Send + 'static) -> TaskHandle {
    let (task, ended) = supervised_task(task);
    drop(handle.spawn(task));
    ended
}

async fn abort_all(tasks: Vec<TaskHandle>) {
    for task in &tasks {
        task.abort();
    }
    for task in &tasks {
        task.ended().await;
    }
}
