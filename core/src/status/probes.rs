//! Readiness and liveness probes.

use std::time::Duration;

use super::certificate;
use super::report::ProbeResult;
use super::sources::Sources;
use super::store::StoreHealth;
use crate::cluster::Cluster;
use crate::event::HealthStatus;
use crate::label::Label;
use crate::process::{Node, ProcessSpec};
use crate::registry::Registry;
use crate::runtime::{Clock as _, Timestamp, timeout};
use crate::sync::Mutex;
use crate::types::ProcessId;

/// Time that the liveness probe waits for a process to run before reporting the node as
/// busy.
const BUSY_AFTER: Duration = Duration::from_millis(200);

/// Time without a scheduled process after which the node counts as hung.
const HUNG_AFTER: Duration = Duration::from_secs(30);

impl ProbeResult {
    fn from_failures(reasons: Vec<Label>) -> Self {
        let ok = reasons.is_empty();
        Self { ok, reasons }
    }

    fn ok_with_warning(reason: impl Into<Label>) -> Self {
        Self {
            ok: true,
            reasons: vec![reason.into()],
        }
    }
}

/// Checks whether all configured components are usable.
pub(super) async fn ready(sources: &Sources) -> ProbeResult {
    ready_with(sources, &StoreHealth::check(sources).await)
}

/// As [`ready`], for a store that has just been checked.
pub(super) fn ready_with(sources: &Sources, store: &StoreHealth) -> ProbeResult {
    let mut reasons = store.failures.clone();
    reasons.extend(registry(sources));
    reasons.extend(isolation(sources));
    reasons.extend(application(sources));
    let mut result = ProbeResult::from_failures(reasons);
    result.reasons.extend(store.warning.clone());
    // Open connections outlive a certificate, so the node stays ready.
    for problem in certificate::problems(&sources.node, sources.settings.certificate) {
        result.reasons.push(problem.to_string().into());
    }
    let health = sources.registry.get().map(Registry::health);
    if let Some(health) = health.filter(|health| health.status == HealthStatus::Degraded) {
        let warning = format!("the registry is degraded: {}", health.detail);
        result.reasons.push(warning.into());
    }
    result.reasons.extend(children(sources));
    result
}

/// Checks whether the node still schedules processes. A busy node counts as alive.
pub(super) async fn alive(sources: &Sources) -> ProbeResult {
    let Sources { node, liveness, .. } = sources;
    let Some((since, process)) = liveness.begin(node) else {
        return ProbeResult::ok_with_warning("the node is stopping");
    };
    let ran = timeout(node.runtime(), BUSY_AFTER, node.exited(process)).await;
    if ran.is_ok() {
        return ProbeResult::from_failures(Vec::new());
    }
    liveness_after(node.runtime().now().since(since))
}

/// Returns the liveness result for a probe process that has waited this long.
fn liveness_after(waited: Duration) -> ProbeResult {
    let reason = format!(
        "the application's threads have been busy for {:.1} s",
        waited.as_secs_f64()
    );
    ProbeResult {
        ok: waited < HUNG_AFTER,
        reasons: vec![reason.into()],
    }
}

fn registry(sources: &Sources) -> Option<Label> {
    let Some(registry) = sources.registry.get() else {
        let is_missing = sources.settings.registry;
        return is_missing.then(|| "the registry has not started".into());
    };
    let health = registry.health();
    (health.status == HealthStatus::Unhealthy)
        .then(|| format!("the registry is unhealthy: {}", health.detail).into())
}

fn isolation(sources: &Sources) -> Option<Label> {
    let is_isolated = sources.cluster.get()?.is_isolated();
    is_isolated.then(|| "this node reaches the store, but not other nodes".into())
}

/// Returns warnings about cluster children. They concern all nodes, so each stays ready.
fn children(sources: &Sources) -> Vec<Label> {
    let counts = sources.cluster.get().map(Cluster::count_not_running);
    let (pending, given_up) = counts.unwrap_or_default();
    let mut warnings = Vec::new();
    if given_up > 0 {
        warnings.push(format!("cluster children that are given up: {given_up}").into());
    }
    if pending > 0 {
        warnings.push(format!("cluster children that are waiting for a node: {pending}").into());
    }
    warnings
}

fn application(sources: &Sources) -> Option<Label> {
    match sources.application.get() {
        None => Some("the application has not started".into()),
        Some(application) if sources.node.is_alive(application.id()) => {
            let is_stopping = sources.node.stopping().limit().is_some();
            is_stopping.then(|| "the node is stopping".into())
        }
        Some(_) => Some("the application has exited".into()),
    }
}

/// The node's latest liveness probe: a process that exits as soon as it runs.
#[derive(Default)]
pub(super) struct LivenessProbe(Mutex<Option<(Timestamp, ProcessId)>>);

impl LivenessProbe {
    /// Returns the pending probe or starts a new one. Returns `None` if the node rejects
    /// new processes.
    fn begin(&self, node: &Node) -> Option<(Timestamp, ProcessId)> {
        let mut last = self.0.lock();
        if let Some((_, process)) = *last
            && node.is_alive(process)
        {
            return *last;
        }
        let spec = ProcessSpec::new("probe").system(false);
        let started = node.start(spec, |_context| std::future::ready(()));
        *last = started.ok().map(|process| (node.runtime().now(), process));
        *last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_node_is_alive_until_it_counts_as_hung() {
        let busy = liveness_after(Duration::from_secs(29));
        assert!(busy.ok && busy.reasons[0].contains("29.0 s"), "{busy:?}");
        assert!(!liveness_after(HUNG_AFTER).ok);
    }
}
