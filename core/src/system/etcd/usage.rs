//! The process that warns before etcd is full.

use std::time::Duration;

use crate::failure::Severity;
use crate::process::Context;
use crate::store::Store;
use crate::supervision::ChildSpec;
use crate::system::config::SystemConfig;
use crate::telemetry;

/// The default of etcd's `--quota-backend-bytes`.
const DEFAULT_QUOTA: u64 = 2 << 30;

/// The interval between requests for etcd's size, and the additional delay if one is denied.
const USAGE_INTERVAL: Duration = Duration::from_secs(1);
const DENIED_DELAY: Duration = Duration::from_secs(3_600);

/// The tenths of the quota from which each further tenth is reported.
const WARNING_TENTHS: u64 = 5;

#[derive(Debug, thiserror::Error)]
#[error(
    "etcd uses {bytes} of its quota of {quota} bytes, and rejects writes once it is full: shorten \
     `etcd_retention_ms` or its own `--auto-compaction-retention`, or raise its \
     `--quota-backend-bytes`. If it has another quota, set this node's `quota_bytes` to that"
)]
struct FillingUp {
    bytes: u64,
    quota: u64,
}

/// Returns the process that reports an etcd that is filling up, if the store reports its size.
pub(super) fn monitor(config: &SystemConfig, store: &Store) -> Option<ChildSpec> {
    drop(store.usage()?);
    let store = store.clone();
    let quota = config
        .quota_bytes
        .map_or(DEFAULT_QUOTA, |bytes| bytes as u64);
    let body = move |context| monitor_usage(context, store.clone(), quota);
    Some(ChildSpec::worker("store-usage", body))
}

async fn monitor_usage(context: Context, store: Store, assumed_quota: u64) {
    let mut reported_tenths = 0;
    while let Some(request) = store.usage() {
        match request.await {
            Ok(usage) => {
                let bytes = usage.bytes;
                let quota = usage.quota.unwrap_or(assumed_quota);
                let tenths = (bytes.saturating_mul(10) / quota.max(1)).min(9);
                if tenths >= WARNING_TENTHS && tenths > reported_tenths {
                    reported_tenths = tenths;
                    let failure = context.node().failure(FillingUp { bytes, quota });
                    failure.report(Severity::Warning);
                } else if tenths < WARNING_TENTHS - 1 {
                    // The margin keeps a size near the threshold from repeating the incident.
                    reported_tenths = 0;
                }
            }
            // The readiness probe reports an outage.
            Err(error) if error.is_retryable() => {}
            Err(error) => {
                telemetry::system::store_usage_unknown(context.runtime(), &error.to_string());
                context.sleep(DENIED_DELAY).await;
            }
        }
        context.sleep(USAGE_INTERVAL).await;
    }
}
