//! State shared by the sessions of one coordinator, and detection of revoked sessions.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Deref;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::held_entries::HeldEntries;
use super::state::SessionState;
use super::withdrawal::Withdrawals;
use crate::coordination::client::StoreClient;
use crate::failure::Severity;
use crate::process::{Context, ExitReason};
use crate::runtime::Clock as _;
use crate::store::{Change, Class, Key, KeyRange, Unavailable, WatchError};
use crate::sync::{Mutex, first};

pub(crate) struct CoordinatorState {
    pub(crate) client: Arc<StoreClient>,
    pub(crate) withdrawals: Arc<Withdrawals>,
    pub(crate) sessions: Sessions,
    pub(crate) held_entries: HeldEntries,
    /// The number of election observers created so far.
    pub(crate) observers: AtomicU64,
}

/// A pointer to a session's state, through which a request also reaches the session's coordinator.
///
/// The coordinator refers to the states of its sessions, so these do not refer back to it.
#[derive(Clone)]
pub(crate) struct SessionRef {
    state: Arc<SessionState>,
    coordinator: Arc<CoordinatorState>,
}

impl SessionRef {
    pub(super) const fn new(state: Arc<SessionState>, coordinator: Arc<CoordinatorState>) -> Self {
        Self { state, coordinator }
    }

    pub(crate) const fn state(&self) -> &Arc<SessionState> {
        &self.state
    }

    pub(crate) fn held_entries(&self) -> &HeldEntries {
        &self.coordinator.held_entries
    }

    pub(crate) fn withdrawals(&self) -> &Arc<Withdrawals> {
        &self.coordinator.withdrawals
    }

    /// Returns a number that is unique among the coordinator's observers.
    pub(crate) fn next_observer(&self) -> u64 {
        self.coordinator.observers.fetch_add(1, Ordering::Relaxed) + 1
    }
}

impl Deref for SessionRef {
    type Target = SessionState;

    fn deref(&self) -> &SessionState {
        &self.state
    }
}

/// The live sessions of a coordinator, by their keys in the store.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<BTreeMap<Key, Weak<SessionState>>>);

impl Sessions {
    pub(super) fn add(&self, session: &Arc<SessionState>) {
        let key = session.fence_key().clone();
        self.0.lock().insert(key, Arc::downgrade(session));
    }

    pub(super) fn remove(&self, session: &SessionState) {
        self.0.lock().remove(session.fence_key());
    }

    fn get(&self, key: &Key) -> Option<Arc<SessionState>> {
        self.0.lock().get(key)?.upgrade()
    }

    fn all(&self) -> Vec<Arc<SessionState>> {
        self.0.lock().values().filter_map(Weak::upgrade).collect()
    }
}

/// Runs the withdrawal process until it receives an exit signal. The coordinator's sessions
/// stop afterwards, which deletes any remaining entries. Also watches the store for revoked
/// sessions.
pub(crate) async fn run_withdrawals(
    context: Context,
    coordinator: Arc<CoordinatorState>,
) -> ExitReason {
    let withdrawing = pin!(async { match coordinator.withdrawals.run().await {} });
    let watching = pin!(async { match watch_sessions(&coordinator).await {} });
    first(context.exit_requested(), first(watching, withdrawing)).await
}

/// The delay before restarting a failed watch.
const WATCH_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Ends each of a coordinator's sessions whose key is deleted from the store, directly or
/// by lease revocation, and all of them if the store is restored to an earlier revision.
/// Other store errors are not reported here, because the next renewal is a slower fallback.
async fn watch_sessions(coordinator: &CoordinatorState) -> Infallible {
    let client = &coordinator.client;
    let mut is_reported = false;
    loop {
        let Err(error) = end_revoked_sessions(coordinator).await;
        if let WatchError::Unavailable(restored @ Unavailable::Restored { .. }) = error {
            if !is_reported {
                is_reported = true;
                client.report(Severity::Error, "watching sessions", restored);
            }
            // A restored store may lack the sessions' entries, and may issue their tokens again.
            for session in coordinator.sessions.all() {
                session.mark_gone();
            }
            // This records the restore for nodes that start later, and returns the same error.
            drop(client.coordination_store.check_restore(&client.root).await);
        }
        let runtime = client.runtime();
        let delay = runtime.interval("coordination.watch.retry", WATCH_RETRY_DELAY);
        runtime.sleep(delay).await;
    }
}

async fn end_revoked_sessions(coordinator: &CoordinatorState) -> Result<Infallible, WatchError> {
    let client = &coordinator.client;
    let range = KeyRange::prefix(format!("{}/session/", client.root));
    let store = client.coordination_store.in_class(Class::System);
    let mut watch = store.watch(range).await?;
    loop {
        let changes = watch.next().await?;
        let revoked = changes.changes.iter().filter_map(|change| match change {
            Change::Deleted { key, .. } => coordinator.sessions.get(key),
            Change::Put { .. } => None,
        });
        for session in revoked {
            session.mark_gone();
        }
    }
}
