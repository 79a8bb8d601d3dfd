//! Tests of the queue, its policies and its sending and receiving ends.

use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use super::{Address, DeliveryError, DurableMailbox, FullPolicy, mailbox};
use crate::testing::assert_matches;

fn poll<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

#[test]
fn dropped_mailbox_rejects_sends_and_drops_queued_messages() {
    let (address, mailbox) = mailbox(2, FullPolicy::Reject);
    let token = Arc::new(());
    address.try_send(token.clone()).unwrap();
    drop(mailbox);
    assert_eq!(Arc::strong_count(&token), 1);
    assert_matches!(address.try_send(token), Err(DeliveryError::Closed(_)));
}

#[test]
fn busy_receiver_yields_to_other_tasks() {
    let (address, mut mailbox) = mailbox(1, FullPolicy::Reject);
    let yielded = (0..1_000).any(|number| {
        address.try_send(number).unwrap();
        let pending = poll(pin!(mailbox.receive())).is_pending();
        mailbox.try_receive();
        pending
    });
    assert!(yielded);
}

#[test]
fn message_holding_its_own_address_is_dropped_without_deadlock() {
    struct Looped(#[expect(dead_code, reason = "held for its destructor")] Address<Self>);
    let (address, mailbox) = mailbox(1, FullPolicy::DropOldest);
    address.try_send(Looped(address.clone())).unwrap();
    address.try_send(Looped(address.clone())).unwrap();
    drop(mailbox);
    assert!(address.is_closed());
}

#[test]
fn never_lent_durable_mailbox_passes_its_messages_to_the_hook_unless_it_is_empty() {
    for (sent, calls) in [(vec![1_u32, 2], vec![[1, 2]]), (vec![], vec![])] {
        let left = Arc::new(Mutex::new(Vec::new()));
        let seen = left.clone();
        let durable = DurableMailbox::new(4, FullPolicy::Reject)
            .on_undelivered(move |messages| seen.lock().unwrap().push(messages));
        let address = durable.address();
        for message in &sent {
            address.try_send(*message).unwrap();
        }
        drop(durable);
        assert_eq!(address.try_send(3), Err(DeliveryError::Closed(3)));
        assert_eq!(*left.lock().unwrap(), calls, "{sent:?}");
    }
}

#[test]
fn replaced_hook_may_own_an_address_of_its_mailbox() {
    let durable = DurableMailbox::<u32>::new(4, FullPolicy::Reject);
    let (owned, other) = (durable.address(), durable.address());
    let durable = durable.on_undelivered(move |_| drop(owned));
    let _durable = durable.on_undelivered(drop);
    assert_eq!(other.try_send(1), Ok(()));
}

#[test]
fn conditional_close_leaves_a_mailbox_with_a_message_open() {
    let (address, mut mailbox) = mailbox(1, FullPolicy::Reject);
    address.try_send(1).unwrap();
    address.close_if_empty();
    assert!(!address.is_closed());
    assert_eq!(mailbox.try_receive(), Some(1));
    address.close_if_empty();
    assert!(address.is_closed());
}
