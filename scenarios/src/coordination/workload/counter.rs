//! A client that exercises the correct or a broken counter, and records a history.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Counter, CounterError};
use steadfast::process::Context;
use steadfast::runtime::{
    BoxFuture, Clock as _, Entropy as _, EntropyStream, Identity as _, timeout,
};
use steadfast_sim::SimRuntime;
use steadfast_sim::history::{HistoryRecorder, RecordedCall, Value};

use super::crdt_replicas::Copies;
use super::fenced_resources::FencedResources;
use super::fixture::millis;

/// A counter with a planted bug.
pub(crate) trait BrokenCounter: Sync {
    /// Performs an operation on the named counter, waiting at most `within`.
    fn ask<'a>(
        &self,
        coordinator: &'a Coordinator<SimRuntime>,
        name: &str,
        ask: Ask,
        within: Duration,
    ) -> BoxFuture<'a, Told>;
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
pub(crate) enum Told {
    Done(Value),
    Failed,
    Unknown,
}

impl Told {
    /// Records the result in the history. Returns the value if it is an integer.
    fn end(self, call: RecordedCall) -> Option<i64> {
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
pub(crate) enum Ask {
    Load,
    Add(i64),
    Store(i64),
    Swap(i64, i64),
}

impl Ask {
    /// Returns the operation name and argument to record in a history.
    fn written(self) -> (&'static str, Value) {
        match self {
            Self::Load => ("read", Value::Null),
            Self::Add(by) => ("add", by.into()),
            Self::Store(value) => ("write", value.into()),
            Self::Swap(old, new) => ("cas", (Value::from(old), Value::from(new)).into()),
        }
    }
}

fn told<T>(answer: Result<T, CounterError>, says: impl Fn(T) -> Value) -> Told {
    match answer {
        Ok(value) => Told::Done(says(value)),
        Err(CounterError::Unexpected { .. }) => Told::Done(false.into()),
        Err(CounterError::Unknown { .. }) => Told::Unknown,
        Err(_) => Told::Failed,
    }
}

impl CounterImpl {
    const fn is_library(self) -> bool {
        matches!(self, Self::Library)
    }

    /// Performs an operation on the named counter, waiting at most `within`.
    async fn ask(
        self,
        coordinator: &Coordinator<SimRuntime>,
        name: &str,
        ask: Ask,
        within: Duration,
    ) -> Told {
        if let Self::Broken(counter) = self {
            return counter.ask(coordinator, name, ask, within).await;
        }
        let counter = Counter::new(coordinator, name);
        match ask {
            Ask::Load => told(counter.load(within).await, Value::from),
            Ask::Add(by) => told(counter.add(by, within).await, Value::from),
            Ask::Store(value) => told(counter.store(value, within).await, |_| Value::Null),
            Ask::Swap(old, new) => {
                let swapped = counter.compare_and_set(old, new, within).await;
                told(swapped, Value::from)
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
    async fn asks(&self, counter: &str, ask: Ask, within: Duration) -> Option<i64> {
        let (op, argument) = ask.written();
        let process = self.process.as_str();
        let call = self.recorder.invoke(process, op, Some(counter), argument);
        let told = self
            .implementation
            .ask(self.coordinator, counter, ask, within);
        told.await.end(call)
    }
}

/// Generates the next operation. `seen` is the last score that this client observed.
fn drawn(draw: &mut EntropyStream, seen: i64) -> (&'static str, Ask) {
    match draw.below(10) {
        0..4 => (VISITS, Ask::Add(1 + draw.below(3) as i64)),
        4 | 5 => (VISITS, Ask::Load),
        6 => (SCORE, Ask::Add(draw.below(9) as i64 - 4)),
        7 => (SCORE, Ask::Load),
        8 => (SCORE, Ask::Swap(seen, draw.below(1_000) as i64)),
        _ => (SCORE, Ask::Store(draw.below(1_000) as i64)),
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
    let mut draw = runtime.stream(name);
    let client = Client {
        implementation,
        coordinator: &coordinator,
        recorder: HistoryRecorder::of_node(runtime, COUNTERS),
        process: format!("{}/{name}", context.id().node),
    };
    let guards = runtime.shared_state::<FencedResources>();
    let mut seen = 0;
    while !guards.is_closing() {
        runtime.sleep(millis(&mut draw, 120)).await;
        if implementation.is_library() {
            runtime.shared_state::<Copies>().turn(runtime, &mut draw);
        }
        let (counter, ask) = drawn(&mut draw, seen);
        let within = millis(&mut draw, 1_500);
        let dropped = draw.below(10) == 0 && implementation.is_library();
        let patience = if dropped {
            // Cancel the call while it is in flight. Calls to broken counters are never
            // cancelled, because their outcome must be known.
            millis(&mut draw, 40)
        } else {
            within * 4
        };
        let asking = client.asks(counter, ask, within);
        if let Ok(Some(value)) = timeout(runtime, patience, asking).await
            && counter == SCORE
        {
            seen = value;
        }
    }
    std::future::pending::<()>().await;
}

/// Returns whether both counters can be read at the end of the run. The reads are recorded
/// too.
pub(crate) async fn all_can_be_read(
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
        if client.asks(counter, Ask::Load, within).await.is_none() {
            return false;
        }
    }
    true
}
