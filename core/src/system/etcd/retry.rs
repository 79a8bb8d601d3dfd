//! Retries of the requests to etcd at startup.

use std::time::Duration;

use crate::process::Node;
use crate::runtime::Clock as _;
use crate::system::config::SystemConfig;

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Repeats an idempotent request while it fails with a transient error, for up to the start limit.
pub(super) async fn retry<T, E, F>(
    node: &Node,
    config: &SystemConfig,
    is_transient: fn(&E) -> bool,
    request: impl Fn() -> F + Send,
) -> Result<T, E>
where
    F: Future<Output = Result<T, E>> + Send,
{
    let runtime = node.runtime();
    let deadline = runtime.now() + config.start_limit;
    loop {
        match request().await {
            Err(error) if is_transient(&error) && runtime.now() < deadline => {}
            result => return result,
        }
        let delay = runtime.interval("system.etcd.retry", RETRY_DELAY);
        runtime.sleep(delay).await;
    }
}
