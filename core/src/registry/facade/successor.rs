//! Registrations by cluster children, which wait for the names of their earlier instances.
//!
//! The cluster supervisor and a backend detect the end of a process independently, so a child can
//! start while this node still lists its predecessor. The child does not evict that holder: only
//! the backend can release a name without violating its own guarantees.
//!
//! The node also records each refusal in a backend that spans nodes, so that a supervisor can
//! distinguish an unavailable name from a crash.

use std::sync::Arc;
use std::time::Duration;

use super::shared::Shared;
use super::subscription::RegistrySubscription;
use super::writes::{Progress, RegisterAllError};
use crate::process::{Node, ProcessId};
use crate::registry::config::{BackendConfig, RegistryConfig};
use crate::registry::data::{Key, Query, Registered, Registration, RegistryChange, RegistryError};
use crate::registry::watch::Notice;
use crate::runtime::{BoxFuture, Clock, timeout};
use crate::sync::first;

/// The least timeout for the release of a name. It covers the defaults of all backends, because the
/// configuration does not reflect a switch.
const RELEASE_LIMIT_MIN: Duration = Duration::from_secs(30);

/// The delay between two probes of a holder, and between two attempts if it is not visible.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The rows of a batch that get one timeout. A store needs many transactions for a large one.
const ROWS_PER_TIMEOUT: usize = 4_096;

/// The cluster's knowledge of processes.
pub(crate) trait Liveness: Send + Sync {
    /// Returns `true` if a local process is a cluster child or descends from one.
    fn is_cluster_child(&self, process: ProcessId) -> bool;

    /// Returns `true` if a process on any node is confirmed to be running, and `false` if it has
    /// exited or its node is unreachable.
    fn is_running(&self, process: ProcessId) -> BoxFuture<'_, bool>;
}

/// The node extension through which the cluster, a higher layer, serves all registries of its node.
pub(crate) struct ClusterLiveness(pub(crate) Box<dyn Liveness>);

/// See [`Registry::register`](super::Registry::register).
pub(super) fn register<'a>(
    shared: &'a Arc<Shared>,
    config: &RegistryConfig,
    request: Registration,
    limit: Duration,
) -> Progress<'a, Result<Registered, RegistryError>> {
    if !shared.backend.read(|backend| backend.sees_other_nodes()) {
        return shared.register(request, limit);
    }
    let progress = match Successor::of(shared, config, std::slice::from_ref(&request)) {
        Some(successor) => successor.retry(move || shared.register(request.clone(), limit)),
        None => shared.register(request, limit),
    };
    recording_refusal(&shared.node, progress)
}

/// See [`Registry::register_all`](super::Registry::register_all).
pub(super) fn register_all<'a>(
    shared: &'a Arc<Shared>,
    config: &RegistryConfig,
    requests: Vec<Registration>,
    limit: Duration,
) -> Progress<'a, Result<Vec<Registered>, RegisterAllError>> {
    if !shared.backend.read(|backend| backend.sees_other_nodes()) {
        return shared.register_all(requests, limit);
    }
    let timeouts = requests.len().div_ceil(ROWS_PER_TIMEOUT).max(1);
    let limit = limit.saturating_mul(u32::try_from(timeouts).unwrap_or(u32::MAX));
    let progress = match Successor::of(shared, config, &requests) {
        Some(successor) => successor.retry(move || shared.register_all(requests.clone(), limit)),
        None => shared.register_all(requests, limit),
    };
    recording_refusal(&shared.node, progress)
}

/// Records whether an error is one that a restart of this node would not repair.
fn recording_refusal<'a, T: 'a, E: AsRef<RegistryError> + 'a>(
    node: &'a Node,
    progress: Progress<'a, Result<T, E>>,
) -> Progress<'a, Result<T, E>> {
    let record = move |error: &E| {
        let error: &RegistryError = error.as_ref();
        // Two live processes of one node that compete for a name are a bug in the program.
        let is_external = matches!(error, RegistryError::AlreadyRegistered { holder, .. } if !node.is_alive(*holder))
            || matches!(
                error,
                RegistryError::Unavailable { .. } | RegistryError::DeadlineExceeded { .. }
            );
        node.record_name_refusal(is_external);
    };
    match progress {
        Progress::Done(result) => Progress::Done(result.inspect_err(record)),
        Progress::Waiting(result) => {
            Progress::Waiting(Box::pin(async move { result.await.inspect_err(record) }))
        }
    }
}

struct Successor<'a> {
    shared: &'a Arc<Shared>,
    cluster: Arc<ClusterLiveness>,
    release_limit: Duration,
}

impl<'a> Successor<'a> {
    /// Returns `None` unless all requests are for cluster children.
    fn of(
        shared: &'a Arc<Shared>,
        config: &RegistryConfig,
        requests: &[Registration],
    ) -> Option<Self> {
        let cluster = shared.node.extension::<ClusterLiveness>()?;
        let is_child = |request: &Registration| cluster.0.is_cluster_child(request.process);
        requests.iter().all(is_child).then(|| Self {
            shared,
            cluster,
            release_limit: release_limit(&config.backend),
        })
    }

    /// Repeats an attempt whenever the holder that it conflicts with loses the name. Returns the
    /// conflict if that holder is running, or on timeout.
    fn retry<T, E>(
        self,
        attempt: impl Fn() -> Progress<'a, Result<T, E>> + Send + 'a,
    ) -> Progress<'a, Result<T, E>>
    where
        T: Send + 'a,
        E: AsRef<RegistryError> + Send + 'a,
    {
        Progress::Waiting(Box::pin(async move {
            let clock = self.shared.clock();
            let deadline = clock.now() + self.release_limit;
            loop {
                let progress = attempt();
                let result = progress.finished().await;
                let error = result.as_ref().err().map(AsRef::as_ref);
                let Some(RegistryError::AlreadyRegistered { key, holder }) = error else {
                    return result;
                };
                let may_retry = self.may_retry(key, *holder);
                if timeout(clock, deadline.since(clock.now()), may_retry).await != Ok(true) {
                    return result;
                }
            }
        }))
    }

    /// Returns `false` once the holder is confirmed to be running, or `true` once the name may be
    /// free.
    async fn may_retry(&self, key: &Key, holder: ProcessId) -> bool {
        let runtime = self.shared.clock();
        let delay = runtime.interval("registry.successor.retry", RETRY_DELAY);
        let running = async {
            while !self.cluster.0.is_running(holder).await {
                runtime.sleep(delay).await;
            }
            false
        };
        let released = async {
            if !self.observe_release(key, holder).await {
                runtime.sleep(delay).await;
            }
            true
        };
        first(running, released).await
    }

    /// Waits until the holder loses the name. Returns `false` if this node's view does not list it.
    async fn observe_release(&self, key: &Key, holder: ProcessId) -> bool {
        let mut subscription = RegistrySubscription::new(self.shared.clone());
        let query = Query::all().name(&key.name);
        if subscription.add(&key.scope, query).is_err() {
            return false;
        }
        while let Some(notice) = subscription.next().await {
            match notice {
                Notice::Snapshot(snapshot) | Notice::Resync { snapshot, .. } => {
                    if snapshot.entries.iter().all(|entry| entry.process != holder) {
                        return false;
                    }
                }
                Notice::Changes(changes) => {
                    let mut changes = changes.iter();
                    if changes.any(|change| matches!(change, RegistryChange::Unregistered { .. })) {
                        return true;
                    }
                }
            }
        }
        false
    }
}

/// Returns the timeout for the release of a lost node's names. It is a multiple of the usual delay,
/// which an election in the store or a late probe prolongs.
fn release_limit(backend: &BackendConfig) -> Duration {
    let delay = match backend {
        BackendConfig::Memory {} | BackendConfig::Partitioned { .. } => Duration::ZERO,
        BackendConfig::Replicated { membership, .. } => {
            membership.suspicion.saturating_add(membership.probe_period)
        }
        BackendConfig::Consistent { session, .. } => session.ttl,
    };
    delay.saturating_mul(3).max(RELEASE_LIMIT_MIN)
}
