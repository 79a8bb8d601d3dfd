//! Length-prefixed messages over pipes and sockets.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::stopwatch::Stopwatch;

/// The maximum message size, in bytes.
pub(crate) const FRAME_MAX: usize = 256 * 1024 * 1024;

/// An error from reading a message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    /// The writer closed the pipe before the end of a message.
    #[error("the other end closed the pipe")]
    Closed,
    /// No complete message arrived before the timeout.
    #[error("timed out waiting for a message")]
    TimedOut,
    /// The message exceeds the maximum size.
    #[error("the message has {bytes} bytes, more than {}", FRAME_MAX)]
    TooLong {
        /// The size of the message.
        bytes: u64,
    },
    /// An I/O error occurred.
    #[error("the pipe failed")]
    Io(#[from] io::Error),
}

/// Writes one message. Blocks while the pipe is full.
pub(crate) fn write_frame(pipe: &mut impl Write, payload: &[u8]) -> io::Result<()> {
    let prefix = (payload.len() as u64).to_le_bytes();
    if payload.len() <= JOINED_MAX {
        pipe.write_all(&[&prefix, payload].concat())?;
    } else {
        pipe.write_all(&prefix)?;
        pipe.write_all(payload)?;
    }
    pipe.flush()
}

/// Messages up to this size are written in one call, so that the reader is woken only once.
const JOINED_MAX: usize = 64 * 1024;

/// Reads one message, with an optional timeout.
pub(crate) fn read_frame(
    pipe: &mut (impl Read + AsFd),
    limit: Option<Duration>,
) -> Result<Vec<u8>, FrameError> {
    let since = Stopwatch::start();
    let mut reader = FrameReader::default();
    loop {
        let left = limit.map(|limit| since.left(limit));
        if !wait_readable(&[pipe.as_fd()], left)?.contains(&true) {
            return Err(FrameError::TimedOut);
        }
        if let Some(payload) = reader.read(pipe)? {
            return Ok(payload);
        }
    }
}

/// Reassembles messages from partial reads.
#[derive(Debug, Default)]
pub(crate) struct FrameReader {
    prefix: [u8; 8],
    filled: usize,
    payload: Option<Vec<u8>>,
}

impl FrameReader {
    /// Performs one read and returns the message that it completed, if any.
    pub(crate) fn read(&mut self, pipe: &mut impl Read) -> Result<Option<Vec<u8>>, FrameError> {
        let room = match &mut self.payload {
            None => &mut self.prefix[self.filled..],
            Some(payload) => &mut payload[self.filled..],
        };
        match pipe.read(room) {
            Ok(0) => return Err(FrameError::Closed),
            Ok(count) => self.filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(None),
            Err(error) => return Err(FrameError::Io(error)),
        }
        if self.payload.is_none() && self.filled == self.prefix.len() {
            let bytes = u64::from_le_bytes(self.prefix);
            let length = usize::try_from(bytes)
                .ok()
                .filter(|length| *length <= FRAME_MAX)
                .ok_or(FrameError::TooLong { bytes })?;
            self.payload = Some(vec![0; length]);
            self.filled = 0;
        }
        match self.payload.take_if(|payload| payload.len() == self.filled) {
            Some(payload) => {
                self.filled = 0;
                Ok(Some(payload))
            }
            None => Ok(None),
        }
    }
}

/// Waits until one of the pipes is readable or closed, and returns the readiness of each.
/// All are `false` on timeout.
pub(crate) fn wait_readable(
    pipes: &[BorrowedFd<'_>],
    limit: Option<Duration>,
) -> io::Result<Vec<bool>> {
    let since = Stopwatch::start();
    let mut polled: Vec<_> = pipes
        .iter()
        .map(|pipe| PollFd::new(*pipe, PollFlags::POLLIN))
        .collect();
    loop {
        let left = limit.map(|limit| since.left(limit));
        let timeout = match left {
            None => PollTimeout::NONE,
            // Round up to avoid spinning during the last millisecond. A timeout that is too
            // long for `poll` takes several iterations.
            Some(left) => {
                PollTimeout::try_from(left.as_micros().div_ceil(1_000)).unwrap_or(PollTimeout::MAX)
            }
        };
        match poll(&mut polled, timeout) {
            Ok(0) if left.is_none_or(|left| !left.is_zero()) => {}
            Err(Errno::EINTR) => {}
            Ok(_) => {
                let is_ready = |pipe: &PollFd<'_>| pipe.any().unwrap_or_default();
                return Ok(polled.iter().map(is_ready).collect());
            }
            Err(error) => return Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_arrive_whole_and_in_order() {
        let (mut reader, mut writer) = io::pipe().unwrap();
        for payload in [&b"one"[..], b"", b"three"] {
            write_frame(&mut writer, payload).unwrap();
        }
        let limit = Some(Duration::from_secs(10));
        assert_eq!(read_frame(&mut reader, limit).unwrap(), b"one");
        assert_eq!(read_frame(&mut reader, limit).unwrap(), b"");
        assert_eq!(read_frame(&mut reader, limit).unwrap(), b"three");
        drop(writer);
        let end = read_frame(&mut reader, limit);
        assert!(matches!(end, Err(FrameError::Closed)), "{end:?}");
    }

    #[test]
    fn incomplete_frame_times_out_or_reports_a_closed_pipe() {
        let (mut reader, mut writer) = io::pipe().unwrap();
        writer.write_all(&9_u64.to_le_bytes()).unwrap();
        writer.write_all(b"half").unwrap();
        let end = read_frame(&mut reader, Some(Duration::from_millis(1)));
        assert!(matches!(end, Err(FrameError::TimedOut)), "{end:?}");

        let (mut reader, mut writer) = io::pipe().unwrap();
        writer.write_all(&9_u64.to_le_bytes()).unwrap();
        drop(writer);
        let end = read_frame(&mut reader, None);
        assert!(matches!(end, Err(FrameError::Closed)), "{end:?}");
    }

    #[test]
    fn oversized_frame_is_rejected_before_allocation() {
        let (mut reader, mut writer) = io::pipe().unwrap();
        writer.write_all(&u64::MAX.to_le_bytes()).unwrap();
        let end = read_frame(&mut reader, None);
        let refused = matches!(end, Err(FrameError::TooLong { bytes: u64::MAX }));
        assert!(refused, "{end:?}");
    }
}
