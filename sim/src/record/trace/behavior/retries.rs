//! Recognizes the restarts that only repeat an attempt. Their number depends on how long a failover
//! takes, so a snapshot shows the first failure and one restart.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::label::Label;
use steadfast_base::runtime::NodeId;
use steadfast_base::types::ErrorCause;

/// A process across its restarts. A cluster child has no node.
pub(super) type Worker = (Option<NodeId>, Label);

/// The current instance of a worker.
#[derive(Default)]
pub(super) struct Instance {
    /// The failures of the earlier instances, back to the last one that has achieved something.
    earlier_failures: BTreeSet<String>,
    follows_retry: bool,
    /// The registrations of the previous instance. Repeating one of them is no progress.
    earlier_names: BTreeSet<String>,
    pub(super) names: BTreeSet<String>,
    /// Whether it has done something else that the snapshot shows, and not only tried to.
    pub(super) has_acted: bool,
    /// Whether it was refused, or a request of its node has failed while it ran.
    pub(super) was_obstructed: bool,
    failure: Option<String>,
    is_retry: bool,
}

#[derive(Default)]
pub(super) struct Retries {
    instances: BTreeMap<Worker, Instance>,
    /// The errors of the library's requests so far.
    request_errors: BTreeSet<String>,
    pub(super) has_met_fault: bool,
}

impl Retries {
    /// Forgets the workers of a node that starts, so that their next failures are shown.
    pub(super) fn start_node(&mut self, node: NodeId) {
        self.instances.retain(|(other, _), _| *other != Some(node));
    }

    pub(super) fn spawn(&mut self, worker: Worker) {
        let mut previous = self.instances.remove(&worker).unwrap_or_default();
        match previous.failure {
            Some(failure) => _ = previous.earlier_failures.insert(failure),
            None => previous.earlier_failures.clear(),
        }
        let instance = Instance {
            earlier_failures: previous.earlier_failures,
            follows_retry: previous.is_retry,
            earlier_names: previous.names,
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

    pub(super) fn fail_request(&mut self, node: Option<NodeId>, error: &str) {
        for ((host, _), instance) in &mut self.instances {
            instance.was_obstructed |= host.is_none() || *host == node;
        }
        self.request_errors.insert(error.to_owned());
    }

    /// Records that an instance has returned an error, which a snapshot would show as `step`. Returns
    /// `true` if it was only a retry.
    pub(super) fn fail(&mut self, worker: &Worker, error: &ErrorCause, step: &str) -> bool {
        let Some(instance) = self.instances.get_mut(worker) else {
            return false;
        };
        let mut names = instance.names.iter();
        let has_new_name = names.any(|name| !instance.earlier_names.contains(name));
        if instance.has_acted || has_new_name {
            instance.earlier_failures.clear();
        }
        // An exit keeps only the text of its error. The library's errors alternate during an outage, but
        // any other error is new information.
        let error = error.to_string();
        let is_from_library = self
            .request_errors
            .iter()
            .any(|cause| error.contains(cause));
        let is_repeated = instance.was_obstructed && instance.earlier_failures.contains(step);
        instance.is_retry = is_repeated || is_from_library && !instance.earlier_failures.is_empty();
        instance.failure = Some(step.to_owned());
        instance.is_retry
    }

    /// Returns `true` if the worker's current or previous instance was a retry.
    pub(super) fn is_retrying(&self, worker: &Worker) -> bool {
        let instance = self.instances.get(worker);
        instance.is_some_and(|instance| instance.follows_retry || instance.is_retry)
    }
}
