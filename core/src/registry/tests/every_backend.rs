//! Constructors for every backend, for single-node tests.

use std::sync::Arc;

use proptest::prelude::*;

use super::mock_host::Seeded;
use crate::label::Label;
use crate::process::Node;
use crate::registry::consistent::{Consistent, ConsistentConfig};
use crate::registry::local::MemoryOptions;
use crate::registry::replicated::{Replicated, ReplicatedConfig};
use crate::registry::{Backend, Local, SharedHost};
use crate::store::LocalStore;
use crate::supervision::{Strategy as Restarts, Supervisor, SupervisorSpec};
use crate::testing::TestRuntime;

/// The settings of a backend under test.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) owner_only: bool,
    indexed: bool,
    pub(super) entries_max: usize,
    partitions: usize,
}

impl Settings {
    const FIELDS: [&str; 2] = ["tier", "roles"];

    const fn indexed_fields(&self) -> &'static [&'static str] {
        if self.indexed { &Self::FIELDS } else { &[] }
    }

    fn local(&self) -> MemoryOptions {
        let mut options = MemoryOptions::new().entries_max(self.entries_max);
        options.owner_only = self.owner_only;
        let fields = self.indexed_fields().iter().copied();
        fields.fold(options, MemoryOptions::indexed)
    }

    fn indexes(&self) -> Vec<Label> {
        let fields = self.indexed_fields().iter().copied();
        fields.map(Label::from).collect()
    }
}

/// A backend.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Memory,
    Partitioned,
    Replicated,
    Consistent,
}

impl Kind {
    /// Creates the backend and its dependencies on this node.
    pub(super) async fn make(
        self,
        node: &Node<TestRuntime>,
        shared: SharedHost,
        settings: &Settings,
    ) -> Arc<dyn Backend> {
        match self {
            Self::Memory => Arc::new(Local::memory(shared, &Seeded(1), settings.local())),
            Self::Partitioned => {
                let options = settings.local();
                let partitions = settings.partitions;
                Arc::new(Local::partitioned(shared, &Seeded(2), options, partitions))
            }
            Self::Replicated => {
                let config = ReplicatedConfig {
                    owner_only: settings.owner_only,
                    indexes: settings.indexes(),
                    entries_max: settings.entries_max,
                    ..ReplicatedConfig::default()
                };
                Arc::new(Replicated::new(shared, node.runtime(), config).unwrap())
            }
            Self::Consistent => {
                let config = ConsistentConfig {
                    owner_only: settings.owner_only,
                    indexes: settings.indexes(),
                    entries_max: settings.entries_max,
                    ..ConsistentConfig::default()
                };
                let backend = Consistent::new(shared, node.runtime(), config).unwrap();
                let options = crate::store::LocalOptions::default();
                let (served, store) = LocalStore::child_spec(node.runtime(), "store", options);
                let spec = SupervisorSpec::new(Restarts::OneForOne)
                    .child(served)
                    .child(backend.child_spec("session", store));
                Supervisor::start(node, "top", spec).await.unwrap();
                Arc::new(backend)
            }
        }
    }
}

pub(super) fn settings() -> impl Strategy<Value = Settings> {
    let entries_max = prop_oneof![1..6_usize, 6..20_usize];
    (any::<bool>(), any::<bool>(), entries_max, 1..9_usize).prop_map(
        |(owner_only, indexed, entries_max, partitions)| Settings {
            owner_only,
            indexed,
            entries_max,
            partitions,
        },
    )
}
