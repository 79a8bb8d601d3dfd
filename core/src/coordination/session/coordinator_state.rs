//! State shared by the sessions of one coordinator, and detection of revoked sessions.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::error::Error;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::held_entries::HeldPlaces;
use super::state::SessionState;
use super::withdrawal::Withdrawals;
use crate::event::{CoordinationEvent, Event};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::Node;
use crate::runtime::Clock as _;
use crate::store::{Change, Key, KeyRange, Store};
use crate::sync::Mutex;

/// A store error and the operation that caused it.
#[derive(Debug, thiserror::Error)]
#[error("{coordinator}: the {kind} store failed while {doing}")]
struct StoreFailure<E: Error + 'static> {
    coordinator: Label,
    doing: &'static str,
    kind: &'static str,
    source: E,
}

pub(crate) struct CoordinatorState {
    pub(crate) node: Node,
    pub(crate) store: Store,
    pub(crate) name: Label,
    /// The prefix of all its keys in the store.
    pub(crate) root: Label,
    pub(crate) withdrawals: Arc<Withdrawals>,
    pub(crate) sessions: Sessions,
    pub(crate) held_places: HeldPlaces,
    /// The number of election observers created so far.
    pub(crate) observers: AtomicU64,
    /// The number of counter updates started so far.
    pub(crate) changes: AtomicU64,
}

impl CoordinatorState {
    pub(crate) fn announce(&self, event: CoordinationEvent) {
        self.node.announce(&Event::Coordination(event));
    }

    /// Reports an error of the store as an incident.
    pub(crate) fn report<E>(&self, severity: Severity, doing: &'static str, source: E)
    where
        E: Error + Send + 'static,
    {
        let failure = StoreFailure {
            coordinator: self.name.clone(),
            doing,
            kind: self.store.kind(),
            source,
        };
        self.node.failure(failure).report(severity);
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
}

/// The delay before restarting a failed watch.
const PAUSE: Duration = Duration::from_millis(500);

/// Ends each of a coordinator's sessions whose key is deleted from the store, directly or
/// by lease revocation. Store errors are not reported here, because the next renewal is a
/// slower fallback.
pub(super) async fn watch_sessions(coordinator: &CoordinatorState) -> Infallible {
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
