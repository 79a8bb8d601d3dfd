//! A host that withholds a backend's notifications while another backend serves the registry.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::standby::{Revisions, Visible};
use super::traits::{Host, SharedHost};
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::registry::data::{Cause, Key, RegistryChange};
use crate::runtime::{Incarnation, NodeId};
use crate::sync::Mutex;

/// The maximum number of remote removals whose causes a muted outlet keeps. Others are reported as
/// `Unregistered`.
const CAUSES_MAX: usize = 65_536;

pub(crate) enum Notification {
    Changes(Vec<RegistryChange>),
    Event(RegistryEvent),
}

impl Notification {
    pub(crate) fn deliver(&self, host: &dyn Host) {
        match self {
            Self::Changes(changes) if changes.is_empty() => {}
            Self::Changes(changes) => host.changed(changes),
            Self::Event(event) => host.announce(event.clone()),
        }
    }
}

pub(crate) type Exits = Vec<(ProcessId, ExitReason)>;

enum Mode {
    Open,
    /// The backend is a candidate.
    Muted {
        causes: BTreeMap<(Key, ProcessId), Cause>,
        /// See [`Outlet::bind`].
        is_binding: bool,
    },
    /// The backend is about to become active.
    Buffering(Vec<Notification>, Exits),
    Closed,
}

/// The host of a cluster backend.
pub struct Outlet {
    host: SharedHost,
    mode: Mutex<Mode>,
}

impl Outlet {
    pub(crate) fn new(host: SharedHost) -> Arc<Self> {
        Arc::new(Self {
            host,
            mode: Mutex::new(Mode::Open),
        })
    }

    pub(crate) fn is_open(&self) -> bool {
        matches!(*self.mode.lock(), Mode::Open)
    }

    fn set(&self, mode: Mode) {
        // The previous mode may own handles, whose destructors must not run under the lock.
        let _previous = std::mem::replace(&mut *self.mode.lock(), mode);
    }

    pub(crate) fn mute(&self) {
        self.set(Mode::Muted {
            causes: BTreeMap::new(),
            is_binding: false,
        });
    }

    pub(crate) fn close(&self) {
        self.set(Mode::Closed);
    }

    /// Lets a muted backend terminate the holders of names that it loses, because other nodes may
    /// start to rely on it. Fails with a name that it has lost already.
    pub(crate) fn bind(&self) -> Result<(), Key> {
        if let Mode::Muted { causes, is_binding } = &mut *self.mode.lock() {
            for ((key, process), cause) in causes {
                if self.is_local(*process) && *cause != Cause::Exited {
                    return Err(key.clone());
                }
            }
            *is_binding = true;
        }
        Ok(())
    }

    /// Returns the revisions with which a muted backend continues the `previous` view, and buffers
    /// the differences and all later notifications. The caller must hold the backend's lock.
    pub(crate) fn adopt(&self, previous: &Visible, current: &Visible) -> Revisions {
        let (revisions, mut removals) = previous.reconcile(current);
        let mut mode = self.mode.lock();
        let Mode::Muted { causes, .. } = &*mode else {
            return revisions;
        };
        let additions = removals.split_off(
            removals
                .partition_point(|change| matches!(change, RegistryChange::Unregistered { .. })),
        );
        for removal in &mut removals {
            if let RegistryChange::Unregistered { entry, cause } = removal {
                match causes.get(&(entry.key.clone(), entry.process)) {
                    Some(known) => *cause = known.clone(),
                    // A process that is exiting claims no name.
                    None if self.is_local(entry.process) => *cause = Cause::Exited,
                    None => {}
                }
            }
        }
        let only_in = |one: &Visible, other: &Visible| {
            let scopes = one
                .scopes
                .iter()
                .filter(|(scope, keys)| other.scopes.get(*scope) != Some(keys));
            Vec::from_iter(
                scopes.map(|(scope, keys)| (self.registry().clone(), scope.clone(), *keys)),
            )
        };
        let mut buffer = vec![Notification::Changes(removals)];
        for (registry, scope, _) in only_in(previous, current) {
            buffer.push(Notification::Event(RegistryEvent::ScopeClosed {
                registry,
                scope,
            }));
        }
        for (registry, scope, keys) in only_in(current, previous) {
            buffer.push(Notification::Event(RegistryEvent::ScopeOpened {
                registry,
                scope,
                keys,
            }));
        }
        buffer.push(Notification::Changes(additions));
        *mode = Mode::Buffering(buffer, Exits::new());
        revisions
    }

    /// Delivers the buffered notifications. Returns the exit signals, to be sent without a lock.
    pub(crate) fn open(&self) -> Exits {
        let mut mode = self.mode.lock();
        let Mode::Buffering(buffer, exits) = std::mem::replace(&mut *mode, Mode::Open) else {
            return Exits::new();
        };
        for notification in &buffer {
            notification.deliver(&*self.host);
        }
        drop(mode);
        exits
    }
}

impl Host for Outlet {
    fn registry(&self) -> &Label {
        self.host.registry()
    }

    fn node(&self) -> NodeId {
        self.host.node()
    }

    fn incarnation(&self) -> Incarnation {
        self.host.incarnation()
    }

    fn admits(&self, process: ProcessId) -> bool {
        self.host.admits(process)
    }

    fn lives(&self, process: ProcessId) -> bool {
        self.host.lives(process)
    }

    fn changed(&self, changes: &[RegistryChange]) {
        match &mut *self.mode.lock() {
            Mode::Open => self.host.changed(changes),
            Mode::Muted { causes, .. } => {
                for change in changes {
                    if let RegistryChange::Unregistered { entry, cause } = change
                        && (causes.len() < CAUSES_MAX || self.is_local(entry.process))
                    {
                        causes.insert((entry.key.clone(), entry.process), cause.clone());
                    }
                }
            }
            Mode::Buffering(buffer, _) => buffer.push(Notification::Changes(changes.to_vec())),
            Mode::Closed => {}
        }
    }

    fn announce(&self, event: RegistryEvent) {
        match &mut *self.mode.lock() {
            Mode::Open => self.host.announce(event),
            Mode::Buffering(buffer, _) => buffer.push(Notification::Event(event)),
            Mode::Muted { .. } | Mode::Closed => {}
        }
    }

    fn exit(&self, process: ProcessId, reason: &ExitReason) {
        match &mut *self.mode.lock() {
            Mode::Open
            | Mode::Muted {
                is_binding: true, ..
            } => {}
            Mode::Buffering(_, exits) => return exits.push((process, reason.clone())),
            Mode::Muted { .. } | Mode::Closed => return,
        }
        self.host.exit(process, reason);
    }
}
