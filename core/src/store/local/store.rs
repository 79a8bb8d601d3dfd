//! Construction of an in-memory store.

use std::sync::Arc;
use std::time::Duration;

use super::driver;
use super::engine::LocalEngine;
use crate::label::Label;
use crate::process::{Context, ExitReason, Node, ProcessSpec, SpawnError};
use crate::runtime::{AnyRuntime, BoxFuture, Runtime};
use crate::store::readiness::{Body, Restartable};
use crate::store::{Limits, Store};
use crate::supervision::ChildSpec;

/// Options for an in-memory store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LocalOptions {
    /// Limits of keys, values, leases and history.
    pub limits: Limits,
    /// The maximum number of the application's concurrent watches.
    pub watches_max: usize,
}

impl Default for LocalOptions {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            watches_max: 10_000,
        }
    }
}

impl LocalOptions {
    /// Sets the limits of keys, values, leases and history.
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Sets the maximum number of concurrent watches.
    #[must_use]
    pub const fn watches_max(mut self, watches_max: usize) -> Self {
        self.watches_max = watches_max;
        self
    }
}

/// An in-memory store for tests and single-node programs.
///
/// A background process expires leases. If it restarts, keys and leases are kept, leases
/// are reset to their full TTL, watches terminate, and requests wait up to their timeouts.
/// After the store is stopped, requests fail immediately with
/// [`NotRunning`](crate::store::Unavailable::NotRunning). All data is lost when the node
/// stops.
#[derive(Debug)]
pub enum LocalStore {}

impl LocalStore {
    /// The start timeout of the supervised child.
    const START_LIMIT: Duration = Duration::from_secs(5);

    /// Starts a store without a supervisor.
    ///
    /// # Errors
    ///
    /// Returns [`SpawnError`] if the store's process cannot be started.
    pub fn start(
        node: &Node,
        name: impl Into<Label>,
        options: LocalOptions,
    ) -> Result<Store, SpawnError> {
        start(node, name.into(), options)
    }

    /// Returns the spec of a supervised child that runs the store, and a handle to the
    /// store. The handle remains valid across restarts; requests wait until the child is
    /// running.
    pub fn child_spec(
        runtime: &impl Runtime,
        id: impl Into<Label>,
        options: LocalOptions,
    ) -> (ChildSpec, Store) {
        let (store, body) = restartable(AnyRuntime::new(runtime.clone()), options);
        let spec = ChildSpec::worker(id, body)
            .trap_exit(true)
            .system(true)
            .acknowledged(Self::START_LIMIT);
        (spec, store)
    }
}

fn start(node: &Node, name: Label, options: LocalOptions) -> Result<Store, SpawnError> {
    let engine = Arc::new(LocalEngine::new(node.runtime().clone(), options));
    let inner = engine.clone();
    inner.readiness.begin();
    // The caller may use the store before its process runs.
    inner.open();
    let spec = ProcessSpec::new(name).trap_exit(true).system(true);
    node.start(spec, |context| {
        driver::run(context, driver::CloseOnDrop(inner))
    })?;
    Ok(Store::new(engine))
}

/// Returns a store and a factory that creates its process body on each start.
fn restartable(runtime: AnyRuntime, options: LocalOptions) -> (Store, Body) {
    let engine = Arc::new(LocalEngine::new(runtime, options));
    let inner = engine.clone();
    let restarts = Restartable::new(&engine.readiness);
    let body = move |context: Context| -> BoxFuture<'static, ExitReason> {
        restarts.begin();
        inner.open();
        Box::pin(driver::run(context, driver::CloseOnDrop(inner.clone())))
    };
    (Store::new(engine), Box::new(body))
}
