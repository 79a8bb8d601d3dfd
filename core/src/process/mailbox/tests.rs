//! Tests of the queue, its policies and its sending and receiving ends.

use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use super::{Address, DeliveryError, DurableMailbox, FullPolicy, Mailbox, mailbox};
use crate::testing::assert_matches;

fn poll<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

fn drain(mailbox: &mut Mailbox<u32>) -> Vec<u32> {
    std::iter::from_fn(|| mailbox.try_receive()).collect()
}

fn full(policy: FullPolicy) -> (Address<u32>, Mailbox<u32>) {
    let (address, mailbox) = mailbox(2, policy);
    address.try_send(1).unwrap();
    address.try_send(2).unwrap();
    (address, mailbox)
}

#[test]
fn reject_policy_returns_the_message() {
    let (address, mut mailbox) = full(FullPolicy::Reject);
    assert_eq!(address.try_send(3), Err(DeliveryError::Full(3)));
    let send = pin!(address.send(4));
    assert_eq!(poll(send), Poll::Ready(Err(DeliveryError::Full(4))));
    assert_eq!(drain(&mut mailbox), [1, 2]);
    assert_eq!(mailbox.discarded(), 0);
}

#[test]
fn drop_oldest_policy_evicts_and_counts_the_oldest_message() {
    let (address, mut mailbox) = full(FullPolicy::DropOldest);
    assert_eq!(address.try_send(3), Ok(()));
    assert_eq!(mailbox.discarded(), 1);
    assert_eq!(drain(&mut mailbox), [2, 3]);
}

#[test]
fn drop_newest_policy_discards_and_counts_the_new_message() {
    let (address, mut mailbox) = full(FullPolicy::DropNewest);
    assert_eq!(address.try_send(3), Ok(()));
    assert_eq!(mailbox.discarded(), 1);
    assert_eq!(drain(&mut mailbox), [1, 2]);
}

#[test]
fn wait_policy_serves_senders_in_fifo_order() {
    let (address, mut mailbox) = full(FullPolicy::Wait);
    assert_eq!(address.try_send(9), Err(DeliveryError::Full(9)));
    let mut first = pin!(address.send(3));
    let mut second = pin!(address.send(4));
    assert!(poll(first.as_mut()).is_pending());
    assert!(poll(second.as_mut()).is_pending());

    assert_eq!(mailbox.try_receive(), Some(1));
    // The free slot went to the first waiter, not to a new sender.
    assert_eq!(address.try_send(9), Err(DeliveryError::Full(9)));
    assert!(poll(second.as_mut()).is_pending());
    assert_eq!(poll(first), Poll::Ready(Ok(())));
    assert_eq!(mailbox.try_receive(), Some(2));
    assert_eq!(poll(second), Poll::Ready(Ok(())));
    assert_eq!(drain(&mut mailbox), [3, 4]);
}

#[test]
fn dropped_send_is_cancelled_and_blocks_no_other_sender() {
    let (address, mut mailbox) = full(FullPolicy::Wait);
    {
        let mut cancelled = Box::pin(address.send(3));
        let mut waiting = pin!(address.send(4));
        assert!(poll(cancelled.as_mut()).is_pending());
        assert!(poll(waiting.as_mut()).is_pending());
        drop(cancelled);
        assert_eq!(mailbox.try_receive(), Some(1));
        assert_eq!(poll(waiting), Poll::Ready(Ok(())));
    }
    assert_eq!(drain(&mut mailbox), [2, 4]);
}

#[test]
fn closed_mailbox_drains_and_rejects_later_sends() {
    let (address, mut mailbox) = full(FullPolicy::Wait);
    let mut waiting = pin!(address.send(3));
    assert!(poll(waiting.as_mut()).is_pending());
    mailbox.close();
    assert_eq!(address.try_send(4), Err(DeliveryError::Closed(4)));
    assert_eq!(poll(waiting), Poll::Ready(Err(DeliveryError::Closed(3))));
    assert_eq!(poll(pin!(mailbox.receive())), Poll::Ready(Some(1)));
    assert_eq!(poll(pin!(mailbox.receive())), Poll::Ready(Some(2)));
    assert_eq!(poll(pin!(mailbox.receive())), Poll::Ready(None));
    assert!(address.is_closed());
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
fn receive_returns_none_after_the_last_address_is_dropped() {
    let (address, mut mailbox) = mailbox::<u32>(2, FullPolicy::Reject);
    let other = address.clone();
    other.try_send(1).unwrap();
    drop((address, other));
    assert_eq!(poll(pin!(mailbox.receive())), Poll::Ready(Some(1)));
    assert_eq!(poll(pin!(mailbox.receive())), Poll::Ready(None));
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

/// Returns a mailbox that holds 8 of at most 10 bytes. Each message is its own size.
fn almost_full_in_bytes(policy: FullPolicy) -> (Address<u32>, Mailbox<u32>) {
    let (address, mut mailbox) = mailbox(100, policy);
    mailbox.limit_bytes(10, |size: &u32| *size as usize);
    for size in [1, 3, 4] {
        address.try_send(size).unwrap();
    }
    (address, mailbox)
}

#[test]
fn byte_limit_rejects_a_message_unless_it_fits_or_the_mailbox_is_empty() {
    let (address, mut mailbox) = almost_full_in_bytes(FullPolicy::Reject);
    assert_eq!(address.try_send(3), Err(DeliveryError::Full(3)));
    assert_eq!(address.try_send(2), Ok(()));
    assert_eq!(drain(&mut mailbox), [1, 3, 4, 2]);
    assert_eq!(address.try_send(50), Ok(()));
    assert_eq!(address.try_send(1), Err(DeliveryError::Full(1)));
}

#[test]
fn byte_limit_evicts_the_oldest_messages_until_the_new_one_fits() {
    let (address, mut mailbox) = almost_full_in_bytes(FullPolicy::DropOldest);
    assert_eq!(address.try_send(6), Ok(()));
    assert_eq!(mailbox.discarded(), 2);
    assert_eq!(drain(&mut mailbox), [4, 6]);
}

#[test]
fn byte_limit_discards_a_new_message_that_does_not_fit() {
    let (address, mut mailbox) = almost_full_in_bytes(FullPolicy::DropNewest);
    assert_eq!(address.try_send(6), Ok(()));
    assert_eq!(address.try_send(2), Ok(()));
    assert_eq!(mailbox.discarded(), 1);
    assert_eq!(drain(&mut mailbox), [1, 3, 4, 2]);
}

#[test]
fn byte_limit_keeps_a_small_message_behind_a_waiting_one_until_that_is_cancelled() {
    let (address, mut mailbox) = almost_full_in_bytes(FullPolicy::Wait);
    let mut large = Box::pin(address.send(9));
    let mut small = pin!(address.send(2));
    let mut medium = pin!(address.send(5));
    assert!(poll(large.as_mut()).is_pending());
    assert!(poll(small.as_mut()).is_pending());
    assert!(poll(medium.as_mut()).is_pending());
    drop(large);
    assert_eq!(poll(small), Poll::Ready(Ok(())));
    assert!(poll(medium.as_mut()).is_pending());
    assert_eq!(drain(&mut mailbox), [1, 3, 4, 2, 5]);
    assert_eq!(poll(medium), Poll::Ready(Ok(())));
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
