//! Registry configuration, deserialized from a file or built in code.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::backend::{BackendConfig, StoreConfig};
use super::monitor::MonitorConfig;
use crate::label::Label;
use crate::membership;
use crate::registry::backend::{BackendSpec, DefaultStore, Inherited, MissingStore};
use crate::registry::consistent::Consistent;
use crate::registry::data::{Keys, RegistryError, check_scope};
use crate::registry::local::{Local, MemoryOptions};
use crate::registry::replicated::clustered;
use crate::runtime::Port;

/// The configuration of a registry.
///
/// ```toml
/// backend = { kind = "partitioned", partitions = 8 }
/// owner_only = true
/// indexes = ["role"]
/// scopes = { agents = "unique", workers = "duplicate" }
/// deadline_ms = 2000
///
/// [monitor]
/// interval_ms = 500
/// fail_over = { to = { kind = "memory" } }
/// ```
///
/// A registry replicated across a cluster:
///
/// ```toml
/// scopes = { agents = "unique" }
///
/// [backend]
/// kind = "replicated"
/// membership = { cluster = "shop", port = 7946, seeds = [1, 2, 3] }
/// replication = { port = 7947, sync_interval_ms = 500, on_conflict = "exit" }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct RegistryConfig {
    /// The backend that stores the registrations. Defaults to `memory`.
    pub backend: BackendConfig,
    /// Whether only the holder may remove or update its registration. Defaults to `false`.
    pub owner_only: bool,
    /// The metadata fields to index, in every scope. Empty by default.
    pub indexes: Vec<Label>,
    /// The scopes to open at startup. Empty by default.
    pub scopes: BTreeMap<Label, Keys>,
    /// Maximum number of registrations; per node for a replicated backend. Defaults to 100
    /// million.
    pub entries_max: usize,
    /// Maximum number of changes queued per subscription. Defaults to 1024.
    pub watch_capacity: usize,
    /// Timeout for a change, in milliseconds. Defaults to 5000.
    pub deadline_ms: u64,
    /// Health monitoring of the backend. Disabled by default.
    pub monitor: Option<MonitorConfig>,
}

impl Default for RegistryConfig {
    fn default() -> Self {
        Self {
            backend: BackendConfig::memory(),
            owner_only: false,
            indexes: Vec::new(),
            scopes: BTreeMap::new(),
            entries_max: MemoryOptions::new().entries_max,
            watch_capacity: 1024,
            deadline_ms: 5_000,
            monitor: None,
        }
    }
}

/// An invalid registry configuration. Nothing was started. Not retryable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RegistryConfigError {
    /// A value that must be positive is zero.
    #[error("{field} must not be zero")]
    Zero {
        /// The offending field.
        field: Label,
    },
    /// A value exceeds its maximum.
    #[error("{field} is {value}, but must be at most {most}")]
    TooLarge {
        /// The offending field.
        field: Label,
        /// The configured value.
        value: usize,
        /// The maximum allowed value.
        most: usize,
    },
    /// The membership configuration of a replicated backend is invalid.
    #[error("{field} is invalid")]
    Membership {
        /// The path of the membership configuration.
        field: Label,
        /// The validation error.
        #[source]
        source: membership::MembershipConfigError,
    },
    /// Two protocols are configured with the same port.
    #[error("{one} and {other} must differ, but are both {port}")]
    SamePort {
        /// The first field.
        one: Label,
        /// The second field.
        other: Label,
        /// The port.
        port: Port,
    },
    /// An index has an empty field name.
    #[error("an index has an empty field name")]
    EmptyIndex,
    /// A field is indexed more than once.
    #[error("field {field:?} is indexed twice")]
    DuplicateIndex {
        /// The field.
        field: Label,
    },
    /// A scope name violates a constraint of [`Key`](crate::registry::RegistryKey).
    #[error("scope {scope:?} cannot be opened")]
    Scope {
        /// The scope.
        scope: Label,
        /// The violated constraint.
        #[source]
        source: RegistryError,
    },
}

impl RegistryConfig {
    /// Returns the default configuration.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the backend.
    #[must_use]
    pub fn backend(mut self, backend: BackendConfig) -> Self {
        self.backend = backend;
        self
    }

    /// Enables owner-only mode, in which only the holder may modify a registration.
    #[must_use]
    pub const fn owner_only(mut self) -> Self {
        self.owner_only = true;
        self
    }

    /// Adds an index on a metadata field.
    #[must_use]
    pub fn index(mut self, field: impl Into<Label>) -> Self {
        self.indexes.push(field.into());
        self
    }

    /// Adds a scope to open at startup.
    #[must_use]
    pub fn scope(mut self, scope: impl Into<Label>, keys: Keys) -> Self {
        self.scopes.insert(scope.into(), keys);
        self
    }

    /// Sets the maximum number of registrations.
    #[must_use]
    pub const fn entries_max(mut self, most: usize) -> Self {
        self.entries_max = most;
        self
    }

    /// Sets the queue capacity of each subscription, in changes.
    #[must_use]
    pub const fn watch_capacity(mut self, changes: usize) -> Self {
        self.watch_capacity = changes;
        self
    }

    /// Sets the timeout for a change, in milliseconds.
    #[must_use]
    pub const fn deadline_ms(mut self, deadline_ms: u64) -> Self {
        self.deadline_ms = deadline_ms;
        self
    }

    /// Enables health monitoring of the backend.
    #[must_use]
    pub fn monitor(mut self, monitor: MonitorConfig) -> Self {
        self.monitor = Some(monitor);
        self
    }

    /// Validates the configuration.
    ///
    /// # Errors
    ///
    /// Returns the first validation error found.
    pub fn validate(&self) -> Result<(), RegistryConfigError> {
        self.backend.validate("backend")?;
        for (position, field) in self.indexes.iter().enumerate() {
            if field.is_empty() {
                return Err(RegistryConfigError::EmptyIndex);
            }
            if self.indexes[..position].contains(field) {
                let field = field.clone();
                return Err(RegistryConfigError::DuplicateIndex { field });
            }
        }
        for scope in self.scopes.keys() {
            check_scope(scope).map_err(|source| RegistryConfigError::Scope {
                scope: scope.clone(),
                source,
            })?;
        }
        let checks = [
            ("entries_max", self.entries_max == 0),
            ("watch_capacity", self.watch_capacity == 0),
            ("deadline_ms", self.deadline_ms == 0),
        ];
        if let Some((field, _)) = checks.into_iter().find(|(_, zero)| *zero) {
            let field = field.into();
            return Err(RegistryConfigError::Zero { field });
        }
        self.monitor
            .as_ref()
            .map_or(Ok(()), MonitorConfig::validate)
    }

    /// Returns a spec of the configured backend, for
    /// [`Registry::switch_to`](crate::registry::Registry::switch_to). The registry keeps its
    /// `owner_only`, `indexes` and `entries_max` where this configuration has the default.
    ///
    /// # Errors
    ///
    /// Returns the first validation error found.
    pub fn backend_spec(&self) -> Result<BackendSpec, RegistryConfigError> {
        self.validate()?;
        Ok(self.backend_spec_for(&self.backend))
    }

    /// Returns a spec of `backend` with this configuration's common options.
    pub(crate) fn backend_spec_for(&self, backend: &BackendConfig) -> BackendSpec {
        let mut config = self.clone().backend(backend.clone());
        BackendSpec::inheriting(move |inherited| {
            inherited.apply(
                &mut config.owner_only,
                &mut config.indexes,
                &mut config.entries_max,
                Self::default().entries_max,
            );
            config.resolve(&inherited.store)
        })
    }

    /// Resolves the configured backend. Every start, switch and failover selects it here.
    fn resolve(&self, store: &DefaultStore) -> Result<BackendSpec, MissingStore> {
        let mut options = MemoryOptions::new().entries_max(self.entries_max);
        options.owner_only = self.owner_only;
        options.indexed.clone_from(&self.indexes);
        Ok(match &self.backend {
            BackendConfig::Memory {} => {
                BackendSpec::new(|node, host| Local::memory(host, node.runtime(), options))
            }
            BackendConfig::Partitioned { partitions } => {
                let partitions = *partitions;
                BackendSpec::new(move |node, host| {
                    Local::partitioned(host, node.runtime(), options, partitions)
                })
            }
            BackendConfig::Replicated {
                membership,
                replication,
            } => {
                let mut replication = (**replication).clone();
                replication.owner_only = self.owner_only;
                replication.indexes.clone_from(&self.indexes);
                replication.entries_max = self.entries_max;
                clustered((**membership).clone(), replication)
            }
            BackendConfig::Consistent {
                store: StoreConfig::Local,
                session,
            } => {
                let mut session = (**session).clone();
                session.owner_only = self.owner_only;
                session.indexes.clone_from(&self.indexes);
                session.entries_max = self.entries_max;
                match store {
                    DefaultStore::Private => Consistent::on_local_store(session),
                    DefaultStore::System(store, cluster) => {
                        Consistent::driven(session, store.clone(), cluster.clone())
                    }
                    DefaultStore::Missing => return Err(MissingStore),
                }
            }
        })
    }

    /// Returns the settings that a switch keeps.
    pub(crate) fn inherited(&self, store: DefaultStore) -> Inherited {
        Inherited {
            store,
            owner_only: self.owner_only,
            indexes: self.indexes.clone(),
            entries_max: Some(self.entries_max),
        }
    }

    pub(crate) const fn deadline(&self) -> Duration {
        Duration::from_millis(self.deadline_ms)
    }
}
