//! Detection of sessions revoked in the store.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use super::state::SessionState;
use crate::coordination::coordinator_state::CoordinatorState;
use crate::runtime::Clock as _;
use crate::store::{Change, Key, KeyRange};

/// The live sessions of a coordinator, by their keys in the store.
#[derive(Default)]
pub(in crate::coordination) struct Sessions(Mutex<BTreeMap<Key, Weak<SessionState>>>);

impl Sessions {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, Weak<SessionState>>> {
        // Nothing that can panic runs under this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(&self, session: &Arc<SessionState>) {
        let key = session.fence_key().clone();
        self.lock().insert(key, Arc::downgrade(session));
    }

    pub(super) fn remove(&self, session: &SessionState) {
        self.lock().remove(session.fence_key());
    }

    fn get(&self, key: &Key) -> Option<Arc<SessionState>> {
        self.lock().get(key)?.upgrade()
    }
}

/// The delay before restarting a failed watch.
const PAUSE: Duration = Duration::from_millis(500);

/// Ends each of a coordinator's sessions whose key is deleted from the store, directly or
/// by lease revocation. Store errors are not reported here, because the next renewal is a
/// slower fallback.
pub(in crate::coordination) async fn watch_sessions(coordinator: &CoordinatorState) -> Infallible {
    let range = KeyRange::prefix(format!("{}/session/", coordinator.root));
    loop {
        if let Ok(mut watch) = coordinator.store.watch(range.clone()).await {
            while let Ok(changes) = watch.next().await {
                let gone = changes.changes.iter().filter_map(|change| match change {
                    Change::Deleted { key, .. } => coordinator.sessions.get(key),
                    Change::Put { .. } => None,
                });
                for session in gone {
                    session.gone();
                }
            }
        }
        coordinator.node.runtime().sleep(PAUSE).await;
    }
}
