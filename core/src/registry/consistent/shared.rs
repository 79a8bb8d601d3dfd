//! The consistent backend and its locked view, shared by callers and the driver.

use std::fmt;
use std::future::poll_fn;
use std::sync::{Arc, MutexGuard};
use std::task::Poll;
use std::time::Duration;

use super::config::{ConsistentConfig, ConsistentConfigError};
use super::driver;
use super::view::{Effects, Role, View};
use crate::label::Label;
use crate::process::{ExitReason, Node, ProcessId};
use crate::registry::backend::{BackendSpec, SharedHost};
use crate::registry::tables::Readers;
use crate::runtime::{AnyRuntime, Clock, Runtime};
use crate::store::{LocalOptions, LocalStore, Store};
use crate::supervision::{ChildSpec, Strategy, SupervisorSpec};
use crate::sync::Mutex;

pub(super) struct Shared {
    pub(super) host: SharedHost,
    pub(super) config: Arc<ConsistentConfig>,
    pub(super) readers: Readers,
    pub(super) runtime: AnyRuntime,
    view: Mutex<View>,
}

/// A backend that registers a name only after a [store](crate::store::Store) has confirmed
/// it (CP). Cheap to clone; clones share the same state.
///
/// | situation | behavior |
/// |---|---|
/// | a name is registered | one store transaction, which succeeds if the name is free in the store |
/// | the store is unavailable | changes fail with `Unavailable`; existing registrations remain while the node's session is known to be valid |
/// | a registration has an indeterminate result | it may still take effect; it then has its handle only if it is among the node's latest 1,024 such registrations |
/// | a node fails | its names are released when its session TTL expires |
/// | a node loses its session | its names are removed **before** another node can register them: watchers receive [`Cause::NodeGone`](crate::registry::Cause::NodeGone), and the holders receive an exit signal unless configured otherwise |
/// | a holder exits | its names are removed locally at once, and from the store as soon as it is available |
/// | scopes | each node opens its own; nodes that open a scope with the same key kind share its names |
/// | a registry switches to this backend | its names are first claimed in the store; a name held there by a remote process stays with that process, and the switch fails unless the caller [accepts](crate::registry::SwitchOptions::giving_up_taken_names) the loss |
/// | registry-wide values | stored without a lease; on a switch, the previous backend's values are written only where none exists |
///
/// **Read consistency.** Reads are local. They return the state delivered by the store's
/// watch: a state that the store actually had, monotonic but possibly stale. This node's
/// own changes are visible before they return. To be certain that a name is free, register
/// it; no other operation is linearizable.
///
/// The name of an exited process stays in the store until it is deleted there. A
/// registration of that name on the same node is ordered after the deletion.
///
/// The backend requires its [driver](Self::child_spec), which maintains the session. If the
/// driver crashes and is restarted in time, all names are kept. If it is shut down, they
/// are released.
///
/// **Switching to this backend.** Nodes that switch one after another see each other's
/// names once both have switched. A name is visible to other nodes as soon as it is
/// claimed. If the switch fails, the claim is deleted immediately, or expires with the
/// lease if the store is unavailable. A switch from a store to the same store fails with
/// [`SwitchError::Import`](crate::registry::SwitchError::Import) if a local process holds a
/// name or a group membership.
#[derive(Clone)]
pub struct Consistent {
    pub(super) shared: Arc<Shared>,
}

impl Consistent {
    /// Creates the backend for one registry of a node. It rejects changes until its driver
    /// is running.
    ///
    /// # Errors
    ///
    /// Returns [`ConsistentConfigError`] if `config` is invalid.
    pub fn new<R: Runtime>(
        host: SharedHost,
        runtime: &R,
        config: ConsistentConfig,
    ) -> Result<Self, ConsistentConfigError> {
        config.validate()?;
        let runtime = AnyRuntime::new(runtime.clone());
        Ok(Self::build(host, &runtime, config))
    }

    fn build(host: SharedHost, runtime: &AnyRuntime, config: ConsistentConfig) -> Self {
        let config = Arc::new(config);
        let registry = host.registry().clone();
        let stream = format!("registry {registry} consistent");
        let (readers, table) = Readers::new(runtime, &stream, &config.indexes);
        let view = View::new(
            host.node(),
            host.incarnation(),
            runtime.now(),
            &registry,
            config.clone(),
            table,
        );
        let shared = Arc::new(Shared {
            host,
            config,
            readers,
            runtime: runtime.clone(),
            view: Mutex::new(view),
        });
        Self { shared }
    }

    /// Returns the child spec of the driver. Place it under a supervisor before the
    /// processes to be registered. It is permanent, and acknowledges its start once it has
    /// a session and has loaded the state. On shutdown it closes the session, which removes
    /// all names of this node.
    #[must_use]
    pub fn child_spec<R: Runtime>(&self, id: impl Into<Label>, store: Store) -> ChildSpec<R> {
        self.driver(id.into(), store).cast()
    }

    fn driver(&self, id: Label, store: Store) -> ChildSpec {
        let shared = self.shared.clone();
        let body = move |context| driver::run(context, shared.clone(), store.clone());
        ChildSpec::worker(id, body)
            .trap_exit(true)
            .system(true)
            .acknowledged(driver::START_TIMEOUT)
    }

    /// Returns a spec of this backend on a possibly shared store, for
    /// [`Registry::new_on`](crate::registry::Registry::new_on). A switch keeps the
    /// registry's `owner_only`, `indexes` and `entries_max` where `config` has the default.
    /// `new_on` applies only `config`.
    ///
    /// # Errors
    ///
    /// Returns [`ConsistentConfigError`] if `config` is invalid.
    pub fn spec<R: Runtime>(
        config: ConsistentConfig,
        store: Store,
    ) -> Result<BackendSpec<R>, ConsistentConfigError> {
        config.validate()?;
        let spec = BackendSpec::inheriting(move |inherited| {
            let mut config = config;
            let ConsistentConfig {
                owner_only,
                indexes,
                entries_max,
                ..
            } = &mut config;
            inherited.apply(
                owner_only,
                indexes,
                entries_max,
                ConsistentConfig::default().entries_max,
            );
            Ok(Self::driven(config, store))
        });
        Ok(spec.cast())
    }

    pub(in crate::registry) fn driven(config: ConsistentConfig, store: Store) -> BackendSpec {
        BackendSpec::driven(move |node: &Node, host| {
            let backend = Self::build(host, node.runtime(), config);
            let driver = backend.driver("session".into(), store);
            (Arc::new(backend), driver)
        })
    }

    /// Like [`spec`](Self::spec), but on a private local store.
    pub(in crate::registry) fn on_local_store(config: ConsistentConfig) -> BackendSpec {
        BackendSpec::driven(move |node: &Node, host| {
            let backend = Self::build(host, node.runtime(), config);
            let options = LocalOptions::default();
            let (served, store) = LocalStore::child_spec(node.runtime(), "store", options);
            let spec = SupervisorSpec::new(Strategy::OneForOne)
                .intensity(5, Duration::from_secs(10))
                .child(served)
                .child(backend.driver("session".into(), store));
            (
                Arc::new(backend),
                ChildSpec::supervisor("coordination", spec),
            )
        })
    }
}

impl fmt::Debug for Consistent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let view = self.shared.lock();
        f.debug_struct("Consistent")
            .field("session", &view.session)
            .field("entries", &view.visible_count())
            .finish_non_exhaustive()
    }
}

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, View> {
        self.view.lock()
    }

    /// Runs `f` on the view and applies the resulting side effects.
    pub(super) fn step<T>(&self, f: impl FnOnce(&mut View) -> (T, Effects)) -> T {
        let (result, exits) = self.step_without_exits(f);
        for (process, reason) in &exits {
            self.host.exit(*process, reason);
        }
        result
    }

    /// Like [`step`](Self::step), for a change without side effects on the host.
    pub(super) fn update<T>(&self, f: impl FnOnce(&mut View) -> T) -> T {
        self.step(|view| (f(view), Effects::default()))
    }

    /// Like [`step`](Self::step), but returns the exit signals instead of sending them.
    pub(super) fn step_without_exits<T>(
        &self,
        f: impl FnOnce(&mut View) -> (T, Effects),
    ) -> (T, Vec<(ProcessId, ExitReason)>) {
        // User-supplied values are dropped after the lock is released, because their
        // destructors can run arbitrary code.
        let (result, effects, waker) = {
            let mut view = self.lock();
            let (result, mut effects) = f(&mut view);
            match view.role {
                Role::Active => self.notify(&effects),
                Role::Candidate { .. } => {
                    view.deferred.changes.append(&mut effects.changes);
                    view.deferred.exits.append(&mut effects.exits);
                }
                Role::Retired => effects.exits.clear(),
            }
            (result, effects, view.waker.take())
        };
        if let Some(waker) = waker {
            waker.wake();
        }
        (result, effects.exits)
    }

    /// Waits until `condition` holds for the view. Only the driver may wait.
    pub(super) fn until(&self, condition: impl Fn(&View) -> bool) -> impl Future<Output = ()> {
        poll_fn(move |task| {
            let mut view = self.lock();
            if condition(&view) {
                return Poll::Ready(());
            }
            view.waker = Some(task.waker().clone());
            Poll::Pending
        })
    }

    fn notify(&self, effects: &Effects) {
        if let Some(event) = &effects.before {
            self.host.announce(event.clone());
        }
        if !effects.changes.is_empty() {
            self.host.changed(&effects.changes);
        }
        if let Some(event) = &effects.after {
            self.host.announce(event.clone());
        }
    }
}
