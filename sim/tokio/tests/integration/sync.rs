//! Synchronization primitives.

use std::sync::Arc;

use tokio::sync::{
    Barrier, Mutex, Notify, OnceCell, RwLock, Semaphore, broadcast, mpsc, oneshot, watch,
};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use crate::time::millis;

crate::behaviours! {
    Paused:
    full_channel_blocks_its_sender
    send_on_a_closed_channel_returns_the_message
    oneshot_fails_when_either_end_is_dropped
    slow_broadcast_receiver_reports_its_lag
    watch_shows_the_last_value
    semaphore_is_fifo
    mutex_is_fifo
    rwlock_shares_reads_and_excludes_writes
    notify_one_stores_one_permit
    notify_waiters_stores_no_permit
    barrier_has_one_leader
    once_cell_is_initialized_once
}

async fn full_channel_blocks_its_sender() -> (bool, bool, Vec<u32>) {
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

async fn send_on_a_closed_channel_returns_the_message() -> (u32, bool) {
    let (sender, receiver) = mpsc::channel(1);
    drop(receiver);
    let error = sender.send(9).await.unwrap_err();
    (error.0, sender.is_closed())
}

async fn oneshot_fails_when_either_end_is_dropped() -> (bool, Option<u32>, bool) {
    let (lost, never) = oneshot::channel::<u32>();
    drop(lost);
    let (reply, response) = oneshot::channel();
    drop(tokio::spawn(async move {
        sleep(millis(10)).await;
        reply.send(6).unwrap();
    }));
    let (mut sender, receiver) = oneshot::channel::<u32>();
    drop(receiver);
    sender.closed().await;
    let (never, response) = (never.await, response.await);
    (never.is_err(), response.ok(), sender.send(1).is_err())
}

async fn slow_broadcast_receiver_reports_its_lag() -> (String, Vec<u32>) {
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

async fn watch_shows_the_last_value() -> (u32, u32, bool) {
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

async fn semaphore_is_fifo() -> Vec<u32> {
    let permits = Arc::new(Semaphore::new(0));
    let order = Arc::new(Mutex::new(Vec::new()));
    // The first task requests more permits than are initially available, and is not
    // overtaken.
    for (number, count) in [(1, 3), (2, 1), (3, 1)] {
        let permits = permits.clone();
        let order = order.clone();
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

async fn mutex_is_fifo() -> Vec<u32> {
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

async fn rwlock_shares_reads_and_excludes_writes() -> (bool, bool, bool) {
    let lock = RwLock::new(1);
    let (one, other) = (lock.read().await, lock.read().await);
    let writes = lock.try_write().is_ok();
    drop((one, other));
    let writing = lock.write().await;
    let reads = lock.try_read().is_ok();
    drop(writing);
    (writes, reads, lock.try_write().is_ok())
}

async fn notify_one_stores_one_permit() -> (bool, bool) {
    let notify = Notify::new();
    notify.notify_one();
    notify.notify_one();
    let first = timeout(millis(10), notify.notified()).await.is_ok();
    (first, timeout(millis(10), notify.notified()).await.is_ok())
}

async fn notify_waiters_stores_no_permit() -> (usize, bool) {
    let notify = Arc::new(Notify::new());
    let wait = |notify: Arc<Notify>| tokio::spawn(async move { notify.notified().await });
    let waiting = [(); 3].map(|()| wait(notify.clone()));
    sleep(millis(10)).await;
    notify.notify_waiters();
    sleep(millis(10)).await;
    let woken = waiting.iter().filter(|task| task.is_finished()).count();
    (woken, timeout(millis(10), notify.notified()).await.is_ok())
}

async fn barrier_has_one_leader() -> usize {
    let barrier = Arc::new(Barrier::new(3));
    let wait = |barrier: Arc<Barrier>| tokio::spawn(async move { barrier.wait().await });
    let waiting = [(); 3].map(|()| wait(barrier.clone()));
    let mut leaders = 0;
    for task in waiting {
        leaders += usize::from(task.await.unwrap().is_leader());
    }
    leaders
}

async fn once_cell_is_initialized_once() -> (u32, u32) {
    let cell = OnceCell::new();
    let slow = async {
        sleep(millis(10)).await;
        1
    };
    let (one, other) = tokio::join!(cell.get_or_init(|| slow), cell.get_or_init(|| async { 2 }));
    (*one, *other)
}
