//! Unsupervised processes. These cases also test the bench.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use steadfast::process::{Context, ExitReason, FullPolicy, ProcessSpec, Signal, mailbox};

use crate::conformance::harness::{Bench, Command, OnStop, cases};

cases! {
    monitor_delivers_one_down_signal_with_the_reason,
    cancelled_monitor_delivers_no_signal,
    monitor_of_a_dead_process_fires_immediately,
    panic_before_first_poll_exits_only_that_process,
    duplicate_exit_requests_are_coalesced,
    time_advances_only_when_all_tasks_are_idle,
}

/// Starts a scripted child without a supervisor.
fn scripted(bench: &Bench, name: &'static str) -> steadfast::process::ProcessId {
    let control = bench.control().clone();
    let body = |context| control.run_child(name.into(), OnStop::Untrapped, context);
    let process = bench.node().start(ProcessSpec::new(name), body);
    process.unwrap()
}

/// The signals that a watcher has received.
type Received = Arc<Mutex<Vec<Signal>>>;

async fn collect(context: Context, received: Received) -> ExitReason {
    loop {
        let signal = context.signal().await;
        received.lock().unwrap().push(signal);
    }
}

/// Starts a process that does `first` and then collects signals forever.
fn watcher(bench: &Bench, first: impl FnOnce(&Context) + Send + 'static) -> Received {
    let received = Received::default();
    let collected = received.clone();
    let body = |context: Context| async move {
        first(&context);
        collect(context, collected).await
    };
    bench
        .node()
        .start(ProcessSpec::new("watcher"), body)
        .unwrap();
    received
}

fn downs(received: &Received) -> Vec<ExitReason> {
    let signals = received.lock().unwrap();
    let reasons = signals.iter().filter_map(|signal| match signal {
        Signal::Down { reason, .. } => Some(reason.clone()),
        Signal::Exit { .. } | Signal::ChildExited { .. } => None,
    });
    reasons.collect()
}

async fn monitor_delivers_one_down_signal_with_the_reason(bench: Bench) {
    let target = scripted(&bench, "target");
    let received = watcher(&bench, move |context| {
        context.monitor(target);
    });
    bench.settle().await;
    bench.command("target", Command::Panic("boom"));
    let reason = bench.exit_of(target).await;
    assert_eq!(reason, ExitReason::Panic("boom".into()));
    bench.settle().await;
    assert_eq!(downs(&received), [reason]);
}

async fn cancelled_monitor_delivers_no_signal(bench: Bench) {
    let target = scripted(&bench, "target");
    let received = watcher(&bench, move |context| {
        let kept = context.monitor(target);
        context.demonitor(kept);
    });
    bench.settle().await;
    bench.command("target", Command::Exit(ExitReason::Normal));
    bench.exit_of(target).await;
    bench.settle().await;
    assert_eq!(downs(&received), []);
}

async fn monitor_of_a_dead_process_fires_immediately(bench: Bench) {
    let target = scripted(&bench, "target");
    bench.command("target", Command::Exit(ExitReason::Normal));
    bench.exit_of(target).await;
    let received = watcher(&bench, move |context| {
        context.monitor(target);
    });
    bench.settle().await;
    assert_eq!(downs(&received), [ExitReason::NoProcess]);
}

async fn panic_before_first_poll_exits_only_that_process(bench: Bench) {
    /// Panics when it is called rather than when it is run.
    fn body(_: Context) -> std::future::Pending<()> {
        panic!("no body")
    }
    let panicked = ExitReason::Panic("no body".into());
    let root = bench.node().start(ProcessSpec::new("root"), body).unwrap();
    assert_eq!(bench.exit_of(root).await, panicked);

    let parent_signals = Received::default();
    let signals = parent_signals.clone();
    let parent = |context: Context| async move {
        let child = context
            .spawn_child(ProcessSpec::new("child"), body)
            .unwrap();
        let signal = context.signal().await;
        signals.lock().unwrap().push(signal);
        ExitReason::failed(child.to_string())
    };
    let parent = bench
        .node()
        .start(ProcessSpec::new("parent"), parent)
        .unwrap();
    let ended = bench.exit_of(parent).await;
    assert!(matches!(ended, ExitReason::Error(_)), "{ended}");
    let signals = parent_signals.lock().unwrap().clone();
    let [Signal::ChildExited { reason, .. }] = &signals[..] else {
        panic!("{signals:?}");
    };
    assert_eq!(*reason, panicked);
    assert_eq!(bench.node().process_count(), 0);
}

async fn duplicate_exit_requests_are_coalesced(bench: Bench) {
    let received = Received::default();
    let collected = received.clone();
    let (gate, mut gate_receiver) = mailbox(1, FullPolicy::Reject);
    let busy = |context: Context| async move {
        gate_receiver.receive().await;
        collect(context, collected).await
    };
    let spec = ProcessSpec::new("busy").trap_exit(true);
    let busy = bench.node().start(spec, busy).unwrap();
    let (first, second) = (ExitReason::SHUTDOWN, ExitReason::failed("again"));
    for reason in [&first, &second, &first, &second, &first] {
        bench.node().exit(busy, reason);
    }
    gate.try_send(()).unwrap();
    bench.settle().await;
    let request = |reason: &ExitReason| Signal::Exit {
        from: None,
        reason: reason.clone(),
        linked: false,
    };
    let waited = received.lock().unwrap().clone();
    assert_eq!(waited, [request(&first), request(&second)]);
    // An exit request that was already received does not mask the next one.
    bench.node().exit(busy, &first);
    bench.settle().await;
    let last = received.lock().unwrap().last().cloned();
    assert_eq!(last, Some(request(&first)));
    assert_eq!(received.lock().unwrap().len(), 3);
    bench.node().kill(busy);
    bench.exit_of(busy).await;
}

async fn time_advances_only_when_all_tasks_are_idle(bench: Bench) {
    let started_at = bench.now();
    let target = scripted(&bench, "target");
    bench.settle().await;
    bench.sleep(Duration::from_secs(60)).await;
    bench.command("target", Command::Exit(ExitReason::failed("late")));
    bench.exit_of(target).await;
    let ended = bench.exit_time(target).unwrap();
    let minute = Duration::from_secs(60) + Duration::from_millis(10);
    let error = ended.since(started_at + minute);
    assert!(
        ended >= started_at + minute && error < Duration::from_millis(1),
        "{error:?}"
    );
}
