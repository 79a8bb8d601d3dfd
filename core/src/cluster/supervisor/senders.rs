//! The policy for the blocked messages of this node's cluster children.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::messaging::{Backlog, Hub, Policy};
use crate::process::{Node, ProcessId};
use crate::runtime::Timestamp;
use crate::sync::Mutex;
use crate::types::Key;

pub(crate) struct Senders {
    node: Node,
    /// The parent of the children.
    host: Mutex<Option<ProcessId>>,
    /// The instances that must stop.
    stopping: Mutex<BTreeMap<ProcessId, Policy>>,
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

/// The actors of one host that have exited with detached sends, each with the time of its last exit
/// and with those instances. The sends of an instance on another node could overtake them.
#[derive(Default)]
pub(super) struct Unsettled(BTreeMap<Key, (Timestamp, Vec<ProcessId>)>);

impl Unsettled {
    pub(super) fn on_exit(&mut self, hub: &Hub, actor: &Key, instance: ProcessId, now: Timestamp) {
        let (_, mut instances) = self.0.remove(actor).unwrap_or((now, Vec::new()));
        instances.push(instance);
        instances.retain(|instance| !hub.outbox.detached_by(*instance).is_empty());
        if !instances.is_empty() {
            self.0.insert(actor.clone(), (now, instances));
            if self.waits_for_itself(hub, actor) {
                self.forget(actor);
            }
        }
    }

    pub(super) fn forget(&mut self, actor: &Key) {
        self.0.remove(actor);
    }

    /// Returns the time of an actor's last exit, if it still has a detached send.
    pub(super) fn since(&self, hub: &Hub, actor: &Key) -> Option<Timestamp> {
        let (exited_at, _) = self.0.get(actor)?;
        self.receivers(hub, actor).next().map(|_| *exited_at)
    }

    fn receivers(&self, hub: &Hub, actor: &Key) -> impl Iterator<Item = Key> {
        let instances = self.0.get(actor).into_iter().flat_map(|(_, all)| all);
        instances.flat_map(|instance| hub.outbox.detached_by(*instance))
    }

    /// Returns `true` if a receiver cannot start before this actor has, so that waiting is futile.
    fn waits_for_itself(&self, hub: &Hub, actor: &Key) -> bool {
        let mut reached = BTreeSet::new();
        let mut next = vec![actor.clone()];
        while let Some(sender) = next.pop().filter(|_| !reached.contains(actor)) {
            let receivers = self.receivers(hub, &sender);
            next.extend(receivers.filter(|receiver| reached.insert(receiver.clone())));
        }
        reached.contains(actor)
    }
}
