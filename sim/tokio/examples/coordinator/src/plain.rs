//! The leader in plain tokio. Without faults, it works.

use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::{INTERVAL, LIMIT, TERMS, announce, propose};

pub async fn leader() {
    for term in 1..=TERMS {
        sleep(INTERVAL).await;

        // Bug 1: if the announcement fails, its error is lost.
        tokio::spawn(announce(term));

        // Bug 2: the timeout drops the handle, which does not stop the task.
        match timeout(LIMIT, tokio::spawn(propose(term))).await {
            Ok(Ok(Ok(()))) => info!(term, "committed"),
            result => warn!(term, ?result, "not committed"),
        }
    }
    std::future::pending().await
}
