//! A client that exercises the correct or a broken counter, and records a history.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Counter, CounterError};
use steadfast::process::Context;
use steadfast::runtime::{BoxFuture, Entropy as _, EntropyStream, Identity as _, timeout};
use steadfast_sim::SimRuntime;
use steadfast_sim::history::{HistoryRecorder, RecordedCall, Value};

use super::fixture::{millis, pause};

/// A counter with a planted bug.
pub(crate) trait BrokenCounter: Sync {
    /// Performs an operation on the named counter, waiting at most `within`.
    fn perform<'a>(
        &self,
        coordinator: &'a Coordinator<SimRuntime>,
        name: &str,
        request: Request,
        within: Duration,
    ) -> BoxFuture<'a, Outcome>;
}

/// The counter implementation under test.
#[derive(Clone, Copy)]
pub(crate) enum CounterImpl {
    /// The library's implementation.
    Library,
    /// An implementation with a planted bug.
    Broken(&'static dyn BrokenCounter),
}

/// The result of a counter operation.
pub(crate) enum Outcome {
    Done(Value),
    Failed,
    Unknown,
}

impl Outcome {
    /// Records the result in the history. Returns the value if it is an integer.
    fn record(self, call: RecordedCall) -> Option<i64> {
        match self {
            Self::Done(Value::Int(value)) => {
                call.ok(value);
                return Some(value);
            }
            Self::Done(value) => call.ok(value),
            Self::Failed => call.failed(),
            Self::Unknown => call.unknown(),
        }
        None
    }
}

/// A counter operation.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Request {
    Load,
    Add(i64),
    Store(i64),
    Swap(i64, i64),
}

impl Request {
    /// Returns the operation name and argument to record in a history.
    fn to_history(self) -> (&'static str, Value) {
        match self {
            Self::Load => ("read", Value::Null),
            Self::Add(by) => ("add", by.into()),
            Self::Store(value) => ("write", value.into()),
            Self::Swap(old, new) => ("cas", (Value::from(old), Value::from(new)).into()),
        }
    }
}

fn outcome<T>(result: Result<T, CounterError>, to_value: impl Fn(T) -> Value) -> Outcome {
    match result {
        Ok(value) => Outcome::Done(to_value(value)),
        Err(CounterError::Unexpected { .. }) => Outcome::Done(false.into()),
        Err(CounterError::Unknown { .. }) => Outcome::Unknown,
        Err(_) => Outcome::Failed,
    }
}

impl CounterImpl {
    const fn is_library(self) -> bool {
        matches!(self, Self::Library)
    }

    /// Performs an operation on the named counter, waiting at most `within`.
    async fn perform(
        self,
        coordinator: &Coordinator<SimRuntime>,
        name: &str,
        request: Request,
        within: Duration,
    ) -> Outcome {
        if let Self::Broken(counter) = self {
            return counter.perform(coordinator, name, request, within).await;
        }
        let counter = Counter::new(coordinator, name);
        match request {
            Request::Load => outcome(counter.load(within).await, Value::from),
            Request::Add(by) => outcome(counter.add(by, within).await, Value::from),
            Request::Store(value) => outcome(counter.store(value, within).await, |_| Value::Null),
            Request::Swap(old, new) => {
                let swapped = counter.compare_and_set(old, new, within).await;
                outcome(swapped, Value::from)
            }
        }
    }
}

/// The name of the history that clients record, and of its checker.
pub(crate) const COUNTERS: &str = "counters";

/// A counter that is only incremented.
const VISITS: &str = "visits";

/// A counter that is also overwritten.
const SCORE: &str = "score";

/// A named client that records its counter operations.
struct Client<'a> {
    implementation: CounterImpl,
    coordinator: &'a Coordinator<SimRuntime>,
    recorder: HistoryRecorder,
    process: String,
}

impl Client<'_> {
    async fn perform_recorded(
        &self,
        counter: &str,
        request: Request,
        within: Duration,
    ) -> Option<i64> {
        let (op, argument) = request.to_history();
        let process = self.process.as_str();
        let call = self.recorder.invoke(process, op, Some(counter), argument);
        let pending = self
            .implementation
            .perform(self.coordinator, counter, request, within);
        pending.await.record(call)
    }
}

/// Generates the next operation. `seen` is the last score that this client observed.
fn generate(rng: &mut EntropyStream, seen: i64) -> (&'static str, Request) {
    match rng.below(10) {
        0..4 => (VISITS, Request::Add(1 + rng.below(3) as i64)),
        4 | 5 => (VISITS, Request::Load),
        6 => (SCORE, Request::Add(rng.below(9) as i64 - 4)),
        7 => (SCORE, Request::Load),
        8 => (SCORE, Request::Swap(seen, rng.below(1_000) as i64)),
        _ => (SCORE, Request::Store(rng.below(1_000) as i64)),
    }
}

/// Performs random operations until the workload is closed.
pub(crate) async fn use_counters(
    context: Context<SimRuntime>,
    name: &'static str,
    coordinator: Coordinator<SimRuntime>,
    implementation: CounterImpl,
) {
    let runtime = context.runtime();
    let mut rng = runtime.stream(name);
    let client = Client {
        implementation,
        coordinator: &coordinator,
        recorder: HistoryRecorder::of_node(runtime, COUNTERS),
        process: format!("{}/{name}", context.id().node),
    };
    let mut seen = 0;
    loop {
        pause(runtime, &mut rng, 120).await;
        let (counter, request) = generate(&mut rng, seen);
        let within = millis(&mut rng, 1_500);
        let is_cancelled = rng.below(10) == 0 && implementation.is_library();
        let cancel_after = if is_cancelled {
            // Cancel the call while it is in flight. Calls to broken counters are never
            // cancelled, because their outcome must be known.
            millis(&mut rng, 40)
        } else {
            within * 4
        };
        let pending = client.perform_recorded(counter, request, within);
        if let Ok(Some(value)) = timeout(runtime, cancel_after, pending).await
            && counter == SCORE
        {
            seen = value;
        }
    }
}

/// Returns whether both counters can be read at the end of the run. The reads are recorded
/// too.
pub(crate) async fn counters_available(
    coordinator: Coordinator<SimRuntime>,
    implementation: CounterImpl,
    within: Duration,
) -> bool {
    let runtime = coordinator.node().runtime();
    let client = Client {
        implementation,
        coordinator: &coordinator,
        recorder: HistoryRecorder::of_node(runtime, COUNTERS),
        process: format!("{}/last", runtime.node()),
    };
    for counter in [VISITS, SCORE] {
        if client
            .perform_recorded(counter, Request::Load, within)
            .await
            .is_none()
        {
            return false;
        }
    }
    true
}
