//! The replicated registry with one planted bug.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{Context, ExitReason, Node};
use steadfast::registry::replicated::Replicated;
use steadfast::registry::{Backend as _, Registration, RegistryKey};
use steadfast::runtime::Clock as _;
use steadfast::supervision::ChildSpec;
use steadfast_sim::SimRuntime;

use super::broken_backend::BrokenBackend;
use super::bug::RegistryBug;
use super::filtering_host::FilteringHost;
use crate::registry::workload::{OpenedRegistry, Setup, replicated_wrapped};

/// Interval at which a node re-registers the losers of conflicts.
const INTERVAL: Duration = Duration::from_millis(300);

/// Opens a replicated registry with one bug.
pub(super) fn open(
    node: &Node<SimRuntime>,
    setup: &Setup,
    bug: RegistryBug,
) -> Result<OpenedRegistry, String> {
    let mut parts = None;
    // The loser of a conflict must stay alive to regain the name.
    let keeps_losers = setup.keeps_losers || bug == RegistryBug::Resurrection;
    let mut opened = replicated_wrapped(node, setup, keeps_losers, None, |host, make| {
        let host_filter = Arc::new(FilteringHost::new(host, bug));
        let inner = Arc::new(make(host_filter.clone()));
        parts = Some((inner.clone(), host_filter.clone()));
        BrokenBackend::wrapping(inner, host_filter, bug)
    })?;
    if let Some((inner, host_filter)) = parts
        && bug == RegistryBug::Resurrection
    {
        let body = move |context| reregister_losers(context, inner.clone(), host_filter.clone());
        opened.children.push(ChildSpec::worker("revival", body));
    }
    Ok(opened)
}

/// Periodically re-registers the losers of conflicts, which succeeds once the name is free.
async fn reregister_losers(
    context: Context<SimRuntime>,
    inner: Arc<Replicated>,
    host_filter: Arc<FilteringHost>,
) -> ExitReason {
    context.ready();
    loop {
        context.runtime().sleep(INTERVAL).await;
        for (RegistryKey { scope, name }, loser) in host_filter.losers() {
            let again = Registration::new(scope, name, loser);
            inner.register(again).now().ok();
        }
    }
}
