//! Fixture for registry tests.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::faulty_backend::{Faults, FaultyBackend};
use crate::event::{Event, RegistryEvent};
use crate::label::Label;
use crate::process::{Context, Node, ProcessId, ProcessSpec};
use crate::registry::backend::BackendSpec;
use crate::registry::data::{Keys, Query, Registration, RegistryChange, RegistryEntry, Removal};
use crate::registry::facade::RegistrySubscription;
use crate::registry::local::MemoryOptions;
use crate::registry::{Local, Notice, Registry, RegistryConfig, SwitchOptions};
use crate::runtime::Clock;
use crate::supervision::{Strategy, Supervisor, SupervisorSpec};
use crate::testing::{self};

pub(super) const SEEDS: u64 = 50;
pub(in crate::registry) const LIMIT: Duration = Duration::from_secs(10);
pub(in crate::registry) const WITHIN: SwitchOptions = SwitchOptions::within(LIMIT);

/// A node with a registry that has the scopes `names` (unique) and `groups`.
#[derive(Clone)]
pub(super) struct Fixture {
    pub(super) node: Node,
    pub(super) registry: Registry,
    pub(super) faults: Arc<Faults>,
}

/// Runs a test under many seeds, rotating through the local backends, and checks error
/// accounting afterwards.
pub(super) fn for_all_backends(body: impl AsyncFn(Fixture)) {
    for_seeds(SEEDS, body);
}

/// As [`for_all_backends`], with the given number of seeds.
pub(super) fn for_seeds(seeds: u64, body: impl AsyncFn(Fixture)) {
    run_on(seeds, body, |seed| match seed % 3 {
        0 => Kind::Faulty,
        1 => Kind::Memory,
        _ => Kind::Partitioned,
    });
}

/// As [`for_all_backends`], on the fault-injecting backend.
pub(super) fn on_faulty_backend(body: impl AsyncFn(Fixture)) {
    run_on(SEEDS, body, |_| Kind::Faulty);
}

/// The backend that a test runs on.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Faulty,
    Memory,
    Partitioned,
}

impl Kind {
    pub(super) fn spec(self, faults: Arc<Faults>) -> BackendSpec {
        let options = MemoryOptions::new;
        match self {
            Self::Faulty => BackendSpec::new(|_, host| FaultyBackend::new(host, faults)),
            Self::Memory => BackendSpec::new(move |node: &Node, host| {
                Local::memory(host, node.runtime(), options())
            }),
            Self::Partitioned => BackendSpec::new(move |node: &Node, host| {
                Local::partitioned(host, node.runtime(), options(), 3)
            }),
        }
    }
}

fn run_on(seeds: u64, body: impl AsyncFn(Fixture), kind: impl Fn(u64) -> Kind) {
    for seed in 0..seeds {
        let events = testing::run(seed, |node| async {
            let fixture = Fixture::new(node, kind(seed)).await;
            let node = fixture.node.clone();
            body(fixture).await;
            assert!(node.stop(LIMIT).await);
            node.test_runtime().events()
        });
        testing::assert_all_settled(events);
    }
}

impl Fixture {
    async fn new(node: Node, kind: Kind) -> Self {
        let faults = Arc::new(Faults::default());
        let config = RegistryConfig::new()
            .scope("names", Keys::Unique)
            .scope("groups", Keys::Duplicate);
        let backend = kind.spec(faults.clone());
        let registry = Registry::new_on(&node, "registry", backend, config);
        Self {
            registry: registry.await.unwrap(),
            node,
            faults,
        }
    }

    /// Starts a process that never exits on its own.
    pub(super) fn idle_process(&self) -> ProcessId {
        let spec = ProcessSpec::new("idler");
        let body = |_context| std::future::pending::<()>();
        self.node.start(spec, body).unwrap()
    }

    /// Kills a process and waits for it to exit.
    pub(super) async fn kill(&self, process: ProcessId) {
        self.node.kill(process);
        self.node.exited(process).await;
    }

    pub(super) async fn register(&self, scope: &str, name: &str, process: ProcessId) {
        let registration = Registration::new(scope, name, process);
        self.registry.register(registration).await.unwrap();
    }

    /// Starts an idle process and registers it in the scope `names`.
    pub(super) async fn holder_of(&self, name: &str) -> ProcessId {
        let process = self.idle_process();
        self.register("names", name, process).await;
        process
    }

    /// Subscribes to all of the scope `names`.
    pub(super) fn watch(&self) -> RegistrySubscription {
        self.registry.watch("names", Query::all()).unwrap()
    }

    pub(super) async fn unregister(&self, name: &str) {
        let removal = Removal::new("names", name);
        self.registry.unregister(removal).await.unwrap();
    }

    /// Starts a concurrent switch, which yields whether it succeeded.
    pub(super) fn spawn_switch(&self, kind: Kind) -> JoinHandle<bool> {
        let (registry, spec) = (self.registry.clone(), self.spec(kind));
        self.spawn(async move { registry.switch_to(spec, WITHIN).await.is_ok() })
    }

    /// Returns the spec of a backend that shares this fixture's faults.
    pub(super) fn spec(&self, kind: Kind) -> BackendSpec {
        kind.spec(self.faults.clone())
    }

    pub(super) async fn sleep(&self, time: Duration) {
        self.node.runtime().sleep(time).await;
    }

    /// Starts a second registry.
    pub(super) async fn start(&self, config: RegistryConfig) -> Registry {
        Registry::start(&self.node, "second", config).await.unwrap()
    }

    /// Starts a second registry on `backend`, below a supervisor.
    pub(super) async fn start_on(&self, backend: BackendSpec, config: RegistryConfig) -> Registry {
        let config = config.scope("names", Keys::Unique);
        let registry = Registry::new_on(&self.node, "second", backend, config);
        let registry = registry.await.unwrap();
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(registry.child_spec());
        Supervisor::start(&self.node, "top", spec).await.unwrap();
        registry
    }

    /// Runs `work` concurrently with the test.
    pub(super) fn spawn<F>(&self, work: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.spawn_with_id(|_own| work)
    }

    /// As [`spawn`](Self::spawn), for work that needs its own process.
    pub(super) fn spawn_with_id<W, F>(&self, work: W) -> JoinHandle<F::Output>
    where
        W: FnOnce(ProcessId) -> F,
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let result = Arc::new(Mutex::new(None));
        let slot = result.clone();
        let body = |context: Context| {
            let work = work(context.id());
            async move {
                let output = work.await;
                *slot.lock().unwrap() = Some(output);
            }
        };
        let process = self.node.start(ProcessSpec::new("task"), body).unwrap();
        let node = self.node.clone();
        JoinHandle {
            node,
            process,
            result,
        }
    }

    pub(super) fn events(&self) -> Vec<RegistryEvent> {
        let events = self.node.test_runtime().events().into_iter();
        let events = events.filter_map(|event| {
            let Event::Registry(event) = event else {
                return None;
            };
            Some(event)
        });
        events.collect()
    }
}

/// A handle to concurrent work.
pub(super) struct JoinHandle<T> {
    node: Node,
    pub(super) process: ProcessId,
    result: Arc<Mutex<Option<T>>>,
}

impl<T> JoinHandle<T> {
    /// Waits for the result; returns `None` if the process was killed.
    pub(super) async fn result(self) -> Option<T> {
        self.node.exited(self.process).await;
        self.result.lock().unwrap().take()
    }
}

/// Registers and unregisters names for `process`. Returns the names still held.
pub(in crate::registry) async fn churn(
    registry: &Registry,
    scope: &str,
    process: ProcessId,
    number: u64,
    steps: u64,
) -> Vec<Label> {
    let mut held: Vec<Label> = Vec::new();
    for step in 0..steps {
        let name: Label = format!("{number}/{step}").into();
        let registration = Registration::new(scope, &name, process);
        registry.register(registration).await.unwrap();
        held.push(name);
        if step % 3 == number % 3 {
            let removal = Removal::new(scope, held.remove(0)).of(process);
            registry.unregister(removal).await.unwrap();
        }
        // Registered names resolve, whichever backend is active.
        for name in &held {
            let holder = registry.whereis(scope, name);
            assert_eq!(holder, Ok(Some(process)), "{name} was lost");
        }
        let pause = Duration::from_micros(step * number % 7);
        registry.node().runtime().sleep(pause).await;
    }
    held
}

/// Drains the pending notices of a subscription.
pub(super) fn drain(subscription: &mut RegistrySubscription) -> Vec<Notice> {
    std::iter::from_fn(|| subscription.try_next()).collect()
}

/// Applies a subscription's notices to a table. Panics on a missed or duplicate change.
pub(super) fn follow(table: &mut Vec<RegistryEntry>, notices: Vec<Notice>) {
    for notice in notices {
        match notice {
            Notice::Snapshot(snapshot) | Notice::Resync { snapshot, .. } => {
                *table = snapshot.entries;
            }
            Notice::Changes(changes) => {
                for change in changes {
                    let key = &change.entry().key;
                    let known = table.iter().position(|entry| entry.key == *key);
                    match (change, known) {
                        (RegistryChange::Registered(entry), None) => table.push(entry),
                        (RegistryChange::Updated { entry, .. }, Some(at)) => table[at] = entry,
                        (RegistryChange::Unregistered { entry, .. }, Some(at)) => {
                            assert_eq!(table.remove(at), entry);
                        }
                        (change, known) => panic!("{change:?} does not apply to {known:?}"),
                    }
                }
            }
        }
    }
}
