//! The names of cluster children whose earlier instance ran on another node or incarnation.

use std::fmt::Debug;
use std::future::pending;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use steadfast::cluster::{Child, ChildType};
use steadfast::process::{ExitReason, FullPolicy, ProcessSpec};
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::{BackendConfig, Registration, RegistryConfig, RegistryError};
use steadfast::runtime::NodeId;
use steadfast::{Context, System, SystemBuilder};
use steadfast_sim::fault::{Delay, Fault, Target};
use steadfast_sim::{SimRuntime, Test, TestError, World};

use super::cluster_moves::{
    CRASH, LIMIT, TENTH, TestExt as _, leader_of, shared, short, systems, this_node, with_system,
};
use super::harness::{SECOND, SharedLog, assert_matches};

const SCOPE: &str = "services";
const NAME: &str = "mailer";
const MAILERS: &str = "mailers";
/// Longer than the `replicated` backend takes to drop the names of a crashed node.
const DOWNTIME: Duration = Duration::from_secs(15);

/// The result of each instance's only registration.
type Results = SharedLog<Result<(), String>>;

fn record<T, E: Debug>(result: Result<T, E>) {
    let result = result.map(drop).map_err(|error| format!("{error:?}"));
    shared::<Results>().write(result);
}

/// Triggers the fault once all nodes list the name.
async fn note_fault(context: &Context) {
    context.sleep(SECOND * 3).await;
    SimRuntime::current().unwrap().note("fault");
}

async fn mailer(context: Context, _: Child) -> Result<(), ExitReason> {
    record(context.register(SCOPE, NAME).await);
    note_fault(&context).await;
    pending().await
}

async fn batch_mailer(context: Context, _: Child) -> Result<(), ExitReason> {
    let registry = context.system()?.registry()?.clone();
    let names = [NAME, "printer"].map(|name| Registration::new(SCOPE, name, context.id()));
    record(registry.register_all(names.to_vec()).await);
    note_fault(&context).await;
    pending().await
}

async fn server(context: Context) {
    let (address, _mailbox) = context.mailbox::<()>(1, FullPolicy::Wait);
    record(context.serve(SCOPE, NAME, &address).await);
    note_fault(&context).await;
    pending::<()>().await;
}

async fn parent_of_server(context: Context, _: Child) -> Result<(), ExitReason> {
    let spec = ProcessSpec::new("server");
    context.spawn_child(spec, server).unwrap();
    pending().await
}

#[derive(Default, Serialize, Deserialize)]
struct Mailer {
    handled: u32,
}

impl Actor for Mailer {
    /// Whether to trigger the fault.
    type Message = bool;
    type Reply = ();

    async fn handle(&mut self, crashes: bool, context: &mut ActorContext<Self>) -> ActorResult {
        self.handled += 1;
        if crashes {
            note_fault(context).await;
        }
        Ok(())
    }

    async fn start(&mut self, context: &mut ActorContext<Self>) -> ActorResult {
        let registry = context.system()?.registry()?.clone();
        let registration = Registration::new(SCOPE, NAME, context.id());
        record(registry.register(registration).await);
        Ok(())
    }
}

impl ClusterActor for Mailer {
    const NAME: &str = MAILERS;
}

/// Adds the scope, and an application whose supervisor can hold a name.
fn replicated(builder: SystemBuilder, session_ttl: Duration) -> SystemBuilder {
    let builder = builder.configure(|config| config.session_ttl = session_ttl);
    builder
        .names(SCOPE)
        .replicated_names()
        .worker("idle", |_| pending::<()>())
}

fn consistent(builder: SystemBuilder, session_ttl: Duration, names_ttl: Duration) -> SystemBuilder {
    let backend = BackendConfig::consistent(ConsistentConfig::default().ttl(names_ttl));
    replicated(builder, session_ttl).registry(RegistryConfig::new().backend(backend))
}

fn on_last_node() -> ChildType {
    ChildType::new(MAILERS, mailer).placement(|_, nodes| nodes[nodes.len() - 1])
}

async fn start_mailer(system: &System) -> Result<(), TestError> {
    let cluster = system.cluster()?;
    cluster.start_child(MAILERS, NAME, LIMIT, ()).await?;
    Ok(())
}

/// Registers a process that is no cluster child.
async fn register_application(system: &System) -> Result<(), RegistryError> {
    let registration = Registration::new(SCOPE, NAME, system.supervisor().unwrap().id());
    let registry = system.registry().unwrap();
    registry.register(registration).await.map(drop)
}

/// Returns a test in which the node of the first instance crashes.
fn crashing(name: &'static str, seconds: u32, downtime: Duration) -> Test {
    short(name, seconds).fault_on_note(CRASH, Target::Node(Target::EVENT_NODE), downtime)
}

/// Waits for `count` more registrations, and asserts that all have succeeded.
async fn assert_registered(world: &World, count: usize, limit: Duration) -> Result<(), TestError> {
    let results = world.shared_state::<Results>();
    let is_complete = world.until(limit, || results.len() >= count).await;
    let results = results.take();
    let is_registered = is_complete && results.iter().all(Result::is_ok);
    assert!(is_registered, "{results:?}");
    Ok(())
}

async fn assert_refused(world: &World, limit: Duration) -> Result<(), TestError> {
    let results = world.shared_state::<Results>();
    assert!(world.until(limit, || results.len() > 0).await);
    assert_matches!(results.take_one(), Err(error) if error.contains("is held by"));
    Ok(())
}

#[test]
fn singleton_registers_its_name_after_a_crash_with_a_short_session() {
    for session_ttl in [SECOND, SECOND * 3] {
        crashing("singleton_name", 30, DOWNTIME)
            .system(move |builder| replicated(builder, session_ttl).singleton(MAILERS, mailer))
            .run(async |world| assert_registered(&world, 2, SECOND * 20).await);
    }
}

#[test]
fn singleton_registers_its_names_after_a_crash_with_a_long_registry_session() {
    crashing("consistent_names", 60, DOWNTIME)
        .system(|builder| {
            consistent(builder, SECOND * 2, SECOND * 35).singleton(MAILERS, batch_mailer)
        })
        .run(async |world| assert_registered(&world, 2, SECOND * 55).await);
}

#[test]
fn descendant_of_a_singleton_serves_its_name_after_a_crash() {
    crashing("descendant_name", 30, DOWNTIME)
        .system(|builder| replicated(builder, SECOND * 2).singleton(MAILERS, parent_of_server))
        .run(async |world| assert_registered(&world, 2, SECOND * 20).await);
}

#[test]
fn actor_registers_its_name_after_a_crash() {
    crashing("actor_name", 35, DOWNTIME)
        .system(|builder| replicated(builder, SECOND * 2).actors::<Mailer>())
        .run_systems(async |world, all| {
            let first = all[0].actor::<Mailer>(NAME)?;
            first.send(true).await?;
            world.sleep(SECOND * 6).await;
            let survivor = (1..=3).map(NodeId).find(|node| world.is_up(*node));
            let survivor = world.system(survivor.unwrap()).await;
            let second = survivor.actor::<Mailer>(NAME)?;
            second.send(false).await?;
            assert_registered(&world, 2, LIMIT).await
        });
}

#[test]
fn child_registers_the_name_that_an_earlier_incarnation_of_its_node_held() {
    crashing("incarnation_name", 30, TENTH)
        .system(|builder| consistent(builder, SECOND * 3, LIMIT).child_type(on_last_node()))
        .run(async |world| {
            start_mailer(&systems(&world).await[0]).await?;
            assert_registered(&world, 2, SECOND * 20).await
        });
}

#[test]
fn child_registers_its_name_after_moves_over_a_slow_link() {
    let delay = Fault::Delay(Delay::Uniform {
        min: TENTH,
        max: TENTH + TENTH / 10,
    });
    let link = Target::Between {
        left: vec![NodeId(1)],
        right: vec![NodeId(2)],
    };
    short("slow_link_name", 25)
        .fault_on_note(delay, link, SECOND * 15)
        .system(|builder| replicated(builder, SECOND * 40).child_type(on_last_node()))
        .run_systems(async |world, all| {
            // A move overtakes the release of the name only if the store avoids the slow link.
            let leader = leader_of(&all[0]);
            if leader != Some(NodeId(3)) {
                let leader = world.system(leader.unwrap()).await;
                leader.raft()?.transfer_lead(NodeId(3), SECOND).await?;
            }
            world.note("fault");
            start_mailer(&all[2]).await?;
            assert_registered(&world, 1, SECOND).await?;
            let cluster = all[2].cluster()?;
            for node in [1, 2, 1, 2].map(NodeId) {
                world.sleep(SECOND).await;
                cluster.move_child(MAILERS, NAME, node, LIMIT).await?;
                assert_registered(&world, 1, SECOND).await?;
            }
            Ok(())
        });
}

fn assert_conflict_with_a_live_holder(registry: fn(SystemBuilder) -> SystemBuilder, node: usize) {
    short("live_holder", 10)
        .system(move |builder| registry(builder).child_type(on_last_node()))
        .run(move |world| async move {
            let all = systems(&world).await;
            register_application(&all[node - 1]).await?;
            world.sleep(SECOND * 2).await;
            start_mailer(&all[0]).await?;
            assert_refused(&world, TENTH * 5).await
        });
}

#[test]
fn child_is_refused_promptly_if_the_holder_runs_on_another_node() {
    assert_conflict_with_a_live_holder(|builder| replicated(builder, LIMIT), 1);
    assert_conflict_with_a_live_holder(|builder| consistent(builder, LIMIT, LIMIT), 1);
}

#[test]
fn child_is_refused_promptly_if_the_holder_runs_on_its_own_node() {
    assert_conflict_with_a_live_holder(|builder| replicated(builder, LIMIT), 3);
}

#[test]
fn child_is_refused_after_the_timeout_if_the_node_of_the_holder_has_no_messaging() {
    let system = |builder: SystemBuilder| match (this_node(), replicated(builder, LIMIT)) {
        (1, builder) => builder.store(),
        (_, builder) => builder.child_type(on_last_node()),
    };
    with_system("silent_holder", 45, system).run_systems(async |world, all| {
        register_application(&all[0]).await?;
        world.sleep(SECOND * 2).await;
        start_mailer(&all[2]).await?;
        assert_refused(&world, SECOND * 32).await
    });
}

#[test]
fn process_that_is_no_cluster_child_is_refused_the_name_of_a_crashed_holder_at_once() {
    crashing("ordinary_process", 25, DOWNTIME)
        .system(|builder| replicated(builder, LIMIT).child_type(on_last_node()))
        .run_systems(async |world, all| {
            start_mailer(&all[0]).await?;
            assert!(world.until(LIMIT, || !world.is_up(NodeId(3))).await);
            let result = world.within(TENTH, register_application(&all[0])).await;
            assert_matches!(result, Some(Err(RegistryError::AlreadyRegistered { .. })));
            Ok(())
        });
}
