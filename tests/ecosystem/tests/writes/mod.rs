//! The workload that the tests of database clients share.

use std::time::Duration;

use tokio::time::{sleep, timeout};

/// Repeats `operation`, with a timeout, until it succeeds.
pub async fn retry<T, E, F: Future<Output = Result<T, E>>>(mut operation: impl FnMut() -> F) -> T {
    loop {
        sleep(Duration::from_millis(300)).await;
        if let Ok(Ok(value)) = timeout(Duration::from_secs(2), operation()).await {
            return value;
        }
    }
}

/// Checks that no acknowledged write is lost. `write` stores a key idempotently, and returns the
/// number of stored keys up to that one.
pub async fn check<E, F: Future<Output = Result<i64, E>>>(write: impl Fn(i64) -> F) {
    for key in 1..=30 {
        assert_eq!(retry(|| write(key)).await, key);
    }
}
