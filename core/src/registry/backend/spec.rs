//! Specification of how to construct a backend and its driver process.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use super::traits::{Backend, SharedHost};
use crate::process::Node;
use crate::runtime::{AnyRuntime, Runtime};
use crate::supervision::ChildSpec;

/// A constructed backend and its driver, if any.
pub(crate) struct BackendParts {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) driver: Option<ChildSpec>,
}

/// Constructs a backend for a host.
type Constructor = Box<dyn FnOnce(&Node, SharedHost) -> BackendParts + Send>;

/// A constructor for a backend and its optional driver: a child process that, for example,
/// communicates with other nodes.
///
/// The driver runs under the registry's supervisor and does not own the registrations. If
/// it crashes, it is restarted without data loss.
pub struct BackendSpec<R: Runtime = AnyRuntime>(Constructor, PhantomData<fn() -> R>);

impl<R: Runtime> BackendSpec<R> {
    /// Creates a spec for a backend without a driver.
    pub fn new<B: Backend + 'static>(
        make: impl FnOnce(&Node<R>, SharedHost) -> B + Send + 'static,
    ) -> Self {
        let make = |node: &Node, host| BackendParts {
            backend: Arc::new(make(&node.cast(), host)),
            driver: None,
        };
        Self(Box::new(make), PhantomData)
    }

    /// Creates a spec for a backend with a driver, which is a permanent child. The driver
    /// is started when the backend becomes active and stopped when it is replaced.
    pub fn driven<B: Backend + 'static>(
        make: impl FnOnce(&Node<R>, SharedHost) -> (Arc<B>, ChildSpec<R>) + Send + 'static,
    ) -> Self {
        let make = |node: &Node, host| {
            let (backend, driver) = make(&node.cast(), host);
            BackendParts {
                backend,
                driver: Some(driver.cast()),
            }
        };
        Self(Box::new(make), PhantomData)
    }

    /// Converts the spec to another runtime type. See [`Node::cast`].
    pub(crate) fn cast<S: Runtime>(self) -> BackendSpec<S> {
        BackendSpec(self.0, PhantomData)
    }

    pub(crate) fn make(self, node: &Node, host: SharedHost) -> BackendParts {
        (self.0)(node, host)
    }
}

impl<R: Runtime> fmt::Debug for BackendSpec<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackendSpec(..)")
    }
}
