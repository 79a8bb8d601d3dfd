//! Runs a closure in its own process, on a fresh thread, under a watchdog.

use std::io::{self, PipeReader};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;
use std::time::Duration;

use nix::unistd::Pid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use steadfast_base::__private::panic_text;

use super::child::{ChildExit, ForkError, RUN_THREAD, fork, is_lone, with_current_subscriber};
use super::threads;
use crate::run::os::{FRAME_MAX, FrameError, PanicMessage, read_frame, write_frame};

/// The stack size of a run's thread.
pub(crate) const STACK_BYTES: usize = 8 * 1024 * 1024;

/// The result of an isolated closure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending<T> {
    /// It returned.
    Returned(T),
    /// It panicked with this message.
    Panicked(String),
    /// It was killed at its timeout.
    TimedOut,
    /// It was terminated by a signal.
    Signalled {
        /// The name of the signal, such as `SIGABRT` for an abort.
        signal: String,
        /// The messages of the last panics before the signal, if any.
        last_panics: String,
    },
    /// It exited the process with this code.
    Exited(i32),
}

/// An error from isolating a closure or receiving its result. If the closure ran, its
/// process has exited. Each variant states whether a retry may succeed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IsolationError {
    /// No process could be forked, so the closure did not run. See [`ForkError`].
    #[error(transparent)]
    Fork(#[from] ForkError),
    /// An I/O error occurred, and the closure may have run. A retry may succeed.
    #[error("the pipe to an isolated run failed")]
    Pipe(#[source] io::Error),
    /// No thread could be spawned, so the closure did not run. A retry may succeed.
    #[error("cannot spawn a thread for an isolated run: {reason}")]
    Thread {
        /// The operating system's error message.
        reason: String,
    },
    /// The closure ran, but its result is too large to send back. Retrying cannot succeed;
    /// capture less data.
    #[error(
        "the result of an isolated run has {bytes} bytes, more than {}",
        FRAME_MAX
    )]
    AnswerTooLong {
        /// The size of the result.
        bytes: u64,
    },
    /// The closure ran, but its result cannot be encoded or decoded. Retrying cannot
    /// succeed.
    #[error("the result of an isolated run cannot be encoded: {reason}")]
    Encoding {
        /// The codec's error message.
        reason: String,
    },
    /// A process of a run was killed from outside, so the run has no outcome. A retry may succeed.
    #[error(
        "{scenario} seed {seed} has no result: {process} was killed from outside the simulation; \
         if the machine ran out of memory, run fewer jobs"
    )]
    #[non_exhaustive]
    Killed {
        /// The name of the scenario.
        scenario: String,
        /// The seed of the run.
        seed: u64,
        /// A description of the process.
        process: String,
    },
}

/// The message that a child sends back.
#[derive(Serialize, Deserialize)]
enum Response<T> {
    Returned(T),
    Panicked(String),
    Unsent(Unsent),
}

/// The reason why a child cannot send its result.
#[derive(Serialize, Deserialize)]
enum Unsent {
    Thread(String),
    TooLong(u64),
    Encoding(String),
}

/// Returns whether this process is single-threaded, and can therefore fork.
#[must_use]
pub(super) fn is_single_threaded() -> bool {
    // Isolation by fork is unavailable if threads cannot be counted.
    threads::count().is_ok_and(|threads| threads == 1)
}

/// Runs `work` in a forked child, on a thread with fresh state, and returns its result. The
/// child is killed after `limit` of wall-clock time. The calling process must be
/// single-threaded.
///
/// # Errors
///
/// Returns an [`IsolationError`] if the child cannot be started or its result cannot be
/// received. A panic, crash or hang of `work` is not an error, and is reported as an
/// [`Ending`].
pub fn isolate<T, F>(limit: Duration, work: F) -> Result<Ending<T>, IsolationError>
where
    T: Serialize + DeserializeOwned + Send,
    F: FnOnce() -> T + Send,
{
    isolate_with(work, |_, reader| read_frame(reader, Some(limit)))
}

/// Like [`isolate`], with the timeout left to `receive`. That is passed the child and its pipe, and
/// returns the child's message.
pub(crate) fn isolate_with<T: Serialize + DeserializeOwned + Send>(
    work: impl FnOnce() -> T + Send,
    receive: impl FnOnce(Pid, &mut PipeReader) -> Result<Vec<u8>, FrameError>,
) -> Result<Ending<T>, IsolationError> {
    let (mut reader, mut writer) = io::pipe().map_err(IsolationError::Pipe)?;
    let panic_message = PanicMessage::new().map_err(IsolationError::Pipe)?;
    let shared = panic_message.clone();
    // The closure owns the write end, so dropping it closes the parent's copy. If the write
    // fails, the parent sees the child exit without a result.
    let lone = is_lone();
    let child = fork(move || {
        shared.listen();
        let ending = if lone {
            Ok(on_this_thread(work))
        } else {
            on_fresh_thread(work)
        };
        drop(write_frame(&mut writer, &encode_response(ending)));
    })?;
    let frame = receive(child.id(), &mut reader);
    if !matches!(frame, Ok(_) | Err(FrameError::Closed)) {
        child.kill();
    }
    let ended = child
        .wait()
        .map_err(|error| IsolationError::Pipe(error.into()))?;
    match frame {
        Ok(bytes) => decode_response(&bytes),
        Err(FrameError::TimedOut) => Ok(Ending::TimedOut),
        Err(FrameError::Closed) => Ok(match ended {
            ChildExit::Exited(code) => Ending::Exited(code),
            ChildExit::Signalled(signal) => Ending::Signalled {
                signal: signal.as_str().to_owned(),
                last_panics: panic_message.read().map_err(IsolationError::Pipe)?,
            },
        }),
        Err(FrameError::TooLong { bytes }) => Err(IsolationError::AnswerTooLong { bytes }),
        Err(FrameError::Io(error)) => Err(IsolationError::Pipe(error)),
    }
}

/// Runs `work` on a fresh thread of this process. Thread-local state is fresh, but
/// process-wide state is shared with earlier runs.
///
/// # Errors
///
/// Returns [`IsolationError::Thread`] if the thread cannot be spawned.
pub fn on_fresh_thread<T, F>(work: F) -> Result<Ending<T>, IsolationError>
where
    T: Send,
    F: FnOnce() -> T + Send,
{
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name(RUN_THREAD.to_owned())
            .stack_size(STACK_BYTES)
            .spawn_scoped(scope, with_current_subscriber(work))
            .map_err(|error| IsolationError::Thread {
                reason: error.to_string(),
            })?;
        Ok(match thread.join() {
            Ok(value) => Ending::Returned(value),
            Err(payload) => Ending::Panicked(panic_text(&*payload)),
        })
    })
}

/// Runs `work` on the current thread, which has fresh state and exits with its process.
pub(super) fn on_this_thread<T>(work: impl FnOnce() -> T) -> Ending<T> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(value) => Ending::Returned(value),
        Err(payload) => Ending::Panicked(panic_text(&*payload)),
    }
}

/// Encodes the message that a child sends back.
pub(super) fn encode_response<T: Serialize>(ending: Result<Ending<T>, IsolationError>) -> Vec<u8> {
    let response = match ending {
        Ok(Ending::Returned(value)) => Response::Returned(value),
        Ok(Ending::Panicked(text)) => Response::Panicked(text),
        Ok(Ending::TimedOut | Ending::Signalled { .. } | Ending::Exited(_)) => {
            unreachable!("a thread of this process neither times out nor ends a process")
        }
        Err(error) => Response::Unsent(Unsent::Thread(error.to_string())),
    };
    match postcard::to_vec(&response) {
        Ok(bytes) if bytes.len() <= FRAME_MAX => bytes,
        Ok(bytes) => encode_unsent(Unsent::TooLong(bytes.len() as u64)),
        Err(error) => encode_unsent(Unsent::Encoding(error.to_string())),
    }
}

fn encode_unsent(unsent: Unsent) -> Vec<u8> {
    postcard::to_vec(&Response::<()>::Unsent(unsent))
        .expect("encoding a short string into memory cannot fail")
}

/// Decodes the message that a child sent back.
pub(super) fn decode_response<T: DeserializeOwned>(
    bytes: &[u8],
) -> Result<Ending<T>, IsolationError> {
    match postcard::from_bytes(bytes) {
        Ok(Response::Returned(value)) => Ok(Ending::Returned(value)),
        Ok(Response::Panicked(text)) => Ok(Ending::Panicked(text)),
        Ok(Response::Unsent(Unsent::Thread(reason))) => Err(IsolationError::Thread { reason }),
        Ok(Response::Unsent(Unsent::TooLong(bytes))) => {
            Err(IsolationError::AnswerTooLong { bytes })
        }
        Ok(Response::Unsent(Unsent::Encoding(reason))) => Err(IsolationError::Encoding { reason }),
        Err(error) => Err(IsolationError::Encoding {
            reason: error.to_string(),
        }),
    }
}
