//! The in-memory backend, wrapped to inject faults.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

use super::mock_host::Seeded;
use crate::event::HealthStatus;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::backend::{Answer, Backend, BackendSnapshot, BackendSpec, SharedHost};
use crate::registry::data::{
    EntryParts, Key, Keys, Metadata, Query, Registered, Registration, RegistryChange,
    RegistryEntry, RegistryError, Removal, Update, Updated, Value,
};
use crate::registry::local::MemoryOptions;
use crate::registry::{BackendHealth, BackendStats, Local};

type Response<T> = Answer<Result<T, RegistryError>>;

/// The faults and response timing of a backend.
#[derive(Default)]
pub(super) struct Faults {
    /// While true, writes apply immediately but their responses are withheld.
    late: AtomicBool,
    waiting: Mutex<Vec<Waker>>,
    pub(super) reject_export: AtomicBool,
    pub(super) reject_import: AtomicBool,
    pub(super) import_panics: AtomicBool,
    pub(super) import_drops_last_entry: AtomicBool,
    pub(super) reject_writes: AtomicBool,
    /// Whether a drain succeeds. It has no effect.
    pub(super) can_drain: AtomicBool,
    health: Mutex<Option<HealthStatus>>,
    /// A name to register after a watch has read the state but before it returns.
    pub(super) after_snapshot: Mutex<Option<(Key, ProcessId)>>,
    /// A hook that runs during the next import.
    pub(super) during_import: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl Faults {
    pub(super) fn delay_responses(&self, late: bool) {
        self.late.store(late, Ordering::SeqCst);
        let waiting = std::mem::take(&mut *self.waiting.lock().unwrap());
        waiting.into_iter().for_each(Waker::wake);
    }

    pub(super) fn set_health(&self, health: HealthStatus) {
        *self.health.lock().unwrap() = Some(health);
    }

    fn respond<T: Send + 'static>(self: &Arc<Self>, result: Answer<T>) -> Answer<T> {
        if !self.late.load(Ordering::SeqCst) {
            return result;
        }
        let faults = self.clone();
        let mut result = result.now().ok();
        Answer::Later(Box::pin(std::future::poll_fn(move |context| {
            let mut waiting = faults.waiting.lock().unwrap();
            if faults.late.load(Ordering::SeqCst) {
                waiting.push(context.waker().clone());
                return Poll::Pending;
            }
            Poll::Ready(result.take().expect("a local backend responds immediately"))
        })))
    }
}

pub(super) struct FaultyBackend {
    inner: Local,
    host: SharedHost,
    kind: &'static str,
    faults: Arc<Faults>,
    /// Entries of other nodes. Only `whereis` and `select` show them.
    remote: Mutex<Vec<RegistryEntry>>,
}

impl FaultyBackend {
    pub(super) fn new(host: SharedHost, faults: Arc<Faults>) -> Self {
        Self {
            inner: Local::memory(host.clone(), &Seeded(1), MemoryOptions::new()),
            host,
            kind: "faulty",
            faults,
            remote: Mutex::default(),
        }
    }

    /// Returns the spec of a backend called `kind`, and its faults.
    pub(super) fn spec(kind: &'static str) -> (Arc<Faults>, BackendSpec) {
        let faults = Arc::new(Faults::default());
        let own = faults.clone();
        let spec = BackendSpec::new(move |_, host| Self::new(host, own).named(kind));
        (faults, spec)
    }

    pub(super) fn named(mut self, kind: &'static str) -> Self {
        self.kind = kind;
        self
    }

    /// Inserts an entry for a remote process, as a distributed backend would.
    pub(super) fn insert_remote(&self, key: Key, process: ProcessId) {
        let Registration { priority, .. } = Registration::new(&key.scope, &key.name, process);
        let entry = RegistryEntry::from(EntryParts {
            key,
            process,
            metadata: Metadata::new(),
            revision: 0,
            priority,
            handle: None,
        });
        self.remote.lock().unwrap().push(entry.clone());
        self.host.changed(&[RegistryChange::Registered(entry)]);
    }

    fn write<T: Send + 'static>(&self, write: impl FnOnce(&Local) -> Response<T>) -> Response<T> {
        match fail_if(&self.faults.reject_writes, "write rejected") {
            Ok(()) => self.faults.respond(write(&self.inner)),
            Err(error) => Answer::Now(Err(error)),
        }
    }
}

fn fail_if(fault: &AtomicBool, why: &str) -> Result<(), RegistryError> {
    if fault.load(Ordering::SeqCst) {
        return Err(RegistryError::Unavailable { why: why.into() });
    }
    Ok(())
}

impl Backend for FaultyBackend {
    fn kind(&self) -> &'static str {
        self.kind
    }

    fn open_scope(&self, scope: &Label, keys: Keys) -> Response<()> {
        self.write(|inner| inner.open_scope(scope, keys))
    }

    fn close_scope(&self, scope: &Label) -> Response<usize> {
        self.write(|inner| inner.close_scope(scope))
    }

    fn scopes(&self) -> Vec<(Label, Keys)> {
        self.inner.scopes()
    }

    fn register(&self, request: Registration) -> Response<Registered> {
        self.write(|inner| inner.register(request))
    }

    fn register_all(
        &self,
        requests: Vec<Registration>,
    ) -> Answer<Result<Vec<Registered>, (usize, RegistryError)>> {
        match fail_if(&self.faults.reject_writes, "write rejected") {
            Ok(()) => self.faults.respond(self.inner.register_all(requests)),
            Err(error) => Answer::Now(Err((0, error))),
        }
    }

    fn unregister(&self, removal: Removal) -> Response<RegistryEntry> {
        self.write(|inner| inner.unregister(removal))
    }

    fn unregister_matching(
        &self,
        scope: &Label,
        query: &Query,
        owner: ProcessId,
    ) -> Response<Vec<RegistryEntry>> {
        self.write(|inner| inner.unregister_matching(scope, query, owner))
    }

    fn update(&self, update: Update) -> Response<Updated> {
        self.write(|inner| inner.update(update))
    }

    fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError> {
        let remote = self.remote.lock().unwrap();
        let key = Key::new(scope, name);
        let remote = remote.iter().find(|entry| entry.key == key);
        let local = self.inner.whereis(scope, name)?;
        Ok(local.or(remote.map(|entry| entry.process)))
    }

    fn lookup(&self, scope: &str, name: &str) -> Result<Option<RegistryEntry>, RegistryError> {
        self.inner.lookup(scope, name)
    }

    fn members(&self, scope: &str, name: &str) -> Result<Vec<RegistryEntry>, RegistryError> {
        self.inner.members(scope, name)
    }

    fn select(&self, scope: &str, query: &Query) -> Result<Vec<RegistryEntry>, RegistryError> {
        let mut found = self.inner.select(scope, query)?;
        let remote = self.remote.lock().unwrap();
        let matches = |entry: &&RegistryEntry| &*entry.key.scope == scope && query.matches(entry);
        found.extend(remote.iter().filter(matches).cloned());
        Ok(found)
    }

    fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError> {
        self.inner.count(scope, query)
    }

    fn frozen(
        &self,
        scope: &str,
        query: &Query,
        f: &mut dyn FnMut(),
    ) -> Result<Vec<RegistryEntry>, RegistryError> {
        let found = self.inner.frozen(scope, query, f)?;
        let next = self.faults.after_snapshot.lock().unwrap().take();
        if let Some((key, process)) = next {
            let registration = Registration::new(key.scope, key.name, process);
            assert!(matches!(self.inner.register(registration).now(), Ok(Ok(_))));
        }
        Ok(found)
    }

    fn held_by(&self, process: ProcessId) -> Vec<Key> {
        self.inner.held_by(process)
    }

    fn put_meta(&self, field: Label, value: Value) -> Response<Option<Value>> {
        self.write(|inner| inner.put_meta(field, value))
    }

    fn meta(&self, field: &str) -> Option<Value> {
        self.inner.meta(field)
    }

    fn delete_meta(&self, field: &str) -> Response<Option<Value>> {
        self.write(|inner| inner.delete_meta(field))
    }

    fn hand_over(&self) -> Response<usize> {
        if self.faults.can_drain.load(Ordering::SeqCst) {
            self.write(|_| Answer::Now(Ok(0)))
        } else {
            self.inner.hand_over()
        }
    }

    fn process_exited(&self, process: ProcessId) {
        self.inner.process_exited(process);
    }

    fn health(&self) -> BackendHealth {
        let status = *self.faults.health.lock().unwrap();
        let status = status.unwrap_or(HealthStatus::Healthy);
        BackendHealth::new(status, "set by the test", self.inner.health().entries)
    }

    fn stats(&self) -> BackendStats {
        self.inner.stats()
    }

    fn audit(&self) -> Vec<Label> {
        self.inner.audit()
    }

    fn export(&self) -> Result<BackendSnapshot, RegistryError> {
        fail_if(&self.faults.reject_export, "export refused")?;
        let mut snapshot = self.inner.export()?;
        snapshot.remote_entries = self.remote.lock().unwrap().len();
        Ok(snapshot)
    }

    fn import(&self, mut snapshot: BackendSnapshot) -> Result<(), RegistryError> {
        fail_if(&self.faults.reject_import, "import refused")?;
        let panics = self.faults.import_panics.load(Ordering::SeqCst);
        assert!(!panics, "injected panic");
        let hook = self.faults.during_import.lock().unwrap().take();
        if let Some(hook) = hook {
            hook();
        }
        if self.faults.import_drops_last_entry.load(Ordering::SeqCst) {
            snapshot.entries.pop();
        }
        self.inner.import(snapshot)
    }

    fn retire(&self) {
        self.inner.retire();
    }

    fn forget(&self) {
        self.inner.forget();
    }
}

impl fmt::Debug for FaultyBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultyBackend").finish_non_exhaustive()
    }
}
