//! The stream of an inbound connection, and the responses sent on it.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _, BufReader, ReadBuf,
};

use super::connections::OwnConnection;
use super::refusal::Refusal;
use super::{Stream, response};
use crate::runtime::tokio::clock::TokioClock;
use crate::runtime::{Clock, Timestamp, timeout};

/// The interval between heartbeat responses while a large message is being received.
const ANSWER_PAUSE: Duration = Duration::from_millis(100);

/// The time for which a rejected connection stays open, so that the peer can read the
/// reason.
const REFUSAL_LIMIT: Duration = Duration::from_secs(1);

/// The maximum number of bytes drained from a rejected connection.
const REFUSAL_LEN_MAX: u64 = 1 << 20;

/// A stream that records the time of received data and sends heartbeat responses to peers
/// that expect them.
pub(super) struct Incoming {
    stream: Stream,
    clock: TokioClock,
    own: OwnConnection,
    /// The time of the last response, if the peer expects responses.
    answered: Option<Timestamp>,
}

impl Incoming {
    pub(super) fn new(stream: Stream, clock: TokioClock, own: OwnConnection) -> BufReader<Self> {
        BufReader::new(Self {
            stream,
            clock,
            own,
            answered: None,
        })
    }

    /// Sends one byte if the socket is writable. A peer that is not reading needs no
    /// response.
    fn poll_answer(&mut self, context: &mut Context<'_>, answer: u8) {
        self.answered = Some(self.clock.now());
        let written = Pin::new(&mut self.stream).poll_write(context, &[answer]);
        if written.is_ready() {
            drop(Pin::new(&mut self.stream).poll_flush(context));
        }
    }

    pub(super) fn into_stream(self) -> Stream {
        self.stream
    }

    pub(super) async fn answer(&mut self, answer: u8) {
        std::future::poll_fn(|context| {
            self.poll_answer(context, answer);
            Poll::Ready(())
        })
        .await;
    }
}

impl AsyncRead for Incoming {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if read.is_ready() {
            let now = self.clock.now();
            self.own.heard(now);
            if self
                .answered
                .is_some_and(|last| now.since(last) >= ANSWER_PAUSE)
            {
                self.poll_answer(context, response::ALIVE);
            }
        }
        read
    }
}

/// Sends the rejection reason and closes the connection. Incoming data is drained, because
/// closing with unread data resets the connection and discards the response.
pub(super) async fn refuse(mut stream: Stream, clock: &TokioClock, why: &Refusal) {
    // TLS reports handshake failures with its own alerts.
    let answer = if matches!(why, Refusal::Handshake(_)) {
        Vec::new()
    } else {
        response::refused(&why.to_string())
    };
    let said = async {
        stream.write_all(&answer).await?;
        stream.shutdown().await?;
        let mut rest = stream.take(REFUSAL_LEN_MAX);
        while rest.read(&mut [0; 1 << 10]).await? > 0 {}
        Ok::<_, io::Error>(())
    };
    // Ignore errors: the peer may not be reading.
    drop(timeout(clock, REFUSAL_LIMIT, said).await);
}
