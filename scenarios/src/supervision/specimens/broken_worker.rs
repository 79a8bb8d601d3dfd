//! Scenarios in which a worker breaks one of the library's rules.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{Context, ExitReason, Node};
use steadfast::runtime::{
    Clock as _, Entropy as _, Identity as _, Network as _, NodeId, Port, Spawner as _,
};
use steadfast::supervision::{ChildSpec, Supervisor};
use steadfast_sim::{Scenario, Simulated as _, TestError, World};

use crate::common::tree::one_for_one;
use crate::common::{bare_builder, fault_profiles};

const PORT: Port = Port(7);

/// A bug planted in the worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WorkerBug {
    /// Spawns an unsupervised task and leaks its handle.
    SpawnsOrphan,
    /// Discards send errors.
    SwallowsSendError,
    /// Escalates send errors, but discards the resulting exit reason.
    DiscardsEscalation,
    /// Waits for a message without a timeout.
    WaitsForever,
    /// The node's boot code assumes state that is missing after a crash.
    PanicsAtBoot,
}

/// Spawns a background task, then exits and leaves the task orphaned.
async fn spawn_orphans(context: Context) -> ExitReason {
    let runtime = context.runtime().clone();
    let mut rng = runtime.stream("orphans");
    let clock = runtime.clone();
    let orphan = runtime.spawn("background".into(), async move {
        clock.sleep(Duration::from_secs(3)).await;
    });
    // The bug: the task has no owner.
    std::mem::forget(orphan);
    runtime
        .sleep(Duration::from_millis(100 + rng.below(2_000)))
        .await;
    ExitReason::failed("the owner of a background task ends")
}

/// Sends to peers that may be down, and ignores the result.
async fn swallow_errors(context: Context, nodes: u32) -> ExitReason {
    let mut rng = context.runtime().stream("chatter");
    loop {
        context.runtime().sleep(Duration::from_millis(20)).await;
        let peer = NodeId(1 + rng.below(u64::from(nodes)) as u32);
        // The bug: every error is dropped without being handled.
        drop(context.send(peer, PORT, b"anyone there?".to_vec()));
    }
}

/// Sends to a peer that may be down, and exits normally even if that fails.
async fn discard_escalation(context: Context, nodes: u32) {
    context.sleep(Duration::from_millis(100)).await;
    let peer = NodeId(context.runtime().node().0 % nodes + 1);
    if let Err(failure) = context.send(peer, PORT, Vec::new()) {
        // The bug: no process ever receives the reason.
        drop(failure.escalate());
    }
}

/// Number of token passes, summed over all nodes.
#[derive(Default)]
struct TokenPasses(std::sync::atomic::AtomicU64);

/// Forwards a token to the next node, waiting for it without a timeout.
async fn wait_forever(context: Context, nodes: u32) -> Result<(), ExitReason> {
    let runtime = context.simulator();
    let passes = runtime.shared_state::<TokenPasses>();
    let mut inbox = context.track_failure(runtime.bind(PORT, 16))?;
    let next = NodeId(runtime.node().0 % nodes + 1);
    // A single token circulates in a ring. The first node injects it.
    if runtime.node() == NodeId(1) && runtime.incarnation().0 == 1 {
        runtime.sleep(Duration::from_millis(50)).await;
        context.send(next, PORT, vec![1])?;
    }
    // The bug: if the token is lost, all workers wait forever.
    while let Some(message) = inbox.receive().await {
        passes.0.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        runtime.sleep(Duration::from_millis(10)).await;
        context.send(next, PORT, message.payload)?;
    }
    Ok(())
}

/// Builds the scenario.
pub(super) fn scenario(
    name: &'static str,
    description: &'static str,
    bug: WorkerBug,
) -> Arc<dyn Scenario> {
    bare_builder(name, description)
        .plan(|plan| plan.episodes = fault_profiles::nodes_and_messages(plan))
        .boot(move |node, plan| boot(node, plan.topology.nodes, bug))
        .settle(move |world| settle(world, bug))
        .build()
}

async fn boot(node: Node, nodes: u32, bug: WorkerBug) -> Result<(), TestError> {
    let worker = match bug {
        WorkerBug::SpawnsOrphan => ChildSpec::worker("worker", spawn_orphans),
        WorkerBug::SwallowsSendError => {
            ChildSpec::worker("worker", move |context| swallow_errors(context, nodes))
        }
        WorkerBug::DiscardsEscalation => {
            ChildSpec::worker("worker", move |context| discard_escalation(context, nodes))
        }
        WorkerBug::WaitsForever => {
            ChildSpec::worker("worker", move |context| wait_forever(context, nodes))
        }
        WorkerBug::PanicsAtBoot => {
            let first = (node.runtime().incarnation().0 == 1).then_some(());
            // The bug: this does not hold after a crash.
            assert!(first.is_some(), "no state to start from");
            ChildSpec::worker("worker", |_| std::future::pending::<()>())
        }
    };
    let top = one_for_one(1_000).child(worker);
    Supervisor::start(&node, "top", top).await?;
    Ok(())
}

async fn settle(world: World, bug: WorkerBug) -> Result<(), TestError> {
    let waits = bug == WorkerBug::WaitsForever;
    let passes = world.shared_state::<TokenPasses>();
    let seen = passes.0.load(std::sync::atomic::Ordering::Relaxed);
    while waits && passes.0.load(std::sync::atomic::Ordering::Relaxed) == seen {
        world.sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}
