//! Registry setup for scenarios.

use std::sync::Arc;

use steadfast::process::Node;
use steadfast::registry::{
    BackendSpec, Keys, Local, MemoryOptions, Registry, RegistryConfig, RegistryError, SharedHost,
};
use steadfast::runtime::Identity as _;
use steadfast::supervision::ChildSpec;
use steadfast_sim::SimRuntime;

use super::exerciser::SCOPES;
use super::fixture::Fixture;
use crate::common::Rng;

/// Name of the registry in every scenario.
pub(crate) const NAMES: &str = "names";
/// The scope of the clients' private names, which is never cleared.
pub(crate) const SERVICES: &str = "services";
/// The exerciser's scope of groups, which is never cleared either.
pub(crate) const GROUPS: &str = SCOPES[1].0;

/// A function that creates the registry of a node.
pub(crate) type OpenFn = fn(&Node<SimRuntime>, &Setup) -> Result<OpenedRegistry, String>;

/// A registry with a planted bug.
pub(crate) trait BrokenRegistry: Sync {
    fn open(&self, node: &Node<SimRuntime>, setup: &Setup) -> Result<OpenedRegistry, String>;
}

/// The constructor of a node's registry.
#[derive(Clone, Copy)]
pub(crate) enum Constructor {
    /// A registry without processes of its own.
    Bare(OpenFn),
    /// Like `Bare`, but with a planted bug.
    Broken(&'static dyn BrokenRegistry),
    /// A configured registry, with the processes that it needs.
    Configured(fn(&Node<SimRuntime>, &Setup) -> Result<RegistryParts, String>),
}

/// The parts of a registry that has processes of its own.
pub(crate) struct RegistryParts {
    pub(crate) backend: BackendSpec<SimRuntime>,
    pub(crate) config: RegistryConfig,
    /// Children to start before the registry.
    pub(crate) children: Vec<ChildSpec<SimRuntime>>,
    /// The backends that operations can switch to.
    pub(crate) switches: BackendSelector,
    /// The kind of the shared backend.
    pub(crate) shared_backend_kind: &'static str,
}

/// A function that maps an operation's value to the backend to switch to.
pub(crate) type BackendSelector = Arc<dyn Fn(u64) -> BackendSpec<SimRuntime> + Send + Sync>;

impl Constructor {
    /// Creates the registry and records its switch targets for the workload.
    pub(super) async fn registry(
        self,
        node: &Node<SimRuntime>,
        setup: &Setup,
    ) -> Result<OpenedRegistry, String> {
        let configure = match self {
            Self::Bare(open) => return open(node, setup),
            Self::Broken(bug) => return bug.open(node, setup),
            Self::Configured(configure) => configure,
        };
        let parts = configure(node, setup)?;
        let runtime = node.runtime();
        let fixture = runtime.shared_state::<Fixture>();
        fixture.set_switches(runtime.node(), parts.switches, parts.shared_backend_kind);
        let registry = Registry::new_on(node, NAMES, parts.backend, parts.config);
        let registry = registry.await.map_err(|e| e.to_string())?;
        let mut children = parts.children;
        children.push(registry.child_spec());
        Ok(OpenedRegistry { registry, children })
    }
}

/// A registry and the children that it needs, which must start before all others.
pub(crate) struct OpenedRegistry {
    pub(crate) registry: Registry<SimRuntime>,
    pub(crate) children: Vec<ChildSpec<SimRuntime>>,
}

impl From<Registry<SimRuntime>> for OpenedRegistry {
    fn from(registry: Registry<SimRuntime>) -> Self {
        let children = Vec::new();
        Self { registry, children }
    }
}

/// The kind of a node-local backend.
#[derive(Clone, Copy)]
pub(crate) enum LocalBackend {
    Memory,
    /// Contains the number of partitions.
    Partitioned(usize),
}

impl LocalBackend {
    /// Returns the simplest backend that has `count` partitions.
    pub(crate) const fn with_partitions(count: usize) -> Self {
        match count {
            1 => Self::Memory,
            _ => Self::Partitioned(count),
        }
    }
}

/// The registry settings of a run. They are generated from the seed and identical on all
/// nodes.
#[derive(Clone)]
pub(crate) struct Setup {
    /// Number of nodes in the run.
    pub(crate) nodes: u32,
    /// Whether the loser of a conflict keeps running without the name.
    pub(crate) keeps_losers: bool,
    /// The node-local backend.
    pub(crate) local_backend: LocalBackend,
    /// Whether only the holder may modify an entry.
    pub(crate) owner_only: bool,
    /// The indexed metadata fields.
    pub(crate) indexed: Vec<&'static str>,
    /// Queue capacity of each subscription, in configured registries.
    pub(crate) watch_capacity: usize,
    /// Whether replication uses small batches and a short change log.
    pub(crate) small_batches: bool,
}

impl Setup {
    /// Generates the setup for a seed.
    pub(crate) fn generate(seed: u64, nodes: u32) -> Self {
        let mut rng = Rng::new(seed, "registry");
        let indexes: [&[&str]; 3] = [&[], &["x"], &["y", "x"]];
        Self {
            local_backend: LocalBackend::with_partitions(rng.one_of(&[1, 1, 2, 3, 8])),
            owner_only: rng.chance(0.3),
            indexed: rng.one_of(&indexes).to_vec(),
            nodes,
            keeps_losers: rng.chance(0.5),
            watch_capacity: rng.one_of(&[2, 4, 16, 1_024]),
            small_batches: rng.chance(0.4),
        }
    }

    /// Creates the local backend that the setup selects.
    pub(crate) fn backend(&self, node: &Node<SimRuntime>, host: SharedHost) -> Local {
        let runtime = node.runtime();
        let options = self.options();
        match self.local_backend {
            LocalBackend::Memory => Local::memory(host, runtime, options),
            LocalBackend::Partitioned(count) => Local::partitioned(host, runtime, options, count),
        }
    }

    /// Returns the options of a local backend.
    pub(crate) fn options(&self) -> MemoryOptions {
        let mut options = MemoryOptions::new();
        for field in &self.indexed {
            options = options.indexed(*field);
        }
        if self.owner_only {
            options = options.owner_only();
        }
        options
    }
}

/// Opens a registry with the local backend that the setup selects.
pub(crate) fn local(node: &Node<SimRuntime>, setup: &Setup) -> Result<OpenedRegistry, String> {
    let backend = |host| setup.backend(node, host);
    Ok(Registry::with_backend(node, NAMES, backend).into())
}

/// Opens the scopes that the scenarios use.
pub(crate) async fn open_scopes(registry: &Registry<SimRuntime>) -> Result<(), RegistryError> {
    for (scope, keys) in SCOPES {
        registry.open_scope(scope, keys).await?;
    }
    registry.open_scope(SERVICES, Keys::Unique).await
}
