//! A proxy between a backend and its host that drops or alters notifications.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use steadfast::Label;
use steadfast::event::RegistryEvent;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::registry::backend::{Host, SharedHost};
use steadfast::registry::{RegistryChange, RegistryKey};
use steadfast::runtime::{Incarnation, NodeId};

use super::bug::RegistryBug;
use super::stale_rows::StaleRows;
use crate::common::{Mutex, forward};

/// One in this many batches of changes is withheld from watchers, unless it has a
/// registration, which the workload may await.
const GAP: u64 = 2;

/// A host wrapper that intercepts changes and events.
pub(super) struct FilteringHost {
    host: SharedHost,
    bug: RegistryBug,
    silent: AtomicBool,
    changes: AtomicU64,
    first_holders: Mutex<BTreeMap<RegistryKey, ProcessId>>,
    /// The loser of the latest conflict over each name.
    pub(super) losers: Mutex<BTreeMap<RegistryKey, ProcessId>>,
    pub(super) stale_rows: StaleRows,
}

impl FilteringHost {
    pub(super) fn new(host: SharedHost, bug: RegistryBug) -> Self {
        Self {
            stale_rows: StaleRows::new(host.node(), bug),
            losers: Mutex::default(),
            host,
            bug,
            silent: AtomicBool::new(false),
            changes: AtomicU64::new(0),
            first_holders: Mutex::default(),
        }
    }

    /// Runs `action` with all changes and events suppressed.
    pub(super) fn silently<T>(&self, action: impl FnOnce() -> T) -> T {
        self.silent.store(true, Ordering::Relaxed);
        let done = action();
        self.silent.store(false, Ordering::Relaxed);
        done
    }

    /// Returns the first holder of a name, recording `holder` if there is none yet.
    fn first_holder(&self, key: &RegistryKey, holder: ProcessId) -> ProcessId {
        let mut holders = self.first_holders.lock();
        *holders.entry(key.clone()).or_insert(holder)
    }
}

impl Host for FilteringHost {
    forward! {
        host;
        fn registry(&self) -> &Label;
        fn node(&self) -> NodeId;
        fn incarnation(&self) -> Incarnation;
        fn admits(&self, process: ProcessId) -> bool;
        fn lives(&self, process: ProcessId) -> bool;
        fn exit(&self, process: ProcessId, reason: &ExitReason);
    }

    fn changed(&self, changes: &[RegistryChange]) {
        if self.silent.load(Ordering::Relaxed) {
            return;
        }
        for change in changes {
            if let RegistryChange::Registered(entry) = change {
                self.first_holder(&entry.key, entry.process);
            }
        }
        let changes = self.stale_rows.pass(changes);
        let count = self.changes.fetch_add(1, Ordering::Relaxed) + 1;
        let registers = |change| matches!(change, &RegistryChange::Registered(_));
        let is_withheld = count.is_multiple_of(GAP) && !changes.iter().any(registers);
        if self.bug == RegistryBug::WatchGap && is_withheld {
            for change in &changes {
                self.host.announce(change.fact(self.registry()));
            }
        } else if !changes.is_empty() {
            self.host.changed(&changes);
        }
    }

    fn announce(&self, mut event: RegistryEvent) {
        if self.silent.load(Ordering::Relaxed) {
            return;
        }
        if let RegistryEvent::NameRefused { key, holder, .. } = &mut event
            && self.bug == RegistryBug::OldHolder
        {
            *holder = self.first_holder(key, *holder);
        }
        if let RegistryEvent::ConflictLost { key, loser, .. } = &event {
            let mut losers = self.losers.lock();
            losers.insert(key.clone(), *loser);
        }
        self.host.announce(event);
    }
}
