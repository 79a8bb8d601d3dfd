//! Recognizes the restarts that only repeat an attempt. Their number depends on how long a failover
//! takes, so a snapshot shows the first failure and one restart.

use steadfast::__private::collections::{SortedMap, SortedSet};
use steadfast::Label;
use steadfast::runtime::NodeId;

/// A process across its restarts. A cluster child has no node.
pub(super) type Worker = (Option<NodeId>, Label);

/// The current instance of a worker.
#[derive(Default)]
pub(super) struct Instance {
    follows_failure: bool,
    follows_retry: bool,
    /// The registrations of the previous instance. Repeating one of them is no progress.
    earlier_names: SortedSet<String>,
    pub(super) names: SortedSet<String>,
    /// Whether it has done something else that the snapshot shows, and not only tried to.
    pub(super) has_acted: bool,
    /// Whether a request of it has failed, or a fault was active while it ran.
    pub(super) was_obstructed: bool,
    has_failed: bool,
    is_retry: bool,
}

#[derive(Default)]
pub(super) struct Retries {
    instances: SortedMap<Worker, Instance>,
    active_faults: SortedSet<u32>,
    pub(super) has_met_fault: bool,
}

impl Retries {
    pub(super) fn start_fault(&mut self, episode: u32) {
        self.has_met_fault = true;
        self.active_faults.insert(episode);
        for instance in self.instances.values_mut() {
            instance.was_obstructed = true;
        }
    }

    pub(super) fn end_fault(&mut self, episode: u32) {
        self.active_faults.remove(&episode);
    }

    /// Forgets the workers of a node that starts, so that their next failures are shown.
    pub(super) fn start_node(&mut self, node: NodeId) {
        self.instances.retain(|(other, _), _| *other != Some(node));
    }

    pub(super) fn spawn(&mut self, worker: Worker) {
        let previous = self.instances.remove(&worker).unwrap_or_default();
        let instance = Instance {
            follows_failure: previous.has_failed,
            follows_retry: previous.is_retry,
            earlier_names: previous.names,
            was_obstructed: !self.active_faults.is_empty(),
            ..Instance::default()
        };
        self.instances.insert(worker, instance);
    }

    /// Applies `change` to the instance of a worker, and to those of its ancestors.
    pub(super) fn update(&mut self, (node, path): &Worker, change: impl Fn(&mut Instance)) {
        let ends = path.match_indices('/').map(|(end, _)| end);
        for end in ends.chain([path.len()]) {
            let worker = (*node, path[..end].to_owned().into());
            if let Some(instance) = self.instances.get_mut(&worker) {
                change(instance);
            }
        }
    }

    /// Records that an instance has returned an error. Returns `true` if it was only a retry.
    pub(super) fn fail(&mut self, worker: &Worker) -> bool {
        let Some(instance) = self.instances.get_mut(worker) else {
            return false;
        };
        let mut names = instance.names.iter();
        let has_new_name = names.any(|name| !instance.earlier_names.contains(name));
        let has_progressed = instance.has_acted || has_new_name;
        instance.has_failed = true;
        instance.is_retry = instance.follows_failure && instance.was_obstructed && !has_progressed;
        instance.is_retry
    }

    /// Returns `true` if the worker's current or previous instance was a retry.
    pub(super) fn is_retrying(&self, worker: &Worker) -> bool {
        let instance = self.instances.get(worker);
        instance.is_some_and(|instance| instance.follows_retry || instance.is_retry)
    }
}
