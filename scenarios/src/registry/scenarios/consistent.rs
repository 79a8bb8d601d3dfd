//! A consistent registry backed by a replicated store, under all faults except disk loss.

use std::sync::Arc;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::{Context, Node, ProcessId};
use steadfast::registry::consistent::{Consistent, ConsistentConfig, OnLoss};
use steadfast::registry::{Keys, Registration, Registry, RegistryError, Removal};
use steadfast::runtime::{Clock as _, Entropy as _, Identity as _, Incarnation, NodeId};
use steadfast::store::{LocalOptions, LocalStore, RaftOptions, RaftStore};
use steadfast::supervision::{ChildSpec, Supervisor};
use steadfast_sim::check::linearizability::{Linearizable, Register};
use steadfast_sim::history::{HistoryRecorder, RecordedCall, Value};
use steadfast_sim::{Scenario, ScenarioBuilder, SimRuntime, Simulated as _, TestError, World};

use crate::common::tree::one_for_one;
use crate::common::{Handles, await_safety_end, fault_profiles, panics};
use crate::store::workload::with_short_history;

/// Number of voters.
const NODES: u32 = 3;
/// Name of the history that the clients record, and of its checker.
const HISTORY: &str = "names";
/// Number of distinct names.
const NAMES: u64 = 4;
/// The scope of all names.
const SCOPE: &str = "services";
/// Timeout of a registry write.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum delay between two requests of a client, in milliseconds.
const PAUSE_MAX: u64 = 150;
/// Session TTL. It is longer than a run, so a crashed node keeps its names and every change
/// of a name results from a client request.
const TTL: Duration = Duration::from_secs(600);

/// The stores that back the nodes' registries.
#[derive(Clone, Copy)]
pub(crate) enum Stores {
    Shared,
    /// Each node has a local store, so a registration does not exclude other nodes.
    Separate,
}

/// Encodes the holder of a name as a history value.
fn holder(node: NodeId, incarnation: Incarnation) -> Value {
    Value::from(u64::from(node.0) * 1_000 + u64::from(incarnation.0))
}

/// A client that registers and unregisters names and records each call in the history.
struct Client {
    id: ProcessId,
    registry: Registry,
    recorder: HistoryRecorder,
}

impl Client {
    /// Records the invocation of a change of holder as a compare-and-set on a register.
    fn invoke(&self, name: &Label, from: Value, to: Value) -> RecordedCall {
        let process = self.id.node.to_string();
        let change: Value = (from, to).into();
        self.recorder
            .invoke(process, "cas", Some(name.as_str()), change)
    }

    fn me(&self) -> Value {
        holder(self.id.node, self.id.incarnation)
    }

    /// Tries to register a name.
    async fn register(&self, name: &Label) {
        let call = self.invoke(name, Value::Null, self.me());
        let registration = Registration::new(SCOPE, name, self.id);
        match self.registry.register(registration).await {
            Ok(_) => call.ok(()),
            Err(RegistryError::AlreadyRegistered { .. }) => call.ok(false),
            Err(error) => {
                record_error(call, &error);
                if error.may_have_happened() && !self.holds(name) {
                    // The backend withdraws a registration that is committed after its timeout.
                    self.invoke(name, self.me(), Value::Null).unknown();
                }
            }
        }
    }

    /// Returns whether the client holds a name. A lookup shows that even after a timeout.
    fn holds(&self, name: &str) -> bool {
        self.registry.whereis(SCOPE, name) == Ok(Some(self.id))
    }

    /// Unregisters a name that the client holds.
    async fn unregister(&self, name: &Label) {
        let call = self.invoke(name, self.me(), Value::Null);
        let removal = Removal::new(SCOPE, name).of(self.id);
        match self.registry.unregister(removal).await {
            Ok(_) => call.ok(()),
            Err(error) => record_error(call, &error),
        }
    }
}

/// Records that a call has had no effect if its error states that.
fn record_error(call: RecordedCall, error: &RegistryError) {
    if error.may_have_happened() {
        call.unknown();
    } else {
        call.failed();
    }
}

fn names() -> Vec<Label> {
    (0..NAMES).map(|name| format!("n{name}").into()).collect()
}

/// Records that names held by earlier incarnations of this node may be released at any
/// later time.
fn record_releases(runtime: &SimRuntime) {
    let recorder = HistoryRecorder::of_node(runtime, HISTORY);
    let node = runtime.node();
    for before in 1..runtime.incarnation().0 {
        for name in names() {
            let change: Value = (holder(node, Incarnation(before)), Value::Null).into();
            recorder
                .invoke(node.to_string(), "cas", Some(name.as_str()), change)
                .unknown();
        }
    }
}

async fn run_client(context: Context, registry: Registry) {
    let id = context.id();
    let runtime = context.simulator();
    let client = Client {
        id,
        registry,
        recorder: HistoryRecorder::of_node(runtime, HISTORY),
    };
    let names = names();
    let mut rng = runtime.stream(&format!("player {}", id.node));
    loop {
        let pause = Duration::from_millis(1 + rng.below(PAUSE_MAX));
        runtime.sleep(pause).await;
        let name = &names[rng.below(NAMES) as usize];
        if client.holds(name) {
            client.unregister(name).await;
        } else {
            client.register(name).await;
        }
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    builder(
        "registry_consistent",
        "names are registered in a Raft store; the history of each name is checked for \
         linearizability",
        Stores::Shared,
    )
    .build()
}

/// Returns a builder for the scenario or its specimen.
pub(crate) fn builder(
    name: &'static str,
    description: &'static str,
    stores: Stores,
) -> ScenarioBuilder {
    panics::builder(name, description)
        .plan(|plan| plan.episodes = fault_profiles::replicas(plan))
        .boot(move |node, _plan| boot(node, stores))
        .drive(await_safety_end)
        .settle(settle)
        .checker(|| Linearizable::new(HISTORY, Register))
}

async fn boot(node: Node, stores: Stores) -> Result<(), TestError> {
    let runtime = node.simulator();
    let (child, store, raft) = match stores {
        Stores::Shared => {
            let options = with_short_history(RaftOptions::new((1..=NODES).map(NodeId)));
            let (child, raft) = RaftStore::child_spec(runtime, "store", options);
            (child, raft.store(), Some(raft))
        }
        Stores::Separate => {
            let (child, store) = LocalStore::child_spec(runtime, "store", LocalOptions::default());
            (child, store, None)
        }
    };
    let store = store.within(TIMEOUT / 2);
    let mut backend = None;
    let registry = Registry::with_backend(&node, HISTORY, |host| {
        let config = ConsistentConfig::default().ttl(TTL).on_loss(OnLoss::Tell);
        let made = Consistent::new(host, runtime, config).expect("the configuration is valid");
        backend.insert(made).clone()
    });
    let registry = registry.with_limit(TIMEOUT);
    registry.open_scope(SCOPE, Keys::Unique).await?;
    let spec = one_for_one(100).child(child);
    let top = Supervisor::start(&node, "top", spec).await?;
    if let Some(raft) = raft {
        Handles::publish(runtime, raft);
    }
    Handles::publish(runtime, registry.clone());
    record_releases(runtime);
    // The session cannot start until a quorum is available.
    let backend = backend.ok_or("the registry backend was not created")?;
    let session = || backend.child_spec("session", store.clone());
    while let Err(error) = top.start_child(session()).await {
        if !node.is_alive(top.id()) {
            return Err(error.into());
        }
        runtime.sleep(Duration::from_millis(100)).await;
    }
    let client = ChildSpec::worker("player", move |context| {
        run_client(context, registry.clone())
    });
    top.start_child(client).await?;
    Ok(())
}

async fn settle(world: World) -> Result<(), TestError> {
    Handles::retry_on_quorum(&world, accepts_writes).await;
    // If there was no quorum until now, the clients have yet to start and to make a call.
    world.sleep(Duration::from_millis(PAUSE_MAX * 3)).await;
    Ok(())
}

/// Returns whether the registry can complete a write to its store.
async fn accepts_writes(node: NodeId, registry: Registry) -> bool {
    let value = i64::from(node.0);
    registry.put_meta("settled", value).await.is_ok()
}
