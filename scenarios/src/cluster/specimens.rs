//! Naive implementations of messages, tasks and children across nodes. Each emits the same
//! events and evidence as the library, and has one common bug.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use steadfast::__private::audit::{ClusterEvidence, Evidence};
use steadfast::membership::Member;
use steadfast::process::{Context, Node, ProcessId, ProcessSpec};
use steadfast::registry::RegistryKey;
use steadfast::runtime::{
    Identity as _, Inbox, Incarnation, Network as _, NodeId, Observer as _, Port, timeout,
};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Plan, Scenario, Simulated as _, TestError};

use crate::Specimen;
use crate::common::{Rng, await_safety_end, bare_builder, specimen, violation};

const PORT: Port = Port(1);
const TICK: Duration = Duration::from_millis(100);
/// The node that sends, calls or first runs the child.
const FIRST: NodeId = NodeId(1);
const SECOND: NodeId = NodeId(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    /// The sender repeats messages, and the receiver does not remove duplicates.
    Repeats,
    /// The receiver removes duplicates, but does not wait for missing messages.
    Reorders,
    /// A restarted node accepts messages for a process of its previous incarnation.
    IgnoresIncarnation,
    /// Nothing stops a task whose caller is gone.
    KeepsTask,
    /// A standby starts the child when heartbeats stop, without a lease.
    HasNoLease,
    /// The child's spec exists only in the memory of its node.
    ForgetsChild,
}

fn attest(context: &Context, evidence: ClusterEvidence) {
    context.runtime().audit(&Evidence::Cluster(evidence));
}

/// Sends increasing numbers to the second node, each `copies` times.
async fn send(context: &Context, copies: u8) {
    for number in 0..=u8::MAX {
        for _ in 0..copies {
            // The next message follows regardless.
            context
                .runtime()
                .send(SECOND, PORT, vec![number])
                .unwrap_or(());
        }
        context.sleep(TICK / 5).await;
    }
}

async fn receive(context: &Context, mut inbox: Inbox, bug: Bug) -> Result<(), TestError> {
    let from = Member {
        node: FIRST,
        incarnation: Incarnation(1),
    };
    let mut seen = BTreeSet::new();
    while let Some(message) = inbox.receive().await {
        let id = u64::from(message.payload[0]);
        let receiver = context.id();
        if bug == Bug::KeepsTask && seen.insert(0) {
            let task = |_| std::future::pending::<()>();
            let process = context.spawn_child(ProcessSpec::new("task"), task)?;
            attest(context, ClusterEvidence::TaskStarted { from, id, process });
        } else if bug == Bug::Repeats || bug != Bug::KeepsTask && seen.insert(id) {
            let delivered = ClusterEvidence::Delivered {
                from,
                id,
                addressee: Some(ProcessId {
                    incarnation: Incarnation(1),
                    ..receiver
                }),
                receiver,
            };
            attest(context, delivered);
        }
    }
    Ok(())
}

fn start_child(context: &Context) -> Result<(), TestError> {
    let wanted = ClusterEvidence::ChildWanted {
        child: RegistryKey::new("workers", "a"),
        revision: 1,
        is_wanted: true,
    };
    attest(context, wanted);
    context.spawn_child(ProcessSpec::new("workers/a"), |_| {
        std::future::pending::<()>()
    })?;
    Ok(())
}

async fn run(context: Context, bug: Bug) -> Result<(), TestError> {
    let runtime = context.runtime();
    let mut inbox = runtime.bind(PORT, 64)?;
    let hosts = ClusterEvidence::Hosts {
        process: context.id(),
        child_type: "workers".into(),
        session_ttl: TICK,
    };
    attest(&context, hosts);
    match (bug, runtime.node() == FIRST) {
        (_, true) if runtime.incarnation() > Incarnation(1) => {}
        (Bug::Repeats, true) => send(&context, 2).await,
        (Bug::Reorders | Bug::IgnoresIncarnation | Bug::KeepsTask, true) => send(&context, 1).await,
        (Bug::Repeats | Bug::Reorders | Bug::IgnoresIncarnation | Bug::KeepsTask, false) => {
            receive(&context, inbox, bug).await?;
        }
        (Bug::HasNoLease | Bug::ForgetsChild, true) => {
            start_child(&context)?;
            loop {
                send(&context, 1).await;
            }
        }
        (Bug::HasNoLease, false) => {
            while timeout(runtime, TICK * 3, inbox.receive()).await.is_ok() {}
            start_child(&context)?;
        }
        (Bug::ForgetsChild, false) => {}
    }
    std::future::pending().await
}

fn plan(plan: &mut Plan, bug: Bug) {
    plan.topology.nodes = 2;
    plan.limits.safety = Duration::from_secs(25);
    let (fault, target) = match bug {
        Bug::Repeats => return,
        Bug::Reorders => return plan.topology.delay_max = TICK,
        Bug::IgnoresIncarnation => (Fault::Crash { wipe_disk: false }, Target::Node(SECOND)),
        Bug::HasNoLease => (Fault::Cut { in_flight: true }, Target::Node(FIRST)),
        Bug::KeepsTask | Bug::ForgetsChild => {
            (Fault::Crash { wipe_disk: false }, Target::Node(FIRST))
        }
    };
    let at = Rng::new(plan.seed, "fault").time(TICK, TICK * 20);
    let time = at..at + TICK * 10;
    plan.episodes.push(Episode::during(fault, target, time));
}

fn scenario(name: &'static str, description: &'static str, bug: Bug) -> Arc<dyn Scenario> {
    let boot = move |node: Node, _| async move {
        // The checkers recognize cluster children by the path of their parent.
        let spec = ProcessSpec::new("system/cluster/children");
        node.start(spec, |context| run(context, bug))?;
        let tick = async |context: Context| -> Result<(), TestError> {
            // Checkers notice an overdue event at the next record.
            loop {
                context.sleep(TICK * 10).await;
                context.simulator().note("tick");
            }
        };
        node.start(ProcessSpec::new("ticker"), tick)?;
        Ok(())
    };
    bare_builder(name, description)
        .plan(move |empty| plan(empty, bug))
        .nodes_min(2)
        .boot(boot)
        .drive(await_safety_end)
        .build()
}

pub(crate) fn all() -> Vec<Specimen> {
    let broken = |name, description, bug, (checker, invariant)| {
        let caught_by = violation(checker, invariant);
        specimen(scenario(name, description, bug), caught_by)
    };
    vec![
        broken(
            "repeated_message",
            "a sender retransmits messages and the receiver does not remove duplicates",
            Bug::Repeats,
            ("remote_messages", "at_most_once"),
        ),
        broken(
            "overtaking_message",
            "a receiver delivers messages in the order in which the network delivers them",
            Bug::Reorders,
            ("remote_messages", "in_order"),
        ),
        broken(
            "message_to_successor",
            "a restarted node delivers messages that were sent to its previous incarnation",
            Bug::IgnoresIncarnation,
            ("remote_messages", "to_the_addressee"),
        ),
        broken(
            "remote_orphan",
            "a task keeps running after its caller's node has crashed",
            Bug::KeepsTask,
            ("remote_tasks", "no_remote_orphan"),
        ),
        broken(
            "failover_without_lease",
            "a standby starts a child when heartbeats stop, while the partitioned node keeps it",
            Bug::HasNoLease,
            ("cluster_children", "one_instance"),
        ),
        broken(
            "unstored_child",
            "a child's spec is kept only on its node, so the child is lost in a crash",
            Bug::ForgetsChild,
            ("cluster_children", "no_lost_child"),
        ),
    ]
}
