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
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use crate::common::tree::{one_for_one, start_top};
use crate::common::{Draw, Mutex, fault_profiles, network, panics};

const QUESTIONS: Port = Port(1);
const ANSWERS: Port = Port(2);

/// The (client, server) pairs that completed a request since the set was last cleared.
#[derive(Default)]
struct Answered(Mutex<BTreeSet<(NodeId, NodeId)>>);

/// Echoes the payload of every request.
async fn serve(context: Context<SimRuntime>) -> Result<(), Failure<BindError>> {
    let mut questions = context.track_failure(Responder::open(context.runtime(), QUESTIONS, 64))?;
    while let Some(question) = questions.receive().await {
        let payload = question.payload.clone();
        if let Err(failure) = context.track_failure(question.answer(&payload)) {
            // The client is down or its queue is full. It will retry.
            failure.report(Severity::Warning);
        }
    }
    Ok(())
}

/// Sends requests to random peers at random intervals, forever.
async fn ask(context: Context<SimRuntime>, nodes: u32) -> Result<ExitReason, Failure<BindError>> {
    let runtime = context.runtime();
    let answered = runtime.shared_state::<Answered>();
    let here = context.id().node;
    let requester =
        context.track_failure(Requester::open(runtime, ANSWERS, RequestLimits::default()))?;
    let mut draw = runtime.stream("questions");
    for question in 0_u64.. {
        runtime
            .sleep(Duration::from_millis(50 + draw.below(100)))
            .await;
        let peer = NodeId(1 + draw.below(u64::from(nodes)) as u32);
        // The wall-clock time is informational; no decision depends on it.
        let payload = format!("{question} at {:?}", runtime.unix_time()).into_bytes();
        let limit = Duration::from_millis(300);
        let asked = requester
            .request(peer, QUESTIONS, payload.clone(), limit)
            .await;
        match context.track_failure(asked) {
            Ok(answer) if answer == payload => {
                answered.0.lock().insert((here, peer));
            }
            Ok(answer) => {
                let wrong = format!("request {payload:?} received the wrong response {answer:?}");
                return Ok(ExitReason::failed(wrong));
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
    let mut draw = Draw::new(plan.seed, "nodes");
    plan.topology.nodes = draw.between(2, 5) as u32;
    network(plan);
    plan.episodes = fault_profiles::of_everything(plan);
}

async fn boot(node: Node<SimRuntime>, plan: Arc<Plan>) -> Result<(), TestError> {
    let nodes = plan.topology.nodes;
    let group = one_for_one(20)
        .child(ChildSpec::worker("server", serve))
        .child(ChildSpec::worker("client", move |context| {
            ask(context, nodes)
        }));
    start_top(&node, group).await
}

async fn settle(world: World) -> Result<(), TestError> {
    let answered = world.shared_state::<Answered>();
    answered.0.lock().clear();
    let core = world.core();
    let pairs: Vec<_> = core
        .iter()
        .flat_map(|from| core.iter().map(|to| (*from, *to)))
        .collect();
    while !pairs.iter().all(|pair| answered.0.lock().contains(pair)) {
        world.sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}
