//! Runs a closure from a test in a single-threaded process.
//!
//! The test harness runs every test on its own thread, and a multi-threaded process cannot
//! fork safely. The calling test is therefore re-executed alone, in an *inner process* of
//! the same test executable. When the inner process reaches the same call, its main thread
//! is only waiting, so it can fork the calling thread. The closure runs in that fork, and
//! its result is sent to the outer process. The inner process then waits, and continues to its next
//! call when the outer one does. Calls are matched by the digest of their input, not by their order,
//! so a loop over a hash map runs each of its cases, although the two processes iterate differently.
//!
//! This is correct only if the test behaves the same on every execution. A test that
//! generates random cases, as proptest does, reaches a different call in another process.
//! Its closures run in the calling process instead, which is the only option.

use std::any::type_name;
use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io::{self, PipeReader, Write as _};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::{self, Child, Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, thread};

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_128;

use super::child::{ForkError, end_with_parent, fork_beside_waiting_main};
use super::isolate::{
    Ending, IsolationError, decode_response, encode_response, is_single_threaded, on_this_thread,
};
use super::output::Output;
use super::threads;
use crate::run::os::{FrameError, FrameReader, read_frame, wait_readable, write_frame};

/// The environment variable that marks an inner process, and names its test.
pub(super) const INNER_CALL: &str = "STEADFAST_INNER_CALL";

/// The first byte of the message in which an inner process identifies its next call. No
/// result starts with this byte. The response is the stored result of that call, or an empty
/// message if the inner process is to execute it.
const QUERY: u8 = u8::MAX;

/// The first byte of a message with a line that the outer process prints at once. No result starts
/// with this byte, and there is no response.
const NOTICE: u8 = u8::MAX - 1;

/// The runner of proptest, as it appears in backtraces.
pub(crate) const PROPTEST: &str = "proptest::test_runner";

/// Libraries that generate random test cases, as they appear in backtraces.
const CASE_GENERATORS: [&str; 4] = [PROPTEST, "quickcheck::", "bolero", "arbtest::"];

/// The maximum time to wait for an inner process's output after its exit.
const EXIT_MAX: Duration = Duration::from_secs(5);

/// Whether this process executes a call for an inner process, or is one of that call's workers.
static IS_RELAYED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// The calls made by this thread, which runs one test. An inner process receives the results
    /// of those that another one has executed.
    static CALLS: RefCell<Vec<Call>> = const { RefCell::new(Vec::new()) };

    /// The inner process that is waiting for this thread's next call.
    static INNER: Cell<Option<Inner>> = const { Cell::new(None) };

    /// Additional environment variables for the next inner process.
    static ENVIRONMENT: Cell<&'static [(&'static str, &'static str)]> = const { Cell::new(&[]) };

    /// Whether this thread's test differs between executions, if known.
    static VARIES: Cell<Option<bool>> = const { Cell::new(None) };

    /// Whether the outer process also receives the result of this thread's last call.
    static IS_ECHO: Cell<bool> = const { Cell::new(false) };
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
        /// Its output.
        output: String,
    },
    /// The inner process reached another case of the test first, and failed in it.
    #[error("another case of the test ran first, and failed:\n{output}")]
    OtherCase {
        /// The output of the inner process.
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
/// never arrives at that digest, `work` runs on the current thread.
pub(crate) fn relay_with_digest<T, F>(input_digest: u128, work: F) -> Result<T, RelayError>
where
    T: Serialize + DeserializeOwned + Send,
    F: FnOnce(Separation) -> T,
{
    IS_ECHO.set(false);
    if is_single_threaded() {
        return Ok(work(Separation::Process));
    }
    // Calls with equal inputs may do different work, and have results of different types.
    let input_digest = input_digest ^ xxh3_128(type_name::<F>().as_bytes());
    let frame = if is_inner() {
        let mut frame = query_outer(input_digest)?;
        if frame.is_empty() {
            frame = send_result(run_in_fork(work)?)?;
        }
        IS_ECHO.set(true);
        frame
    } else if let Some(frame) = execute_inner(input_digest)? {
        frame
    } else {
        return Ok(work(Separation::Thread));
    };
    let response = decode_response(&frame)?;
    match response {
        Ending::Returned(value) => Ok(value),
        Ending::Panicked(text) => panic!("{text}"),
        Ending::TimedOut | Ending::Signalled { .. } | Ending::Exited(_) => {
            unreachable!("a result is a value or a panic message")
        }
    }
}

/// Returns `true` if the outer process prints the result of this thread's last call.
pub(crate) fn is_echo() -> bool {
    IS_ECHO.get()
}

/// Prints a line from within a relayed call to the test's stderr, which the harness does not capture.
/// Ordinary output would appear only after the call. A property test prints nothing.
pub(crate) fn notify(text: &str) {
    if is_inner() || !varies() {
        print_note(text);
    }
}

/// Like [`notify`], but also in a property test. It uses no thread-local state, which the runs of a
/// worker would inherit.
pub(crate) fn print_note(text: &str) {
    let line = format!("note: {text}\n");
    // A failed write does not fail the test.
    if IS_RELAYED.load(Ordering::Relaxed) || is_inner() {
        let frame = [&[NOTICE], line.as_bytes()].concat();
        drop(outer().and_then(|mut outer| write_frame(&mut outer, &frame)));
    } else {
        drop(io::stderr().write_all(line.as_bytes()));
    }
}

/// Returns the library that has called the test with a random case, if one has.
pub(crate) fn case_generator() -> Option<&'static str> {
    let callers = Backtrace::force_capture().to_string();
    CASE_GENERATORS
        .into_iter()
        .find(|generator| callers.contains(generator))
}

/// Declares that this thread's test generates no cases, which saves the time of a backtrace.
pub(crate) fn assume_one_case() {
    VARIES.set(Some(false));
}

/// Returns whether this thread's test is known to differ between executions.
fn varies() -> bool {
    VARIES.get().unwrap_or_else(|| {
        let varies = case_generator().is_some();
        VARIES.set(Some(varies));
        varies
    })
}

/// Returns `true` on the thread that runs the test of an inner process.
#[expect(
    clippy::disallowed_methods,
    reason = "an inner process is configured only through its environment"
)]
fn is_inner() -> bool {
    env::var(INNER_CALL).is_ok_and(|test| test_name() == Some(test))
}

/// Returns `true` in an inner process that has further threads, and so cannot fork. An attribute that
/// gives a test a timeout can have started one.
pub(crate) fn is_crowded_inner() -> bool {
    is_inner() && threads::count().is_ok_and(|count| count > 2)
}

/// Returns `true` if an inner process would run only this test. Otherwise each of its tests would
/// start another one, without limit.
pub(super) fn can_run_alone(test: &str) -> bool {
    // With a Cargo runner, doctests share one executable that ignores its arguments.
    let is_doctest = test.contains("(line ");
    let inner_test = env::var_os(INNER_CALL);
    let is_in_inner_process = inner_test.is_some() && inner_test == env::args_os().nth(1);
    !is_doctest && !is_in_inner_process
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
        IS_RELAYED.store(true, Ordering::Relaxed);
        let ending = on_this_thread(|| work(Separation::Process));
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

/// Sends a result to the outer process, and returns it when that makes its next call. Exits if there
/// is none.
fn send_result(frame: Vec<u8>) -> Result<Vec<u8>, RelayError> {
    let mut outer = outer()?;
    write_frame(&mut outer, &frame)?;
    if read_frame(&mut outer, None).is_err() {
        process::exit(0);
    }
    Ok(frame)
}

/// Returns the outer process's response to a [`QUERY`].
fn query_outer(input_digest: u128) -> Result<Vec<u8>, RelayError> {
    // If the outer process is already gone, the exchange below fails.
    end_with_parent(nix::unistd::getppid());
    let mut outer = outer()?;
    write_frame(&mut outer, &query(input_digest))?;
    match read_frame(&mut outer, None) {
        Ok(frame) => Ok(frame),
        Err(FrameError::Io(error)) => Err(error.into()),
        Err(error) => Err(io::Error::other(error).into()),
    }
}

fn query(input_digest: u128) -> Vec<u8> {
    [&[QUERY], &input_digest.to_le_bytes()[..]].concat()
}

/// Executes this thread's next call in an inner process. Returns `None` if that is impossible.
fn execute_inner(input_digest: u128) -> Result<Option<Vec<u8>>, RelayError> {
    if varies() {
        return Ok(None);
    }
    let Some(test) = test_name().filter(|test| can_run_alone(test)) else {
        return Ok(None);
    };
    let is_reusable = ENVIRONMENT.get().is_empty();
    let waiting = if is_reusable { INNER.take() } else { None };
    let mut inner = match waiting {
        Some(inner) => inner,
        None => Inner::spawn(&test)?,
    };
    let response = CALLS.with_borrow_mut(|calls| {
        let position = calls.len();
        calls.push(Call {
            input_digest,
            response: None,
        });
        let response = inner.execute_last(calls)?;
        calls[position].response.clone_from(&response);
        Ok::<_, RelayError>(response)
    })?;
    if response.is_some() {
        relay_output(&inner.output.take_text());
        if is_reusable {
            INNER.set(Some(inner));
        }
    }
    Ok(response)
}

/// A call that an inner process has executed.
struct Executed {
    query: Vec<u8>,
    result: Vec<u8>,
}

/// An inner process. Dropping it kills the process.
struct Inner {
    process: Child,
    socket: UnixStream,
    printed: PipeReader,
    output: Output,
    /// The positions of the outer process's calls that it has reached.
    reached: BTreeSet<usize>,
    /// The calls that it has executed before the outer process made them.
    ahead: Vec<Executed>,
    /// Whether it has sent a result, and is waiting for the signal to continue.
    is_paused: bool,
}

impl Inner {
    fn spawn(test: &str) -> io::Result<Self> {
        let (socket, inner_socket) = UnixStream::pair()?;
        let (printed, output) = io::pipe()?;
        let process = Command::new(env::current_exe()?)
            .args([test, "--exact", "--include-ignored"])
            .args(["--test-threads=1", "--nocapture"])
            .envs(ENVIRONMENT.get().iter().copied())
            .env(INNER_CALL, test)
            .stdin(OwnedFd::from(inner_socket))
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()?;
        Ok(Self {
            process,
            socket,
            printed,
            output: Output::new(test),
            reached: BTreeSet::new(),
            ahead: Vec::new(),
            is_paused: false,
        })
    }

    /// Returns the result of the last of `calls`, or `None` if the process does not reach that call.
    fn execute_last(&mut self, calls: &[Call]) -> Result<Option<Vec<u8>>, RelayError> {
        let last = calls.len() - 1;
        let wanted = query(calls[last].input_digest);
        if let Some(index) = self.ahead.iter().position(|call| call.query == wanted) {
            self.reached.insert(last);
            return Ok(Some(self.ahead.remove(index).result));
        }
        while let Some(received) = self.receive()? {
            let position = (0..calls.len()).find(|position| {
                query(calls[*position].input_digest) == received && !self.reached.contains(position)
            });
            self.reached.extend(position);
            let stored = position.and_then(|position| calls[position].response.as_deref());
            write_frame(&mut self.socket, stored.unwrap_or_default())?;
            if stored.is_some() {
                continue;
            }
            let Some(result) = self.receive()? else {
                break;
            };
            self.is_paused = true;
            if position == Some(last) {
                self.output.drain(&mut self.printed, Duration::ZERO)?;
                return Ok(Some(result));
            }
            self.ahead.push(Executed {
                query: received,
                result,
            });
        }
        let status = self.process.wait()?;
        // A case that failed there is run here later, unless an equal call has taken its place.
        let is_left = |failed: &Executed| {
            let mut earlier = calls[..last].iter();
            earlier.all(|call| query(call.input_digest) != failed.query)
        };
        if status.success() || self.ahead.last().is_some_and(is_left) {
            VARIES.set(Some(true));
            return Ok(None);
        }
        self.output.drain(&mut self.printed, EXIT_MAX)?;
        let output = self.output.take_text();
        if self.ahead.is_empty() {
            Err(RelayError::Ended { status, output })
        } else {
            Err(RelayError::OtherCase { output })
        }
    }

    /// Waits for the next message, while reading the output so that its pipe does not fill up. Returns
    /// `None` if the process exits.
    fn receive(&mut self) -> Result<Option<Vec<u8>>, RelayError> {
        if self.is_paused {
            self.is_paused = false;
            write_frame(&mut self.socket, &[])?;
        }
        let mut reader = FrameReader::default();
        let mut prints = true;
        loop {
            let ready = if prints {
                wait_readable(&[self.socket.as_fd(), self.printed.as_fd()], None)?
            } else {
                wait_readable(&[self.socket.as_fd()], None)?
            };
            if ready.get(1) == Some(&true) {
                prints = self.output.read_from(&mut self.printed)?;
            }
            if ready[0] {
                match reader.read(&mut self.socket) {
                    Ok(Some(frame)) if frame.first() == Some(&NOTICE) => {
                        drop(io::stderr().write_all(&frame[1..]));
                    }
                    Ok(Some(frame)) => return Ok(Some(frame)),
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
}

impl Drop for Inner {
    fn drop(&mut self) {
        // If this fails, the process exits when its socket closes.
        drop(self.process.kill().and_then(|()| self.process.wait()));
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
