//! Progress requests, which advance the position of a watch whose range does not change.
//!
//! On its own, a member reports progress only every ten minutes. A watch that reconnects at such
//! an old position may find it compacted, although it has missed nothing.
//!
//! Older releases respond to a progress request ahead of the changes that they have queued
//! (<https://github.com/etcd-io/etcd/issues/15220>). The watch would skip those, so such members
//! receive no requests. Their periodic reports are in order.

use std::convert::Infallible;
use std::time::Duration;

use etcd_client::{Client, WatchRequestSender};

use super::errors::is_permission_denied;
use crate::runtime::Clock as _;
use crate::store::clock::AnyClock;

const INTERVAL: Duration = Duration::from_secs(2);

/// Requests the progress of one stream periodically, if that is safe. Never completes: the stream
/// itself reports a broken connection.
pub(super) fn request_periodically(
    clock: AnyClock,
    client: Client,
    mut stream: WatchRequestSender,
) -> impl Future<Output = Infallible> + Send + 'static {
    let first_at = clock.now() + INTERVAL;
    async move {
        // Most watches of locks end earlier, and send no further request.
        clock.sleep_until(first_at).await;
        // Each stream checks the release again, because an upgrade or rollback may change it.
        if is_safe(&clock, &client).await {
            while stream.request_progress().await.is_ok() {
                clock.sleep(INTERVAL).await;
            }
        }
        std::future::pending().await
    }
}

/// Returns `true` if the member responds to progress requests in order. Retries until the watch
/// leaves the member.
async fn is_safe(clock: &AnyClock, client: &Client) -> bool {
    loop {
        match client.maintenance_client().status().await {
            Ok(status) => return orders_progress(status.version()),
            // The status is restricted only in releases that came after the fixes, such as 3.5.28.
            Err(error) if is_permission_denied(&error) => return true,
            // The watch's probes replace an expired token.
            Err(_) => clock.sleep(INTERVAL).await,
        }
    }
}

/// Returns `true` for the releases with both fixes of progress requests (etcd's pull requests
/// 15237 and 17557), and `false` for pre-releases and unknown formats.
fn orders_progress(version: &str) -> bool {
    let numbers: Result<Vec<u32>, _> = version.split('.').map(str::parse).collect();
    match numbers.as_deref() {
        Ok(&[3, 4, patch]) => patch >= 31,
        Ok(&[major, minor, patch]) => (major, minor, patch) >= (3, 5, 13),
        Ok(_) | Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fixed_releases_receive_progress_requests() {
        for version in ["3.4.31", "3.5.13", "3.5.100", "3.6.0", "3.10.1", "4.0.0"] {
            assert!(orders_progress(version), "{version}");
        }
        for version in ["3.3.40", "3.4.30", "3.5.12", "3.6.0-alpha.0", "3.6", ""] {
            assert!(!orders_progress(version), "{version}");
        }
    }
}
