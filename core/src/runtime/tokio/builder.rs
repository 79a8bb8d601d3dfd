//! The builder of the tokio runtime adapter.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::runtime::{Handle, RuntimeFlavor};

use super::claim::{ClaimError, FileLocks, holder};
use super::clock::TokioClock;
use super::incarnation;
use super::local::LocalNetwork;
use super::node::{EntropySource, Shared, TokioRuntime, Transport};
use super::ports::Ports;
use super::storage::Directory;
use super::tcp::{LinkError, TcpLink, TcpNetwork};
use super::thread::DedicatedThread;
use crate::event::Event;
use crate::runtime::{Clock as _, Incarnation, NodeId};

/// A callback that receives events.
pub(super) type EventObserver = Box<dyn Fn(&Event) + Send + Sync>;

/// The configured network.
enum NetworkConfig {
    Local(LocalNetwork),
    Tcp(Box<TcpNetwork>),
}

/// A builder for a [`TokioRuntime`].
#[must_use = "a builder does nothing until it is built"]
pub struct TokioBuilder {
    node: NodeId,
    incarnation: Option<Incarnation>,
    observer: Option<EventObserver>,
    storage: Option<PathBuf>,
    file_locks: FileLocks,
    network: NetworkConfig,
    own_thread: Option<bool>,
}

/// An error building a runtime. Nothing was started, and a retry can succeed once the cause
/// is fixed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The call was made outside a tokio runtime.
    #[error("a node must be built inside a tokio runtime")]
    NoExecutor,
    /// The operating system failed to provide random bytes.
    #[error("cannot get random bytes from the operating system")]
    Entropy(#[source] getrandom::Error),
    /// The storage directory cannot be used.
    #[error("cannot use {} for storage", .directory.display())]
    Storage {
        /// The directory.
        directory: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// Another runtime holds the storage directory. Sharing it would corrupt the files.
    #[error(
        "{} is in use by {}: stop that one first, or give this node a directory of its own",
        .directory.display(),
        holder(*.process)
    )]
    DirectoryInUse {
        /// The directory.
        directory: PathBuf,
        /// The id of the operating-system process that appears to hold it.
        process: Option<u32>,
    },
    /// The runtime's thread could not be spawned, or the listening socket could not be
    /// registered with it.
    #[error("cannot start the node on its dedicated thread")]
    Thread(#[source] io::Error),
    /// A file that TLS needs cannot be used.
    #[error("{}: {problem}", .file.display())]
    Certificate {
        /// The file.
        file: PathBuf,
        /// A description of the problem.
        problem: String,
    },
    /// The TCP network has neither certificates nor the explicit choice of plaintext.
    #[error("the TCP network has no credentials: call `tls` on it, or else `without_tls`")]
    NoCredentials,
    /// The cluster secret cannot be used.
    #[error("{problem}")]
    Secret {
        /// A description of the problem.
        problem: String,
    },
    /// The in-process network holds an open node with this id.
    #[error("{node} is already on this network")]
    NodeInUse {
        /// The id.
        node: NodeId,
    },
}

impl TokioBuilder {
    pub(super) fn new(node: NodeId) -> Self {
        Self {
            node,
            incarnation: None,
            observer: None,
            storage: None,
            file_locks: FileLocks::Required,
            network: NetworkConfig::Local(LocalNetwork::new()),
            own_thread: None,
        }
    }

    /// Sets the node's incarnation, which must increase with each start. Other nodes treat
    /// a lower incarnation as stale, and an equal one as the same start.
    ///
    /// The default is one more than the last incarnation known to the storage directory or
    /// the local network. Over TCP, where peers may remember more than this machine, it is
    /// also at least the number of quarter seconds since the start of 2026. Without
    /// storage, starts must therefore be more than a quarter second apart, and the system
    /// clock must not be set back between them.
    pub const fn incarnation(mut self, incarnation: Incarnation) -> Self {
        self.incarnation = Some(incarnation);
        self
    }

    /// Sets a callback that receives events. See [`Observer`](crate::runtime::Observer) for
    /// its restrictions.
    pub fn observer(mut self, observer: impl Fn(&Event) + Send + Sync + 'static) -> Self {
        self.observer = Some(Box::new(observer));
        self
    }

    /// Sets the storage directory, which is created if missing and must be used only by
    /// this node.
    ///
    /// Without a directory, every storage operation fails. File names are case-insensitive
    /// if the file system is.
    ///
    /// The runtime holds the directory exclusively until it is
    /// [closed](TokioRuntime::close) or dropped, or until all its tasks have finished, so
    /// that a stopped node can be restarted. After that, its storage operations fail once
    /// another runtime has opened the directory.
    pub fn storage(mut self, directory: impl Into<PathBuf>) -> Self {
        self.storage = Some(directory.into());
        self
    }

    /// Accepts a [storage](Self::storage) directory on a file system without file locks, which is
    /// otherwise an error. Nothing then keeps a second runtime from corrupting the files.
    pub const fn allow_unlocked_data(mut self) -> Self {
        self.file_locks = FileLocks::Optional;
        self
    }

    /// Connects to the other nodes in this operating-system process that share `network`.
    /// Without a network, the node can send only to itself.
    pub fn local_network(mut self, network: &LocalNetwork) -> Self {
        self.network = NetworkConfig::Local(network.clone());
        self
    }

    /// Connects to other nodes over TCP.
    pub fn tcp_network(mut self, network: TcpNetwork) -> Self {
        self.network = NetworkConfig::Tcp(Box::new(network));
        self
    }

    /// Sets whether the network, file I/O and [system
    /// processes](crate::process::ProcessSpec::system) such as consensus run on a dedicated
    /// thread.
    ///
    /// With a dedicated thread, other tasks can block the executor's threads without
    /// costing the node its cluster membership.
    ///
    /// Enabled by default on a multi-threaded executor. Disabled by default on a
    /// current-thread executor, so that everything follows tokio's clock, which tests can
    /// pause.
    pub const fn own_thread(mut self, own_thread: bool) -> Self {
        self.own_thread = Some(own_thread);
        self
    }

    /// Builds the runtime. If another runtime holds the storage directory, waits up to one
    /// second for its release.
    ///
    /// # Errors
    ///
    /// See [`BuildError`].
    pub fn build(self) -> Result<TokioRuntime, BuildError> {
        let Ok(executor) = Handle::try_current() else {
            return Err(BuildError::NoExecutor);
        };
        let is_multi_thread = executor.runtime_flavor() != RuntimeFlavor::CurrentThread;
        let dedicated = self.own_thread.unwrap_or(is_multi_thread);
        let dedicated = dedicated.then(|| DedicatedThread::start(self.node, &executor));
        let dedicated = dedicated.transpose().map_err(BuildError::Thread)?;
        let dedicated_handle = dedicated
            .as_ref()
            .map(|dedicated| dedicated.handle().clone());
        let handle = dedicated_handle.as_ref().unwrap_or(&executor).clone();
        let entropy = EntropySource::new().map_err(BuildError::Entropy)?;
        let storage = match &self.storage {
            None => None,
            Some(directory) => {
                let nonce = entropy.stream().next_u64();
                let opened = Directory::open(directory, nonce, self.file_locks, handle.clone());
                let directory = directory.clone();
                Some(opened.map_err(|error| match error {
                    ClaimError::InUse { process } => {
                        BuildError::DirectoryInUse { directory, process }
                    }
                    ClaimError::Io(source) => BuildError::Storage { directory, source },
                })?)
            }
        };
        let ports = Arc::new(Ports::new(self.node));
        let clock = TokioClock::new(executor.clone(), dedicated_handle);
        let incarnation = match self.incarnation {
            Some(incarnation) => incarnation,
            None => self.next_incarnation(storage.as_ref(), &clock)?,
        };
        let transport = match self.network {
            NetworkConfig::Local(network) if network.attach(&ports, incarnation) => {
                Transport::Local(network)
            }
            NetworkConfig::Local(_) => return Err(BuildError::NodeInUse { node: self.node }),
            NetworkConfig::Tcp(network) => {
                let start = (incarnation, entropy.stream().next_u64());
                let ports = ports.clone();
                let clock = clock.clone();
                let transport = TcpLink::start(*network, start, ports, clock, handle);
                Transport::Tcp(transport.map_err(link_error)?)
            }
        };
        Ok(TokioRuntime::new(Shared {
            node: self.node,
            incarnation,
            observer: self.observer,
            clock,
            executor,
            dedicated,
            entropy,
            storage,
            ports,
            transport,
        }))
    }

    /// Returns an incarnation greater than any that other nodes may have seen.
    fn next_incarnation(
        &self,
        storage: Option<&Directory>,
        clock: &TokioClock,
    ) -> Result<Incarnation, BuildError> {
        let earliest = match &self.network {
            NetworkConfig::Local(network) => network.next_incarnation(self.node),
            NetworkConfig::Tcp(_) => incarnation::from_clock(clock.unix_time()),
        };
        let Some(open) = storage else {
            return Ok(earliest);
        };
        incarnation::next_persisted(open.root(), earliest).map_err(|source| BuildError::Storage {
            directory: open.root().to_owned(),
            source,
        })
    }
}

fn link_error(error: LinkError) -> BuildError {
    match error {
        LinkError::Io(source) => BuildError::Thread(source),
        LinkError::NoCredentials => BuildError::NoCredentials,
        LinkError::Credentials { file, problem } => match file {
            Some(file) => BuildError::Certificate { file, problem },
            None => BuildError::Secret { problem },
        },
    }
}
