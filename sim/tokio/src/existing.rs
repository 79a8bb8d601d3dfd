//! The code behind `#[tokio::test]` under `cargo steadfast`.

use std::cell::Cell;
use std::fmt::Debug;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::process::{ExitCode, Termination};
use std::sync::Arc;
use std::task::Poll;

use steadfast_base::__private::panic_text;
use steadfast_sim::__private::ExistingTest;

use crate::runtime::Builder;
use crate::time::paused;

thread_local! {
    /// The attributes of the test whose run is on this thread.
    static OPTIONS: Cell<Option<TestOptions>> = const { Cell::new(None) };
}

/// Returns `true` in a simulated run of a `#[tokio::test]`.
pub(crate) fn is_existing_test() -> bool {
    OPTIONS.get().is_some()
}

/// Returns `true` if that test has a `current_thread` runtime.
pub(crate) fn is_current_thread() -> bool {
    (OPTIONS.get()).is_some_and(|options| !options.is_multi_thread)
}

/// The attributes of a test.
#[derive(Debug, Clone, Copy)]
pub struct TestOptions {
    /// Whether its flavor is `multi_thread`.
    pub is_multi_thread: bool,
    /// The number of its runtime's threads.
    pub worker_threads: Option<usize>,
    /// Whether its clock starts paused.
    pub start_paused: bool,
    /// The text of `#[should_panic]`, which may be empty.
    pub expected_panic: Option<&'static str>,
}

type Body<T> = fn() -> Pin<Box<dyn Future<Output = T>>>;

type Judge<T> = fn(T) -> Result<(), String>;

/// Runs a test. `judge` decides whether the output of its `body` is a success.
///
/// # Panics
///
/// Panics if the test fails.
#[track_caller]
pub fn run_test<T: 'static>(options: TestOptions, body: Body<T>, judge: Judge<T>) {
    let start = move || -> Judged { Box::pin(async move { judge(body().await) }) };
    run_judged(options, Arc::new(start));
}

type Judged = Pin<Box<dyn Future<Output = Result<(), String>>>>;

/// Implements [`run_test`] once for all tests, to keep the build short.
#[track_caller]
fn run_judged(options: TestOptions, start: Arc<dyn Fn() -> Judged + Send + Sync>) {
    assert!(
        cfg!(feature = "test-util") || !options.start_paused,
        "`start_paused` needs tokio's feature `test-util`"
    );
    let start_seed = start.clone();
    let test = ExistingTest {
        is_multi_thread: options.is_multi_thread,
        worker_threads: options.worker_threads,
        body: Box::new(move || Box::pin(on_node(options, start_seed()))),
        clock: || Box::pin(paused::drive()),
        on_tokio: Box::new(move || on_tokio(options, start())),
    };
    test.run();
}

async fn on_node(options: TestOptions, body: Judged) -> Result<(), String> {
    OPTIONS.set(Some(options));
    if options.start_paused {
        paused::pause();
    }
    let result = expecting(options.expected_panic, body).await;
    paused::end();
    result
}

fn on_tokio(options: TestOptions, body: Judged) {
    let mut builder = if options.is_multi_thread {
        Builder::new_multi_thread()
    } else {
        Builder::new_current_thread()
    };
    if let Some(threads) = options.worker_threads {
        builder.worker_threads(threads);
    }
    #[cfg(feature = "test-util")]
    builder.start_paused(options.start_paused);
    let runtime = builder
        .enable_all()
        .build()
        .expect("cannot build a runtime");
    if let Err(error) = runtime.block_on(expecting(options.expected_panic, body)) {
        panic!("{error}");
    }
}

/// Runs a body, which must panic with a text that contains `expected` if that is given.
async fn expecting(expected: Option<&str>, mut body: Judged) -> Result<(), String> {
    let Some(expected) = expected else {
        return body.await;
    };
    let panic = poll_fn(|context| {
        let poll = AssertUnwindSafe(|| body.as_mut().poll(context));
        match catch_unwind(poll) {
            Ok(polled) => polled.map(|_output| None),
            Err(payload) => Poll::Ready(Some(payload)),
        }
    });
    let payload = panic.await.ok_or("the test did not panic as expected")?;
    let text = panic_text(&*payload);
    if text.contains(expected) {
        return Ok(());
    }
    Err(format!("the panic {text:?} does not contain {expected:?}"))
}

/// The output of a test. Its own method takes precedence over that of [`AnyTestOutput`].
#[derive(Debug)]
pub struct TestOutput<T>(pub T);

impl<T: Termination, E: Debug> TestOutput<Result<T, E>> {
    /// Returns the error as the harness would print it.
    ///
    /// # Errors
    ///
    /// Fails if the test has failed.
    pub fn into_result(self) -> Result<(), String> {
        let output = self.0.map_err(|error| format!("Error: {error:?}"))?;
        AnyTestOutput::into_result(TestOutput(output))
    }
}

/// The verdict on an output that has no message.
pub trait AnyTestOutput {
    /// Converts the exit code.
    ///
    /// # Errors
    ///
    /// Fails if the test has failed.
    fn into_result(self) -> Result<(), String>;
}

impl<T: Termination> AnyTestOutput for TestOutput<T> {
    fn into_result(self) -> Result<(), String> {
        if self.0.report() == ExitCode::SUCCESS {
            return Ok(());
        }
        Err("the test has returned a failure".to_owned())
    }
}
