//! Microbenchmarks of the core and the simulator.
//!
//! Without `--bench`, as `cargo test --benches` runs it, criterion does each once.

use std::future::poll_fn;
use std::hint::black_box;
use std::task::Poll;
use std::time::Duration;

use criterion::{Criterion, criterion_group, criterion_main};
use steadfast::process::{FullPolicy, mailbox};
use steadfast::runtime::tokio::TokioRuntime;
use steadfast::runtime::{AnyRuntime, Clock, NodeId, Port, timeout};
use steadfast_scenarios::catalogue;
use steadfast_sim::isolation::on_fresh_thread;
use steadfast_sim::run_plan;
use steadfast_sim::trace::{Capture, MessageId, NetEvent, Recorder, TraceEvent};

/// Sends and receives one mailbox message.
fn mailboxes(criterion: &mut Criterion) {
    let (address, mut mailbox) = mailbox::<u64>(64, FullPolicy::Reject);
    criterion.bench_function("mailbox: send and receive", |bencher| {
        bencher.iter(|| {
            address.try_send(black_box(7)).expect("there is room");
            mailbox.try_receive()
        });
    });
}

/// Applies a one-second timeout to a future that waits once, on a concrete runtime and
/// through [`AnyRuntime`].
fn timers(criterion: &mut Criterion) {
    let executor = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("the executor starts");
    let runtime = {
        let _entered = executor.enter();
        TokioRuntime::builder(NodeId(1)).build()
    };
    let runtime = runtime.expect("a runtime without files can be built");
    let any = AnyRuntime::new(runtime.clone());
    criterion.bench_function("timeout: tokio", |bencher| {
        bencher.iter(|| executor.block_on(yield_with_timeout(&runtime)));
    });
    criterion.bench_function("timeout: any runtime", |bencher| {
        bencher.iter(|| executor.block_on(yield_with_timeout(&any)));
    });
}

async fn yield_with_timeout(clock: &impl Clock) {
    let mut waited = false;
    let once = poll_fn(|context| {
        if waited {
            return Poll::Ready(());
        }
        waited = true;
        context.waker().wake_by_ref();
        Poll::Pending
    });
    let limit = Duration::from_secs(1);
    timeout(clock, limit, once)
        .await
        .expect("the future finishes in time");
}

/// Adds one event to a trace digest.
fn records(criterion: &mut Criterion) {
    let mut recorder = Recorder::new(Capture::Nothing, u64::MAX);
    let mut ordinal = 0;
    criterion.bench_function("trace: record a message", |bencher| {
        bencher.iter(|| {
            ordinal += 1;
            let message = MessageId {
                from: NodeId(1),
                to: NodeId(2),
                ordinal,
            };
            let event = NetEvent::Sent {
                message,
                port: Port(7),
                len: 32,
                hash: ordinal,
            };
            let event = TraceEvent::Net(black_box(event));
            recorder.record(ordinal, Some(NodeId(1)), event).index
        });
    });
}

/// A whole run of a scenario, thread and world included: supervisors that restart
/// children, under all checks.
fn runs(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("run");
    group.sample_size(20);
    for scenario in catalogue() {
        group.bench_function(scenario.name(), |bencher| {
            let mut seed = 0;
            bencher.iter(|| {
                seed += 1;
                let run = || run_plan(&*scenario, &scenario.plan(seed), Capture::Nothing);
                on_fresh_thread(|| run().report.records).expect("a thread can be started")
            });
        });
    }
    group.finish();
}

criterion_group!(parts, mailboxes, timers, records, runs);
criterion_main!(parts);
