//! Synchronization primitives.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{
    Barrier, Mutex, Notify, OnceCell, RwLock, Semaphore, broadcast, mpsc, oneshot, watch,
};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

crate::behaviours! {
    Paused:
    a_full_channel_holds_its_sender_back
    a_channel_ends_with_its_last_sender
    a_closed_channel_gives_the_message_back
    a_question_without_an_answer_fails
    a_slow_receiver_of_a_broadcast_is_told_what_it_missed
    a_watch_shows_the_last_value
    permits_are_given_in_the_order_of_asking
    a_lock_is_given_in_the_order_of_asking
    many_may_read_and_one_may_write
    one_notice_is_kept_for_who_comes_later
    a_notice_to_all_is_for_those_who_wait
    a_barrier_has_one_leader
    a_cell_is_filled_once
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

async fn a_full_channel_holds_its_sender_back() -> (bool, bool, Vec<u32>) {
    let (sender, mut receiver) = mpsc::channel(2);
    sender.send(1).await.unwrap();
    sender.send(2).await.unwrap();
    let full = sender.try_send(3).is_err();
    let late = timeout(millis(20), sender.send(4)).await.is_err();
    let first = receiver.recv().await.unwrap();
    sender.send(5).await.unwrap();
    drop(sender);
    let mut all = vec![first];
    while let Some(number) = receiver.recv().await {
        all.push(number);
    }
    (full, late, all)
}

async fn a_channel_ends_with_its_last_sender() -> (Option<u32>, Option<u32>) {
    let (sender, mut receiver) = mpsc::channel(4);
    let other = sender.clone();
    drop(sender);
    drop(tokio::spawn(async move {
        sleep(millis(10)).await;
        other.send(1).await.unwrap();
    }));
    (receiver.recv().await, receiver.recv().await)
}

async fn a_closed_channel_gives_the_message_back() -> (u32, bool) {
    let (sender, receiver) = mpsc::channel(1);
    drop(receiver);
    let error = sender.send(9).await.unwrap_err();
    (error.0, sender.is_closed())
}

async fn a_question_without_an_answer_fails() -> (bool, Option<u32>, bool) {
    let (lost, never) = oneshot::channel::<u32>();
    drop(lost);
    let (answer, asked) = oneshot::channel();
    drop(tokio::spawn(async move {
        sleep(millis(10)).await;
        answer.send(6).unwrap();
    }));
    let (mut sender, receiver) = oneshot::channel::<u32>();
    drop(receiver);
    sender.closed().await;
    (
        never.await.is_err(),
        asked.await.ok(),
        sender.send(1).is_err(),
    )
}

async fn a_slow_receiver_of_a_broadcast_is_told_what_it_missed() -> (String, Vec<u32>) {
    let (sender, mut receiver) = broadcast::channel(2);
    for number in 1..=5 {
        sender.send(number).unwrap();
    }
    let missed = receiver.recv().await.unwrap_err().to_string();
    drop(sender);
    let mut rest = Vec::new();
    while let Ok(number) = receiver.recv().await {
        rest.push(number);
    }
    (missed, rest)
}

async fn a_watch_shows_the_last_value() -> (u32, u32, bool) {
    let (sender, mut receiver) = watch::channel(0);
    let before = *receiver.borrow_and_update();
    drop(tokio::spawn(async move {
        sender.send(1).unwrap();
        sender.send(2).unwrap();
        sleep(millis(10)).await;
    }));
    receiver.changed().await.unwrap();
    sleep(millis(5)).await;
    let after = *receiver.borrow_and_update();
    (before, after, receiver.changed().await.is_err())
}

async fn permits_are_given_in_the_order_of_asking() -> Vec<u32> {
    let permits = Arc::new(Semaphore::new(0));
    let order = Arc::new(Mutex::new(Vec::new()));
    // The first task requests more permits than are initially available, and is not
    // overtaken.
    for (number, count) in [(1, 3), (2, 1), (3, 1)] {
        let (permits, order) = (permits.clone(), order.clone());
        drop(tokio::spawn(async move {
            let permit = permits.acquire_many(count).await.unwrap();
            order.lock().await.push(number);
            permit.forget();
        }));
        sleep(millis(10)).await;
    }
    for _ in 0..5 {
        permits.add_permits(1);
        sleep(millis(10)).await;
    }
    let order = order.lock().await;
    order.clone()
}

async fn a_lock_is_given_in_the_order_of_asking() -> Vec<u32> {
    let order = Arc::new(Mutex::new(Vec::new()));
    let held = order.lock().await;
    for number in 1..=4 {
        let order = order.clone();
        drop(tokio::spawn(async move {
            let mut order = order.lock().await;
            order.push(number);
            // A waiter is not overtaken by a task that acquires again.
            yield_now().await;
        }));
        sleep(millis(10)).await;
    }
    drop(held);
    sleep(millis(10)).await;
    let order = order.lock().await;
    order.clone()
}

async fn many_may_read_and_one_may_write() -> (bool, bool, bool) {
    let lock = RwLock::new(1);
    let (one, other) = (lock.read().await, lock.read().await);
    let writes = lock.try_write().is_ok();
    drop((one, other));
    let writing = lock.write().await;
    let reads = lock.try_read().is_ok();
    drop(writing);
    (writes, reads, lock.try_write().is_ok())
}

async fn one_notice_is_kept_for_who_comes_later() -> (bool, bool) {
    let notify = Notify::new();
    notify.notify_one();
    notify.notify_one();
    let first = timeout(millis(10), notify.notified()).await.is_ok();
    (first, timeout(millis(10), notify.notified()).await.is_ok())
}

async fn a_notice_to_all_is_for_those_who_wait() -> (usize, bool) {
    let notify = Arc::new(Notify::new());
    let waiting: Vec<_> = (0..3)
        .map(|_| {
            let notify = notify.clone();
            tokio::spawn(async move { notify.notified().await })
        })
        .collect();
    sleep(millis(10)).await;
    notify.notify_waiters();
    sleep(millis(10)).await;
    let woken = waiting.iter().filter(|task| task.is_finished()).count();
    (woken, timeout(millis(10), notify.notified()).await.is_ok())
}

async fn a_barrier_has_one_leader() -> usize {
    let barrier = Arc::new(Barrier::new(3));
    let waiting: Vec<_> = (0..3)
        .map(|_| {
            let barrier = barrier.clone();
            tokio::spawn(async move { barrier.wait().await.is_leader() })
        })
        .collect();
    let mut leaders = 0;
    for task in waiting {
        leaders += usize::from(task.await.unwrap());
    }
    leaders
}

async fn a_cell_is_filled_once() -> (u32, u32) {
    let cell = OnceCell::new();
    let slow = async {
        sleep(millis(10)).await;
        1
    };
    let (one, other) = tokio::join!(cell.get_or_init(|| slow), cell.get_or_init(|| async { 2 }));
    (*one, *other)
}
