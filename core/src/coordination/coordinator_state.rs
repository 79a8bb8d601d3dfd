//! State shared by the sessions and recipes of one coordinator.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use super::held_places::HeldPlaces;
use super::session::Sessions;
use super::withdrawal::Withdrawals;
use crate::event::{CoordinationEvent, Event};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::Node;
use crate::store::Store;

/// A store error and the operation that caused it.
#[derive(Debug, thiserror::Error)]
#[error("{coordinator}: the {kind} store failed while {doing}")]
struct StoreFailure<E: Error + 'static> {
    coordinator: Label,
    doing: &'static str,
    kind: &'static str,
    source: E,
}

pub(super) struct CoordinatorState {
    pub(super) node: Node,
    pub(super) store: Store,
    pub(super) name: Label,
    /// The prefix of all its keys in the store.
    pub(super) root: Label,
    pub(super) withdrawals: Arc<Withdrawals>,
    pub(super) sessions: Sessions,
    pub(super) held_places: HeldPlaces,
    /// The number of election observers created so far.
    pub(super) observers: AtomicU64,
    /// The number of counter updates started so far.
    pub(super) changes: AtomicU64,
}

impl CoordinatorState {
    pub(super) fn announce(&self, event: CoordinationEvent) {
        self.node.announce(&Event::Coordination(event));
    }

    /// Reports an error of the store as an incident.
    pub(super) fn report<E>(&self, severity: Severity, doing: &'static str, source: E)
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
