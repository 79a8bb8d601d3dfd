//! The fixture of registry cases.

use std::collections::BTreeSet;
use std::future::Future;

use steadfast::event::{Event, RegistryEvent};
use steadfast::process::{Context, ExitReason, ProcessId, ProcessSpec};
use steadfast::registry::{
    Keys, Metadata, Query, Registered, Registration, Registry, RegistryEntry, RegistryError,
    Removal, Update,
};

use super::backends::Backend;
use crate::conformance::harness::{Bench, Command, Mark, SharedLog};

/// The scope of unique names of every fixture.
pub(super) const NAMES: &str = "names";

/// The scope of groups of every fixture.
pub(super) const GROUPS: &str = "groups";

/// A bench with a registry whose backend is under test. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Fixture {
    pub(super) bench: Bench,
    pub(super) registry: Registry,
    pub(super) backend: Backend,
}

impl Fixture {
    /// Creates a fixture with both scopes open.
    pub(crate) async fn new(bench: Bench, backend: Backend) -> Self {
        let registry = backend.start(&bench, false).await;
        Self {
            bench,
            registry,
            backend,
        }
    }

    /// Returns a fixture on the same bench, with a second registry in owner-only mode.
    pub(super) async fn owner_only(&self) -> Self {
        Self {
            bench: self.bench.clone(),
            registry: self.backend.start(&self.bench, true).await,
            backend: self.backend,
        }
    }

    /// Starts a scripted process that is controlled by `name`.
    pub(super) fn process(&self, name: &'static str) -> ProcessId {
        self.bench.start_scripted(name)
    }

    /// Starts a process that uses the registry.
    pub(super) fn spawn<F>(&self, name: &str, run: impl FnOnce(Context, Registry) -> F) -> ProcessId
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let body = |context| run(context, self.registry.clone());
        self.bench.start(ProcessSpec::new(name), body)
    }

    /// Makes a scripted process exit and waits for it.
    pub(super) async fn exit(&self, name: &'static str, process: ProcessId, reason: ExitReason) {
        self.bench.command(name, Command::Exit(reason));
        self.bench.exit_of(process).await;
    }

    /// Registers a name for a process.
    pub(super) async fn register(&self, name: &str, process: ProcessId) {
        self.register_with(name, process, Metadata::new()).await;
    }

    /// Starts the scripted process `p`, and registers `k` for it with this metadata.
    pub(super) async fn holder_of_k(&self, metadata: Metadata) -> ProcessId {
        let process = self.process("p");
        self.register_with("k", process, metadata).await;
        process
    }

    /// Registers a name with metadata for a process.
    pub(super) async fn register_with(&self, name: &str, process: ProcessId, metadata: Metadata) {
        let registration = Registration::new(NAMES, name, process).metadata(metadata);
        let returned = self.registry.register(registration).await;
        assert!(returned.is_ok(), "{name} to {process}: {returned:?}");
    }

    /// Registers a name in any scope and returns the result.
    pub(super) async fn try_register(
        &self,
        scope: &str,
        name: &str,
        process: ProcessId,
    ) -> Result<Registered, RegistryError> {
        let registration = Registration::new(scope, name, process);
        self.registry.register(registration).await
    }

    /// Adds a process to a group.
    pub(super) async fn join(&self, group: &str, process: ProcessId) {
        let joined = self.try_register(GROUPS, group, process).await;
        assert!(joined.is_ok(), "{process} into {group}: {joined:?}");
    }

    pub(super) async fn unregister(&self, name: &str) {
        let removal = Removal::new(NAMES, name);
        self.registry.unregister(removal).await.unwrap();
    }

    pub(super) async fn replace(&self, name: &str, metadata: Metadata) {
        let update = Update::replace(NAMES, name, metadata);
        self.registry.update(update).await.unwrap();
    }

    /// Returns the holder of a name.
    pub(super) fn holder(&self, name: &str) -> Option<ProcessId> {
        let holder = self.registry.whereis(NAMES, name);
        let entry = self.registry.lookup(NAMES, name).unwrap();
        let holder = holder.unwrap();
        // `lookup` and `whereis` always agree.
        assert_eq!(entry.map(|entry| entry.process), holder);
        holder
    }

    /// Returns all entries of the name scope.
    pub(super) fn entries(&self) -> Vec<RegistryEntry> {
        self.select(&Query::all())
    }

    /// Runs a query on the name scope.
    pub(super) fn select(&self, query: &Query) -> Vec<RegistryEntry> {
        let found = self.registry.select(NAMES, query).unwrap();
        let count = self.registry.count(NAMES, query);
        assert_eq!(count, Ok(found.len()));
        found
    }

    /// Returns the names of `entries`, in order.
    pub(super) fn names_of(entries: &[RegistryEntry]) -> Vec<String> {
        let names = entries.iter().map(|entry| entry.key.name.to_string());
        names.collect()
    }

    /// Asserts that a process has no entries left.
    pub(super) fn assert_no_entries(&self, process: ProcessId) {
        let held = self.registry.held_by(process);
        assert!(held.is_empty(), "{process} still holds {held:?}");
        for scope in [NAMES, GROUPS] {
            let found = self.registry.select(scope, &Query::all().held_by(process));
            assert_eq!(found, Ok(Vec::new()));
        }
        self.assert_consistent();
    }

    /// Asserts that the registry's redundant state is consistent.
    pub(super) fn assert_consistent(&self) {
        let audit = self.registry.audit();
        assert!(audit.is_empty(), "{audit:?}");
    }

    /// Returns the registry events since `mark`.
    pub(super) fn events(&self, mark: Mark) -> Vec<RegistryEvent> {
        self.bench.events(mark, |event| {
            let Event::Registry(event) = event else {
                return None;
            };
            Some(event.clone())
        })
    }

    /// Runs `act` in `count` concurrent processes and returns their results.
    pub(super) async fn race<F, T>(
        &self,
        count: usize,
        act: impl Fn(Context, Registry) -> F + Send + Sync + Clone + 'static,
    ) -> Vec<T>
    where
        F: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        let results = SharedLog::default();
        let mut racers = BTreeSet::new();
        for _ in 0..count {
            let results = results.clone();
            let act = act.clone();
            racers.insert(self.spawn("racer", move |context, registry| {
                let act = act(context, registry);
                async move { results.write(act.await) }
            }));
        }
        for racer in racers {
            self.bench.exit_of(racer).await;
        }
        results.take()
    }

    /// Opens an additional scope.
    pub(super) async fn open(&self, scope: &str, keys: Keys) {
        let opened = self.registry.open_scope(scope, keys).await;
        assert_eq!(opened, Ok(()));
    }
}

/// Registers a name for the calling process.
pub(super) async fn register_self(context: &Context, registry: &Registry, name: &str) {
    let registration = Registration::new(NAMES, name, context.id());
    registry.register(registration).await.unwrap();
}

/// Asserts that a registration was rejected because `by` holds the name.
pub(super) fn assert_taken<T: std::fmt::Debug>(result: &Result<T, RegistryError>, by: ProcessId) {
    let taken = matches!(
        result,
        Err(RegistryError::AlreadyRegistered { holder, .. }) if *holder == by
    );
    assert!(taken, "{result:?}, but {by} holds it");
}

/// Returns metadata with only the field `tier`.
pub(super) fn tier(tier: i64) -> Metadata {
    Metadata::new().with("tier", tier)
}
