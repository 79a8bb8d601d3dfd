//! Errors from reading a trace file.

use std::io;

use super::format::LINE_BYTES_MAX;
use crate::trace::Digest;

/// The error returned when a trace file cannot be read. The file is not modified.
/// [`remedy`](Self::remedy) suggests a fix.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TraceFileError {
    /// An I/O error occurred. A retry may help.
    #[error("line {line}: read failed: {source}")]
    Read {
        /// The line number, starting at 1.
        line: u64,
        /// The underlying error.
        source: io::Error,
    },
    /// A line exceeds the maximum length. Not retryable.
    #[error("line {line}: longer than {LINE_BYTES_MAX} bytes")]
    LineTooLong {
        /// The line number, starting at 1.
        line: u64,
    },
    /// A line cannot be parsed. Not retryable.
    #[error("line {line}, column {column}: {reason}")]
    Malformed {
        /// The line number, starting at 1.
        line: u64,
        /// The column in bytes, starting at 1.
        column: usize,
        /// The parser's error message.
        reason: String,
    },
    /// The file has an unsupported format version. Not retryable.
    #[error("line {line}: format version {found}, but this build reads {supported}")]
    Version {
        /// The line number, starting at 1.
        line: u64,
        /// The version of the file.
        found: u64,
        /// The version that this build reads.
        supported: u32,
    },
    /// A line of one kind appears where another kind is required. Not retryable.
    #[error("line {line}: expected {expected}, found {found}")]
    Misplaced {
        /// The line number, starting at 1.
        line: u64,
        /// The expected kind of line.
        expected: &'static str,
        /// The actual kind of line.
        found: &'static str,
    },
    /// The file ends prematurely. A retry helps if it is still being written.
    #[error("line {line}: unexpected end of file, expected {expected}")]
    Truncated {
        /// The number of the first missing line, starting at 1.
        line: u64,
        /// The expected kind of line.
        expected: &'static str,
    },
    /// A record is missing, duplicated or out of order. Not retryable.
    #[error("line {line}: expected record {expected}, found record {found}")]
    Sequence {
        /// The line number, starting at 1.
        line: u64,
        /// The expected record index.
        expected: u64,
        /// The actual record index.
        found: u64,
    },
    /// A record has an earlier time than its predecessor. Not retryable.
    #[error("line {line}: time decreases from {before} to {found} nanoseconds")]
    TimeWentBack {
        /// The line number, starting at 1.
        line: u64,
        /// The time of the previous record.
        before: u64,
        /// The time of this record.
        found: u64,
    },
    /// A vector clock is inconsistent with the records. Not retryable.
    #[error("line {line}: the vector clock is inconsistent with the preceding records")]
    Clock {
        /// The line number, starting at 1.
        line: u64,
    },
    /// The footer's record count does not match the records. Not retryable.
    #[error("line {line}: the footer specifies {stated} records, but the trace has {found}")]
    Count {
        /// The line number, starting at 1.
        line: u64,
        /// The count in the footer.
        stated: u64,
        /// The count implied by the index of the last record.
        found: u64,
    },
    /// The footer's digest does not match the records. Not retryable.
    #[error("line {line}: the footer has digest {stated}, but the records hash to {computed}")]
    DigestMismatch {
        /// The line number, starting at 1.
        line: u64,
        /// The digest in the footer.
        stated: Digest,
        /// The digest computed from the records.
        computed: Digest,
    },
}

impl TraceFileError {
    /// Returns the number of the offending line, starting at 1.
    #[must_use]
    pub const fn line(&self) -> u64 {
        match self {
            Self::Read { line, .. }
            | Self::LineTooLong { line }
            | Self::Malformed { line, .. }
            | Self::Version { line, .. }
            | Self::Misplaced { line, .. }
            | Self::Truncated { line, .. }
            | Self::Sequence { line, .. }
            | Self::TimeWentBack { line, .. }
            | Self::Clock { line }
            | Self::Count { line, .. }
            | Self::DigestMismatch { line, .. } => *line,
        }
    }

    /// Returns a one-sentence suggestion for the user.
    #[must_use]
    pub const fn remedy(&self) -> &'static str {
        match self {
            Self::Read { .. } => "Check that the file can be read, then try again.",
            Self::LineTooLong { .. } | Self::Malformed { .. } | Self::Misplaced { .. } => {
                "Check that this is a trace file; if it is, it was modified after it was written."
            }
            Self::Version { .. } => {
                "Read it with the build that wrote it, or regenerate it by replaying the run."
            }
            Self::Truncated { .. } => "Regenerate it by replaying the run; the file is truncated.",
            Self::Sequence { .. }
            | Self::TimeWentBack { .. }
            | Self::Clock { .. }
            | Self::Count { .. }
            | Self::DigestMismatch { .. } => {
                "Regenerate it by replaying the run; the file was modified after it was written."
            }
        }
    }
}
