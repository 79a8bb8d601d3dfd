//! A TCP proxy for the connections between nodes, using only loopback addresses.
//!
//! Each pair of nodes has a path in each direction, which starts at a listener of this
//! process. A connection opened while its path is blocked is never forwarded, as if its
//! first packet had been lost.
#![expect(clippy::disallowed_methods, reason = "this code runs in real time")]

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener as StdListener};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use steadfast::runtime::NodeId;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::packets::{Loss, PacketFilter};
use super::path::{Path, PathCondition};
use crate::fault::Delay;
use crate::plan::Plan;

/// The maximum chunk size in bytes, and the maximum number of chunks in flight.
const CHUNK_LEN: usize = 64 << 10;
const CHUNKS_MAX: usize = 64;

/// The maximum number of connections per path.
const CONNECTIONS_MAX: usize = 64;

/// The delay before a failed bind or accept is retried.
const RETRY_DELAY: Duration = Duration::from_millis(20);

type Paths = BTreeMap<(NodeId, NodeId), Arc<Path>>;

/// All paths of a run, and the thread that forwards their traffic.
pub(super) struct Proxy {
    paths: Paths,
    addresses: BTreeMap<NodeId, SocketAddr>,
    /// If present, cut paths drop packets and their connections stay open.
    filter: Option<PacketFilter>,
    /// Stops the thread when dropped.
    end: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Proxy {
    pub(super) fn start(plan: &Plan) -> io::Result<Self> {
        let mut addresses = own_addresses()?;
        let mut next = || addresses.next().ok_or(io::ErrorKind::AddrNotAvailable);
        let mut nodes = BTreeMap::new();
        for node in plan.topology.ids() {
            nodes.insert(node, next()?);
        }
        let healthy = Delay::Uniform {
            min: plan.topology.delay_min,
            max: plan.topology.delay_max,
        };
        let mut paths = Paths::new();
        for from in nodes.keys() {
            for (to, end) in nodes.iter().filter(|(to, _)| *to != from) {
                let path = Path::new(*from, *to, next()?, *end, healthy, plan.seed);
                paths.insert((*from, *to), Arc::new(path));
            }
        }
        let (end, ended) = oneshot::channel();
        let executor = Builder::new_current_thread().enable_all().build()?;
        let forwarded = paths.clone();
        let thread = thread::Builder::new()
            .name("paths".to_owned())
            .spawn(move || {
                executor.block_on(async {
                    let mut forwarders = JoinSet::new();
                    for ((from, to), path) in &forwarded {
                        let back = forwarded.get(&(*to, *from)).cloned();
                        if let Some(back) = back {
                            forwarders.spawn(forward_path(path.clone(), back));
                        }
                    }
                    // Completes when the sender is dropped.
                    drop(ended.await);
                });
            })?;
        Ok(Self {
            paths,
            addresses: nodes,
            filter: PacketFilter::open(),
            end: Some(end),
            thread: Some(thread),
        })
    }

    /// Returns the address on which a node listens.
    pub(super) fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.addresses.get(&node).copied()
    }

    /// Returns the proxy address through which `node` reaches each peer.
    pub(super) fn peers(&self, node: NodeId) -> Vec<(NodeId, SocketAddr)> {
        self.paths
            .iter()
            .filter(|((from, _), _)| *from == node)
            .map(|((_, to), path)| (*to, path.proxy_address))
            .collect()
    }

    /// Returns whether partial packet loss is supported.
    pub(super) const fn loses_packets(&self) -> bool {
        self.filter.is_some()
    }

    /// Sets the state of every path to the result of `condition`.
    pub(super) fn set(
        &mut self,
        condition: impl Fn(NodeId, NodeId) -> PathCondition,
    ) -> io::Result<()> {
        let mut losses = Vec::new();
        for (&(from, to), path) in &self.paths {
            let mut condition = condition(from, to);
            if self.filter.is_some()
                && let Some(back) = self.paths.get(&(to, from))
            {
                let is_cut = std::mem::take(&mut condition.cut);
                let probability = if is_cut { 1.0 } else { condition.loss };
                if probability > 0.0 {
                    losses.push(Loss {
                        ends: (from, to),
                        proxy_address: path.proxy_address,
                        back: back.proxy_address,
                        probability,
                    });
                }
            }
            path.set(condition);
        }
        let filter = self.filter.as_mut();
        filter.map_or(Ok(()), |filter| filter.set(losses))
    }

    /// Records which paths have dropped packets.
    pub(super) fn count_packets(&mut self) -> io::Result<()> {
        self.filter.as_mut().map_or(Ok(()), PacketFilter::count)
    }

    /// Returns the paths that faults have affected since the last call.
    pub(super) fn take_hit(&mut self) -> BTreeSet<(NodeId, NodeId)> {
        let filter = self.filter.as_mut();
        let mut hit = filter.map(PacketFilter::take_hit).unwrap_or_default();
        let paths = self.paths.iter().filter(|(_, path)| path.take_hit());
        hit.extend(paths.map(|(ends, _)| *ends));
        hit
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.end.take());
        if let Some(thread) = self.thread.take() {
            // Its sockets are closed whether or not it panicked.
            drop(thread.join());
        }
    }
}

/// Returns loopback addresses derived from this process's id, all with the same port.
/// Outgoing connections use 127.0.0.1, so they cannot take one of these while it has no
/// listener.
fn own_addresses() -> io::Result<impl Iterator<Item = SocketAddr>> {
    let process = std::process::id();
    let octets = [64 + (process >> 8) % 128, process % 256];
    let octets = octets.map(|octet| u8::try_from(octet).unwrap_or(u8::MAX));
    let address = move |last| Ipv4Addr::new(127, octets[0], octets[1], last);
    // The port is currently free on all of the addresses.
    let port = StdListener::bind((address(1), 0))?.local_addr()?.port();
    Ok((1..u8::MAX).map(move |last| (address(last), port).into()))
}

/// Forwards all connections from one node to another, including their replies.
async fn forward_path(path: Arc<Path>, back: Arc<Path>) {
    loop {
        path.until_listening().await;
        let Ok(listener) = TcpListener::bind(path.proxy_address).await else {
            sleep_until(Instant::now() + RETRY_DELAY).await;
            continue;
        };
        let mut connections = JoinSet::new();
        let accepting = async {
            loop {
                while connections.try_join_next().is_some() {}
                match listener.accept().await {
                    Ok((stream, _)) if connections.len() < CONNECTIONS_MAX => {
                        connections.spawn(connect(stream, path.clone(), back.clone()));
                    }
                    Ok(_) | Err(_) => sleep_until(Instant::now() + RETRY_DELAY).await,
                }
            }
        };
        // While the destination is down, refuse connections and close the existing ones.
        first_of(path.until_down(), accepting).await;
    }
}

/// Forwards one connection until either node closes it.
async fn connect(from: TcpStream, path: Arc<Path>, back: Arc<Path>) {
    if !path.try_pass() || !back.try_pass() {
        path.until_open().await;
        back.until_open().await;
        return;
    }
    let Ok(to) = TcpStream::connect(path.end).await else {
        return;
    };
    if from.set_nodelay(true).and(to.set_nodelay(true)).is_err() {
        return;
    }
    let (from_read, from_write) = from.into_split();
    let (to_read, to_write) = to.into_split();
    let there = forward_stream(from_read, to_write, &path);
    first_of(there, forward_stream(to_read, from_write, &back)).await;
}

/// Forwards each chunk after its delay, until the connection is closed or lost.
async fn forward_stream(from: OwnedReadHalf, to: OwnedWriteHalf, path: &Path) {
    let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
    let reading = async {
        read(from, sender, path).await;
        // The chunks in flight must still be written.
        std::future::pending::<()>().await;
    };
    first_of(reading, write(to, chunks, path)).await;
}

/// Bytes in flight, and the time at which they are forwarded.
struct Chunk {
    due: Instant,
    bytes: Vec<u8>,
}

async fn read(mut from: OwnedReadHalf, chunks: mpsc::Sender<Chunk>, path: &Path) {
    let mut buffer = vec![0; CHUNK_LEN];
    while let Ok(len) = from.read(&mut buffer).await
        && len > 0
    {
        let due = Instant::now() + path.delay();
        let bytes = buffer[..len].to_vec();
        if chunks.send(Chunk { due, bytes }).await.is_err() {
            return;
        }
    }
}

async fn write(mut to: OwnedWriteHalf, mut chunks: mpsc::Receiver<Chunk>, path: &Path) {
    while let Some(Chunk { due, bytes }) = chunks.recv().await {
        sleep_until(due).await;
        if !path.until_open().await || to.write_all(&bytes).await.is_err() {
            return;
        }
    }
    // Closing the connection also has to wait for the path.
    path.until_open().await;
}

/// Polls two futures until either completes.
async fn first_of(one: impl Future<Output = ()>, other: impl Future<Output = ()>) {
    let mut one = pin!(one);
    let mut other = pin!(other);
    std::future::poll_fn(|context| match one.as_mut().poll(context) {
        Poll::Ready(()) => Poll::Ready(()),
        Poll::Pending => other.as_mut().poll(context),
    })
    .await;
}
