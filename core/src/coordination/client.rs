//! A coordinator's access to its store.

use std::error::Error;
use std::sync::atomic::AtomicU64;

use super::keyspace::Keyspace;
use crate::event::{CoordinationEvent, Event};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::Node;
use crate::runtime::AnyRuntime;
use crate::store::{Class, Entry, Store, Transacted};

/// A store error and the operation that caused it.
#[derive(Debug, thiserror::Error)]
#[error("{coordinator}: the {kind} store failed while {operation}")]
struct StoreFailure<E: Error + 'static> {
    coordinator: Label,
    operation: &'static str,
    kind: &'static str,
    source: E,
}

/// The part of a coordinator that does not depend on sessions.
pub(crate) struct StoreClient {
    pub(crate) node: Node,
    /// The handle for sessions and their queues.
    pub(crate) coordination_store: Store,
    /// The handle for the application's data, such as counters, which must not delay those.
    pub(crate) application_store: Store,
    /// The name of the coordinator.
    pub(crate) name: Label,
    /// The prefix of all its keys in the store.
    pub(crate) root: Label,
    /// The number of counter updates started so far.
    pub(crate) counter_updates: AtomicU64,
}

impl StoreClient {
    pub(crate) fn runtime(&self) -> &AnyRuntime {
        self.node.runtime()
    }

    /// Returns the handle that opens and renews a session.
    pub(crate) fn store_for_session(&self, is_system: bool) -> Store {
        if is_system {
            self.coordination_store.in_class(Class::System)
        } else {
            self.coordination_store.clone()
        }
    }

    /// Returns the keyspace of a recipe and name.
    pub(crate) fn keyspace(&self, recipe: &str, name: &Label) -> Keyspace {
        Keyspace::new(&self.root, recipe, name)
    }

    pub(crate) fn emit(&self, event: CoordinationEvent) {
        self.node.emit(&Event::Coordination(event));
    }

    /// Reports an error of the store as an incident.
    pub(crate) fn report<E>(&self, severity: Severity, operation: &'static str, source: E)
    where
        E: Error + Send + 'static,
    {
        let failure = StoreFailure {
            coordinator: self.name.clone(),
            operation,
            kind: self.coordination_store.kind(),
            source,
        };
        self.node.failure(failure).report(severity);
    }
}

/// Returns the entry that the first read of a transaction found.
pub(crate) fn first_entry(response: &Transacted) -> Option<Entry> {
    response.readings().next()?.entries.first().cloned()
}
