//! Specification of how to construct a backend and its driver process.

use std::fmt;
use std::sync::Arc;

use super::traits::{Backend, SharedHost};
use crate::label::Label;
use crate::process::Node;
use crate::store::Store;
use crate::supervision::ChildSpec;

/// A constructed backend and its driver, if any.
pub(crate) struct BackendParts {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) driver: Option<ChildSpec>,
}

/// The store of a `consistent` backend that a configuration selects.
#[derive(Clone, Default)]
pub(crate) enum DefaultStore {
    /// A new one in memory, because the registry belongs to one node.
    #[default]
    Private,
    /// The store of the registry's system, and the name of its cluster if other clusters can use
    /// that store too.
    System(Store, Option<Label>),
    /// None. The node has peers, so a private store would give a name several holders.
    Missing,
}

/// A `consistent` backend was selected with [`DefaultStore::Missing`].
#[derive(Debug, thiserror::Error)]
#[error("the backend `consistent` needs a `store` that all nodes of the cluster share")]
pub(crate) struct MissingStore;

/// The settings of a registry that a built-in backend keeps unless it has its own.
#[derive(Clone, Default)]
pub(crate) struct Inherited {
    pub(crate) store: DefaultStore,
    pub(crate) owner_only: bool,
    pub(crate) indexes: Vec<Label>,
    pub(crate) entries_max: Option<usize>,
}

impl Inherited {
    /// Merges the settings into those of a backend.
    pub(crate) fn apply(
        &self,
        owner_only: &mut bool,
        indexes: &mut Vec<Label>,
        entries_max: &mut usize,
        default_entries_max: usize,
    ) {
        *owner_only |= self.owner_only;
        if indexes.is_empty() {
            indexes.clone_from(&self.indexes);
        }
        if *entries_max == default_entries_max {
            *entries_max = self.entries_max.unwrap_or(default_entries_max);
        }
    }
}

type Constructed = Result<BackendParts, MissingStore>;

/// Constructs a backend for a host.
type Constructor = Box<dyn FnOnce(&Node, SharedHost, &Inherited) -> Constructed + Send>;

/// A constructor for a backend and its optional driver: a child process that, for example,
/// communicates with other nodes.
///
/// The driver runs under the registry's supervisor and does not own the registrations. If
/// it crashes, it is restarted without data loss.
pub struct BackendSpec(Constructor);

impl BackendSpec {
    /// Creates a spec for a backend without a driver.
    pub fn new<B: Backend + 'static>(
        make: impl FnOnce(&Node, SharedHost) -> B + Send + 'static,
    ) -> Self {
        let make = |node: &Node, host, _: &Inherited| {
            Ok(BackendParts {
                backend: Arc::new(make(node, host)),
                driver: None,
            })
        };
        Self(Box::new(make))
    }

    /// Creates a spec for a backend with a driver, which is a permanent child. The driver
    /// is started when the backend becomes active and stopped when it is replaced.
    pub fn driven<B: Backend + 'static>(
        make: impl FnOnce(&Node, SharedHost) -> (Arc<B>, ChildSpec) + Send + 'static,
    ) -> Self {
        let make = |node: &Node, host, _: &Inherited| {
            let (backend, driver) = make(node, host);
            Ok(BackendParts {
                backend,
                driver: Some(driver),
            })
        };
        Self(Box::new(make))
    }

    /// Creates a spec that depends on the registry to which it is given.
    pub(crate) fn inheriting(
        resolve: impl FnOnce(&Inherited) -> Result<Self, MissingStore> + Send + 'static,
    ) -> Self {
        let make = |node: &Node, host, inherited: &Inherited| {
            resolve(inherited)?.make(node, host, &Inherited::default())
        };
        Self(Box::new(make))
    }

    pub(crate) fn make(self, node: &Node, host: SharedHost, inherited: &Inherited) -> Constructed {
        (self.0)(node, host, inherited)
    }
}

impl fmt::Debug for BackendSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackendSpec(..)")
    }
}
