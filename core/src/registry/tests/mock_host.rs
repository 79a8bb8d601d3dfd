//! A mock host with scripted responses that records its notifications.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard};

use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::registry::Local;
use crate::registry::backend::{Answer, Backend, Host, SharedHost};
use crate::registry::data::{
    EntryParts, Key, Keys, Metadata, Registration, RegistryChange, RegistryEntry,
};
use crate::registry::local::MemoryOptions;
use crate::runtime::{Entropy, EntropyStream, Incarnation, NodeId};
use crate::sync::Mutex;
pub(crate) use crate::testing::process;

/// An entropy source whose streams all have one seed.
pub(crate) struct Seeded(pub(crate) u8);

impl Entropy for Seeded {
    fn stream(&self, _label: &str) -> EntropyStream {
        EntropyStream::from_seed([self.0; 32])
    }
}

#[derive(Default)]
pub(crate) struct HostState {
    pub(crate) dying: BTreeSet<ProcessId>,
    pub(crate) dead: BTreeSet<ProcessId>,
    pub(crate) batches: Vec<Vec<RegistryChange>>,
    pub(crate) events: Vec<RegistryEvent>,
    /// Called once, after it was decided whether a process is admitted.
    pub(crate) after_admission: Option<Box<dyn FnOnce() + Send>>,
}

/// The mock host. Every process of node 1 is alive until the test marks it dead.
pub(crate) struct MockHost {
    name: Label,
    state: Mutex<HostState>,
}

impl MockHost {
    pub(crate) fn state(&self) -> MutexGuard<'_, HostState> {
        self.state.lock()
    }

    /// Returns all changes since the last call, flattened.
    pub(crate) fn changes(&self) -> Vec<RegistryChange> {
        std::mem::take(&mut self.state().batches).concat()
    }
}

impl Host for MockHost {
    fn registry(&self) -> &Label {
        &self.name
    }

    fn node(&self) -> NodeId {
        NodeId(1)
    }

    fn incarnation(&self) -> Incarnation {
        Incarnation(1)
    }

    fn admits(&self, process: ProcessId) -> bool {
        let admitted = self.lives(process) && !self.state().dying.contains(&process);
        let then = self.state().after_admission.take();
        if let Some(then) = then {
            then();
        }
        admitted
    }

    fn lives(&self, process: ProcessId) -> bool {
        !self.state().dead.contains(&process)
    }

    fn changed(&self, changes: &[RegistryChange]) {
        assert!(!changes.is_empty(), "a batch without a change");
        self.state().batches.push(changes.to_vec());
    }

    fn announce(&self, event: RegistryEvent) {
        self.state().events.push(event);
    }

    fn exit(&self, process: ProcessId, reason: &ExitReason) {
        panic!("a local backend sent {process} an exit signal: {reason:?}");
    }
}

/// Returns the ID of a process in the first incarnation of a node.
pub(crate) fn process_on(node: u32, local: u64) -> ProcessId {
    let mut process = process(local);
    process.node = NodeId(node);
    process
}

/// Returns an entry of process 1 in scope `s`.
pub(crate) fn entry(name: &str, metadata: Metadata) -> RegistryEntry {
    RegistryEntry::from(EntryParts {
        key: Key::new("s", name),
        process: process(1),
        metadata,
        revision: 1,
        priority: 0,
        handle: None,
    })
}

/// Returns a new mock host, and the same host for a backend.
pub(crate) fn host() -> (Arc<MockHost>, SharedHost) {
    let host = Arc::new(MockHost {
        name: "names".into(),
        state: Mutex::default(),
    });
    (host.clone(), host)
}

/// Both backends on fresh hosts, with a unique scope `s` and a group scope `g`.
pub(crate) fn local_backends(options: &MemoryOptions) -> Vec<(Arc<MockHost>, Local)> {
    let (memory_mock, memory_host) = host();
    let (partitioned_mock, partitioned_host) = host();
    let memory = Local::memory(memory_host, &Seeded(1), options.clone());
    let partitioned = Local::partitioned(partitioned_host, &Seeded(2), options.clone(), 8);
    let backends = vec![(memory_mock, memory), (partitioned_mock, partitioned)];
    for (_, backend) in &backends {
        for (scope, keys) in [("s", Keys::Unique), ("g", Keys::Duplicate)] {
            assert_eq!(ready(backend.open_scope(&scope.into(), keys)), Ok(()));
        }
    }
    backends
}

/// Unwraps a result, which a local backend returns immediately.
pub(crate) fn ready<T>(result: Answer<T>) -> T {
    result.now().expect("a local backend responds immediately")
}

/// Returns a registration for a name in scope `s`.
pub(crate) fn named(name: &str, holder: u64) -> Registration {
    Registration::new("s", name, process(holder))
}

/// Returns a registration for a group in scope `g`.
pub(crate) fn joining(name: &str, member: u64) -> Registration {
    Registration::new("g", name, process(member))
}

/// Asserts that all redundantly stored data is consistent.
#[track_caller]
pub(crate) fn assert_audit_passes(backend: &Local) {
    assert_eq!(backend.audit(), Vec::<Label>::new());
}
