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
use crate::registry::workload::{Opened, Setup, replicated_behind};

/// Interval at which a node re-registers the losers of conflicts.
const PACE: Duration = Duration::from_millis(300);

/// Opens a replicated registry with one bug.
pub(super) fn open(
    node: &Node<SimRuntime>,
    setup: &Setup,
    bug: RegistryBug,
) -> Result<Opened, String> {
    let mut behind = None;
    // The loser of a conflict must stay alive to regain the name.
    let losers_live = setup.losers_live || bug == RegistryBug::Resurrection;
    let mut opened = replicated_behind(node, setup, losers_live, None, |host, make| {
        let host_filter = Arc::new(FilteringHost::new(host, bug));
        let right = Arc::new(make(host_filter.clone()));
        behind = Some((right.clone(), host_filter.clone()));
        BrokenBackend::around(right, host_filter, bug)
    })?;
    if let Some((right, host_filter)) = behind.filter(|_| bug == RegistryBug::Resurrection) {
        let body = move |context| revive(context, right.clone(), host_filter.clone());
        opened.children.push(ChildSpec::worker("revival", body));
    }
    Ok(opened)
}

/// Periodically re-registers the losers of conflicts, which succeeds once the name is free.
async fn revive(
    context: Context<SimRuntime>,
    right: Arc<Replicated>,
    host_filter: Arc<FilteringHost>,
) -> ExitReason {
    context.ready();
    loop {
        context.runtime().sleep(PACE).await;
        for (RegistryKey { scope, name }, loser) in host_filter.losers() {
            let again = Registration::new(scope, name, loser);
            right.register(again).now().ok();
        }
    }
}
