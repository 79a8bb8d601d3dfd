//! The order in which a process handles messages and signals, and what happens to messages
//! when it stops or crashes.

use std::sync::Arc;

use steadfast::process::{
    Address, CallError, Context, DeliveryError, DurableMailbox, ExitReason, FullPolicy, Next,
    ProcessId, ProcessSpec, Reply, Signal,
};
use steadfast::runtime::Clock as _;
use steadfast::supervision::{ChildSpec, Restart, ShutdownPolicy, SupervisorSpec};

use crate::conformance::harness::{
    Bench, Command, LONG, LONG_BACKOFF, Mark, NO_RESTARTS, SECOND, STEP, STRATEGIES, SharedLog,
    assert_matches, cases, lenient, one_for_one,
};

cases! {
    exit_requests_precede_signals_which_precede_messages,
    kill_preempts_queued_messages_and_signals,
    graceful_stop_drains_the_queue_and_rejects_new_messages,
    durable_mailbox_loses_only_the_message_that_caused_the_crash,
    durable_mailbox_survives_a_kill_and_accepts_messages_in_backoff,
    undelivered_messages_are_reported_once_when_the_supervisor_exits,
    messages_of_an_abandoned_child_are_kept_until_its_spec_is_deleted,
    undelivered_messages_are_reported_when_a_temporary_child_exits,
}

/// A message for the process under test.
enum Request {
    Work(u32),
    Call(Reply<u32>),
}

/// Works for a second, then records every message and signal.
async fn record_inputs(
    context: Context,
    target: ProcessId,
    addresses: SharedLog<Address<u32>>,
    seen: SharedLog<String>,
) {
    let (address, mut mailbox) = context.mailbox(8, FullPolicy::Reject);
    addresses.write(address);
    context.monitor(target);
    context.link(target);
    context.runtime().sleep(SECOND).await;
    loop {
        let next = context.next(&mut mailbox).await;
        let line = match next {
            Next::Message(number) => format!("message {number}"),
            Next::Signal(Signal::Down { reason, .. }) => format!("down: {reason}"),
            Next::Signal(Signal::Exit { reason, linked, .. }) if linked => {
                format!("link: {reason}")
            }
            Next::Signal(Signal::Exit { reason, .. }) => format!("stop: {reason}"),
            Next::Signal(Signal::ChildExited { .. }) => "child".to_owned(),
            Next::Closed => return,
        };
        seen.write(line);
    }
}

/// Starts a process that is busy for a second, and queues messages, signals and an exit
/// request for it, in this order.
async fn busy(bench: &Bench) -> (ProcessId, SharedLog<String>, SharedLog<Address<u32>>) {
    let target = bench.start_scripted("target");
    let addresses = SharedLog::default();
    let seen = SharedLog::default();
    let sender = addresses.clone();
    let writer = seen.clone();
    let spec = ProcessSpec::new("receiver").trap_exit(true);
    let receiver = bench.start(spec, |context| {
        record_inputs(context, target, sender, writer)
    });
    bench.settle().await;
    let address = addresses.take_one();
    for number in 1..=3 {
        address.try_send(number).unwrap();
    }
    bench.command("target", Command::Exit(ExitReason::failed("no")));
    bench.exit_of(target).await;
    bench.settle().await;
    bench.node().exit(receiver, &ExitReason::SHUTDOWN);
    address.try_send(4).unwrap();
    bench.settle().await;
    assert_eq!(seen.len(), 0);
    addresses.write(address);
    (receiver, seen, addresses)
}

async fn exit_requests_precede_signals_which_precede_messages(bench: Bench) {
    let (receiver, seen, addresses) = busy(&bench).await;
    // It exits once all senders are dropped.
    drop(addresses.take_one());
    assert_eq!(bench.exit_of(receiver).await, ExitReason::Normal);
    let mut seen = seen.take();
    // The target's exit is reported twice: by the link and by the monitor.
    seen[1..3].sort();
    let expected = [
        "stop: shutdown",
        "down: error: no",
        "link: error: no",
        "message 1",
        "message 2",
        "message 3",
        "message 4",
    ];
    assert_eq!(seen, expected);
}

async fn kill_preempts_queued_messages_and_signals(bench: Bench) {
    let (receiver, seen, _addresses) = busy(&bench).await;
    let started_at = bench.now();
    bench.node().kill(receiver);
    assert_eq!(bench.exit_of(receiver).await, ExitReason::Killed);
    // Neither the current work nor the queue delays the kill.
    assert!(bench.now().since(started_at) < STEP);
    assert_eq!(seen.len(), 0);
}

/// Handles one request per second until it receives an exit request, then drains its mailbox.
async fn drain(
    context: Context,
    addresses: SharedLog<Address<Request>>,
    handled: SharedLog<u32>,
) -> ExitReason {
    let (address, mut mailbox) = context.mailbox(3, FullPolicy::Wait);
    addresses.write(address);
    let mut reason = ExitReason::Normal;
    loop {
        match context.next(&mut mailbox).await {
            Next::Message(Request::Work(number)) => {
                context.runtime().sleep(SECOND).await;
                handled.write(number);
            }
            Next::Message(Request::Call(reply)) => reply.answer(7),
            Next::Signal(Signal::Exit {
                reason: requested, ..
            }) => {
                reason = requested;
                mailbox.close();
            }
            Next::Signal(Signal::Down { .. } | Signal::ChildExited { .. }) => {}
            Next::Closed => return reason,
        }
    }
}

async fn graceful_stop_drains_the_queue_and_rejects_new_messages(bench: Bench) {
    let addresses = SharedLog::default();
    let handled = SharedLog::default();
    let address_writer = addresses.clone();
    let writer = handled.clone();
    let body = move |context| drain(context, address_writer.clone(), writer.clone());
    let child = ChildSpec::worker("a", body)
        .trap_exit(true)
        .shutdown(ShutdownPolicy::Timeout(10 * SECOND));
    let top = bench.supervise_child(child).await;
    bench.settle().await;
    let address: Address<Request> = addresses.take_one();
    let limit = 5 * SECOND;
    let call = || address.call(bench.node().runtime(), limit, Request::Call);
    assert_matches!(call().await, Ok(7));

    // One is being handled, three are queued, and one waits for room.
    for number in 1..=4 {
        address.send(Request::Work(number)).await.unwrap();
    }
    let waiting = address.clone();
    let rejected = SharedLog::default();
    let writer = rejected.clone();
    let sender = bench.start(ProcessSpec::new("sender"), |_| async move {
        writer.write(waiting.send(Request::Work(5)).await);
    });
    bench.sleep(SECOND / 2).await;
    let mark = bench.mark();
    assert_eq!(rejected.len(), 0);
    bench.node().exit(child_of(&bench), &ExitReason::SHUTDOWN);

    // The child sees the exit request after its current message.
    bench.exit_of(sender).await;
    let sent = rejected.take_one();
    assert!(matches!(sent, Err(DeliveryError::Closed(Request::Work(5)))));
    let late = address.try_send(Request::Work(6));
    assert!(matches!(late, Err(DeliveryError::Closed(Request::Work(6)))));
    let late = call().await;
    assert!(matches!(late, Err(CallError::Closed(Request::Call(_)))));
    assert!(address.is_closed());
    assert_eq!(handled.take(), [1]);
    let expected = ["exit a: shutdown", "start a"];
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(handled.take(), [2, 3, 4]);
}

/// Returns the process of the child `a`.
fn child_of(bench: &Bench) -> ProcessId {
    let live = bench.live_processes();
    let child = live.into_iter().find(|process| {
        let path = bench.node().path(*process);
        path.is_some_and(|path| &*path == "top/a")
    });
    child.unwrap()
}

/// Returns a child that handles numbers from a durable mailbox. 13 kills it and 100 blocks
/// it forever.
fn handler(messages: DurableMailbox<u32>, handled: &SharedLog<(ProcessId, u32)>) -> ChildSpec {
    let messages = Arc::new(messages);
    let handled = handled.clone();
    ChildSpec::worker("a", move |context: Context| {
        let messages = messages.clone();
        let handled = handled.clone();
        async move {
            let mut mailbox = messages.lend(&context)?;
            while let Some(message) = mailbox.receive().await {
                match message {
                    13 => panic!("poison"),
                    100 => std::future::pending().await,
                    message => handled.write((context.id(), message)),
                }
            }
            Ok::<_, ExitReason>(())
        }
    })
}

async fn durable_mailbox_loses_only_the_message_that_caused_the_crash(bench: Bench) {
    for strategy in STRATEGIES {
        let handled = SharedLog::default();
        let messages = DurableMailbox::new(16, FullPolicy::Reject);
        let address = messages.address();
        let spec = SupervisorSpec::new(strategy)
            .intensity(100, LONG)
            .child(handler(messages, &handled))
            .child(bench.worker("b"));
        let top = bench.supervise(spec).await;
        bench.settle().await;
        let first = child_of(&bench);
        for message in [1, 2, 13, 4, 13, 6] {
            address.try_send(message).unwrap();
        }
        bench.settle().await;
        address.try_send(7).unwrap();
        bench.settle().await;
        let lines = handled.take();
        let messages: Vec<_> = lines.iter().map(|(_, message)| *message).collect();
        assert_eq!(messages, [1, 2, 4, 6, 7]);
        // Each poison message crashed one of the three processes.
        let (second, _) = lines[2];
        let (third, _) = lines[3];
        let by: Vec<_> = lines.iter().map(|(process, _)| *process).collect();
        assert_eq!(by, [first, first, second, third, third]);
        assert!(first < second && second < third);
        top.stop(LONG).await.unwrap();
    }
}

async fn durable_mailbox_survives_a_kill_and_accepts_messages_in_backoff(bench: Bench) {
    let handled = SharedLog::default();
    let messages = DurableMailbox::new(16, FullPolicy::Reject);
    let address = messages.address();
    let spec = lenient()
        .backoff(LONG_BACKOFF)
        .child(handler(messages, &handled));
    let top = bench.supervise(spec).await;
    bench.settle().await;
    let first = child_of(&bench);
    address.try_send(100).unwrap();
    address.try_send(1).unwrap();
    bench.settle().await;
    let mark = bench.mark();
    bench.node().kill(first);
    bench.assert_log(top.id(), mark, &["exit a: killed"]).await;
    address.try_send(2).unwrap();
    bench.sleep(LONG).await;
    let expected = ["exit a: killed", "start a"];
    bench.assert_log(top.id(), mark, &expected).await;
    let second = child_of(&bench);
    assert_eq!(handled.take(), [(second, 1), (second, 2)]);
}

/// Returns a durable mailbox that records undelivered messages.
fn durable(undelivered: &SharedLog<Vec<u32>>) -> DurableMailbox<u32> {
    let writer = undelivered.clone();
    DurableMailbox::new(16, FullPolicy::Reject).on_undelivered(move |left| writer.write(left))
}

async fn undelivered_messages_are_reported_once_when_the_supervisor_exits(bench: Bench) {
    let handled = SharedLog::default();
    let undelivered = SharedLog::default();
    let messages = durable(&undelivered);
    let address = messages.address();
    let spec = one_for_one()
        .intensity(1, LONG)
        .child(handler(messages, &handled));
    let top = bench.supervise(spec).await;
    address.try_send(13).unwrap();
    address.try_send(1).unwrap();
    bench.settle().await;
    // A restart discards no messages.
    assert_eq!(handled.take().len(), 1);
    assert_eq!(undelivered.len(), 0);

    for message in [13, 2, 3] {
        address.try_send(message).unwrap();
    }
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    assert_eq!(undelivered.take(), [vec![2, 3]]);
    assert_eq!(handled.take(), []);
    let late = address.try_send(4);
    assert_matches!(late, Err(DeliveryError::Closed(4)));
    drop(address);
    bench.settle().await;
    assert_eq!(undelivered.len(), 0);
}

async fn messages_of_an_abandoned_child_are_kept_until_its_spec_is_deleted(bench: Bench) {
    let handled = SharedLog::default();
    let undelivered = SharedLog::default();
    let messages = durable(&undelivered);
    let address = messages.address();
    let spec = lenient().child(handler(messages, &handled).limit(NO_RESTARTS));
    let top = bench.supervise(spec).await;
    for message in [13, 1, 13, 2] {
        address.try_send(message).unwrap();
    }
    bench.settle().await;
    // It can still be restarted, so no messages are discarded.
    assert_eq!(handled.take(), []);
    assert_eq!(undelivered.len(), 0);
    let again = top.restart_child("a").await.unwrap().process;
    bench.settle().await;
    assert_eq!(handled.take(), [(again, 1)]);
    assert_eq!(undelivered.len(), 0);

    assert_eq!(top.delete_child("a").await, Ok(()));
    bench.settle().await;
    assert_eq!(undelivered.take(), [vec![2]]);
}

async fn undelivered_messages_are_reported_when_a_temporary_child_exits(bench: Bench) {
    let handled = SharedLog::default();
    let undelivered = SharedLog::default();
    let messages = durable(&undelivered);
    let address = messages.address();
    let child = handler(messages, &handled).restart(Restart::Temporary);
    let top = bench.supervise_child(child).await;
    for message in [1, 13, 2] {
        address.try_send(message).unwrap();
    }
    let expected = ["start a", "exit a: panic: poison"];
    bench.assert_log(top.id(), Mark::default(), &expected).await;
    assert_eq!(handled.take().len(), 1);
    assert_eq!(undelivered.take(), [vec![2]]);
}
