//! Unsupervised processes. These cases also test the bench.

use std::time::Duration;

use steadfast::process::{Context, ExitReason, FullPolicy, ProcessSpec, Signal, mailbox};

use crate::conformance::harness::{Bench, Command, SharedLog, cases, panicked};

cases! {
    monitor_of_a_dead_process_fires_immediately,
    panic_before_first_poll_exits_only_that_process,
    duplicate_exit_requests_are_coalesced,
    failures_that_a_process_never_reads_are_reported,
}

async fn collect(context: Context, received: SharedLog<Signal>) -> ExitReason {
    loop {
        let signal = context.signal().await;
        received.write(signal);
    }
}

async fn monitor_of_a_dead_process_fires_immediately(bench: Bench) {
    let target = bench.start_scripted("target");
    bench.command("target", Command::Exit(ExitReason::Normal));
    bench.exit_of(target).await;
    let received = SharedLog::default();
    let collected = received.clone();
    bench.start(ProcessSpec::new("watcher"), |context| async move {
        context.monitor(target);
        collect(context, collected).await
    });
    bench.settle().await;
    let Signal::Down { reason, .. } = received.take_one() else {
        panic!("the signal is not from the monitor");
    };
    assert_eq!(reason, ExitReason::NoProcess);
}

async fn panic_before_first_poll_exits_only_that_process(bench: Bench) {
    /// Panics when it is called rather than when it is run.
    fn body(_: Context) -> std::future::Pending<()> {
        panic!("no body")
    }
    let panicked = panicked("no body");
    let root = bench.start(ProcessSpec::new("root"), body);
    assert_eq!(bench.exit_of(root).await, panicked);

    let parent_signals = SharedLog::default();
    let signals = parent_signals.clone();
    let parent = |context: Context| async move {
        let child = context
            .spawn_child(ProcessSpec::new("child"), body)
            .unwrap();
        let signal = context.signal().await;
        signals.write(signal);
        ExitReason::failed(child.to_string())
    };
    let parent = bench.start(ProcessSpec::new("parent"), parent);
    let ended = bench.exit_of(parent).await;
    assert!(matches!(ended, ExitReason::Error(_)), "{ended}");
    let signals = parent_signals.take();
    let [Signal::ChildExited { reason, .. }] = &signals[..] else {
        panic!("{signals:?}");
    };
    assert_eq!(*reason, panicked);
    assert_eq!(bench.node().process_count(), 0);
}

async fn duplicate_exit_requests_are_coalesced(bench: Bench) {
    let received = SharedLog::default();
    let collected = received.clone();
    let (gate, mut gate_receiver) = mailbox(1, FullPolicy::Reject);
    let busy = |context: Context| async move {
        gate_receiver.receive().await;
        collect(context, collected).await
    };
    let spec = ProcessSpec::new("busy").trap_exit(true);
    let busy = bench.start(spec, busy);
    let first = ExitReason::SHUTDOWN;
    let second = ExitReason::failed("again");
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
    assert_eq!(received.take(), [request(&first), request(&second)]);
    // An exit request that was already received does not mask the next one.
    bench.node().exit(busy, &first);
    bench.settle().await;
    assert_eq!(received.take(), [request(&first)]);
    bench.node().kill(busy);
    bench.exit_of(busy).await;
}

async fn failures_that_a_process_never_reads_are_reported(bench: Bench) {
    let mark = bench.mark();
    let linked = bench.start_scripted("linked");
    let parent = move |context: Context| async move {
        let fail = |text: &'static str| {
            let body = move |_| async move { ExitReason::failed(text) };
            context
                .spawn_child(ProcessSpec::new("child"), body)
                .unwrap()
        };
        fail("received");
        context.signal().await;
        context.node().exited(fail("awaited")).await;
        fail("discarded");
        context.exit_requested().await;
        context.link(linked);
        context.exit(linked, &ExitReason::failed("through a link"));
        fail("queued");
        context.sleep(Duration::from_secs(1)).await;
    };
    let parent = bench.start(ProcessSpec::new("parent").trap_exit(true), parent);
    bench.settle().await;
    bench.node().exit(parent, &ExitReason::SHUTDOWN);
    assert_eq!(bench.exit_of(parent).await, ExitReason::Normal);
    let incidents = bench.incidents(mark);
    let texts = incidents.iter().map(|(_, text)| text);
    let causes = Vec::from_iter(texts.filter_map(|text| text.rsplit(": ").next()));
    assert_eq!(causes, ["discarded", "through a link", "queued"]);
}
