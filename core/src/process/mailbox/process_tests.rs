//! Tests of mailboxes of running processes.

use std::time::Duration;

use super::{DeliveryError, DurableMailbox, FullPolicy, LendError, mailbox};
use crate::event::{Event, ProcessEvent};
use crate::process::{ExitReason, Node, ProcessId, ProcessSpec};
use crate::testing::{self, TestRuntime};

const LONG: Duration = Duration::from_secs(30);
const SHORT: Duration = Duration::from_millis(5);

/// Number of task interleavings per test.
const SEEDS: u64 = 50;

fn on_node<F: Future<Output = ()>>(body: impl Fn(Node<TestRuntime>) -> F) {
    testing::for_each_seed(SEEDS, LONG, body);
}

fn discards(node: &Node<TestRuntime>) -> Vec<(ProcessId, u64)> {
    let mut discards = Vec::new();
    for event in node.runtime().events() {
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
