//! A client that exercises counters.

use std::time::Duration;

use steadfast::coordination::Coordinator;
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, Identity as _, timeout};
use steadfast_sim::SimRuntime;
use steadfast_sim::history::{HistoryRecorder, RecordedCall, Value};

use super::counter::{Ask, CounterImpl, Told};
use super::crdt_replicas::Copies;
use super::fenced_resources::FencedResources;
use super::lock_client::millis;

/// The name of the history that clients record, and of its checker.
pub(crate) const COUNTERS: &str = "counters";

/// A counter that is only incremented.
const VISITS: &str = "visits";

/// A counter that is also overwritten.
const SCORE: &str = "score";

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
        if implementation == CounterImpl::Library {
            runtime.shared_state::<Copies>().turn(runtime, &mut draw);
        }
        let (counter, ask) = drawn(&mut draw, seen);
        let within = millis(&mut draw, 1_500);
        let dropped = draw.below(10) == 0 && implementation == CounterImpl::Library;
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
