//! The check that no member of etcd has a release that can give a lock to two holders.
//!
//! Such a release revokes live leases after its leader was paused, or serves stale linearizable reads.
//! Any member can become the leader, so all endpoints are checked.

use std::time::Duration;

use super::retry::retry;
use crate::failure::Severity;
use crate::process::{Context, Node};
use crate::store::{Store, Unavailable, etcd};
use crate::supervision::ChildSpec;
use crate::system::config::SystemConfig;

/// The interval between the checks of a running node.
const INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
pub(super) enum ReleaseError {
    #[error("cannot read the version of etcd")]
    Unknown(#[from] Unavailable),
    #[error(
        "a member of etcd has the version {0:?}, which can give one lock to two nodes: upgrade it to at \
         least 3.4.42, 3.5.28 or 3.6.9, or set `allow_unsafe_etcd_release = true`"
    )]
    Unsafe(String),
    #[error(
        "a member of etcd denies this user its version, so it may be one that can give one lock to two \
         nodes: grant the user the role `root`, or check that every member has at least 3.4.42, 3.5.28 \
         or 3.6.9 and set `allow_unsafe_etcd_release = true`"
    )]
    Denied,
}

/// Fails if a member that responds has such a release, or denies its version. Waits for one for up to
/// the start limit.
pub(super) async fn check(
    node: &Node,
    config: &SystemConfig,
    store: &Store,
) -> Result<(), ReleaseError> {
    if config.allow_unsafe_etcd_release {
        return Ok(());
    }
    let is_transient = |error: &ReleaseError| matches!(error, ReleaseError::Unknown(cause) if cause.is_retryable());
    retry(node, config, is_transient, || check_once(store)).await
}

async fn check_once(store: &Store) -> Result<(), ReleaseError> {
    let Some(request) = store.member_versions() else {
        return Ok(());
    };
    let versions = match request.await {
        Err(cause) if etcd::is_denial(&cause) => return Err(ReleaseError::Denied),
        result => result?,
    };
    match versions.into_iter().find(|version| !is_safe(version)) {
        Some(version) => Err(ReleaseError::Unsafe(version)),
        None => Ok(()),
    }
}

/// Returns the process that reports a member that was down at startup, or has been downgraded since.
/// The node keeps running, because stopping all nodes would do more harm than the bug.
pub(super) fn monitor(config: &SystemConfig, store: &Store) -> Option<ChildSpec> {
    drop(store.member_versions()?);
    let store = store.clone();
    let body = move |context| monitor_releases(context, store.clone());
    (!config.allow_unsafe_etcd_release).then(|| ChildSpec::worker("store-releases", body))
}

async fn monitor_releases(context: Context, store: Store) {
    let mut is_reported = false;
    loop {
        context.sleep(INTERVAL).await;
        match check_once(&store).await {
            Ok(()) => is_reported = false,
            Err(error @ (ReleaseError::Unsafe(_) | ReleaseError::Denied)) if !is_reported => {
                is_reported = true;
                context.node().failure(error).report(Severity::Warning);
            }
            // The readiness probe reports an outage.
            Err(ReleaseError::Unsafe(_) | ReleaseError::Denied | ReleaseError::Unknown(_)) => {}
        }
    }
}

/// Returns `true` for a release with the fixes, and `false` for an unknown format.
fn is_safe(version: &str) -> bool {
    let release = version
        .split_once(['-', '+'])
        .map_or(version, |(release, _)| release);
    let numbers: Result<Vec<u32>, _> = release.split('.').map(str::parse).collect();
    match numbers.as_deref() {
        Ok(&[3, 4, patch]) => patch >= 42,
        Ok(&[3, 5, patch]) => patch >= 28,
        Ok(&[major, minor, patch]) => (major, minor, patch) >= (3, 6, 9),
        Ok(_) | Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_is_safe_from_the_fix_of_its_series() {
        for version in [
            "3.4.42",
            "3.5.28",
            "3.5.100",
            "3.6.9",
            "3.6.9+vendor",
            "3.7.0",
            "4.0.0",
        ] {
            assert!(is_safe(version), "{version}");
        }
        for version in [
            "3.3.99",
            "3.4.41",
            "3.5.27",
            "3.6.8",
            "3.6.0-rc.1",
            "3.6",
            "",
        ] {
            assert!(!is_safe(version), "{version}");
        }
    }
}
