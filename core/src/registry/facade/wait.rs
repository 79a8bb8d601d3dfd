//! Waiting for a name to be registered, and for the lock of a name.

use std::sync::Arc;
use std::time::Duration;

use super::key_lock::{KeyGuard, KeyLocks};
use super::shared::Shared;
use super::subscription::RegistrySubscription;
use crate::registry::data::{
    Key, Query, RegistryChange, RegistryEntry, RegistryError, Validate as _,
};
use crate::registry::watch::Notice;
use crate::runtime::{BoxFuture, timeout};

/// See [`Registry::await_registered`](super::Registry::await_registered).
pub(super) fn registered(
    shared: &Arc<Shared>,
    key: Key,
    limit: Duration,
) -> BoxFuture<'_, Result<RegistryEntry, RegistryError>> {
    Box::pin(async move {
        key.check()?;
        let mut subscription = RegistrySubscription::new(shared.clone());
        subscription.add(key.scope, Query::all().name(key.name))?;
        let found = timeout(shared.clock(), limit, first_entry(&mut subscription)).await;
        // The subscription is not tied to a process, so only the timeout can end the wait.
        found
            .ok()
            .flatten()
            .ok_or(RegistryError::DeadlineExceeded { limit })
    })
}

/// Returns the first registration that the subscription reports.
async fn first_entry(subscription: &mut RegistrySubscription) -> Option<RegistryEntry> {
    while let Some(notice) = subscription.next().await {
        let entry = match notice {
            Notice::Snapshot(snapshot) | Notice::Resync { snapshot, .. } => {
                snapshot.entries.into_iter().next()
            }
            Notice::Changes(changes) => changes.into_iter().find_map(|change| match change {
                RegistryChange::Registered(entry) | RegistryChange::Updated { entry, .. } => {
                    Some(entry)
                }
                RegistryChange::Unregistered { .. } => None,
            }),
        };
        if entry.is_some() {
            return entry;
        }
    }
    None
}

/// See [`Registry::lock`](super::Registry::lock).
pub(super) fn locked(
    shared: &Shared,
    key: Key,
    limit: Duration,
) -> BoxFuture<'_, Result<KeyGuard, RegistryError>> {
    Box::pin(async move {
        key.check()?;
        let query = Query::all().name(&key.name);
        shared
            .backend
            .read(|backend| backend.count(&key.scope, &query))?;
        let refuse = |error| shared.node.refuse("waiters for a name lock", error);
        let waiters_max = (shared.node.runtime())
            .budget("steadfast.limit.name_lock_waiters", KeyLocks::WAITERS_MAX);
        let claim = shared.locks.claim(key, waiters_max).map_err(refuse)?;
        match timeout(shared.clock(), limit, claim.granted()).await {
            Ok(()) => Ok(KeyGuard(claim)),
            Err(_) => Err(RegistryError::DeadlineExceeded { limit }),
        }
    })
}
