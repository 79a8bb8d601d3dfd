//! Histories: the operations that clients invoked on a system, and their results.
//!
//! A history is a list of events in real-time order: an *invocation* when a client sends a
//! request, and a *completion* when it receives the response. An operation has one of three
//! outcomes:
//!
//! - **ok**: it took effect once, at some instant between the two events;
//! - **failed**: it definitely never took effect;
//! - **unknown** (Jepsen's `info`, and every operation still pending at the end of the
//!   history): it may take effect at any instant after its invocation, even long after the
//!   client timed out, or never.
//!
//! Histories are read from files in one of three [formats](Format), or from the notes that
//! a [`HistoryRecorder`] writes during a run.
//!
//! # JSON Lines format
//!
//! One object per line, in real-time order:
//!
//! ```text
//! {"history_version":1}
//! {"process":"a","type":"invoke","op":"write","key":"x","value":3,"time":1200}
//! {"process":"a","type":"ok","time":5300}
//! {"process":"b","type":"invoke","op":"cas","key":"x","value":[3,4]}
//! {"process":"b","type":"info","error":"timed out"}
//! ```
//!
//! | field | appears in | meaning |
//! |---|---|---|
//! | `history_version` | an optional first line, with no other field | 1 |
//! | `process` | every event | the client, an integer or a string; it has one pending operation at a time |
//! | `type` | every event | `invoke`, `ok`, `fail` (definitely did not take effect) or `info` (unknown) |
//! | `op`, or Jepsen's `f` | invocations; optional in completions | the operation; see the models |
//! | `key` | invocations; optional in completions | the object, an integer or a string; operations without a key share one object |
//! | `value` | both | the argument or result: null, a boolean, an integer, a string, or a list of these |
//! | `time` | both, optional | nanoseconds since any origin |
//! | `error` | completions, optional | a human-readable message |
//!
//! An omitted value is null, and unknown fields are ignored. Events are ordered by their
//! position in the file. Timestamps are informational, but the file is rejected if they
//! restart, as in concatenated logs of several clients. The objects may also be enclosed in
//! an array and may span lines.
//!
//! An event with `f` follows Jepsen's conventions: a value `[k v]` without a `key` refers
//! to key `k`, events of the process `nemesis` are skipped, and `ok` echoes the
//! invocation's value unless there is a result.

mod edn;
mod entry;
mod error;
mod fields;
mod format;
mod jepsen;
mod json;
mod log;
mod operation;
mod read;
mod recorder;
mod scanner;
#[cfg(test)]
mod tests;
mod value;
mod vocabulary;

pub(crate) use entry::{Entry, Kind};
pub use error::{EventError, HistoryError};
pub use format::Format;
pub use log::{Completion, History};
pub use operation::{Moment, Operation, Outcome};
pub(crate) use read::add_event;
pub use read::{HistoryFile, HistoryLimits, read};
pub use recorder::{HistoryRecorder, RecordedCall};
pub(crate) use recorder::{event_of_note, history_of};
pub use value::Value;
pub use vocabulary::{HistoryOf, Invocation, Vocabulary};

/// Renamed to [`Invocation`].
#[deprecated(note = "renamed to `Invocation`")]
pub type Said<'a> = Invocation<'a>;
