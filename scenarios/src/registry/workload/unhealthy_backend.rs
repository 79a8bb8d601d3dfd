//! A correct backend that reports itself unhealthy on demand.

use std::fmt;
use std::sync::Arc;

use steadfast::Label;
use steadfast::event::HealthStatus;
use steadfast::process::ProcessId;
use steadfast::registry::{
    Answer, Backend, BackendHealth, BackendSnapshot, BackendStats, Keys, Local, MetadataValue,
    Query, Registered, Registration, RegistryEntry, RegistryError, RegistryKey, Removal, Update,
    Updated,
};
use steadfast::runtime::NodeId;

use super::fixture::Fixture;

type Outcome<T> = Answer<Result<T, RegistryError>>;

/// A local backend whose health status is set through the fixture.
pub(super) struct UnhealthyBackend {
    pub(super) right: Local,
    pub(super) node: NodeId,
    pub(super) fixture: Arc<Fixture>,
}

impl UnhealthyBackend {
    /// The backend's kind.
    pub(super) const KIND: &str = "ailing";
}

impl Backend for UnhealthyBackend {
    fn kind(&self) -> &'static str {
        Self::KIND
    }

    fn open_scope(&self, scope: &Label, keys: Keys) -> Outcome<()> {
        self.right.open_scope(scope, keys)
    }

    fn close_scope(&self, scope: &Label) -> Outcome<usize> {
        self.right.close_scope(scope)
    }

    fn scopes(&self) -> Vec<(Label, Keys)> {
        self.right.scopes()
    }

    fn register(&self, wanted: Registration) -> Outcome<Registered> {
        self.right.register(wanted)
    }

    fn register_all(
        &self,
        wanted: Vec<Registration>,
    ) -> Answer<Result<Vec<Registered>, (usize, RegistryError)>> {
        self.right.register_all(wanted)
    }

    fn unregister(&self, removal: Removal) -> Outcome<RegistryEntry> {
        self.right.unregister(removal)
    }

    fn unregister_matching(
        &self,
        scope: &Label,
        query: &Query,
        owner: ProcessId,
    ) -> Outcome<Vec<RegistryEntry>> {
        self.right.unregister_matching(scope, query, owner)
    }

    fn update(&self, update: Update) -> Outcome<Updated> {
        self.right.update(update)
    }

    fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError> {
        self.right.whereis(scope, name)
    }

    fn lookup(&self, scope: &str, name: &str) -> Result<Option<RegistryEntry>, RegistryError> {
        self.right.lookup(scope, name)
    }

    fn members(&self, scope: &str, name: &str) -> Result<Vec<RegistryEntry>, RegistryError> {
        self.right.members(scope, name)
    }

    fn select(&self, scope: &str, query: &Query) -> Result<Vec<RegistryEntry>, RegistryError> {
        self.right.select(scope, query)
    }

    fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError> {
        self.right.count(scope, query)
    }

    fn frozen(
        &self,
        scope: &str,
        query: &Query,
        action: &mut dyn FnMut(),
    ) -> Result<Vec<RegistryEntry>, RegistryError> {
        self.right.frozen(scope, query, action)
    }

    fn held_by(&self, process: ProcessId) -> Vec<RegistryKey> {
        self.right.held_by(process)
    }

    fn put_meta(&self, field: Label, value: MetadataValue) -> Outcome<Option<MetadataValue>> {
        self.right.put_meta(field, value)
    }

    fn meta(&self, field: &str) -> Option<MetadataValue> {
        self.right.meta(field)
    }

    fn delete_meta(&self, field: &str) -> Outcome<Option<MetadataValue>> {
        self.right.delete_meta(field)
    }

    fn process_exited(&self, process: ProcessId) {
        self.right.process_exited(process);
    }

    fn health(&self) -> BackendHealth {
        let mut health = self.right.health();
        if self.fixture.is_unhealthy(self.node) {
            health.status = HealthStatus::Unhealthy;
            health.detail = "told to be ill".into();
        }
        health
    }

    fn stats(&self) -> BackendStats {
        self.right.stats()
    }

    fn audit(&self) -> Vec<Label> {
        self.right.audit()
    }

    fn export(&self) -> Result<BackendSnapshot, RegistryError> {
        self.right.export()
    }

    fn import(&self, transfer: BackendSnapshot) -> Result<(), RegistryError> {
        self.right.import(transfer)
    }

    fn retire(&self) {
        self.right.retire();
    }
}

impl fmt::Debug for UnhealthyBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ailing").finish_non_exhaustive()
    }
}
