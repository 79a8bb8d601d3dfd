//! The consistent backend and its locked state, shared by callers and the driver.

use std::fmt;
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::Duration;

use super::config::{ConsistentConfig, ConsistentConfigError};
use super::driver;
use super::state::State;
use crate::label::Label;
use crate::process::Node;
use crate::registry::backend::{BackendSpec, Host as _, Outlet, SharedHost};
use crate::registry::tables::Readers;
use crate::runtime::{AnyRuntime, Runtime};
use crate::store::{Class, LeaseHandle, LocalOptions, LocalStore, Store};
use crate::supervision::{ChildSpec, Strategy, SupervisorSpec};
use crate::sync::{Mutex, Notify};

pub(super) struct Shared {
    pub(super) host: Arc<Outlet>,
    pub(super) config: Arc<ConsistentConfig>,
    pub(super) readers: Readers,
    pub(super) store: OnceLock<Store>,
    /// The lease renewal state, which lets a restarted driver resume the session.
    pub(super) leases: Mutex<Vec<LeaseHandle>>,
    state: Mutex<State>,
    changed: Notify,
}

/// A backend that registers a name only after a [store](crate::store::Store) has confirmed
/// it (CP). Cheap to clone; clones share the same state.
///
/// | situation | behavior |
/// |---|---|
/// | a name is registered | it succeeds if the name is free in the store; concurrent changes of a node share transactions |
/// | the store is unavailable | changes fail with `Unavailable`; existing registrations remain while the node's session is known to be valid |
/// | a response of the store is lost | the backend determines the outcome and repeats the change if necessary, until the caller's timeout |
/// | a change times out or is cancelled | a lookup on this node shows the final outcome of a new registration or a removal; other nodes may briefly list a registration that is then withdrawn. Any other change may take effect later, but not after a later change of the same name or value has succeeded. |
/// | a batch exceeds one transaction | its rows become visible together, but already block registrations on other nodes while it is written |
/// | a node fails | its names are released when its session TTL expires. On etcd, a session spreads its names over up to 64 leases, which expire separately. |
/// | a node loses its session | its names are removed **before** another node can register them: watchers receive [`Cause::NodeGone`](crate::registry::Cause::NodeGone), and the holders receive an exit signal unless configured otherwise |
/// | a holder exits | its names are removed locally at once, and from the store by the next transactions. A node that completes none for a TTL ends its session, so they are free within 2.1 times the TTL and one `answer_limit`, unless the store is full. |
/// | the store is full | new values fail. Names use the reserve for coordination, which etcd lacks; they are kept, and released as usual |
/// | scopes | each node opens its own; nodes that open a scope with the same key kind share its names |
/// | a registry switches to this backend | its names are first claimed in the store; a name held there by a remote process stays with that process, and the switch fails unless the caller [accepts](crate::registry::SwitchOptions::giving_up_taken_names) the loss |
/// | registry-wide values | stored without a lease, and changed by compare-and-set, so a node that rewrites one without pause can make other writers time out; on a switch of one node, the previous backend's values are written only where none exists; a switch of the cluster changes none that another cluster has written |
///
/// **Read consistency.** Reads are local. The state of each name is one that the store
/// actually had, monotonic but possibly stale. This node's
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
    pub fn new(
        host: SharedHost,
        runtime: &impl Runtime,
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
        let shared = Arc::new(Shared {
            state: Mutex::new(State::new(host.clone(), config.clone(), table)),
            host: Outlet::new(host),
            config,
            readers,
            store: OnceLock::new(),
            leases: Mutex::default(),
            changed: Notify::default(),
        });
        Self { shared }
    }

    /// Returns the child spec of the driver. Place it under a supervisor before the
    /// processes to be registered. It is permanent, and acknowledges its start once it has
    /// a session and has loaded the state. On shutdown it closes the session, which removes
    /// all names of this node.
    #[must_use]
    pub fn child_spec(&self, id: impl Into<Label>, store: Store) -> ChildSpec {
        self.driver(id.into(), store)
    }

    fn driver(&self, id: Label, store: Store) -> ChildSpec {
        let shared = self.shared.clone();
        let store = store.into_class(Class::System);
        shared.store.get_or_init(|| store.clone());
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
    pub fn spec(
        config: ConsistentConfig,
        store: Store,
    ) -> Result<BackendSpec, ConsistentConfigError> {
        config.validate()?;
        let spec = BackendSpec::inheriting(move |inherited| {
            let mut config = config;
            inherited.apply(
                &mut config.owner_only,
                &mut config.indexes,
                &mut config.entries_max,
                ConsistentConfig::default().entries_max,
            );
            Ok(Self::driven(config, store, None))
        });
        Ok(spec)
    }

    pub(in crate::registry) fn driven(
        config: ConsistentConfig,
        store: Store,
        cluster: Option<Label>,
    ) -> BackendSpec {
        BackendSpec::driven(move |node: &Node, host| {
            let backend = Self::build(host, node.runtime(), config);
            backend.shared.lock().cluster = cluster;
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
        let state = self.shared.lock();
        f.debug_struct("Consistent")
            .field("session", &state.writer.lease())
            .field("entries", &state.view.entries.len())
            .finish_non_exhaustive()
    }
}

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Runs `f` on the state, applies its side effects and wakes the driver.
    pub(super) fn update<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        let result = self.apply(f);
        self.changed.notify_all();
        result
    }

    fn apply<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock();
        let result = f(&mut state);
        let effects = std::mem::take(&mut state.view.out);
        for notification in &effects.notifications {
            notification.deliver(&*self.host);
        }
        drop(state);
        for (process, reason) in &effects.exits {
            self.host.exit(*process, reason);
        }
        for action in effects.unlocked {
            action();
        }
        result
    }

    /// Runs `f` now and after each update, until it returns a value.
    pub(super) fn wait_for<T>(
        &self,
        mut f: impl FnMut(&mut State) -> Option<T>,
    ) -> impl Future<Output = T> {
        self.changed.wait_for(move || self.apply(&mut f))
    }

    pub(super) fn until(&self, condition: impl Fn(&State) -> bool) -> impl Future<Output = ()> {
        self.changed.until(move || condition(&self.lock()))
    }
}
