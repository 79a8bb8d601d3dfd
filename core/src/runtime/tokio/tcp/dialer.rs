//! The task that connects to one peer and writes.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::net::TcpStream;

use super::address::Resolver;
use super::control::Note;
use super::identity::NodeIdentity;
use super::outbox::{Outbox, RETRY_PAUSE, Work};
use super::peers::Peers;
use super::response::{Answer, Answers};
use super::tls::{Tls, explain, is_plain};
use super::{Stream, frame};
use crate::runtime::tokio::clock::TokioClock;
use crate::runtime::tokio::ports::Ports;
use crate::runtime::{Clock, Elapsed, NodeId, timeout};
use crate::sync::{self, Mutex};

/// The connect timeout, after which the peer is considered down.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);

/// The delay before another connection attempt is started in parallel. TCP retransmits a
/// lost SYN only after a second or more, so an older attempt is slow to detect that a
/// partition has healed.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(250);

/// The write timeout, after which the connection is considered lost.
const WRITE_LIMIT: Duration = Duration::from_secs(10);

type Attempt<'a> = Pin<Box<dyn Future<Output = io::Result<Stream>> + Send + 'a>>;

/// The reason a connection ended.
enum End {
    Lost(io::Error),
    /// The peer rejected this node, or is not the expected node.
    Rejected(String),
    /// The connection was closed gracefully, to be re-established.
    Renewed,
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        explain(&error).map_or(Self::Lost(error), Self::Rejected)
    }
}

/// The state of a dialer task. Holds no reference that keeps the task alive.
pub(super) struct Dialer {
    pub(super) peer: NodeId,
    pub(super) own: Arc<NodeIdentity>,
    pub(super) peers: Peers,
    pub(super) outbox: Arc<Outbox>,
    pub(super) ports: Arc<Ports>,
    pub(super) clock: TokioClock,
    pub(super) tls: Option<Arc<Tls>>,
    /// The last logged connection problem, while it persists.
    pub(super) problem: Mutex<Option<String>>,
}

impl Dialer {
    /// Connects on demand and writes for as long as the connection lasts. Runs until the
    /// peer's address is removed or the task is aborted.
    pub(super) async fn run(self) {
        let mut resolvers = Vec::new();
        // The index of the address to try first: the one that worked last.
        let mut first = 0;
        while std::future::poll_fn(|context| self.outbox.poll_wanted(context.waker())).await {
            let stream = match self.connect(&mut resolvers, first).await {
                Ok(stream) => stream,
                Err(error) => {
                    self.refused(error);
                    first += 1;
                    continue;
                }
            };
            self.outbox.connected();
            let (end, lost, answered) = self.serve(stream).await;
            self.outbox.disconnected();
            self.ports.count_link_lost(lost);
            first += usize::from(!answered);
            match end {
                End::Renewed => {
                    tracing::debug!(target: "steadfast::tokio", event = "link.renewed", peer = %self.peer);
                    continue;
                }
                End::Lost(error) => self.trace("link.lost", &error),
                End::Rejected(problem) => {
                    let lost = self.outbox.rejected(self.clock.now());
                    self.ports.count_link_lost(lost);
                    self.tell(problem);
                }
            }
            // Back off, in case the peer accepts and immediately closes.
            self.clock.sleep(RETRY_PAUSE).await;
        }
    }

    /// Handles a failed connection attempt.
    fn refused(&self, error: io::Error) {
        let now = self.clock.now();
        self.trace("link.refused", &error);
        let lost = match End::from(error) {
            End::Rejected(problem) => {
                self.tell(problem);
                self.outbox.rejected(now)
            }
            End::Lost(_) | End::Renewed => self.outbox.refused(now),
        };
        self.ports.count_link_lost(lost);
    }

    /// Connects to one of the peer's addresses, starting at index `first`.
    async fn connect(&self, resolvers: &mut Vec<Resolver>, first: usize) -> io::Result<Stream> {
        let addresses = self.look_up(resolvers).await?;
        let deadline = self.clock.now() + CONNECT_LIMIT;
        let mut attempts: Vec<Attempt<'_>> = Vec::new();
        loop {
            let mut addresses = addresses.clone();
            let begin = (first + attempts.len()) % addresses.len();
            addresses.rotate_left(begin);
            attempts.push(Box::pin(self.attempt(addresses)));
            let answered = std::future::poll_fn(|context| {
                let polled = attempts.iter_mut().map(|it| it.as_mut().poll(context));
                let mut answered = polled.filter(Poll::is_ready);
                answered.next().unwrap_or(Poll::Pending)
            });
            let rest = deadline.since(self.clock.now());
            match timeout(&self.clock, rest.min(ATTEMPT_PAUSE), answered).await {
                Ok(answer) => return answer,
                Err(elapsed) if self.clock.now() >= deadline => return Err(timed_out(elapsed)),
                Err(_) => {}
            }
        }
    }

    /// Resolves the peer's addresses. On success there is at least one.
    async fn look_up(&self, resolvers: &mut Vec<Resolver>) -> io::Result<Vec<SocketAddr>> {
        let named = self.peers.addresses(self.peer);
        resolvers.retain(|resolver| named.contains(resolver.address()));
        let mut found = Vec::new();
        let mut problem = None;
        for address in named {
            let known = resolvers.iter().position(|it| *it.address() == address);
            let index = known.unwrap_or_else(|| {
                resolvers.push(Resolver::new(address.clone()));
                resolvers.len() - 1
            });
            match resolvers[index].look_up(&self.clock).await {
                Ok(addresses) => {
                    let new = addresses.iter().filter(|it| !found.contains(*it));
                    let new: Vec<_> = new.copied().collect();
                    found.extend(new);
                }
                Err(error) => {
                    self.tell(format!("cannot resolve {address}: {error}"));
                    problem = Some(error);
                }
            }
        }
        if found.is_empty() {
            return Err(problem.unwrap_or_else(|| io::ErrorKind::NotFound.into()));
        }
        Ok(found)
    }

    /// Tries the addresses sequentially.
    async fn attempt(&self, addresses: Vec<SocketAddr>) -> io::Result<Stream> {
        let mut refused = io::Error::from(io::ErrorKind::NotFound);
        for address in addresses {
            match self.greet(address).await {
                Ok(stream) => return Ok(stream),
                Err(error) => refused = error,
            }
        }
        Err(refused)
    }

    async fn greet(&self, address: SocketAddr) -> io::Result<Stream> {
        let mut stream: Stream = match &self.tls {
            None => Box::new(reach(address).await?),
            Some(tls) => match tls.connect(reach(address).await?, self.peer).await {
                Err(error) if tls.is_optional() && is_plain(&error) => {
                    Box::new(reach(address).await?)
                }
                connected => connected?,
            },
        };
        let mut beginning = frame::hello(self.own.node);
        frame::write_note(&mut beginning, &self.own.introduction(self.peer));
        stream.write_all(&beginning).await?;
        stream.flush().await?;
        Ok(stream)
    }

    /// Writes until the connection ends. Returns the reason, the number of messages being
    /// written at that time, and whether the peer ever responded.
    async fn serve(&self, stream: Stream) -> (End, usize, bool) {
        let messages = AtomicUsize::new(0);
        let mut answered = false;
        let (mut answers, mut stream) = tokio::io::split(stream);
        let listening = self.listen(&mut answers, &mut answered);
        let end = sync::first(listening, self.write(&mut stream, &messages)).await;
        if matches!(end, End::Renewed) {
            // The peer reads the remaining data and then closes.
            let orderly = async {
                stream.shutdown().await?;
                while answers.read(&mut [0; 64]).await? > 0 {}
                Ok::<_, io::Error>(())
            };
            drop(timeout(&self.clock, self.own.silence_limit / 4, orderly).await);
        }
        (end, messages.load(Ordering::Relaxed), answered)
    }

    /// Reads responses until the peer closes the connection or the silence timeout elapses.
    /// TCP alone takes many seconds to detect a partition or its healing.
    async fn listen(&self, stream: &mut ReadHalf<Stream>, answered: &mut bool) -> End {
        let mut bytes = [0; 64];
        let mut answers = Answers::default();
        // Use a short timeout for the first response, because a relay can accept a
        // connection during a partition.
        let mut limit = self.own.silence_limit / 4;
        loop {
            let read = stream.read(&mut bytes);
            let read = if self.outbox.is_mute() {
                read.await
            } else {
                let read = timeout(&self.clock, limit, read).await;
                read.unwrap_or_else(|elapsed| Err(timed_out(elapsed)))
            };
            let len = match read {
                Ok(0) => return End::Lost(io::ErrorKind::UnexpectedEof.into()),
                Ok(len) => len,
                Err(error) => return error.into(),
            };
            self.outbox.set_mute(false);
            limit = self.own.silence_limit;
            for answer in bytes[..len].iter().filter_map(|byte| answers.take(*byte)) {
                match answer {
                    Answer::Alive => {
                        *answered = true;
                        self.accepted();
                    }
                    Answer::Waiting => {}
                    Answer::Renew => self.outbox.renew(),
                    Answer::Refused(problem) => return End::Rejected(problem),
                }
            }
        }
    }

    /// Writes messages and heartbeats. `underway` is the number of messages being written.
    async fn write(&self, stream: &mut WriteHalf<Stream>, underway: &AtomicUsize) -> End {
        let pause = self.own.silence_limit / 4;
        let mut told = 0;
        // Send the first heartbeat immediately if there are addresses to share.
        let begin = self.peers.news(told).map_or(pause, |_| Duration::ZERO);
        let mut due = Box::pin(self.clock.sleep(begin));
        loop {
            let next = std::future::poll_fn(|context| {
                while due.as_mut().poll(context).is_ready() {
                    due.set(self.clock.sleep(pause));
                    if !self.outbox.is_mute() {
                        return Poll::Ready(Work::Write(0, self.sign_of_life(&mut told)));
                    }
                }
                self.outbox.poll_work(context.waker())
            });
            let Work::Write(messages, batch) = next.await else {
                return End::Renewed;
            };
            underway.store(messages, Ordering::Relaxed);
            let written = async {
                stream.write_all(&batch).await?;
                stream.flush().await
            };
            match timeout(&self.clock, WRITE_LIMIT, written).await {
                Ok(Ok(())) => underway.store(0, Ordering::Relaxed),
                Ok(Err(error)) => return error.into(),
                Err(elapsed) => return End::Lost(timed_out(elapsed)),
            }
        }
    }

    /// Encodes a heartbeat, with the learned addresses if they changed since revision
    /// `told`.
    fn sign_of_life(&self, told: &mut u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self.peers.news(*told) {
            None => frame::write_life(&mut bytes),
            Some((revision, known)) => {
                *told = revision;
                frame::write_note(&mut bytes, &Note::Addresses(known));
            }
        }
        bytes
    }

    /// Logs a connection problem, unless it repeats the last one logged.
    fn tell(&self, problem: String) {
        let mut known = self.problem.lock();
        if known.as_ref() != Some(&problem) {
            tracing::warn!(target: "steadfast::tokio", event = "link.unusable", peer = %self.peer, reason = %crate::runtime::OneLine(&problem), "no connection to this peer");
            *known = Some(problem);
        }
    }

    fn accepted(&self) {
        let mut known = self.problem.lock();
        if known.take().is_some() {
            tracing::info!(target: "steadfast::tokio", event = "link.accepted", peer = %self.peer, "connected to this peer");
        }
    }

    fn trace(&self, event: &str, error: &io::Error) {
        tracing::debug!(target: "steadfast::tokio", event, peer = %self.peer, error = %crate::runtime::OneLine(&error));
    }
}

async fn reach(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

fn timed_out(elapsed: Elapsed) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, elapsed)
}
