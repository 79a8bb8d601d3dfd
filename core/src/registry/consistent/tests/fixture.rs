//! Fixture for tests of the consistent backend.

use std::time::Duration;

use crate::process::{Node, ProcessId, ProcessSpec};
use crate::registry::backend::BackendSpec;
use crate::registry::consistent::encoding::{DecodedKey, KeyLayout, Row, encoded};
use crate::registry::consistent::{Consistent, ConsistentConfig};
use crate::registry::data::{Key, Keys, Metadata, Query, Registration, RegistryError};
pub(super) use crate::registry::tests::fixture::{LIMIT, WITHIN};
use crate::registry::tests::mock_host::process_on;
use crate::registry::{
    BackendConfig, Notice, Registry, RegistryConfig, RegistrySubscription, SwitchError,
    SwitchOptions, Switched,
};
use crate::runtime::Clock;
use crate::store::{LocalOptions, LocalStore, Read, Store};
use crate::supervision::{ChildSpec, Strategy, Supervisor, SupervisorRef, SupervisorSpec};
use crate::testing::{self};

pub(super) const TTL: Duration = Duration::from_secs(4);
const SEEDS: u64 = 20;

/// A node with a registry `names`, its unique scope `s`, and a store that the test can
/// access directly.
pub(super) struct Fixture {
    pub(super) node: Node,
    pub(super) registry: Registry,
    pub(super) store: Store,
    pub(super) top: SupervisorRef,
}

/// Runs a test on a registry backed by the store.
pub(super) fn run(config: &ConsistentConfig, body: impl AsyncFn(Fixture)) {
    run_with_client(config, |store| store, body);
}

/// As [`run`], with the registry's handle of the store replaced by the result of `client`.
pub(super) fn run_with_client(
    config: &ConsistentConfig,
    client: fn(Store) -> Store,
    body: impl AsyncFn(Fixture),
) {
    run_on(body, &async |node, store| {
        let store = client(store);
        let config = config.clone().ttl(TTL);
        let mut created = None;
        let registry = Registry::with_backend(node, "names", |host| {
            let backend = Consistent::new(host, node.runtime(), config).unwrap();
            created = Some(backend.clone());
            backend
        });
        registry.open_scope("s", Keys::Unique).await.unwrap();
        (registry, created.unwrap().child_spec("session", store))
    });
}

/// Runs a test on an in-memory registry, with the store also running.
pub(super) fn run_in_memory(body: impl AsyncFn(Fixture)) {
    run_on(body, &async |node, _store| {
        let config = RegistryConfig::new()
            .scope("s", Keys::Unique)
            .scope("groups", Keys::Duplicate);
        let registry = Registry::new(node, "names", config).await.unwrap();
        let child = registry.child_spec();
        (registry, child)
    });
}

fn run_on(body: impl AsyncFn(Fixture), open: &impl AsyncFn(&Node, Store) -> (Registry, ChildSpec)) {
    for seed in 0..SEEDS {
        let body = &body;
        let events = testing::run(seed, |node| async move {
            let options = LocalOptions::default();
            let (store_spec, store) = LocalStore::child_spec(node.runtime(), "store", options);
            let (registry, child) = open(&node, store.clone()).await;
            let spec = SupervisorSpec::new(Strategy::OneForOne)
                .intensity(10, Duration::from_secs(1))
                .child(store_spec)
                .child(child);
            let top = Supervisor::start(&node, "top", spec).await.unwrap();
            let fixture = Fixture {
                node: node.clone(),
                registry,
                store,
                top,
            };
            body(fixture).await;
            assert!(node.stop(LIMIT).await);
            node.test_runtime().events()
        });
        testing::assert_all_settled(events);
    }
}

impl Fixture {
    pub(super) fn process(&self) -> ProcessId {
        let spec = ProcessSpec::new("idler");
        let body = |_context| std::future::pending::<()>();
        self.node.start(spec, body).unwrap()
    }

    pub(super) async fn register(&self, name: &str) -> Result<ProcessId, RegistryError> {
        let process = self.process();
        let request = Registration::new("s", name, process);
        self.registry.register(request).await.map(|_| process)
    }

    pub(super) fn holder(&self, name: &str) -> Option<ProcessId> {
        self.registry.whereis("s", name).unwrap()
    }

    pub(super) async fn sleep(&self, time: Duration) {
        self.node.runtime().sleep(time).await;
    }

    /// Writes a name to the store on behalf of another node.
    pub(super) async fn register_remote(&self, name: &str) -> ProcessId {
        let process = process_on(2, 7);
        let row = Row {
            process,
            metadata: Metadata::new(),
            priority: 0,
        };
        let store_key = KeyLayout::new(&"names".into()).name(&Key::new("s", name));
        self.store.put(store_key, encoded(&row)).await.unwrap();
        process
    }

    pub(super) async fn in_store(&self, name: &str) -> bool {
        let store_key = KeyLayout::new(&"names".into()).name(&Key::new("s", name));
        self.store.get(store_key).await.unwrap().is_some()
    }

    /// Returns the number of keys that the registry has in the store.
    pub(super) async fn rows(&self) -> usize {
        let layout = KeyLayout::new(&"names".into());
        let all = self.store.read(Read::new(layout.all())).await.unwrap();
        let keys = all.entries.iter().filter_map(|row| layout.decode(&row.key));
        let is_row = |key: &DecodedKey| !matches!(key, DecodedKey::Session(_));
        keys.filter(is_row).count()
    }

    pub(super) async fn child(&self, id: &str) -> ProcessId {
        self.top.which_child(id).await.unwrap().process.unwrap()
    }

    pub(super) fn assert_audit_passes(&self) {
        let audit = self.registry.audit();
        assert!(audit.is_empty(), "{audit:?}");
    }

    /// Returns the spec for switching back to memory.
    pub(super) fn memory(&self) -> BackendSpec {
        let config = self.registry.config();
        config.backend_spec_for(&BackendConfig::memory())
    }

    /// Subscribes to scope `s` and consumes the initial snapshot.
    pub(super) fn watch(&self) -> RegistrySubscription {
        let mut watch = self.registry.watch("s", Query::all()).unwrap();
        assert!(matches!(watch.try_next(), Some(Notice::Snapshot(_))));
        watch
    }

    /// Kills a process and waits for it to exit.
    pub(super) async fn kill(&self, process: ProcessId) {
        self.node.kill(process);
        self.node.exited(process).await;
    }

    pub(super) async fn switch(&self, options: SwitchOptions) -> Result<usize, SwitchError> {
        let spec = consistent_spec(&self.store);
        let switched = self.registry.switch_to(spec, options).await;
        switched.map(|switched| switched.entries)
    }

    pub(super) async fn switch_to_memory(&self) -> Switched {
        let switched = self.registry.switch_to(self.memory(), WITHIN).await;
        switched.unwrap()
    }

    /// Registers one process under the names `0`, `1` and so on.
    pub(super) async fn register_many(&self, count: usize) -> ProcessId {
        let process = self.process();
        for number in 0..count {
            self.register_in("s", &number.to_string(), process).await;
        }
        process
    }

    /// The driver of the active backend.
    pub(super) async fn session(&self) -> ProcessId {
        let supervisor = self.top.child_supervisor("names").await.unwrap();
        for group in ["driver", "second driver"] {
            if let Ok(supervisor) = supervisor.child_supervisor(group).await
                && let Ok(driver) = supervisor.which_child("session").await
            {
                return driver.process.unwrap();
            }
        }
        panic!("no driver is running");
    }

    pub(super) async fn register_in(&self, scope: &str, name: &str, process: ProcessId) {
        let request = Registration::new(scope, name, process);
        self.registry.register(request).await.unwrap();
    }
}

/// Returns the spec for switching to a store.
pub(super) fn consistent_spec(store: &Store) -> BackendSpec {
    let config = ConsistentConfig::default().ttl(TTL);
    Consistent::spec(config, store.clone()).unwrap()
}
