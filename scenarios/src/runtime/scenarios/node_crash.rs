//! Nodes crash and restart while other nodes send them requests.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use steadfast::failure::{Failure, Severity};
use steadfast::process::{Context, ExitReason, Node};
use steadfast::runtime::{
    BindError, Clock as _, Entropy as _, NodeId, Port, RequestLimits, Requester, Responder,
};
use steadfast::supervision::ChildSpec;
use steadfast_sim::{Plan, Scenario, Simulated as _, TestError, World};

use crate::common::tree::{one_for_one, start_top};
use crate::common::{Mutex, Rng, fault_profiles, generate_latency, panics};

const REQUESTS: Port = Port(1);
const RESPONSES: Port = Port(2);

/// The (client, server) pairs that completed a request since the set was last cleared.
#[derive(Default)]
struct Completed(Mutex<BTreeSet<(NodeId, NodeId)>>);

/// Echoes the payload of every request.
async fn serve(context: Context) -> Result<(), Failure<BindError>> {
    let mut responder = context.track_failure(Responder::open(context.runtime(), REQUESTS, 64))?;
    while let Some(request) = responder.receive().await {
        let payload = request.payload.clone();
        if let Err(failure) = context.track_failure(request.answer(&payload)) {
            // The client is down or its queue is full. It will retry.
            failure.report(Severity::Warning);
        }
    }
    Ok(())
}

/// Sends requests to random peers at random intervals, forever.
async fn run_client(context: Context, nodes: u32) -> Result<ExitReason, Failure<BindError>> {
    let runtime = context.simulator();
    let completed = runtime.shared_state::<Completed>();
    let here = context.id().node;
    let requester = context.track_failure(Requester::open(
        runtime,
        RESPONSES,
        RequestLimits::default(),
    ))?;
    let mut rng = runtime.stream("questions");
    for request in 0_u64.. {
        runtime
            .sleep(Duration::from_millis(50 + rng.below(100)))
            .await;
        let peer = NodeId(1 + rng.below(u64::from(nodes)) as u32);
        // The wall-clock time is informational; no decision depends on it.
        let payload = format!("{request} at {:?}", runtime.unix_time()).into_bytes();
        let limit = Duration::from_millis(300);
        let result = requester
            .request(peer, REQUESTS, payload.clone(), limit)
            .await;
        match context.track_failure(result) {
            Ok(response) if response == payload => {
                completed.0.lock().insert((here, peer));
            }
            Ok(response) => {
                let [sent, found] = [&payload, &response].map(|bytes| bytes.escape_ascii());
                let detail = format!("{peer} responded to \"{sent}\" with \"{found}\"");
                return Ok(ExitReason::failed(detail));
            }
            Err(failure) => failure.report(Severity::Warning),
        }
    }
    Ok(ExitReason::Normal)
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "node_crash",
        "nodes crash, restart and are partitioned; requests between all nodes succeed after \
         healing",
    )
    .plan(plan)
    .boot(boot)
    .settle(settle)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "nodes");
    plan.topology.nodes = rng.between(2, 5) as u32;
    generate_latency(plan);
    plan.episodes = fault_profiles::nodes_and_messages(plan);
}

async fn boot(node: Node, plan: Arc<Plan>) -> Result<(), TestError> {
    let nodes = plan.topology.nodes;
    let group = one_for_one(20)
        .child(ChildSpec::worker("server", serve))
        .child(ChildSpec::worker("client", move |context| {
            run_client(context, nodes)
        }));
    start_top(&node, group).await
}

async fn settle(world: World) -> Result<(), TestError> {
    let completed = world.shared_state::<Completed>();
    completed.0.lock().clear();
    let quorum = world.core();
    let pairs: Vec<_> = quorum
        .iter()
        .flat_map(|from| quorum.iter().map(|to| (*from, *to)))
        .collect();
    while !pairs.iter().all(|pair| completed.0.lock().contains(pair)) {
        world.sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}
