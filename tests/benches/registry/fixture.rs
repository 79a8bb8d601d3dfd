//! The registry behind its facade.

use steadfast::Label;
use steadfast::process::{Context, Node, ProcessId, ProcessSpec};
use steadfast::registry::{Keys, Local, MemoryOptions, Registration, Registry};
use steadfast::runtime::tokio::TokioRuntime;
use steadfast::runtime::{Incarnation, NodeId};

use crate::names::{Name, SCOPE};

/// The backend under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Backend {
    Memory,
    Partitioned,
}

impl Backend {
    pub(crate) const ALL: [Self; 2] = [Self::Memory, Self::Partitioned];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Partitioned => "partitioned",
        }
    }
}

/// A node with a registry.
#[derive(Clone)]
pub(crate) struct Fixture {
    pub(crate) node: Node,
    pub(crate) registry: Registry,
}

/// Creates an executor with two threads.
pub(crate) fn executor() -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let built = builder.worker_threads(2).enable_all().build();
    built.expect("threads can be started")
}

/// Returns an ID that no running process has.
pub(crate) fn process(number: u32) -> ProcessId {
    ProcessId {
        node: NodeId(1),
        incarnation: Incarnation(1),
        local: u64::from(number) + 1,
    }
}

impl Fixture {
    /// Creates a registry with one empty scope.
    pub(crate) async fn new(backend: Backend) -> Self {
        let runtime = TokioRuntime::builder(NodeId(1)).build();
        let node = Node::new(runtime.expect("an executor is running"));
        let entropy = node.runtime().clone();
        let options = MemoryOptions::new();
        let registry = Registry::with_backend(&node, "names", |host| match backend {
            Backend::Memory => Local::memory(host, &entropy, options),
            Backend::Partitioned => Local::partitioned(host, &entropy, options, 8),
        });
        let opened = registry.open_scope(SCOPE, Keys::Unique).await;
        opened.expect("there is room for a scope");
        Self { node, registry }
    }

    /// Creates a registry with `count` names, all held by one process.
    pub(crate) async fn filled(backend: Backend, count: u32) -> Self {
        let fixture = Self::new(backend).await;
        let holder = fixture.start_idle();
        let scope = Label::from(SCOPE);
        for number in 0..count {
            fixture.register(&scope, number, holder).await;
        }
        fixture
    }

    pub(crate) async fn register(&self, scope: &Label, number: u32, holder: ProcessId) {
        let registration = Registration::new(scope, Name::numbered(number).as_str(), holder);
        let registered = self.registry.register(registration).await;
        registered.expect("the name is free");
    }

    /// Starts `count` idle processes. If `named` is set, registers a name for each.
    pub(crate) async fn populate(&self, count: u32, named: bool) -> Vec<ProcessId> {
        let scope = Label::from(SCOPE);
        let processes: Vec<_> = (0..count).map(|_| self.start_idle()).collect();
        if named {
            for (number, process) in (0..count).zip(&processes) {
                self.register(&scope, number, *process).await;
            }
        }
        processes
    }

    /// Starts a process that waits forever.
    pub(crate) fn start_idle(&self) -> ProcessId {
        let body = |_: Context| std::future::pending::<()>();
        let started = self.node.start(ProcessSpec::new("idler"), body);
        started.expect("the node is open")
    }
}
