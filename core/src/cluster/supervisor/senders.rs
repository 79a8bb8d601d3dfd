//! The policy for the blocked messages of this node's cluster children.

use crate::cluster::messaging::{Backlog, Policy};
use crate::collections::SortedMap;
use crate::process::{Node, ProcessId};
use crate::sync::Mutex;

pub(crate) struct Senders {
    node: Node,
    /// The parent of the children.
    host: Mutex<Option<ProcessId>>,
    /// The instances that must stop.
    stopping: Mutex<SortedMap<ProcessId, Policy>>,
}

impl Senders {
    pub(crate) fn new(node: Node) -> Self {
        Self {
            node,
            host: Mutex::default(),
            stopping: Mutex::default(),
        }
    }

    pub(super) fn set_host(&self, host: ProcessId) {
        *self.host.lock() = Some(host);
    }

    pub(crate) fn host(&self) -> Option<ProcessId> {
        *self.host.lock()
    }

    /// Returns `true` for a cluster child and for its descendants.
    pub(crate) fn is_child(&self, process: ProcessId) -> bool {
        let host = self.host();
        host.is_some_and(|host| self.node.is_descendant(process, host))
    }

    /// Sets or removes the policy of an instance that must stop.
    pub(super) fn set_policy(&self, process: ProcessId, policy: Option<Policy>) {
        let mut stopping = self.stopping.lock();
        match policy {
            Some(policy) => stopping.insert(process, policy),
            None => stopping.remove(&process),
        };
    }

    pub(crate) fn policy(&self, sender: ProcessId) -> Policy {
        let stopping = self.stopping.lock().get(&sender).copied();
        match stopping {
            Some(policy) => policy,
            // The child that moves may itself be waiting for this sender.
            None if self.is_child(sender) => Policy::DetachIfMoving,
            None => Policy::Wait,
        }
    }

    /// Returns `true` if one of the messages is detached, or is from a cluster child.
    pub(super) fn depend_on(&self, backlog: &Backlog) -> bool {
        let mut senders = backlog.senders.iter();
        backlog.has_casts || senders.any(|sender| self.is_child(*sender))
    }
}
