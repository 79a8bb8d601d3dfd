//! The tasks that accept and read inbound connections.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::BufReader;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;

use super::connections::{Connections, OwnConnection, Visitor};
use super::control::{Introduction, KnownAddress, Note};
use super::identity::NodeIdentity;
use super::incoming::{Incoming, refuse};
use super::peers::Peers;
use super::refusal::{Failure, Refusal, Refusals};
use super::tls::{PeerCertificate, Tls};
use super::{Stream, frame, response};
use crate::runtime::tokio::clock::TokioClock;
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
const HELLO_LIMIT: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 5 });

/// The delay after a failed accept, which usually means too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// State shared by all connection tasks. Holds no reference that keeps a task alive.
pub(super) struct Listener {
    pub(super) own: Arc<NodeIdentity>,
    pub(super) peers: Peers,
    pub(super) ports: Arc<Ports>,
    pub(super) clock: TokioClock,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) refusals: Refusals,
}

/// A connection whose peer has sent its hello.
struct Opened {
    stream: BufReader<Incoming>,
    node: NodeId,
    /// Whether the peer can decode a rejection.
    listens: bool,
    /// The certificate generation at the time of the handshake.
    generation: u64,
}

/// The reason a connection ended, and the stream if the reason should be sent on it.
struct Rejected(Failure, Option<Stream>);

impl<E: Into<Failure>> From<E> for Rejected {
    fn from(why: E) -> Self {
        Self(why.into(), None)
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
    let (clock, silence_limit) = (&listener.clock, listener.own.silence_limit);
    loop {
        // Wake periodically to clean up dead connections.
        match timeout(clock, silence_limit, socket.accept()).await {
            Ok(Ok((stream, from))) => {
                let added = connections.add(clock.now(), from.ip(), silence_limit, |own| {
                    let task = listener.clone().serve(stream, from.ip(), own);
                    let (task, ended) = supervised_task(task);
                    drop(handle.spawn(task));
                    ended
                });
                if !added
                    && listener
                        .refusals
                        .is_news(clock.now(), from.ip(), "too many")
                {
                    tracing::warn!(target: "steadfast::tokio", event = "link.too_many", limit = super::connections::CONNECTIONS_MAX);
                }
            }
            Ok(Err(error)) => {
                tracing::warn!(target: "steadfast::tokio", event = "link.accept_failed", error = %crate::runtime::OneLine(&error));
                clock.sleep(ACCEPT_PAUSE).await;
            }
            Err(_) => connections.tidy(clock.now()),
        }
    }
}

impl Listener {
    /// Reads from one connection until it ends.
    async fn serve(self: Arc<Self>, stream: TcpStream, from: IpAddr, own: OwnConnection) {
        let ended = match self.open(stream, &own).await {
            Ok(mut opened) => match self.talk(&mut opened, &own).await {
                Ok(()) => return,
                Err(why) => {
                    let stream = opened.listens.then(|| opened.stream.into_inner());
                    Rejected(why, stream.map(Incoming::into_stream))
                }
            },
            Err(rejected) => rejected,
        };
        match ended {
            Rejected(Failure::Io(error), _) => {
                tracing::debug!(target: "steadfast::tokio", event = "link.closed", %from, error = %crate::runtime::OneLine(&error));
            }
            Rejected(Failure::Refused(why), stream) => {
                if self
                    .refusals
                    .is_news(self.clock.now(), from, &why.to_string())
                {
                    tracing::warn!(target: "steadfast::tokio", event = "link.peer_refused", %from, reason = %crate::runtime::OneLine(&why), "a connection was refused");
                }
                if let Some(stream) = stream {
                    refuse(stream, &self.clock, &why).await;
                }
            }
        }
    }

    /// Waits for the peer to identify itself.
    async fn open(&self, stream: TcpStream, own: &OwnConnection) -> Result<Opened, Rejected> {
        let mut first = [0];
        let peeked = timeout(&self.clock, HELLO_LIMIT, stream.peek(&mut first)).await;
        if peeked.map_err(|_| Refusal::Silent)?? == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let opened = self.greet(stream, first[0], own);
        let opened = timeout(&self.clock, HELLO_LIMIT, opened).await;
        opened.unwrap_or_else(|_| Err(Refusal::Incomplete.into()))
    }

    async fn greet(
        &self,
        stream: TcpStream,
        first: u8,
        own: &OwnConnection,
    ) -> Result<Opened, Rejected> {
        let generation = self.generation();
        let (stream, certificate): (Stream, Option<PeerCertificate>) = match (first, &self.tls) {
            (PLAIN, None) => (Box::new(stream), None),
            (PLAIN, Some(tls)) if tls.is_optional() => (Box::new(stream), None),
            (TLS, Some(tls)) => match tls.accept(stream).await {
                Ok((stream, certificate)) => (stream, Some(certificate)),
                Err((why, stream)) => {
                    let stream = stream.map(|stream| Box::new(stream) as Stream);
                    return Err(Rejected(why.into(), stream));
                }
            },
            (PLAIN, Some(_)) => {
                return Err(Rejected(Refusal::TlsMissing.into(), Some(Box::new(stream))));
            }
            (TLS, None) => {
                return Err(Rejected(
                    Refusal::TlsUnexpected.into(),
                    Some(Box::new(stream)),
                ));
            }
            (b'A'..=b'Z', _) => return Err(Refusal::OtherProtocol("HTTP").into()),
            _ => return Err(Refusal::OtherProtocol("something else").into()),
        };
        let mut stream = Incoming::new(stream, self.clock.clone(), own.clone());
        let node = frame::read_hello(&mut stream).await?;
        if let (Some(tls), Some(certificate)) = (&self.tls, &certificate)
            && let Err(why) = tls.check_name(certificate, node)
        {
            let stream = stream.into_inner().into_stream();
            return Err(Rejected(why.into(), Some(stream)));
        }
        Ok(Opened {
            stream,
            node,
            listens: false,
            generation,
        })
    }

    /// Admits a peer and reads its messages until it closes the connection.
    async fn talk(&self, opened: &mut Opened, own: &OwnConnection) -> Result<(), Failure> {
        let node = opened.node;
        own.identify(Visitor {
            node,
            run: None,
            silence_limit: self.own.silence_limit * IDLE_LIMITS,
        });
        let Some((port, payload)) = self.next(&mut opened.stream, own).await? else {
            return Ok(());
        };
        let life = frame::read_life(port, &payload);
        let is_life = life.is_some();
        opened.listens = matches!(life, Some(Err(_) | Ok(Some(_))));
        let introduction = match life.transpose()?.flatten() {
            Some(Note::Introduction(introduction)) => Some(introduction),
            Some(Note::Addresses(_)) | None => None,
        };
        self.own.admit(node, introduction.as_ref())?;
        if let Some(introduction) = introduction {
            self.claim(opened, &introduction, own).await?;
            if let Some(address) = introduction.address {
                self.peers.learn(&KnownAddress {
                    node,
                    incarnation: introduction.incarnation,
                    address,
                });
            }
        }
        if let Some(outbox) = self.peers.outbox(node) {
            outbox.heard();
            outbox.set_mute(!is_life);
        }
        self.read(opened, (port, payload), own).await
    }

    /// Waits until no other run of the peer's node is connected. A dead run can appear
    /// connected for some time. A live one sends heartbeats, in which case the peer is
    /// rejected.
    async fn claim(
        &self,
        opened: &mut Opened,
        introduction: &Introduction,
        own: &OwnConnection,
    ) -> Result<(), Failure> {
        let limit = self.own.silence_limit;
        let theirs = Duration::from_millis(introduction.silence_limit.into());
        let visitor = Visitor {
            node: opened.node,
            run: Some(introduction.run),
            silence_limit: theirs.clamp(limit, limit * IDLE_LIMITS) * SILENT_LIMITS,
        };
        let arrived = self.clock.now();
        while let Some(holder) = own.claim(self.clock.now(), visitor) {
            if holder.heard > arrived + limit / 8 {
                let (node, holder) = (opened.node, holder.from);
                return Err(Refusal::IdInUse { node, holder }.into());
            }
            opened.stream.get_mut().answer(response::WAITING).await;
            self.clock.sleep(limit / 16).await;
        }
        Ok(())
    }

    /// Delivers messages and responds to heartbeats.
    async fn read(
        &self,
        opened: &mut Opened,
        first: (Port, Vec<u8>),
        own: &OwnConnection,
    ) -> Result<(), Failure> {
        let from = opened.node;
        let mut next = Some(first);
        let mut renewing = None;
        while let Some((port, payload)) = next {
            match frame::read_life(port, &payload) {
                None => self.ports.deliver(port, Message { from, payload }),
                Some(note) => {
                    if let Some(Note::Addresses(known)) = note? {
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
                    let answer = if renew {
                        response::RENEW
                    } else {
                        response::ALIVE
                    };
                    opened.stream.get_mut().answer(answer).await;
                }
            }
            next = self.next(&mut opened.stream, own).await?;
        }
        Ok(())
    }

    /// Reads a message. Returns `None` if the connection is closed.
    async fn next(
        &self,
        stream: &mut BufReader<Incoming>,
        own: &OwnConnection,
    ) -> Result<Option<(Port, Vec<u8>)>, Failure> {
        let header = frame::read_header(stream, TokioRuntime::PAYLOAD_LEN_MAX).await?;
        let Some((port, len)) = header else {
            return Ok(None);
        };
        if len < LONG_MESSAGE {
            return Ok(Some((port, frame::read_payload(stream, len).await?)));
        }
        own.long_message(Some(self.clock.now()));
        let limit = self.own.silence_limit * MESSAGE_LIMITS;
        let payload = timeout(&self.clock, limit, frame::read_payload(stream, len)).await;
        own.long_message(None);
        let payload = payload.map_err(|_| Refusal::Stalled(len))??;
        Ok(Some((port, payload)))
    }

    /// Returns the current certificate generation.
    fn generation(&self) -> u64 {
        self.tls.as_ref().map_or(0, |tls| tls.generation())
    }
}
