//! Each node backs its consistent registry with a separate store instead of a shared one.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{Context, ExitReason, Node};
use steadfast::registry::consistent::{Consistent, ConsistentConfig};
use steadfast::registry::{Keys, Registration, Registry, RegistryError};
use steadfast::runtime::{Clock as _, Entropy as _};
use steadfast::store::{LocalOptions, LocalStore};
use steadfast::supervision::{ChildSpec, Supervisor};
use steadfast_sim::check::builtin::Exclusive;
use steadfast_sim::{Scenario, SimRuntime, TestError};

use crate::common::bare_builder;
use crate::common::tree::one_for_one;

const SCOPE: &str = "services";

/// Repeatedly tries to register the name.
async fn lead(
    context: Context<SimRuntime>,
    registry: Registry<SimRuntime>,
) -> Result<(), ExitReason> {
    let runtime = context.runtime();
    let mut rng = runtime.stream("leader");
    loop {
        let pause = Duration::from_millis(1 + rng.below(500));
        runtime.sleep(pause).await;
        let wanted = Registration::new(SCOPE, "leader", context.id());
        match registry.register(wanted).await {
            Ok(_) | Err(RegistryError::AlreadyRegistered { .. }) => {}
            Err(error) => return Err(ExitReason::failed(error.to_string())),
        }
    }
}

/// Builds the scenario.
pub(super) fn scenario() -> Arc<dyn Scenario> {
    bare_builder(
        "separate_stores",
        "each node backs its registry with a separate store, so all of them acquire the same name",
    )
    .boot(|node, _plan| boot(node))
    .checker(Exclusive::new)
    .build()
}

async fn boot(node: Node<SimRuntime>) -> Result<(), TestError> {
    let runtime = node.runtime();
    // The bug: the store is local, so a registration does not exclude other nodes.
    let (served, store) = LocalStore::child_spec(runtime, "store", LocalOptions::default());
    let mut session = None;
    let registry = Registry::with_backend(&node, "names", |host| {
        let config = ConsistentConfig::default();
        let backend = Consistent::new(host, runtime, config).expect("the configuration is valid");
        session = Some(backend.child_spec("session", store));
        backend
    });
    registry.open_scope(SCOPE, Keys::Unique).await?;
    let leader = ChildSpec::worker("leader", move |context| lead(context, registry.clone()));
    let spec = one_for_one(100)
        .child(served)
        .child(session.ok_or("the registry session was not created")?)
        .child(leader);
    Supervisor::start(&node, "top", spec).await?;
    Ok(())
}
