//! Canonical traces of registries, short enough to read as documentation.

use std::time::Duration;

use steadfast::membership::{Membership, MembershipConfig};
use steadfast::process::{Context, ExitReason, Node};
use steadfast::registry::backend::BackendSpec;
use steadfast::registry::replicated::{Replicated, ReplicatedConfig};
use steadfast::registry::{
    BackendConfig, Keys, Local, MemoryOptions, Metadata, Registration, Registry, RegistryConfig,
    SwitchOptions,
};
use steadfast::runtime::{Clock as _, Identity as _, NodeId};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::trace::render::Domain;
use steadfast_sim::{Simulated as _, TestError, assert_trace_snapshot};

const SECOND: Duration = Duration::from_secs(1);

/// The registry that a node created, shared with the test.
type SharedRegistry = std::sync::Mutex<Option<Registry>>;

async fn local_registry(node: &Node) -> Result<Registry, TestError> {
    let config = RegistryConfig::new()
        .backend(BackendConfig::memory())
        .scope("agents", Keys::Unique);
    Ok(Registry::new(node, "names", config).await?)
}

async fn start(node: Node, spec: SupervisorSpec) -> Result<(), TestError> {
    Supervisor::start(&node, "top", spec).await?;
    Ok(())
}

fn spec() -> SupervisorSpec {
    SupervisorSpec::new(Strategy::OneForOne)
}

/// Registers the name at time `at`, notes the result and keeps running.
async fn register_at(context: Context, registry: Registry, at: Duration) -> ExitReason {
    context.runtime().sleep(at).await;
    let registration = Registration::new("agents", "planner", context.id());
    match registry.register(registration).await {
        Ok(_) => context.simulator().note("one has the name"),
        Err(error) => context.simulator().note(error.to_string()),
    }
    context.exit_requested().await
}

#[test]
fn one_of_three_concurrent_registrations_wins() {
    let trace = steadfast_sim::test("race")
        .no_faults()
        .nodes(1)
        .plan(|plan| plan.limits.safety = SECOND)
        .shows([Domain::Registry, Domain::Run, Domain::Process])
        .boot(|node| async move {
            let registry = local_registry(&node).await?;
            let racers = ["one", "two", "three"];
            let spec = racers.into_iter().fold(spec(), |spec, racer| {
                let registry = registry.clone();
                let body = move |context| register_at(context, registry.clone(), SECOND / 2);
                spec.child(ChildSpec::worker(racer, body))
            });
            start(node, spec).await
        })
        .event_log(1);
    assert_trace_snapshot!(trace);
}

/// Registers the name. The first instance then panics, and its successor keeps running.
async fn crashes_once(context: Context, registry: Registry) -> ExitReason {
    let before = registry.whereis("agents", "planner");
    let first = before == Ok(None) && context.id().local == 2;
    let metadata = Metadata::new().with("first", first);
    let registration = Registration::new("agents", "planner", context.id()).metadata(metadata);
    if let Err(error) = registry.register(registration).await {
        context.simulator().note(error.to_string());
    }
    if first {
        context.runtime().sleep(SECOND / 4).await;
        panic!("out of luck");
    }
    context.exit_requested().await
}

#[test]
fn restarted_process_finds_its_name_free() {
    let trace = steadfast_sim::test("handover")
        .no_faults()
        .nodes(1)
        .plan(|plan| plan.limits.safety = SECOND)
        .shows([Domain::Registry, Domain::Process, Domain::Supervision])
        .boot(|node| async move {
            let registry = local_registry(&node).await?;
            let body = move |context| crashes_once(context, registry.clone());
            start(node, spec().child(ChildSpec::worker("planner", body))).await
        })
        .allow_site("panic at registry_traces.rs")
        .event_log(1);
    assert_trace_snapshot!(trace);
}

#[test]
fn backend_switch_keeps_the_holder() {
    let trace = steadfast_sim::test("migration")
        .no_faults()
        .nodes(1)
        .plan(|plan| plan.limits.safety = SECOND)
        .shows([Domain::Registry, Domain::Run])
        .boot(|node| async move {
            let registry = local_registry(&node).await?;
            let slot = node.simulator().shared_state::<SharedRegistry>();
            *slot.lock().expect("the lock is not poisoned") = Some(registry.clone());
            let body = move |context| register_at(context, registry.clone(), SECOND / 4);
            start(node, spec().child(ChildSpec::worker("planner", body))).await
        })
        .trace(1, |world| async move {
            world.sleep(SECOND / 2).await;
            let slot = world.shared_state::<SharedRegistry>();
            let registry = slot.lock().expect("the lock is not poisoned").clone();
            let registry = registry.ok_or("the node has started")?;
            let partitioned = BackendSpec::new(|node: &Node, host| {
                Local::partitioned(host, node.runtime(), MemoryOptions::new(), 4)
            });
            let before = registry.whereis("agents", "planner")?;
            registry
                .switch_to(partitioned, SwitchOptions::within(SECOND))
                .await?;
            if registry.whereis("agents", "planner")? == before {
                world.note("the holder is the same");
            }
            Ok(())
        });
    assert_trace_snapshot!(trace);
}

/// Starts a replicated registry and a process that registers the name during a partition.
async fn boot_replicated(node: Node) -> Result<(), TestError> {
    let runtime = node.runtime();
    let config = MembershipConfig::fast("traces").seeds([NodeId(1), NodeId(2)]);
    let membership = Membership::new(runtime, config)?;
    let mut driver = None;
    let registry = Registry::with_backend(&node, "names", |host| {
        let config = ReplicatedConfig::default();
        let backend = Replicated::new(host, runtime, config).expect("the default is valid");
        let members = membership.clone();
        driver = Some(backend.child_spec("replication", move || members.subscribe()));
        backend
    });
    registry.open_scope("agents", Keys::Unique).await?;
    // The claims are concurrent, so identity breaks the tie.
    let at = SECOND * 4 + SECOND / 10 * runtime.node().0;
    let body = move |context| register_at(context, registry.clone(), at);
    let children = std::iter::once(membership.child_spec("membership"))
        .chain(driver)
        .chain([ChildSpec::worker("planner", body)]);
    let spec = children.fold(spec(), SupervisorSpec::child);
    start(node, spec).await
}

#[test]
fn healed_partition_leaves_one_holder() {
    let trace = steadfast_sim::test("split")
        .nodes(2)
        .plan(|plan| plan.limits.safety = SECOND * 12)
        .shows([Domain::Registry, Domain::Fault, Domain::Membership])
        .faults(|_| {
            let cut = Fault::Cut { in_flight: false };
            let link = Target::Between {
                left: vec![NodeId(1)],
                right: vec![NodeId(2)],
            };
            vec![Episode::during(cut, link, SECOND..SECOND * 6)]
        })
        .boot(boot_replicated)
        .event_log(1);
    assert_trace_snapshot!(trace);
}
