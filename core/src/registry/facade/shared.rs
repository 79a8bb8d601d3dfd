//! State shared by the handles of a registry: the backend, and the gate that blocks changes
//! during a backend switch.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwapOption;

use super::active_backend::ActiveBackend;
use super::cluster::Peers;
use super::key_lock::{KeyLocks, LockRequest};
use super::metrics::Metrics;
use super::switch::Requester;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Address, ExitHook, ExitReason, Node, ProcessId};
use crate::registry::backend::{Answer, Backend, Inherited, SharedHost};
use crate::registry::data::{Key, Query, RegistryEntry, RegistryError};
use crate::registry::watch::Hub;
use crate::runtime::AnyRuntime;
use crate::runtime::audit::Callee;
use crate::sync::{Mutex, Notify, RwLock};

/// The state of the gate that admits changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Gate {
    Open,
    /// A switch is in progress, and new changes are blocked.
    Closed,
}

#[derive(Debug, thiserror::Error)]
#[error("the registry is split: {0}")]
struct Split(Label);

/// The relation of the active backend to that of the cluster.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) by: Requester,
    /// The reason why other nodes do not share this node's names.
    pub(super) split: Option<Label>,
    /// Whether most nodes are on the other side of that split.
    pub(super) is_outnumbered: bool,
    /// Whether changes wait for the overdue outcome of a switch.
    pub(super) is_in_doubt: bool,
}

/// State shared by the handles and subscriptions of one registry.
pub(in crate::registry) struct Shared {
    pub(super) backend: ActiveBackend,
    /// The backend that also holds this node's names during a switch of the cluster.
    pub(super) standby: ArcSwapOption<Arc<dyn Backend>>,
    pub(super) peers: OnceLock<Arc<Peers>>,
    pub(super) selection: Mutex<Selection>,
    /// Notified when the backend of this node or the records of the cluster change.
    pub(super) backend_changed: Notify,
    /// Read-locked while a change is submitted to the backend, and write-locked to exclude
    /// all changes.
    gate: RwLock<Gate>,
    /// Number of in-flight changes.
    in_flight: AtomicUsize,
    /// Notified when the gate opens and when the last in-flight change completes.
    notify: Notify,
    pub(super) node: Node,
    pub(super) host: SharedHost,
    pub(super) hub: Arc<Hub>,
    pub(in crate::registry) locks: Arc<KeyLocks>,
    /// Serializes backend switches.
    switches: Arc<KeyLocks>,
    pub(super) metrics: Metrics,
    pub(super) watch_capacity: usize,
    pub(super) inherited: Inherited,
}

impl Shared {
    pub(super) fn new(
        backend: Arc<dyn Backend>,
        (node, host): (Node, SharedHost),
        hub: Arc<Hub>,
        watch_capacity: usize,
        inherited: Inherited,
    ) -> Self {
        Self {
            backend: ActiveBackend::new(backend),
            standby: ArcSwapOption::empty(),
            peers: OnceLock::new(),
            selection: Mutex::default(),
            backend_changed: Notify::default(),
            gate: RwLock::new(Gate::Open),
            in_flight: AtomicUsize::new(0),
            notify: Notify::default(),
            node,
            host,
            hub,
            locks: Arc::default(),
            switches: Arc::default(),
            metrics: Metrics::default(),
            watch_capacity,
            inherited,
        }
    }

    pub(super) fn name(&self) -> &Label {
        self.host.registry()
    }

    pub(super) fn clock(&self) -> &AnyRuntime {
        self.node.runtime()
    }

    /// Attests the holders that a read has found, for a failure report.
    pub(super) fn attest_read(
        &self,
        method: &'static str,
        scope: &str,
        name: &str,
        holders: Result<impl IntoIterator<Item = ProcessId>, &RegistryError>,
    ) {
        let callee = || Callee::Name(Key::new(scope, name));
        self.node
            .runtime()
            .attest_call(callee, method, holders, |holders| {
                let holders = holders.into_iter().map(|holder| holder.to_string());
                holders
                    .reduce(|list, next| list + ", " + &next)
                    .unwrap_or_else(|| "nothing".to_owned())
            });
    }

    pub(super) fn lookup(
        &self,
        scope: &str,
        name: &str,
    ) -> Result<Option<RegistryEntry>, RegistryError> {
        let found = self.backend.find(|backend| backend.lookup(scope, name));
        let holder = found
            .as_ref()
            .map(|entry| entry.as_ref().map(|entry| entry.process));
        self.attest_read("lookup", scope, name, holder);
        found
    }

    /// Returns the mailbox address registered under a unique name.
    pub(super) fn address<M: Send + 'static>(
        &self,
        scope: &str,
        name: &str,
    ) -> Result<Address<M>, RegistryError> {
        let key = || Key::new(scope, name);
        let entry = self.lookup(scope, name)?;
        let entry = entry.ok_or_else(|| RegistryError::NotRegistered { key: key() })?;
        if !self.host.is_local(entry.process) {
            let process = entry.process;
            return Err(RegistryError::NotLocal { process });
        }
        let handle = entry.handle.as_ref();
        let address = handle.and_then(|handle| handle.get::<Address<M>>());
        address.cloned().ok_or_else(|| RegistryError::NoHandle {
            key: key(),
            wanted: std::any::type_name::<Address<M>>().into(),
        })
    }

    /// Submits a change to the backend. If the gate is closed, returns the change so that
    /// it can be retried after [`wait_until_open`](Self::wait_until_open).
    pub(super) fn submit<T, C>(&self, change: C) -> Result<Submitted<'_, T>, C>
    where
        C: FnOnce(&dyn Backend) -> Answer<T>,
    {
        let gate = self.gate.read();
        if *gate == Gate::Closed {
            return Err(change);
        }
        let result = self.backend.with(change);
        Ok(match result {
            Answer::Now(result) => Submitted::Now(result),
            later @ (Answer::Later(_) | Answer::Taken) => {
                self.in_flight.fetch_add(1, Ordering::AcqRel);
                Submitted::Later(later, InFlight(self))
            }
        })
    }

    /// Waits until the gate is open.
    pub(super) async fn wait_until_open(&self) {
        self.notify.until(|| *self.gate.read() == Gate::Open).await;
    }

    /// Runs `f` while no change can be submitted.
    pub(super) fn exclusive<T>(&self, f: impl FnOnce(&dyn Backend) -> T) -> T {
        let _gate = self.gate.write();
        self.backend.with(f)
    }

    /// Joins the queue of switches.
    pub(super) fn request_switch(&self) -> Result<LockRequest, RegistryError> {
        self.switches
            .claim(Key::new("switch", "switch"), KeyLocks::WAITERS_MAX)
    }

    /// Records the origin of the active backend.
    pub(super) fn select(&self, by: Requester) {
        self.selection.lock().by = by;
        self.backend_changed.notify_all();
    }

    /// Puts a split into the registry's health, and reports its beginning.
    pub(super) fn report_split(&self, split: Option<Label>) {
        let before = std::mem::replace(&mut self.selection.lock().split, split.clone());
        if let (None, Some(split)) = (before, split) {
            self.node.failure(Split(split)).report(Severity::Warning);
        }
    }

    pub(super) fn retire_standby(&self) {
        if let Some(backend) = self.standby.swap(None) {
            backend.retire();
            self.backend.forget_first();
        }
    }

    /// Closes the gate until the returned guard is dropped. Switches are serialized, so
    /// there is at most one guard.
    pub(super) fn close_gate(&self) -> ClosedGate<'_> {
        *self.gate.write() = Gate::Closed;
        ClosedGate(self)
    }

    /// Waits until no change is in flight.
    pub(super) async fn wait_until_idle(&self) {
        self.notify.until(|| self.in_flight() == 0).await;
    }

    /// Returns the number of in-flight changes.
    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.load(Ordering::Acquire)
    }

    /// Activates the backend returned by `f`, then calls `then` with the other returned
    /// value. Changes, local process exits and new subscriptions are blocked throughout.
    pub(super) fn replace_backend<T, U, E>(
        &self,
        f: impl FnOnce(&dyn Backend) -> Result<(Arc<dyn Backend>, T), E>,
        then: impl FnOnce(T) -> U,
    ) -> Result<U, E> {
        let _gate = self.gate.write();
        let (backend, output) = self.backend.with(f)?;
        self.backend.replace(backend);
        self.backend.forget_first();
        Ok(then(output))
    }

    /// Calls [`Backend::frozen`] while preventing a switch, so that no subscription starts
    /// on a backend that has just been replaced.
    pub(super) fn frozen(
        &self,
        scope: &str,
        query: &Query,
        f: &mut dyn FnMut(),
    ) -> Result<Vec<RegistryEntry>, RegistryError> {
        let _gate = self.gate.read();
        self.backend.with(|backend| backend.frozen(scope, query, f))
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // Process exits are not observed after this point, so remove all remaining
        // registrations.
        self.backend.with(|backend| {
            for (scope, _) in backend.scopes() {
                // The result is ignored: a scope that stays open is unreachable anyway.
                drop(backend.close_scope(&scope));
            }
        });
    }
}

impl ExitHook for Shared {
    fn process_exited(&self, process: ProcessId, _: &ExitReason) {
        {
            // A closed gate does not block this, because a process exit must not wait.
            let _gate = self.gate.read();
            self.backend.with(|backend| backend.process_exited(process));
            if let Some(standby) = &*self.standby.load() {
                standby.process_exited(process);
            }
        }
        self.hub.process_exited(process);
    }
}

/// A guard that reopens the gate when dropped.
pub(super) struct ClosedGate<'a>(&'a Shared);

impl Drop for ClosedGate<'_> {
    fn drop(&mut self) {
        *self.0.gate.write() = Gate::Open;
        self.0.notify.notify_all();
    }
}

/// The result of submitting a change to the backend.
pub(super) enum Submitted<'a, T> {
    /// The change has completed.
    Now(T),
    /// The change is in flight. The result must be dropped before the guard.
    Later(Answer<T>, InFlight<'a>),
}

/// A guard that counts a change as in flight until it completes or is cancelled.
pub(super) struct InFlight<'a>(&'a Shared);

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        if self.0.in_flight.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.notify.notify_all();
        }
    }
}
