//! Starting a registry, and the node's implementation of [`Host`].

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use steadfast_base::__private::Outage;

use super::registry::Registry;
use super::shared::Shared;
use super::supervisors::{self, SupervisionTree};
use crate::event::{Event, RegistryEvent};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{ExitReason, Held, Node, ProcessId, impl_into_exit_reason};
use crate::registry::backend::{
    BackendParts, BackendSpec, DefaultStore, Host, Inherited, MissingStore, SharedHost,
};
use crate::registry::config::{RegistryConfig, RegistryConfigError};
use crate::registry::data::{Cause, RegistryChange, RegistryError};
use crate::registry::watch::Hub;
use crate::runtime::audit::Concern;
use crate::runtime::{BoxFuture, Identity, Incarnation, NodeId, Observer};
use crate::supervision::{StartChildError, StartError, Supervisor};

/// An error from starting a registry. Nothing is left running.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StartRegistryError {
    /// The configuration is invalid. Not retryable.
    #[error("invalid registry configuration")]
    Config(#[from] RegistryConfigError),
    /// A configured scope could not be opened. Whether a retry can succeed depends on the
    /// cause.
    #[error("scope {scope:?} could not be opened")]
    Scope {
        /// The scope.
        scope: Label,
        /// The cause.
        #[source]
        source: RegistryError,
    },
    /// The registry's supervisor failed to start. Whether a retry can succeed depends on
    /// the cause.
    #[error("the registry's supervisor failed to start")]
    Supervisor(#[from] StartError),
    /// The registry's supervisor failed to start as a child of another supervisor. Whether
    /// a retry can succeed depends on the cause.
    #[error("the registry's supervisor failed to start as a child")]
    Child(#[from] StartChildError),
    /// The node has peers and the `consistent` backend, but no store that they share. Not
    /// retryable.
    #[error("{}", MissingStore)]
    NoStore,
    /// The node could not determine or use the backend of its cluster. Whether a retry can succeed
    /// depends on the cause.
    #[error("the registry could not join its cluster: {why}")]
    #[non_exhaustive]
    Cluster {
        /// The cause.
        why: Label,
    },
}

impl_into_exit_reason!(StartRegistryError);

type Started = BoxFuture<'static, Result<Registry, StartRegistryError>>;

/// See [`Registry::start`].
pub(super) fn start(node: Node, name: Label, config: RegistryConfig) -> Started {
    Box::pin(async move {
        let registry = new(node.clone(), name, config).await?;
        let spec = supervisors::supervisor_spec(&registry);
        Supervisor::start(&node, registry.name(), spec).await?;
        Ok(registry)
    })
}

/// See [`Registry::new`].
pub(super) fn new(node: Node, name: Label, config: RegistryConfig) -> Started {
    Box::pin(async move {
        let backend = config.backend_spec()?;
        create(node, name, backend, config, DefaultStore::Private).await
    })
}

/// See [`Registry::new_on`].
pub(super) fn new_on(
    node: Node,
    name: Label,
    backend: BackendSpec,
    config: RegistryConfig,
) -> Started {
    Box::pin(async move {
        config.validate()?;
        create(node, name, backend, config, DefaultStore::Private).await
    })
}

/// Creates a registry with its scopes, from a valid configuration.
pub(crate) async fn create(
    node: Node,
    name: Label,
    backend: BackendSpec,
    config: RegistryConfig,
    store: DefaultStore,
) -> Result<Registry, StartRegistryError> {
    let scopes = config.scopes.clone();
    let host = new_host(node.clone(), name);
    let inherited = Inherited {
        store,
        ..Inherited::default()
    };
    let parts = backend.make(&node, host.clone(), &inherited);
    let parts = parts.map_err(|MissingStore| StartRegistryError::NoStore)?;
    let registry = assemble(host, parts, config, inherited.store);
    for (scope, keys) in scopes {
        let opened = registry.open_scope(&scope, keys).await;
        opened.map_err(|source| StartRegistryError::Scope { scope, source })?;
    }
    Ok(registry)
}

pub(super) fn new_host(node: Node, registry: Label) -> Arc<NodeHost> {
    let hub = Arc::default();
    Arc::new(NodeHost {
        registry,
        node,
        hub,
        has_losses: AtomicBool::new(false),
    })
}

/// Creates a registry without scopes or processes.
pub(super) fn assemble(
    host: Arc<NodeHost>,
    BackendParts { backend, driver }: BackendParts,
    config: RegistryConfig,
    store: DefaultStore,
) -> Registry {
    let (node, hub) = (host.node.clone(), host.hub.clone());
    let host: SharedHost = host;
    host.announce(RegistryEvent::RegistryStarted {
        registry: host.registry().clone(),
        backend: backend.kind().into(),
    });
    let shared = Shared::new(
        backend,
        (node.clone(), host),
        hub,
        config.watch_capacity,
        config.inherited(store),
    );
    let shared = Arc::new(shared);
    let hook: Weak<Shared> = Arc::downgrade(&shared);
    node.on_exit(hook);
    Registry {
        node,
        shared,
        tree: SupervisionTree::new(driver),
        limit: config.deadline(),
        config: Arc::new(config),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{process} ({path}) has lost a name: {detail}")]
struct NameLost {
    process: ProcessId,
    path: Label,
    detail: Label,
}

/// The host of the backends of one registry.
pub(super) struct NodeHost {
    registry: Label,
    node: Node,
    /// Outlives backend switches, and so preserves the subscriptions.
    hub: Arc<Hub>,
    /// Whether a local process has ever lost a name. Until then, changes need not lock the node.
    has_losses: AtomicBool,
}

impl NodeHost {
    /// Records the names that local processes lose and regain, which decide their exit reasons.
    fn track_losses(&self, change: &RegistryChange) {
        let entry = change.entry();
        let name = || Held::Name(self.registry.clone(), entry.key.clone());
        if let RegistryChange::Unregistered {
            cause: Cause::Conflict { .. } | Cause::NodeGone,
            ..
        } = change
            && self.is_local(entry.process)
        {
            self.has_losses.store(true, Ordering::Release);
            self.node.record_loss(entry.process, name());
        } else if let RegistryChange::Registered(_) = change
            && self.has_losses.load(Ordering::Acquire)
            && self.is_local(entry.process)
        {
            self.node.record_gain(entry.process, &name());
        }
    }
}

impl Host for NodeHost {
    fn registry(&self) -> &Label {
        &self.registry
    }

    fn node(&self) -> NodeId {
        self.node.runtime().node()
    }

    fn incarnation(&self) -> Incarnation {
        self.node.runtime().incarnation()
    }

    fn admits(&self, process: ProcessId) -> bool {
        self.node.is_live_process(process)
    }

    fn lives(&self, process: ProcessId) -> bool {
        self.node.is_alive(process)
    }

    fn changed(&self, changes: &[RegistryChange]) {
        let is_observed = self.node.runtime().is_observed() || crate::telemetry::is_debug_enabled();
        for change in changes {
            self.track_losses(change);
            if is_observed {
                self.announce(change.fact(&self.registry));
            }
        }
        self.hub.changed(changes);
    }

    fn announce(&self, event: RegistryEvent) {
        // The last handle may be dropped after the node has stopped. Closing the scopes
        // then must not emit events for that node.
        if self.node.has_stopped() {
            self.node
                .runtime()
                .reached("steadfast.registry.late_event_is_dropped");
        } else {
            self.node.emit(&Event::Registry(event));
        }
    }

    fn exit(&self, process: ProcessId, reason: &ExitReason) {
        let (ExitReason::Shutdown(Some(detail)), Some(path)) = (reason, self.node.path(process))
        else {
            return self.node.exit(process, reason);
        };
        self.node.exit_for_loss(process, Outage::NameLost, detail);
        let detail = detail.clone();
        self.node
            .failure(NameLost {
                process,
                path,
                detail,
            })
            .about([Concern::Process(process)])
            .report(Severity::Warning);
    }
}
