//! A blocking client of the control socket.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "`ErrorKind` has many variants"
)]

use std::io::{self, BufReader, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use socket2::{Domain, SockAddr, Socket, Type};
use steadfast::__private::control::FailureKind::{Invalid, Refused, Unavailable};
use steadfast::__private::control::{
    Command, Failure, FailureKind, Request, Response, decode, encode,
};
use steadfast::store::Consistency;

use crate::arguments::Options;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// The time for which a response may be later than the timeout, which the node enforces itself.
const GRACE: Duration = Duration::from_secs(5);

/// The maximum length of a response, in bytes.
const RESPONSE_LEN_MAX: u32 = 1 << 28;

/// The settings of requests to one node.
#[derive(Clone, Copy)]
pub(crate) struct Client<'a> {
    path: &'a Path,
    pub(crate) timeout: Duration,
    consistency: Consistency,
}

impl<'a> Client<'a> {
    pub(crate) fn new(options: &'a Options) -> Result<Self, Failure> {
        let Some(path) = &options.socket else {
            return Err(Invalid.because(
                "this command needs a running node: pass --socket PATH or set STEADFAST_SOCKET, \
                 with the path of `control` in the node's configuration",
            ));
        };
        Ok(Self {
            path,
            timeout: options.timeout.unwrap_or(DEFAULT_TIMEOUT),
            consistency: Consistency::Linearizable,
        })
    }

    /// Selects local reads if `is_local` is `true`.
    pub(crate) const fn local(mut self, is_local: bool) -> Self {
        if is_local {
            self.consistency = Consistency::Local;
        }
        self
    }

    /// Sends a request that has one response.
    pub(crate) fn call(self, command: Command) -> Result<Response, Failure> {
        self.send(command)?.next()
    }

    /// Sends a request on a new connection.
    pub(crate) fn send(self, command: Command) -> Result<Responses, Failure> {
        let if_lost = if matches!(command, Command::Apply(_)) {
            FailureKind::Unknown
        } else {
            Unavailable
        };
        let request = encode(&Request {
            command,
            timeout: self.timeout,
            consistency: self.consistency,
        });
        let request = request.map_err(|error| Invalid.of(&error))?;
        let mut stream = self.connect().map_err(|error| self.unreachable(&error))?;
        // A node that rejects a request closes the connection early. Its response has the reason.
        if let Err(error) = stream.write_all(&request)
            && error.kind() == ErrorKind::WouldBlock
        {
            return Err(self.unreachable(&error));
        }
        Ok(Responses {
            stream: BufReader::new(stream),
            timeout: self.timeout + GRACE,
            if_lost,
        })
    }

    fn connect(self) -> io::Result<UnixStream> {
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        // This also limits `connect`, which blocks while the queue of a paused node is full.
        socket.set_write_timeout(Some(self.timeout + GRACE))?;
        socket.set_read_timeout(Some(self.timeout + GRACE))?;
        socket.connect(&SockAddr::unix(self.path)?)?;
        Ok(socket.into())
    }

    fn unreachable(self, error: &io::Error) -> Failure {
        let metadata = self.path.metadata();
        let is_socket = metadata.is_ok_and(|file| file.file_type().is_socket());
        let (kind, hint) = match error.kind() {
            ErrorKind::NotFound => (
                Unavailable,
                "check that the node is running and has this path as `control`",
            ),
            ErrorKind::PermissionDenied => (Refused, "run the command as the node's user"),
            ErrorKind::WouldBlock => (
                Unavailable,
                "the node is paused or overloaded; try another one",
            ),
            ErrorKind::InvalidInput => (Invalid, "use a shorter path, such as a relative one"),
            _ if !is_socket => (Invalid, "it is not a socket"),
            _ => (Unavailable, "the node is not running; try another one"),
        };
        let path = self.path.display();
        kind.because(format!("cannot connect to {path}: {error}: {hint}"))
    }
}

/// The responses to one request.
pub(crate) struct Responses {
    stream: BufReader<UnixStream>,
    timeout: Duration,
    /// The class of the failure if the connection is lost.
    if_lost: FailureKind,
}

impl Responses {
    /// Returns the next response, or the failure that it reports.
    pub(crate) fn next(&mut self) -> Result<Response, Failure> {
        let error = match self.read() {
            Ok(Response::Failed(failure)) => return Err(failure),
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let mut message = match error.kind() {
            ErrorKind::WouldBlock => format!("the node did not respond within {:?}", self.timeout),
            ErrorKind::InvalidData => format!(
                "cannot decode the response ({error}): use the `steadfastctl` of the node's release"
            ),
            _ => {
                "the node closed the connection: it has stopped, or the output was not read for a \
                  minute"
                    .to_owned()
            }
        };
        if self.if_lost == FailureKind::Unknown {
            message += "; the change may have been applied";
        }
        Err(self.if_lost.because(message))
    }

    fn read(&mut self) -> io::Result<Response> {
        let mut len = [0; 4];
        self.stream.read_exact(&mut len)?;
        let len = u32::from_be_bytes(len);
        if len > RESPONSE_LEN_MAX {
            let message = format!("it has {len} bytes, but the limit is {RESPONSE_LEN_MAX}");
            return Err(io::Error::new(ErrorKind::InvalidData, message));
        }
        let mut bytes = vec![0; len as usize];
        self.stream.read_exact(&mut bytes)?;
        decode(&bytes)
    }

    /// Lets the following responses take any time.
    pub(crate) fn without_timeout(&self) -> Result<(), Failure> {
        let set = self.stream.get_ref().set_read_timeout(None);
        set.map_err(|error| FailureKind::Failed.of(&error))
    }
}

/// Returns the error for a response that does not belong to its request.
pub(crate) fn unexpected() -> Failure {
    FailureKind::Failed.because("unexpected response: use the `steadfastctl` of the node's release")
}
