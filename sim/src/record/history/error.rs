//! Errors in reading a history.

use std::io;

use steadfast_base::label::Label;

/// An error in reading a history. No part of the history is used; fix the file or specify
/// its format.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// An I/O error. A retry may succeed.
    #[error("line {line}: {error}")]
    Io {
        /// The line that was being read.
        line: u64,
        /// The underlying error.
        error: io::Error,
    },
    /// A line is invalid.
    #[error("line {line}: {reason}")]
    Line {
        /// The line number, starting at 1.
        line: u64,
        /// The cause.
        reason: EventError,
    },
    /// The file contains no operations to check.
    #[error("no operations in {lines} lines")]
    Empty {
        /// Number of lines in the file.
        lines: u64,
    },
}

/// An event that cannot be added to a history. The history is left unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EventError {
    /// The line, or the event that starts on it, is too long.
    #[error("longer than the line limit of {max} bytes")]
    TooLong {
        /// Maximum length of a line, in bytes.
        max: usize,
    },
    /// The file is too large. The limit applies to the decompressed text.
    #[error("the file is larger than the limit of {max} bytes")]
    TooLarge {
        /// Maximum size of a file, in bytes.
        max: u64,
    },
    /// The line is not valid text.
    #[error(
        "neither UTF-8 nor UTF-16 text: decompress the file, save it as UTF-8, or convert it by \
         `iconv -f WINDOWS-1252 -t UTF-8`"
    )]
    NotText,
    /// The line has a character that stands for invalid text.
    #[error(
        "the line has the replacement character U+FFFD, so different values may look equal: use the \
         original file, in UTF-8, or escape the character as `\\ufffd`"
    )]
    Replaced,
    /// The line is not valid in the file's format.
    #[error("{0}")]
    Syntax(String),
    /// The line is well-formed but not valid for the model.
    #[error("{0}")]
    Meaning(String),
    /// A process invokes an operation while another is pending.
    #[error("process {process} invokes again, but its operation at {since} is still pending")]
    StillOpen {
        /// The process.
        process: Label,
        /// The position of the pending invocation.
        since: u64,
    },
    /// A completion has no matching invocation.
    #[error("process {process} has no pending operation to complete")]
    NothingOpen {
        /// The process.
        process: Label,
    },
    /// The event's position is not after that of the previous event.
    #[error("events must be added in real-time order")]
    Backwards,
    /// The timestamps show that the lines are not in real-time order, as in concatenated
    /// logs of several clients.
    #[error(
        "time {time} is long before {before}, when an operation of an earlier line had ended: \
         sort the lines by time, or leave the times out if the order of the lines is right"
    )]
    TimeBackwards {
        /// The timestamp of this line.
        time: u64,
        /// The timestamp of the earlier line.
        before: u64,
    },
    /// The history exceeds the operation limit.
    #[error("more than {max} operations")]
    TooMany {
        /// Maximum number of operations.
        max: usize,
    },
}
