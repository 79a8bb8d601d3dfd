//! Runs a closure from a test in a single-threaded process.
//!
//! The test harness runs every test on its own thread, and a multi-threaded process cannot
//! fork safely. The calling test is therefore re-executed alone, in an *inner process* of
//! the same test executable. When the inner process reaches the same call, its main thread
//! is only waiting, so it can fork the calling thread. The closure runs in that fork, and
//! its result is sent to the outer process. The test's earlier calls are not run again: the
//! outer process supplies their results.
//!
//! This is correct only if the test behaves the same on every execution. A test that
//! generates random cases, as proptest does, reaches a different call in another process.
//! Its closures run in the calling process instead, which is the only option.

use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::{self, PipeReader, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{self, Command, ExitStatus};
use std::time::Duration;
use std::{env, thread};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::child::{ForkError, end_with_parent, fork_beside_waiting_main};
use super::isolate::{
    Ending, IsolationError, decode_response, encode_response, is_single_threaded,
};
use crate::isolation::Stopwatch;
use crate::run::os::{FrameError, FrameReader, read_frame, wait_readable, write_frame};
use crate::run::panic::payload_text;

/// The environment variable that marks an inner process. Its value is the number of the
/// call to execute.
const INNER_CALL: &str = "STEADFAST_INNER_CALL";

/// The first byte of the message in which an inner process identifies its next call. No
/// result starts with this byte. The response is the stored result of that call, or an
/// empty message if the inner process is to execute it.
const QUERY: u8 = u8::MAX;

/// Libraries that generate random test cases, as they appear in backtraces.
const CASE_GENERATORS: [&str; 4] = ["proptest::", "quickcheck::", "bolero", "arbtest::"];

/// The maximum number of bytes kept of an inner process's output.
const OUTPUT_MAX: usize = 64 * 1024;

/// The maximum time to wait for an inner process's output after its result.
const EXIT_MAX: Duration = Duration::from_secs(5);

thread_local! {
    /// The calls made by this thread, which runs one test. The inner process of the next
    /// call repeats them.
    static CALLS: RefCell<Vec<Call>> = const { RefCell::new(Vec::new()) };

    /// Additional environment variables for the next inner process.
    static ENVIRONMENT: Cell<&'static [(&'static str, &'static str)]> = const { Cell::new(&[]) };

    /// Whether this thread's test differs between executions, if known.
    static VARIES: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Environment variables with values that differ from those of most machines. Code that
/// behaves differently under them depends on its environment.
pub const OTHER_ENVIRONMENT: &[(&str, &str)] = &[
    ("HOME", "/nonexistent"),
    ("HOSTNAME", "elsewhere"),
    ("LANG", "tr_TR.UTF-8"),
    ("TZ", "Asia/Kathmandu"),
    ("USER", "somebody"),
];

/// Runs `call` such that the inner processes of [`relay`] get these environment variables.
pub(crate) fn with_environment<T>(
    variables: &'static [(&'static str, &'static str)],
    call: impl FnOnce() -> T,
) -> T {
    let before = ENVIRONMENT.replace(variables);
    let response = call();
    ENVIRONMENT.set(before);
    response
}

/// One relayed call of a test.
struct Call {
    /// The digest of the call's input.
    input_digest: u128,
    /// The result from an inner process, if there was one.
    response: Option<Vec<u8>>,
}

/// The isolation mode of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Separation {
    /// A forked process. The caller is single-threaded.
    Process,
    /// A fresh thread, used when no single-threaded process is available.
    Thread,
}

/// An error from running a closure in an inner process.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RelayError {
    /// An I/O error occurred. A retry may succeed.
    #[error("the inner process of a test could not be run: {0}")]
    Io(#[from] io::Error),
    /// The inner process could not fork. See [`ForkError`].
    #[error(transparent)]
    Fork(#[from] ForkError),
    /// The inner process exited without sending a result. A retry fails the same way.
    #[error(
        "the inner process of the test exited without a result ({status}); its output:\n{output}"
    )]
    Ended {
        /// The exit status.
        status: ExitStatus,
        /// The end of its output.
        output: String,
    },
    /// The result could not be sent or decoded. Retrying cannot succeed.
    #[error(transparent)]
    Answer(#[from] IsolationError),
}

/// Runs `work` in a single-threaded process if possible, and otherwise on the current
/// thread. `work` is passed the isolation mode that is available to it.
///
/// In a test, the code before this call executes again in another process, and must arrive
/// at the same `work`.
///
/// # Errors
///
/// Returns a [`RelayError`] if the inner process cannot be run or does not return a result.
///
/// # Panics
///
/// Panics with the same message if `work` panics.
pub fn relay<T, F>(work: F) -> Result<T, RelayError>
where
    T: Serialize + DeserializeOwned + Send,
    F: FnOnce(Separation) -> T,
{
    relay_with_digest(0, work)
}

/// Like [`relay`], for `work` whose input has the digest `input_digest`. If the re-executed test
/// arrives at a different digest, `work` runs on the current thread.
pub(crate) fn relay_with_digest<T, F>(input_digest: u128, work: F) -> Result<T, RelayError>
where
    T: Serialize + DeserializeOwned + Send,
    F: FnOnce(Separation) -> T,
{
    if is_single_threaded() {
        return Ok(work(Separation::Process));
    }
    let wanted = inner_call();
    if wanted.is_none() && varies() {
        return Ok(work(Separation::Thread));
    }
    let call = CALLS.with_borrow_mut(|calls| {
        let response = None;
        calls.push(Call {
            input_digest,
            response,
        });
        calls.len()
    });
    let frame = match wanted {
        Some(wanted) => match query_outer(input_digest)? {
            Some(frame) => frame,
            None if call < wanted => run_in_fork(work)?,
            None => match send_result_and_exit(&run_in_fork(work)?)? {},
        },
        None => {
            let inner = test_name().map(|test| execute_inner(&test, call));
            match inner.transpose()?.unwrap_or(InnerOutcome::UnknownTest) {
                InnerOutcome::Completed(frame) => frame,
                InnerOutcome::UnknownTest => return Ok(work(Separation::Thread)),
                InnerOutcome::DifferentCall => {
                    VARIES.set(Some(true));
                    return Ok(work(Separation::Thread));
                }
            }
        }
    };
    let response = decode_response(&frame)?;
    CALLS.with_borrow_mut(|calls| calls[call - 1].response = Some(frame));
    match response {
        Ending::Returned(value) => Ok(value),
        Ending::Panicked(text) => panic!("{text}"),
        Ending::TimedOut | Ending::Signalled { .. } | Ending::Exited(_) => {
            unreachable!("a result is a value or a panic message")
        }
    }
}

/// Returns whether this thread's test is known to differ between executions. Case
/// generators are detected in the backtrace.
fn varies() -> bool {
    VARIES.get().unwrap_or_else(|| {
        let callers = Backtrace::force_capture().to_string();
        let varies = CASE_GENERATORS
            .iter()
            .any(|generator| callers.contains(generator));
        VARIES.set(Some(varies));
        varies
    })
}

#[expect(
    clippy::disallowed_methods,
    reason = "an inner process is configured only through its environment"
)]
fn inner_call() -> Option<usize> {
    env::var(INNER_CALL).ok()?.parse().ok()
}

/// Returns the name of the test that the calling thread runs.
pub(crate) fn test_name() -> Option<String> {
    let thread = thread::current();
    let name = thread.name()?;
    (name != "main").then(|| name.to_owned())
}

/// Runs `work` in a fork of the inner process and returns its encoded result.
fn run_in_fork<T, F>(work: F) -> Result<Vec<u8>, RelayError>
where
    T: Serialize + Send,
    F: FnOnce(Separation) -> T,
{
    let (mut reader, mut writer) = io::pipe()?;
    let child = fork_beside_waiting_main(move || {
        let ending = match catch_unwind(AssertUnwindSafe(|| work(Separation::Process))) {
            Ok(value) => Ending::Returned(value),
            Err(payload) => Ending::Panicked(payload_text(&*payload)),
        };
        // If the write fails, the parent sees this child exit without a result.
        drop(write_frame(&mut writer, &encode_response(Ok(ending))));
    })?;
    let frame = read_frame(&mut reader, None);
    let ended = child.wait().map_err(io::Error::from)?;
    match frame {
        Ok(frame) => Ok(frame),
        Err(FrameError::Io(error)) => Err(error.into()),
        Err(FrameError::Closed | FrameError::TimedOut | FrameError::TooLong { .. }) => {
            Err(io::Error::other(format!("the fork of a test ended early: {ended:?}")).into())
        }
    }
}

/// Returns the inner process's socket to the outer process, which is its standard input.
fn outer() -> io::Result<UnixStream> {
    Ok(io::stdin().as_fd().try_clone_to_owned()?.into())
}

/// Sends the result to the outer process and exits the inner one.
fn send_result_and_exit(frame: &[u8]) -> Result<Infallible, RelayError> {
    write_frame(&mut outer()?, frame)?;
    process::exit(0)
}

/// Requests the outer process's result for the same call. Returns `None` if the inner
/// process must execute the call itself.
fn query_outer(input_digest: u128) -> Result<Option<Vec<u8>>, RelayError> {
    // If the outer process is already gone, the exchange below fails.
    end_with_parent(nix::unistd::getppid());
    let mut outer = outer()?;
    write_frame(&mut outer, &query(input_digest))?;
    match read_frame(&mut outer, None) {
        Ok(frame) => Ok((!frame.is_empty()).then_some(frame)),
        Err(FrameError::Io(error)) => Err(error.into()),
        Err(error) => Err(io::Error::other(error).into()),
    }
}

fn query(input_digest: u128) -> Vec<u8> {
    [&[QUERY], &input_digest.to_le_bytes()[..]].concat()
}

/// The outcome of an inner process.
enum InnerOutcome {
    /// The result of the call.
    Completed(Vec<u8>),
    /// The executable has no test of that name and did nothing.
    UnknownTest,
    /// The re-executed test reached a different call.
    DifferentCall,
}

/// Re-executes the test in an inner process.
fn execute_inner(test: &str, call: usize) -> Result<InnerOutcome, RelayError> {
    let (mut responses, inner_socket) = UnixStream::pair()?;
    let (mut printed, output) = io::pipe()?;
    let mut inner = Command::new(env::current_exe()?)
        .args([test, "--exact", "--include-ignored"])
        .args(["--test-threads=1", "--nocapture"])
        .envs(ENVIRONMENT.get().iter().copied())
        .env(INNER_CALL, call.to_string())
        .stdin(OwnedFd::from(inner_socket))
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()?;
    let mut tail = Tail::default();
    let frame = await_response(&mut responses, &mut printed, &mut tail);
    if !matches!(frame, Ok(Some(InnerOutcome::Completed(_)) | None)) {
        inner.kill()?;
    }
    let status = inner.wait()?;
    tail.drain(&mut printed)?;
    let text = tail.into_text(test);
    match frame? {
        Some(InnerOutcome::Completed(frame)) => {
            relay_output(&text);
            Ok(InnerOutcome::Completed(frame))
        }
        Some(other) => Ok(other),
        None if status.success() => Ok(InnerOutcome::UnknownTest),
        None => Err(RelayError::Ended {
            status,
            output: text,
        }),
    }
}

/// Waits for the inner process's result, while draining its output so that neither pipe
/// fills up, and supplying the results of earlier calls. Returns `None` if it exits without
/// a result.
fn await_response(
    responses: &mut UnixStream,
    printed: &mut PipeReader,
    tail: &mut Tail,
) -> Result<Option<InnerOutcome>, RelayError> {
    let mut reader = FrameReader::default();
    let mut prints = true;
    let mut next = 0;
    loop {
        let ready = if prints {
            wait_readable(&[responses.as_fd(), printed.as_fd()], None)?
        } else {
            wait_readable(&[responses.as_fd()], None)?
        };
        if ready.get(1) == Some(&true) {
            prints = tail.take_from(printed)?;
        }
        if ready[0] {
            match reader.read(responses) {
                Ok(Some(frame)) if frame.first() == Some(&QUERY) => {
                    let is_same = CALLS.with_borrow(|calls| {
                        let same = calls.get(next);
                        let Some(call) = same.filter(|call| query(call.input_digest) == frame)
                        else {
                            return Ok(false);
                        };
                        write_frame(responses, call.response.as_deref().unwrap_or_default())?;
                        Ok::<_, io::Error>(true)
                    })?;
                    if !is_same {
                        return Ok(Some(InnerOutcome::DifferentCall));
                    }
                    next += 1;
                }
                Ok(Some(frame)) => return Ok(Some(InnerOutcome::Completed(frame))),
                Ok(None) => {}
                Err(FrameError::Closed) => return Ok(None),
                Err(FrameError::TooLong { bytes }) => {
                    return Err(IsolationError::AnswerTooLong { bytes }.into());
                }
                Err(FrameError::Io(error)) => return Err(error.into()),
                Err(FrameError::TimedOut) => unreachable!("this read has no timeout"),
            }
        }
    }
}

/// Prints the inner process's output, so that the harness shows it with the test.
#[expect(
    clippy::print_stdout,
    reason = "the output of a test belongs where the harness captures it"
)]
fn relay_output(text: &str) {
    if !text.is_empty() {
        print!("{text}");
    }
}

/// The last bytes of a process's output.
#[derive(Debug, Default)]
struct Tail(VecDeque<u8>);

impl Tail {
    /// Performs one read and returns whether there may be more.
    fn take_from(&mut self, pipe: &mut PipeReader) -> io::Result<bool> {
        let mut buffer = [0; 4_096];
        let count = match pipe.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(true),
            count => count?,
        };
        self.0.extend(&buffer[..count]);
        let excess = self.0.len().saturating_sub(OUTPUT_MAX);
        self.0.drain(..excess);
        Ok(count > 0)
    }

    /// Reads until EOF, for at most `EXIT_MAX`.
    fn drain(&mut self, pipe: &mut PipeReader) -> io::Result<()> {
        let since = Stopwatch::start();
        while wait_readable(&[pipe.as_fd()], Some(since.left(EXIT_MAX)))?[0] {
            if !self.take_from(pipe)? {
                break;
            }
        }
        Ok(())
    }

    /// Returns the output without the preamble of the inner process's harness.
    fn into_text(self, test: &str) -> String {
        let bytes: Vec<u8> = self.0.into();
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let preamble = format!("\nrunning 1 test\ntest {test} ... ");
        match text.strip_prefix(&preamble) {
            Some(rest) => rest.to_owned(),
            None => text,
        }
    }
}
