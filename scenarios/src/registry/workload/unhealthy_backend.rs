//! A correct backend that reports itself unhealthy on demand.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use steadfast::Label;
use steadfast::event::HealthStatus;
use steadfast::process::ProcessId;
use steadfast::registry::backend::{Answer, Backend, BackendSnapshot};
use steadfast::registry::{
    BackendHealth, BackendStats, Keys, Local, MetadataValue, Query, Registered, Registration,
    RegistryEntry, RegistryError, RegistryKey, Removal, Update, Updated,
};

use crate::common::forward;

type Outcome<T> = Answer<Result<T, RegistryError>>;

/// A local backend whose health status is set by the plan.
pub(super) struct UnhealthyBackend {
    pub(super) inner: Local,
    pub(super) is_unhealthy: Arc<AtomicBool>,
}

impl UnhealthyBackend {
    /// The backend's kind.
    pub(super) const KIND: &str = "ailing";
}

impl Backend for UnhealthyBackend {
    forward! {
        inner;
        fn open_scope(&self, scope: &Label, keys: Keys) -> Outcome<()>;
        fn close_scope(&self, scope: &Label) -> Outcome<usize>;
        fn scopes(&self) -> Vec<(Label, Keys)>;
        fn register(&self, wanted: Registration) -> Outcome<Registered>;
        fn register_all(&self, wanted: Vec<Registration>)
            -> Answer<Result<Vec<Registered>, (usize, RegistryError)>>;
        fn unregister(&self, removal: Removal) -> Outcome<RegistryEntry>;
        fn unregister_matching(&self, scope: &Label, query: &Query, owner: ProcessId)
            -> Outcome<Vec<RegistryEntry>>;
        fn update(&self, update: Update) -> Outcome<Updated>;
        fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError>;
        fn lookup(&self, scope: &str, name: &str) -> Result<Option<RegistryEntry>, RegistryError>;
        fn members(&self, scope: &str, name: &str) -> Result<Vec<RegistryEntry>, RegistryError>;
        fn select(&self, scope: &str, query: &Query) -> Result<Vec<RegistryEntry>, RegistryError>;
        fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError>;
        fn frozen(&self, scope: &str, query: &Query, action: &mut dyn FnMut())
            -> Result<Vec<RegistryEntry>, RegistryError>;
        fn held_by(&self, process: ProcessId) -> Vec<RegistryKey>;
        fn put_meta(&self, field: Label, value: MetadataValue) -> Outcome<Option<MetadataValue>>;
        fn meta(&self, field: &str) -> Option<MetadataValue>;
        fn delete_meta(&self, field: &str) -> Outcome<Option<MetadataValue>>;
        fn process_exited(&self, process: ProcessId);
        fn stats(&self) -> BackendStats;
        fn audit(&self) -> Vec<Label>;
        fn export(&self) -> Result<BackendSnapshot, RegistryError>;
        fn import(&self, transfer: BackendSnapshot) -> Result<(), RegistryError>;
        fn retire(&self);
    }

    fn kind(&self) -> &'static str {
        Self::KIND
    }

    fn health(&self) -> BackendHealth {
        let mut health = self.inner.health();
        if self.is_unhealthy.load(Ordering::Relaxed) {
            health.status = HealthStatus::Unhealthy;
            health.detail = "injected health failure".into();
        }
        health
    }
}

impl fmt::Debug for UnhealthyBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ailing").finish_non_exhaustive()
    }
}
