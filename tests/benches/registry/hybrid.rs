//! A baseline that keeps names in two stores: a native registry and a backup table. They
//! are written sequentially. A lookup tries the native registry, then the table, and each
//! time checks that the holder is alive.
//!
//! Each store has its own cleanup. The native registry links to holders and removes their
//! names when they exit. A table row is removed by the first lookup after its holder exits.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex};

use steadfast::process::{Context, ExitReason, Node, ProcessId, ProcessSpec, Signal};
use steadfast::registry::RegistryKey;
use steadfast::runtime::tokio::TokioRuntime;

use crate::fixture::Fixture;
use crate::names::{Name, SCOPE};
use crate::raw::{Map as _, Papaya};

/// Maps from names to holders and from holders to names.
struct Native {
    names: Papaya<ProcessId>,
    held: Mutex<BTreeMap<ProcessId, u32>>,
}

impl Native {
    fn forget(&self, holder: ProcessId) {
        let held = self
            .held
            .lock()
            .expect("the lock is not poisoned")
            .remove(&holder);
        if let Some(number) = held {
            self.names.remove(Name::of(number).as_str());
        }
    }
}

/// The two stores, on the map that the registry uses.
pub(crate) struct Hybrid {
    native: Arc<Native>,
    table: Papaya<ProcessId>,
    node: Node<TokioRuntime>,
    /// The process of the native registry.
    native_process: ProcessId,
}

impl Hybrid {
    pub(crate) fn new(fixture: &Fixture) -> Self {
        let native = Arc::new(Native {
            names: Papaya::new(),
            held: Mutex::new(BTreeMap::new()),
        });
        let names = native.clone();
        let body = |context: Context<TokioRuntime>| async move {
            loop {
                match context.signal().await {
                    Signal::Exit {
                        from: Some(holder),
                        linked: true,
                        ..
                    } => names.forget(holder),
                    // The exit request arrives after all earlier exit signals.
                    Signal::Exit { .. } | Signal::Down { .. } | Signal::ChildExited { .. } => {
                        return;
                    }
                }
            }
        };
        let native_process = ProcessSpec::new("native registry").trap_exit(true);
        let native_process = fixture.node.start(native_process, body);
        Self {
            native,
            table: Papaya::new(),
            node: fixture.node.clone(),
            native_process: native_process.expect("the node is open"),
        }
    }

    /// Creates the stores with `count` names, all held by one process.
    pub(crate) fn filled(fixture: &Fixture, count: u32) -> Self {
        let hybrid = Self::new(fixture);
        let holder = fixture.start_idle();
        for number in 0..count {
            hybrid.register(number, holder);
        }
        hybrid
    }

    /// Starts an idle process that will hold this name.
    pub(crate) fn start(&self, number: u32) -> ProcessId {
        let native_process = self.native_process;
        let body = move |context: Context<TokioRuntime>| {
            if Self::is_native(number) {
                context.link(native_process);
            }
            pending::<()>()
        };
        let started = self.node.start(ProcessSpec::new("idler"), body);
        started.expect("the node is open")
    }

    /// Returns whether a name is in the native registry as well as the table. This models
    /// via-names, as opposed to direct registrations; half of the names are of each kind.
    const fn is_native(number: u32) -> bool {
        number.is_multiple_of(2)
    }

    pub(crate) fn register(&self, number: u32, holder: ProcessId) {
        let name = Name::of(number);
        if self.find(name.as_str()).is_some() {
            return;
        }
        if Self::is_native(number) {
            let mut held = self.native.held.lock().expect("the lock is not poisoned");
            held.insert(holder, number);
            let names = &self.native.names;
            names.put(RegistryKey::new(SCOPE, name.as_str()), holder);
        }
        self.table
            .put(RegistryKey::new(SCOPE, name.as_str()), holder);
    }

    pub(crate) fn find(&self, name: &str) -> Option<ProcessId> {
        let is_alive = |holder: &ProcessId| self.node.is_alive(*holder);
        let native = self.native.names.get(name).filter(is_alive);
        native.or_else(|| {
            let row = self.table.get(name)?;
            if is_alive(&row) {
                return Some(row);
            }
            self.table.remove(name);
            None
        })
    }

    /// Waits for both stores to be cleaned up after the holders of `count` names have
    /// exited.
    pub(crate) async fn cleaned(&self, count: u32) {
        self.node.exit(self.native_process, &ExitReason::SHUTDOWN);
        self.node.exited(self.native_process).await;
        for number in 0..count {
            assert_eq!(self.find(Name::of(number).as_str()), None);
        }
        let left = (self.native.names.len(), self.table.len());
        assert_eq!(left, (0, 0), "names are left");
    }
}
