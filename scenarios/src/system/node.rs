//! The program of a node, which starts its system, watches it and stops it.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{Node, ProcessSpec};
use steadfast::runtime::{Clock as _, Identity as _};
use steadfast::supervision::ChildSpec;
use steadfast::{Context, System, SystemBuilder};
use steadfast_sim::{Plan, SimRuntime, TestError};

use super::caller::AMPLE;
use super::ledger::{Ledger, ledger, member, simulator};
use super::notes::{Excuse, Note, Program, Topic};
use super::scripts::Clerk;
use super::settings::{Engine, Settings};
use super::stops;
use crate::common::{Handles, Mutex, Rng, invariants};
use crate::store::scenarios::registers::start_etcd;

invariants! {
    pub(super) NODE_STARTS = "every_node_starts": "every node starts";
    KEEPS_RUNNING = "the_system_keeps_running": "the system does not stop unexpectedly";
    FAILED_START_IS_ERROR = "a_failed_start_returns_an_error":
        "a failed start of the application returns an error";
    FAILED_START_CLEANS_UP = "a_failed_start_leaves_nothing": "no process outlives a failed start";
}

/// The note at which the plan restarts a node whose application has failed to start.
pub(super) const START_FAILED: &str = "the program exits";

pub(super) async fn boot(node: Node<SimRuntime>, plan: Arc<Plan>) -> Result<(), TestError> {
    let runtime = node.runtime();
    let ledger = runtime.shared_state::<Mutex<Ledger>>();
    if ledger.lock().removed == Some(runtime.node()) {
        runtime.note(Note::Recovered(runtime.node()));
        return Ok(());
    }
    let own = node.clone();
    node.start(ProcessSpec::new("main"), async move |_| {
        run(&own, &plan).await
    })?;
    Ok(())
}

/// Returns a worker that fails instead of becoming ready, while the node already runs children.
fn failing_worker(delay: Duration) -> ChildSpec {
    let body = move |context: Context| async move {
        let runtime = simulator(&context);
        runtime.note(Note::Misbehaves(Program::Process(context.id())));
        context.sleep(delay).await;
        runtime.note(Note::StartFails(runtime.node()));
        ledger(&context).lock().rolling_back = Some(member(runtime));
        Err::<(), _>("injected failure of the start")
    };
    ChildSpec::worker("failing", body).acknowledged(AMPLE)
}

/// Starts the node's system, which waits for a quorum of the store.
async fn start(node: &Node<SimRuntime>, plan: &Plan) -> Result<System, TestError> {
    let runtime = node.runtime();
    let settings = Settings::generate(plan);
    let mut builder = settings.builder(runtime, plan);
    if settings.engine == Engine::Etcd {
        let store = start_etcd(node, plan.topology.nodes).await?;
        builder = builder.store_from(move |_| store.clone());
    }
    let topic = Topic::Start(runtime.node());
    let ledger = runtime.shared_state::<Mutex<Ledger>>();
    loop {
        runtime.note(Note::Begins(topic.clone()));
        ledger.lock().starts += 1;
        let must_fail = settings.failing_start == Some(ledger.lock().starts);
        let mut builder = builder.clone();
        if must_fail {
            let delay = Rng::new(plan.seed, "failing start").time(Duration::ZERO, AMPLE / 2);
            builder = builder.child(failing_worker(delay));
        }
        let processes = node.process_count();
        let started = SystemBuilder::start_on(builder, node).await;
        if must_fail {
            ledger.lock().rolling_back = None;
        }
        let left = node.process_count().saturating_sub(processes);
        if started.is_err() && left > 0 {
            let detail = format!("{left} of its processes still run");
            let invariant = FAILED_START_CLEANS_UP;
            runtime.note(Excuse::Nothing.complaint(invariant, &topic, detail));
        }
        match started {
            Ok(system) if must_fail => {
                let invariant = FAILED_START_IS_ERROR;
                runtime.note(Excuse::Nothing.complaint(invariant, &topic, "it has succeeded"));
                return Ok(system);
            }
            Ok(system) => return Ok(system),
            Err(_) if must_fail => runtime.note(START_FAILED),
            Err(error) => {
                runtime.note(Excuse::Disturbance.complaint(NODE_STARTS, &topic, error));
            }
        }
        // A service manager starts the program again.
        runtime.sleep(Duration::from_secs(1)).await;
    }
}

/// Makes the simulator stop this node as SIGTERM would.
fn stop_through_the_system(runtime: &SimRuntime, node: &Node<SimRuntime>) {
    Handles::publish(runtime, node.clone());
    let id = runtime.node();
    let nodes = Arc::downgrade(&runtime.shared_state::<Handles<Node<SimRuntime>>>());
    runtime.__stop_with(move |limit| {
        let node = nodes.upgrade().and_then(|nodes| nodes.latest(id));
        Box::pin(async move {
            let Some(node) = node else { return true };
            let runtime = node.runtime();
            let Some(system) = Handles::<System>::own(runtime) else {
                return node.stop(limit).await;
            };
            // The stop at the end of the run must not time out, even without a quorum.
            let has_ended = runtime.shared_state::<Mutex<Ledger>>().lock().has_ended;
            let limit = if has_ended {
                limit
            } else {
                system.config().stop_limit
            };
            let mut is_in_time = true;
            let stop = async {
                let result;
                (is_in_time, result) = System::__stop(&system, limit).await;
                result.map_err(|error| error.to_string())
            };
            stops::checked(runtime, stop).await;
            is_in_time
        })
    });
}

async fn run(node: &Node<SimRuntime>, plan: &Plan) -> Result<(), TestError> {
    let runtime = node.runtime();
    stop_through_the_system(runtime, node);
    let system = start(node, plan).await?;
    Handles::publish(runtime, system.clone());
    // It is spawned first, so it stops after the actors that call it. That fails only in a stop.
    if let Ok(clerk) = system.spawn(|| Clerk).await {
        Handles::publish(runtime, clerk);
    }
    if let Err(error) = System::ended(&system).await {
        // A stop kills what a fault delays beyond `stop_limit`.
        let ledger = runtime.shared_state::<Mutex<Ledger>>();
        let excuse = if ledger.lock().is_stopping(runtime) {
            Excuse::Accident
        } else {
            Excuse::Nothing
        };
        let topic = Topic::Stop(runtime.node());
        runtime.note(excuse.complaint(KEEPS_RUNNING, &topic, error));
    }
    Ok(())
}
