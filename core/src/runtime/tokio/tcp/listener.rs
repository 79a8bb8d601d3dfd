//! The tasks that accept and read inbound connections.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;

use super::connections::{ConnectionHandle, Connections, PeerIdentity};
use super::control::{Control, Introduction, KnownAddress};
use super::identity::NodeIdentity;
use super::incoming::{Incoming, reject};
use super::peers::Peers;
use super::rejection::{ConnectionError, Rejection, RejectionLog};
use super::tls::{PeerCertificate, Tls};
use super::{Stream, frame, response};
use crate::runtime::tokio::clock::TokioClock;
use crate::runtime::tokio::log;
use crate::runtime::tokio::node::TokioRuntime;
use crate::runtime::tokio::ports::Ports;
use crate::runtime::{Clock, Message, NodeId, Port, supervised_task, timeout};

/// The idle timeout for peers that send heartbeats, as a multiple of the silence limit.
const SILENT_LIMITS: u32 = 2;

/// The idle timeout for older releases without heartbeats, as a multiple of the silence
/// limit. Such a peer can be idle for long periods, and reconnects when it needs to send.
const IDLE_LIMITS: u32 = 30;

/// The timeout for receiving a large message, as a multiple of the silence limit.
const MESSAGE_LIMITS: u32 = 15;

/// The length from which a message counts as large.
const LONG_MESSAGE: usize = 64 << 10;

/// The timeout for a peer to identify itself.
const HELLO_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 5 });

/// The delay after a failed accept, which usually means too many open files.
const ACCEPT_DELAY: Duration = Duration::from_millis(100);

/// State shared by all connection tasks. Holds no reference that keeps a task alive.
pub(super) struct Listener {
    pub(super) own: Arc<NodeIdentity>,
    pub(super) peers: Peers,
    pub(super) ports: Arc<Ports>,
    pub(super) clock: TokioClock,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) rejections: RejectionLog,
}

/// A connection whose peer has sent its hello.
struct Opened {
    stream: BufReader<Incoming>,
    node: NodeId,
    /// Whether the peer can decode a rejection.
    reads_rejections: bool,
    /// The certificate generation at the time of the handshake.
    generation: u64,
}

/// The reason a connection ended, and the stream if the reason should be sent on it.
struct Closed(ConnectionError, Option<Stream>);

impl<E: Into<ConnectionError>> From<E> for Closed {
    fn from(reason: E) -> Self {
        Self(reason.into(), None)
    }
}

/// The first byte of a plaintext connection and of a TLS connection.
const PLAIN: u8 = b's';
const TLS: u8 = 0x16;

/// Accepts connections until the task is aborted.
pub(super) async fn accept(
    socket: TcpListener,
    listener: Arc<Listener>,
    connections: Connections,
    handle: Handle,
) {
    let clock = &listener.clock;
    let silence_limit = listener.own.silence_limit;
    loop {
        // Wake periodically to clean up dead connections.
        match timeout(clock, silence_limit, socket.accept()).await {
            Ok(Ok((stream, from))) => {
                let added = connections.add(clock.now(), from.ip(), silence_limit, |connection| {
                    let task = listener.clone().serve(stream, from.ip(), connection);
                    let (task, ended) = supervised_task(task);
                    drop(handle.spawn(task));
                    ended
                });
                if !added
                    && listener
                        .rejections
                        .should_log(clock.now(), from.ip(), "too many")
                {
                    log!(warn "link.too_many" limit = super::connections::CONNECTIONS_MAX);
                }
            }
            Ok(Err(error)) => {
                log!(warn "link.accept_failed" %error);
                clock.sleep(ACCEPT_DELAY).await;
            }
            Err(_) => connections.prune(clock.now()),
        }
    }
}

impl Listener {
    /// Reads from one connection until it ends.
    async fn serve(self: Arc<Self>, stream: TcpStream, from: IpAddr, connection: ConnectionHandle) {
        let ended = match self.open(stream, &connection).await {
            Ok(mut opened) => match self.admit_and_read(&mut opened, &connection).await {
                Ok(()) => return,
                Err(reason) => {
                    let stream = opened.reads_rejections.then(|| opened.stream.into_inner());
                    Closed(reason, stream.map(Incoming::into_stream))
                }
            },
            Err(rejected) => rejected,
        };
        match ended {
            Closed(ConnectionError::Io(error), _) => {
                log!(debug "link.closed" %from, %error);
            }
            Closed(ConnectionError::Rejected(reason), stream) => {
                if self
                    .rejections
                    .should_log(self.clock.now(), from, &reason.to_string())
                {
                    log!(warn "link.peer_refused" %from, %reason, "a connection was refused");
                }
                if let Some(stream) = stream {
                    reject(stream, &self.clock, &reason).await;
                }
            }
        }
    }

    /// Waits for the peer to identify itself.
    async fn open(
        &self,
        stream: TcpStream,
        connection: &ConnectionHandle,
    ) -> Result<Opened, Closed> {
        let mut first = [0];
        let peeked = timeout(&self.clock, HELLO_TIMEOUT, stream.peek(&mut first)).await;
        if peeked.map_err(|_| Rejection::Silent)?? == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let opened = self.handshake(stream, first[0], connection);
        let opened = timeout(&self.clock, HELLO_TIMEOUT, opened).await;
        opened.unwrap_or_else(|_| Err(Rejection::Incomplete.into()))
    }

    async fn handshake(
        &self,
        stream: TcpStream,
        first: u8,
        connection: &ConnectionHandle,
    ) -> Result<Opened, Closed> {
        let generation = self.generation();
        let (stream, certificate): (Stream, Option<PeerCertificate>) = match (first, &self.tls) {
            (PLAIN, None) => (Box::new(stream), None),
            (PLAIN, Some(tls)) if tls.is_optional() => (Box::new(stream), None),
            (TLS, Some(tls)) => match tls.accept(stream).await {
                Ok((stream, certificate)) => (stream, Some(certificate)),
                Err((reason, stream)) => {
                    let stream = stream.map(|stream| Box::new(stream) as Stream);
                    return Err(Closed(reason.into(), stream));
                }
            },
            (PLAIN, Some(_)) => {
                return Err(Closed(Rejection::TlsMissing.into(), Some(Box::new(stream))));
            }
            (TLS, None) => {
                return Err(Closed(
                    Rejection::TlsUnexpected.into(),
                    Some(Box::new(stream)),
                ));
            }
            (b'A'..=b'Z', _) => return Err(Rejection::OtherProtocol("HTTP").into()),
            _ => return Err(Rejection::OtherProtocol("something else").into()),
        };
        let mut stream = Incoming::new(stream, self.clock.clone(), connection.clone());
        let node = frame::read_hello(&mut stream).await?;
        if let (Some(tls), Some(certificate)) = (&self.tls, &certificate)
            && let Err(reason) = tls.check_name(certificate, node)
        {
            let stream = stream.into_inner().into_stream();
            return Err(Closed(reason.into(), Some(stream)));
        }
        Ok(Opened {
            stream,
            node,
            reads_rejections: false,
            generation,
        })
    }

    /// Admits a peer and reads its messages until it closes the connection.
    async fn admit_and_read(
        &self,
        opened: &mut Opened,
        connection: &ConnectionHandle,
    ) -> Result<(), ConnectionError> {
        let node = opened.node;
        connection.identify(PeerIdentity {
            node,
            run: None,
            silence_limit: self.own.silence_limit * IDLE_LIMITS,
        });
        let Some((port, payload)) = self.next(&mut opened.stream, connection).await? else {
            return Ok(());
        };
        let heartbeat = frame::read_heartbeat(port, &payload);
        let is_heartbeat = heartbeat.is_some();
        opened.reads_rejections = matches!(heartbeat, Some(Err(_) | Ok(Some(_))));
        let introduction = match heartbeat.transpose()?.flatten() {
            Some(Control::Introduction(introduction)) => Some(introduction),
            Some(Control::Addresses(_)) | None => None,
        };
        self.own.admit(node, introduction.as_ref())?;
        if let Some(introduction) = introduction {
            self.claim(opened, &introduction, connection).await?;
            if let Some(address) = introduction.address {
                self.peers.learn(&KnownAddress {
                    node,
                    incarnation: introduction.incarnation,
                    address,
                });
            }
        }
        if let Some(outbox) = self.peers.outbox(node) {
            outbox.record_contact();
            outbox.set_ignores_heartbeats(!is_heartbeat);
        }
        self.read(opened, (port, payload), connection).await
    }

    /// Waits until no other run of the peer's node is connected. A dead run can appear
    /// connected for some time. A live one sends heartbeats, in which case the peer is
    /// rejected.
    async fn claim(
        &self,
        opened: &mut Opened,
        introduction: &Introduction,
        connection: &ConnectionHandle,
    ) -> Result<(), ConnectionError> {
        let limit = self.own.silence_limit;
        let theirs = Duration::from_millis(introduction.silence_limit.into());
        let peer = PeerIdentity {
            node: opened.node,
            run: Some(introduction.run),
            silence_limit: theirs.clamp(limit, limit * IDLE_LIMITS) * SILENT_LIMITS,
        };
        let arrived = self.clock.now();
        while let Some(holder) = connection.claim(self.clock.now(), peer) {
            if holder.last_read > arrived + limit / 8 {
                let node = opened.node;
                let holder = holder.from;
                return Err(Rejection::IdInUse { node, holder }.into());
            }
            opened.stream.get_mut().respond(response::WAITING).await;
            self.clock.sleep(limit / 16).await;
        }
        Ok(())
    }

    /// Delivers messages and responds to heartbeats.
    async fn read(
        &self,
        opened: &mut Opened,
        first: (Port, Vec<u8>),
        connection: &ConnectionHandle,
    ) -> Result<(), ConnectionError> {
        let from = opened.node;
        let mut next = Some(first);
        let mut renewing = None;
        while let Some((port, payload)) = next {
            match frame::read_heartbeat(port, &payload) {
                None => self.ports.deliver(port, Message { from, payload }),
                Some(control) => {
                    if let Some(Control::Addresses(known)) = control? {
                        known.iter().for_each(|known| self.peers.learn(known));
                    }
                    let now = self.clock.now();
                    let renew = self.generation() != opened.generation;
                    if renew && now.since(*renewing.get_or_insert(now)) > self.own.silence_limit {
                        return Err(io::Error::other(
                            "the peer did not reconnect after a certificate change",
                        )
                        .into());
                    }
                    let response = if renew {
                        response::RENEW
                    } else {
                        response::ALIVE
                    };
                    opened.stream.get_mut().respond(response).await;
                }
            }
            next = self.next(&mut opened.stream, connection).await?;
        }
        Ok(())
    }

    /// Reads a message. Returns `None` if the connection is closed.
    async fn next(
        &self,
        stream: &mut BufReader<Incoming>,
        connection: &ConnectionHandle,
    ) -> Result<Option<(Port, Vec<u8>)>, ConnectionError> {
        let header = frame::read_header(stream, TokioRuntime::PAYLOAD_LEN_MAX).await?;
        let Some((port, len)) = header else {
            return Ok(None);
        };
        if len < LONG_MESSAGE {
            return Ok(Some((port, frame::read_payload(stream, len).await?)));
        }
        connection.long_message(Some(self.clock.now()));
        let limit = self.own.silence_limit * MESSAGE_LIMITS;
        let payload = timeout(&self.clock, limit, frame::read_payload(stream, len)).await;
        connection.long_message(None);
        let payload = payload.map_err(|_| Rejection::Stalled(len))??;
        Ok(Some((port, payload)))
    }

    /// Returns the current certificate generation.
    fn generation(&self) -> u64 {
        self.tls.as_ref().map_or(0, |tls| tls.generation())
    }
}
