//! A client that uses a counter correctly or with a planted bug, and records a history.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Counter, CounterError};
use steadfast::process::Context;
use steadfast::runtime::{Entropy as _, EntropyStream, Identity as _, timeout};
use steadfast_sim::Simulated as _;
use steadfast_sim::history::{HistoryRecorder, Value};

use super::fixture::{millis, pause};

/// A bug planted in the increments of a counter.
#[derive(Clone, Copy)]
pub(crate) enum CounterBug {
    /// Uses a non-atomic read-modify-write.
    NonAtomic,
    /// Retries an indeterminate increment.
    Retries,
}

impl CounterBug {
    async fn add(self, counter: &Counter, by: i64, within: Duration) -> Result<i64, CounterError> {
        match self {
            Self::NonAtomic => {
                let sum = counter.load(within).await? + by;
                counter.store(sum, within).await.map(|_| sum)
            }
            // The timeout of the first attempt is close to the typical latency.
            Self::Retries => match counter.add(by, within / 100).await {
                Err(CounterError::Unknown { .. }) => counter.add(by, within).await,
                result => result,
            },
        }
    }
}

/// The counter implementation under test.
#[derive(Clone, Copy)]
pub(crate) enum CounterImpl {
    /// The library's implementation.
    Library,
    /// An implementation with a planted bug.
    Broken(CounterBug),
}

/// A counter operation.
#[derive(Debug, Clone, Copy)]
enum Request {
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

/// The name of the history that clients record, and of its checker.
pub(crate) const COUNTERS: &str = "counters";

/// A counter that is only incremented.
const VISITS: &str = "visits";

/// A counter that is also overwritten.
const SCORE: &str = "score";

/// A named client that records its counter operations.
struct Client<'a> {
    implementation: CounterImpl,
    coordinator: &'a Coordinator,
    recorder: HistoryRecorder,
    process: String,
}

impl<'a> Client<'a> {
    fn new(implementation: CounterImpl, coordinator: &'a Coordinator, name: &str) -> Self {
        let runtime = coordinator.node().simulator();
        Self {
            implementation,
            coordinator,
            recorder: HistoryRecorder::of_node(runtime, COUNTERS),
            process: format!("{}/{name}", runtime.node()),
        }
    }

    /// Performs and records an operation. Returns its result if that is an integer.
    async fn perform(&self, name: &str, request: Request, within: Duration) -> Option<i64> {
        let (op, argument) = request.to_history();
        let call = self
            .recorder
            .invoke(self.process.as_str(), op, Some(name), argument);
        let counter = Counter::new(self.coordinator, name);
        let result = match (request, self.implementation) {
            (Request::Load, _) => counter.load(within).await.map(Value::from),
            (Request::Add(by), CounterImpl::Library) => {
                counter.add(by, within).await.map(Value::from)
            }
            (Request::Add(by), CounterImpl::Broken(bug)) => {
                bug.add(&counter, by, within).await.map(Value::from)
            }
            (Request::Store(value), _) => counter.store(value, within).await.map(|_| Value::Null),
            (Request::Swap(old, new), _) => counter
                .compare_and_set(old, new, within)
                .await
                .map(Value::from),
        };
        match result {
            Ok(Value::Int(value)) => {
                call.ok(value);
                return Some(value);
            }
            Ok(value) => call.ok(value),
            Err(CounterError::Unexpected { .. }) => call.ok(false),
            Err(CounterError::Unknown { .. }) => call.unknown(),
            Err(_) => call.failed(),
        }
        None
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
    context: Context,
    name: &'static str,
    coordinator: Coordinator,
    implementation: CounterImpl,
) {
    let runtime = context.simulator();
    let mut rng = runtime.stream(name);
    let client = Client::new(implementation, &coordinator, name);
    let mut seen = 0;
    loop {
        pause(runtime, &mut rng, 120).await;
        let (counter, request) = generate(&mut rng, seen);
        let within = millis(&mut rng, 1_500);
        let is_cancelled = rng.below(10) == 0 && matches!(implementation, CounterImpl::Library);
        let cancel_after = if is_cancelled {
            // Cancel the call while it is in flight. Calls to broken counters are never
            // cancelled, because their outcome must be known.
            millis(&mut rng, 40)
        } else {
            within * 4
        };
        let pending = client.perform(counter, request, within);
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
    coordinator: Coordinator,
    implementation: CounterImpl,
    within: Duration,
) -> bool {
    let client = Client::new(implementation, &coordinator, "last");
    for counter in [VISITS, SCORE] {
        if client
            .perform(counter, Request::Load, within)
            .await
            .is_none()
        {
            return false;
        }
    }
    true
}
