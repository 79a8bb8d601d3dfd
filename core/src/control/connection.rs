//! The exchange of one request and its responses with a client.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::failure::{Failure, FailureKind};
use super::protocol::{REQUEST_LEN_MAX, Request, Response, decode, encode};
use crate::runtime::{AnyRuntime, timeout};
use crate::sync::{Either, either};

/// The timeout for receiving a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for sending one response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The connection of one client.
pub(super) struct Connection {
    pub(super) stream: UnixStream,
    pub(super) runtime: AnyRuntime,
}

impl Connection {
    pub(super) async fn receive(&mut self) -> Result<Request, Failure> {
        let stream = &mut self.stream;
        let reading = async {
            let len = stream.read_u32().await.map_err(|_closed| disconnected())? as usize;
            if len > REQUEST_LEN_MAX {
                return Err(FailureKind::Invalid.because(format!(
                    "the request has {len} bytes, but the limit is {REQUEST_LEN_MAX}"
                )));
            }
            let mut bytes = vec![0; len];
            let read = stream.read_exact(&mut bytes).await;
            read.map(|_| bytes).map_err(|_closed| disconnected())
        };
        let Ok(bytes) = timeout(&self.runtime, REQUEST_TIMEOUT, reading).await else {
            let message = format!("no request arrived within {REQUEST_TIMEOUT:?}");
            return Err(FailureKind::Unavailable.because(message));
        };
        decode(&bytes?).map_err(|error| {
            FailureKind::Refused.because(format!(
                "the node does not support this request ({error}): use the `steadfastctl` of its \
                 release, {}",
                env!("CARGO_PKG_VERSION")
            ))
        })
    }

    /// Sends a response. After an error, the connection is shut down, because it may end in an
    /// incomplete message.
    pub(super) async fn send(&mut self, response: &Response) -> Result<(), Failure> {
        let frame = encode(response).map_err(|error| FailureKind::Failed.of(&error))?;
        let sending = self.stream.write_all(&frame);
        let failure = match timeout(&self.runtime, RESPONSE_TIMEOUT, sending).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(_)) => disconnected(),
            Err(_) => FailureKind::Failed.because(format!(
                "the client did not read a response within {RESPONSE_TIMEOUT:?}"
            )),
        };
        drop(self.stream.shutdown().await);
        Err(failure)
    }

    /// Returns the output of `work`, unless the client disconnects first.
    pub(super) async fn while_open<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        // A client sends nothing after its request.
        match either(self.stream.read_u8(), work).await {
            Either::Left(_) => Err(disconnected()),
            Either::Right(output) => Ok(output),
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        let read = self.stream.try_read(&mut [0]);
        !read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }
}

pub(super) fn disconnected() -> Failure {
    FailureKind::Failed.because("the client has disconnected")
}
