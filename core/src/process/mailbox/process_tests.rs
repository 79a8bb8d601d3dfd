//! Tests of mailboxes of running processes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::{
    CallError, DeliveryError, DurableMailbox, FullPolicy, LendError, Next, Reply, mailbox,
};
use crate::event::{Event, ProcessEvent};
use crate::process::{ExitReason, Node, ProcessId, ProcessSpec};
use crate::testing::{self};

const LONG: Duration = Duration::from_secs(30);
const SHORT: Duration = Duration::from_millis(5);

/// Number of task interleavings per test.
const SEEDS: u64 = 50;

fn on_node<F: Future<Output = ()>>(body: impl Fn(Node) -> F) {
    testing::for_each_seed(SEEDS, LONG, body);
}

fn discards(node: &Node) -> Vec<(ProcessId, u64)> {
    let mut discards = Vec::new();
    for event in node.test_runtime().events() {
        if let Event::Process(ProcessEvent::MessageDiscarded { process, discarded }) = event {
            discards.push((process, discarded));
        }
    }
    discards
}

#[test]
fn kill_terminates_a_process_whose_mailbox_is_never_empty() {
    on_node(|node| async move {
        let started = node.start(ProcessSpec::new("busy"), async |context| {
            let (address, mut mailbox) = context.mailbox(1, FullPolicy::Reject);
            let mut handled = 0_u32;
            while address.try_send(()).is_ok() {
                context.next(&mut mailbox).await;
                handled += 1;
                if handled == 10 {
                    context.node().kill(context.id());
                }
                assert!(handled <= 10, "a message was handled after the kill");
            }
        });
        assert_eq!(node.exited(started.unwrap()).await, ExitReason::Killed);
    });
}

#[test]
fn discards_are_emitted_with_their_running_count() {
    on_node(|node| async move {
        let started = node.start(ProcessSpec::new("worker"), async |context| {
            let (address, _mailbox) = context.mailbox(1, FullPolicy::DropNewest);
            for number in 0..3 {
                address.try_send(number).unwrap();
            }
        });
        let process = started.unwrap();
        node.exited(process).await;
        assert_eq!(discards(&node), [(process, 1), (process, 2)]);
    });
}

#[test]
fn timed_out_send_returns_the_message() {
    on_node(|node| async move {
        let (address, mut mailbox) = mailbox(1, FullPolicy::Wait);
        let clock = node.runtime();
        assert_eq!(address.send_within(clock, SHORT, 1).await, Ok(()));
        let late = address.send_within(clock, SHORT, 2).await;
        assert_eq!(late, Err(DeliveryError::Full(2)));
        assert_eq!(mailbox.receive().await, Some(1));
        assert_eq!(mailbox.try_receive(), None);
    });
}

#[test]
fn call_returns_the_reply_or_the_reason_for_its_absence() {
    enum Request {
        Double(u32, Reply<u32>),
        Forget(Reply<u32>),
        Keep(Reply<u32>),
    }
    on_node(|node| async move {
        let (address, mut mailbox) = mailbox(4, FullPolicy::Wait);
        node.start(ProcessSpec::new("server"), async move |_| {
            let mut kept = Vec::new();
            while let Some(request) = mailbox.receive().await {
                match request {
                    Request::Double(number, reply) => reply.answer(number * 2),
                    Request::Forget(reply) => drop(reply),
                    Request::Keep(reply) => kept.push(reply),
                }
            }
        })
        .unwrap();
        let clock = node.runtime();
        let double = |reply| Request::Double(21, reply);
        let doubled = address.call(clock, LONG, double).await;
        assert!(matches!(doubled, Ok(42)));
        let forgotten = address.call(clock, LONG, Request::Forget).await;
        assert!(matches!(forgotten, Err(CallError::Unanswered)));
        let kept = address.call(clock, SHORT, Request::Keep).await;
        assert!(matches!(kept, Err(CallError::TimedOut { .. })));
    });
}

type Batches = Arc<Mutex<Vec<Vec<u32>>>>;

/// Returns a durable mailbox, and the batches that its undelivered hook receives.
fn durable_with_hook() -> (Arc<DurableMailbox<u32>>, Batches) {
    let batches = Batches::default();
    let writer = batches.clone();
    let hook = move |messages| writer.lock().unwrap().push(messages);
    let durable = DurableMailbox::new(8, FullPolicy::Reject).on_undelivered(hook);
    (Arc::new(durable), batches)
}

/// Starts one incarnation of a worker that handles messages until it receives a poison
/// message.
fn start_worker(
    node: &Node,
    mailbox: &Arc<DurableMailbox<u32>>,
    handled: &Arc<Mutex<Vec<u32>>>,
) -> ProcessId {
    let mailbox = mailbox.clone();
    let handled = handled.clone();
    let body = async move |context| {
        let mut lent = mailbox.lend(&context)?;
        drop(mailbox);
        while let Some(message) = lent.receive().await {
            assert_ne!(message, 13, "poison");
            handled.lock().unwrap().push(message);
        }
        Ok::<(), LendError>(())
    };
    node.start(ProcessSpec::new("worker"), body).unwrap()
}

#[test]
fn call_to_a_dropped_mailbox_fails_with_closed() {
    on_node(|node| async move {
        let (address, mailbox) = mailbox::<Reply<u32>>(4, FullPolicy::Wait);
        drop(mailbox);
        let rejected = address.call(node.runtime(), LONG, |reply| reply).await;
        assert!(matches!(rejected, Err(CallError::Closed(_))));
    });
}

#[test]
fn next_returns_closed_after_a_closed_mailbox_is_drained() {
    on_node(|node| async move {
        let started = node.start(ProcessSpec::new("worker"), async |context| {
            let (address, mut mailbox) = context.mailbox(4, FullPolicy::Reject);
            address.try_send(1).unwrap();
            mailbox.close();
            assert_eq!(context.next(&mut mailbox).await, Next::Message(1));
            assert_eq!(context.next(&mut mailbox).await, Next::Closed);
        });
        assert_eq!(node.exited(started.unwrap()).await, ExitReason::Normal);
    });
}

#[test]
fn undelivered_hook_waits_until_the_borrower_exits() {
    on_node(|node| async move {
        let (durable, undelivered) = durable_with_hook();
        for message in [1, 13, 2] {
            durable.address().try_send(message).unwrap();
        }
        let handled = Arc::default();
        let worker = start_worker(&node, &durable, &handled);
        drop(durable);
        node.exited(worker).await;
        assert_eq!(*handled.lock().unwrap(), [1]);
        assert_eq!(*undelivered.lock().unwrap(), [[2]]);
    });
}

#[test]
fn durable_mailbox_is_lent_to_one_process_at_a_time() {
    on_node(|node| async move {
        let durable = DurableMailbox::<u32>::new(1, FullPolicy::DropNewest);
        let address = durable.address();
        address.try_send(1).unwrap();
        address.try_send(2).unwrap();
        let started = node.start(ProcessSpec::new("worker"), async move |context| {
            let first = durable.lend(&context).unwrap();
            let rejected = durable.lend(&context).map(drop);
            assert_eq!(rejected, Err(LendError::AlreadyLent));
            drop(first);
            assert_eq!(durable.lend(&context).unwrap().try_receive(), Some(1));
        });
        let process = started.unwrap();
        assert_eq!(node.exited(process).await, ExitReason::Normal);
        // A discard without a receiver is reported when the mailbox is next borrowed.
        assert_eq!(discards(&node), [(process, 1)]);
    });
}

#[test]
fn dropped_mailbox_accepts_no_message_after_it_has_counted_the_unhandled_ones() {
    on_node(|node| async move {
        let started = node.start(ProcessSpec::new("reader"), async |context| {
            let (address, mailbox) = context.mailbox(2, FullPolicy::Reject);
            address.try_send(1).unwrap();
            drop(mailbox);
            assert!(address.try_send(2).is_err());
        });
        assert_eq!(node.exited(started.unwrap()).await, ExitReason::Normal);
        let [(_, incident)] = &testing::incidents(&node)[..] else {
            panic!("the message is reported once");
        };
        testing::assert_contains(incident, "without handling 1 messages");
    });
}
