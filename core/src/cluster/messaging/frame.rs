//! The frames of a link's byte stream: a 32-bit length, a postcard header and a body. [`MARK`]
//! precedes the header of a request whose body is not [`Format::Bare`].

use serde::{Deserialize, Serialize};

use crate::cluster::error::{ReceiverError, Rejection};
use crate::cluster::format::{Format, Payload};
use crate::cluster::message;
use crate::cluster::wire::format_of;
use crate::process::ProcessId;
use crate::types::Key;

/// The maximum length of a frame's header and body.
const LEN_MAX: usize = message::LEN_MAX + (64 << 10);

/// A byte that is not the index of any variant of [`Frame`].
const MARK: u8 = 0x7f;

/// The unit of ordering and flow control: one receiving process, or one cluster child.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Lane(u64);

impl Lane {
    /// The lane of requests that need no credit. No process has the number 0.
    pub(crate) const NONE: Self = Self(0);
    /// The number of unsettled messages at which a sender waits.
    pub(crate) const MESSAGES_MAX: usize = 2_048;
    /// The size of the unsettled messages at which a sender waits.
    pub(crate) const BYTES_MAX: usize = 256 << 10;

    pub(crate) const fn of_process(process: ProcessId) -> Self {
        Self(process.local)
    }

    /// Children whose hashes collide share their credit, which is harmless.
    pub(crate) fn of_child(key: &Key) -> Self {
        Self(hash(key, 0) | (1 << 63))
    }
}

/// Returns a hash of the key that is the same on every node and in every release.
pub(crate) fn hash(key: &Key, seed: u64) -> u64 {
    use xxhash_rust::xxh3::xxh3_64_with_seed as xxh3;
    xxh3(key.name.as_bytes(), xxh3(key.scope.as_bytes(), seed))
}

/// The response that the sender of a message waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Mode {
    /// None.
    Cast,
    /// The message is in the mailbox.
    Send,
    /// The receiver's reply.
    Call,
    /// The receiver's ID. Nothing is delivered.
    Locate,
}

/// The header of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Envelope<'a> {
    pub(crate) lane: Lane,
    pub(crate) mode: Mode,
    /// The receiver, or `None` for the current instance of a cluster child.
    pub(crate) process: Option<ProcessId>,
    pub(crate) scope: &'a str,
    pub(crate) name: &'a str,
    pub(crate) type_name: &'a str,
    pub(crate) version: u32,
    #[serde(skip)]
    pub(crate) format: Format,
}

/// The header of a frame. The number is the ID of a request; a node's IDs increase in
/// stream order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Frame<'a> {
    /// The body is a message.
    Message(u64, #[serde(borrow)] Envelope<'a>),
    /// The body is the input of the task with this name and version.
    Task(u64, &'a str, u32, #[serde(skip)] Format),
    /// Requests a `Failed` frame when the process exits.
    Monitor(u64, ProcessId),
    /// The requester has stopped waiting.
    Cancel(u64),
    /// The lane's unsettled messages up to this one are in their mailboxes.
    Accepted(u64, Lane),
    /// The request was not delivered. The lane's earlier unsettled messages were.
    Rejected(u64, Lane, Rejection),
    /// The body is the result of the request.
    Response(u64),
    /// The request has no result.
    Failed(u64, ReceiverError),
    /// The node is stopping, and ignores all requests after this one.
    Goodbye(u64),
}

/// The encoded result of a call or task, or the exit reason of a monitored process.
pub(super) type Response = Result<Payload, ReceiverError>;

/// The number in a [`Frame::Cancel`] whose body is the `Caller` of the next
/// message. No request has it, so a release that does not know it ignores the frame.
pub(super) const CALLER: u64 = 0;

/// The number in a [`Frame::Cancel`] that precedes a link's first request if the sender has a Raft
/// store. Its body is the log index of the sender's members, as 8 bytes in little-endian order.
/// Earlier releases ignore it, as they do [`CALLER`].
pub(super) const MEMBERSHIP: u64 = u64::MAX;

/// The number in a [`Frame::Response`] whose body has the names in the next response. Earlier
/// releases ignore it, as they do [`CALLER`].
pub(super) const VARIANTS: u64 = 0;

/// The stream violates the protocol.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

impl<'a> Frame<'a> {
    /// Returns the format of a request's body.
    pub(crate) const fn format(&self) -> Format {
        match self {
            Self::Message(_, Envelope { format, .. }) | Self::Task(.., format) => *format,
            Self::Monitor(..)
            | Self::Cancel(_)
            | Self::Accepted(..)
            | Self::Rejected(..)
            | Self::Response(_)
            | Self::Failed(..)
            | Self::Goodbye(_) => Format::Bare,
        }
    }

    /// Appends the frame to `stream`.
    pub(crate) fn write(&self, body: &[u8], stream: &mut Vec<u8>) {
        let start = stream.len();
        stream.extend_from_slice(&[0; 4]);
        if self.format().has_header() {
            stream.push(MARK);
        }
        let written = postcard::serialize_with_flavor(self, &mut *stream);
        written.unwrap_or_else(|_| unreachable!("a header can be written to a vector"));
        stream.extend_from_slice(body);
        let len = u32::try_from(stream.len() - start - 4).unwrap_or(u32::MAX);
        stream[start..start + 4].copy_from_slice(&len.to_le_bytes());
    }

    /// Removes the first frame from `stream`, if it is complete, and returns its header and
    /// body.
    pub(crate) fn read(stream: &mut &'a [u8]) -> Result<Option<(Self, &'a [u8])>, Malformed> {
        let Some((len, rest)) = stream.split_first_chunk() else {
            return Ok(None);
        };
        let len = u32::from_le_bytes(*len) as usize;
        if len > LEN_MAX {
            return Err(Malformed);
        }
        let Some((frame, rest)) = rest.split_at_checked(len) else {
            return Ok(None);
        };
        *stream = rest;
        let marked = frame.strip_prefix(&[MARK]);
        let read = postcard::take_from_bytes(marked.unwrap_or(frame));
        let (mut header, body) = read.map_err(|_| Malformed)?;
        if let Self::Message(_, Envelope { format, .. }) | Self::Task(.., format) = &mut header {
            *format = format_of(body, marked.is_some());
        }
        Ok(Some((header, body)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::format::Preamble;

    #[test]
    fn damaged_frames_are_rejected_without_a_panic() {
        let frames = [
            Frame::Task(1, "resize", 2, Format::Bare),
            Frame::Task(1, "resize", 2, Format::Named(Preamble::Absent)),
            Frame::Rejected(2, Lane(3), Rejection::UnknownType("x".into())),
        ];
        let mut valid = Vec::new();
        frames
            .iter()
            .for_each(|frame| frame.write(b"body", &mut valid));
        let mut stream = &valid[..];
        for frame in frames {
            assert_eq!(Frame::read(&mut stream), Ok(Some((frame, &b"body"[..]))));
        }
        crate::testing::read_damaged(&[valid], |mut stream| {
            while let Ok(Some(_)) = Frame::read(&mut stream) {}
        });
    }
}
