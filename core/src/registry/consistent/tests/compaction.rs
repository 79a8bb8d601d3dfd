//! Tests of a watch whose revision is compacted.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::fixture::run_with_client;
use crate::registry::consistent::ConsistentConfig;
use crate::runtime::{Clock as _, Timestamp};
use crate::store::interceptor::Interceptor;
use crate::store::{Engine, Pending, Revision, Store, Watch, WatchError, WatchFrom};

/// An engine whose first watch fails because of a compaction.
#[derive(Debug)]
struct CompactedOnce {
    inner: Arc<dyn Engine>,
    has_failed: AtomicBool,
}

impl Interceptor for CompactedOnce {
    fn inner(&self) -> &dyn Engine {
        &*self.inner
    }

    fn watch(&self, from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        if self.has_failed.swap(true, Ordering::Relaxed) {
            return self.inner().watch(from, limit);
        }
        let requested = from.revision.unwrap_or(Revision::NONE);
        let error = WatchError::Compacted {
            requested,
            compacted: requested.next(),
        };
        Box::pin(async move { Err(error) })
    }
}

fn compacted_once(store: Store) -> Store {
    let has_failed = AtomicBool::new(false);
    store.wrapped(|inner| Arc::new(CompactedOnce { inner, has_failed }))
}

#[test]
fn compacted_watch_is_reopened_without_an_outage() {
    let config = ConsistentConfig::default();
    let retry_at = Timestamp::ZERO + config.retry;
    run_with_client(&config, compacted_once, async |fixture| {
        let holder = fixture.register("k").await.unwrap();
        assert_eq!(fixture.holder("k"), Some(holder));
        assert!(fixture.node.runtime().now() < retry_at);
    });
}
